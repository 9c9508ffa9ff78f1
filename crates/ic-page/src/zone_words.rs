//! Short labels for a zone's findings, for cards and tiles that have no room for the full text.

use ic_view::view::{Connection, Finding, FindingKind, View, Zone};
use maud::{Markup, html};

use crate::elements::{age, name};

/// Returns whether a zone has a finding of a kind.
pub fn has(findings: &[&Finding], kind: FindingKind) -> bool {
    findings.iter().any(|finding| finding.kind == kind)
}

/// Returns whether a finding says that a tunnel does not answer at all.
pub fn is_dead_path(finding: &Finding) -> bool {
    matches!(
        finding.kind,
        FindingKind::TunnelDown | FindingKind::TunnelSilent
    )
}

/// Returns whether a finding stems from what the gateways have measured.
pub fn is_about_tunnel(finding: &Finding) -> bool {
    finding.kind.is_about_tunnels()
}

/// Returns the words for a finding about a zone. `None` if its number has to be enough.
pub fn words(view: &View, zone: &Zone, finding: &Finding) -> Option<Markup> {
    let words = match finding.kind {
        FindingKind::ZoneTwice => "two clusters",
        FindingKind::NoGateway if !zone.gateways.is_empty() => "port without gateway",
        FindingKind::NoGateway => "no gateway",
        FindingKind::NoPort => "no port",
        FindingKind::NoSubnet => "no subnet",
        FindingKind::NoPath => "no path",
        FindingKind::TunnelMismatch => "no tunnel",
        FindingKind::TunnelDown => "tunnel down",
        FindingKind::TunnelSilent => "tunnel silent",
        FindingKind::TunnelLoss => "packet loss",
        FindingKind::TunnelMtu => "small packets",
        FindingKind::GatewaySilent => "gateway silent",
        FindingKind::GatewayCutOff => "gateway cut off",
        FindingKind::InvalidRow => "invalid row",
        FindingKind::OvnIcTooOld => "old ovn-ic",
        FindingKind::UnknownNextHop => "unknown next hop",
        FindingKind::UnregisteredZone => "not registered",
        FindingKind::SubnetOverlap => return as_others(zone, finding, "same subnet as"),
        FindingKind::AddressTwice => return as_others(zone, finding, "same address as"),
        FindingKind::TunnelKeyTwice => return as_others(zone, finding, "same tunnel key as"),
        FindingKind::TunnelAddressTwice => return as_others(zone, finding, "same tunnel as"),
        FindingKind::ZoneGone => {
            return Some(match zone.connection {
                Connection::Gone { since } => html! { "not connected for " (age(view, since)) },
                _ => html! { "not connected" },
            });
        }
        _ => return None,
    };
    Some(html! { (words) })
}

/// Returns what a zone shares with others that the finding is about.
fn as_others(zone: &Zone, finding: &Finding, words: &str) -> Option<Markup> {
    let zones = finding.subjects.iter().filter_map(|subject| subject.zone());
    let mut others: Vec<&str> = zones.filter(|other| *other != zone.name).collect();
    // The subjects of a zone follow each other.
    others.dedup();
    Some(match others.as_slice() {
        [] => return None,
        [other] => html! { (words) " " (name(other)) },
        others => html! { (words) " " (others.len()) " others" },
    })
}
