//! Tunnel keys and tunnel addresses that are used twice, and gateways without a tunnel in common.

use std::collections::BTreeMap;

use ic_rows::contents::zone_rows::uuid;
use ic_rows::row::{Row, RowId};
use ic_view::finding::{Issue, key};
use ic_view::ovn_bugs;
use ic_view::text::{Span, Text, text};
use ic_view::view::{Command, FindingKind, IC_NBCTL, IC_SBCTL, Subject};
use ovsdb_util::text::shell_word;

use super::named_zones::{NamedZone, names, text_key, zones_key};
use super::remedies::MAX_FIXES;
use super::{CONFLICT_GRACE, by_owners, list};
use crate::analysis::Analysis;
use crate::links::{Clash, MAX_VXLAN_KEY, VXLAN};
use crate::tunnel_classes::{Cure, LongKey, TunnelMismatch};

/// Returns an issue for each tunnel key that several transit switches have.
pub fn tunnel_keys_twice(analysis: &Analysis) -> Vec<Issue> {
    let issues = analysis
        .tunnel_keys
        .shared()
        .filter_map(|(tunnel_key, ids)| {
            let datapaths: Vec<Span> = ids.iter().map(|id| datapath(analysis, *id)).collect();
            let last = ids.last()?;
            let what = text!(
                "{} have the same tunnel key",
                list(Text::new(), datapaths.iter().cloned(), "switches")
            );
            let remedy = text!(
                "Remove one of the datapaths. An `ovn-ic` then recreates it with a different key."
            );
            let mut issue = Issue::critical(
                FindingKind::TunnelKeyTwice,
                key("tunnel-key", &[text_key(&tunnel_key.to_string())]),
                what,
                remedy,
            );
            issue.evidence =
                format!("Their Datapath_Binding rows have the key {tunnel_key}.").into();
            issue.effect = "Traffic on one datapath can arrive on the other.".into();
            let line = format!("{IC_SBCTL} destroy Datapath_Binding {}", uuid(*last));
            issue.commands = vec![Command::new("", line)];
            issue.subjects = datapaths
                .into_iter()
                .filter_map(|name| match name {
                    Span::Name(name) => Some(Subject::Switch(name)),
                    _ => None,
                })
                .collect();
            issue.grace = CONFLICT_GRACE;
            Some(issue)
        });
    issues.collect()
}

/// Returns what a datapath belongs to. Those of transit routers have no names.
fn datapath(analysis: &Analysis, id: RowId) -> Span {
    match analysis.rows.get(&id) {
        Some(Row::Datapath { switch, .. }) if !switch.is_empty() => Span::Name(switch.clone()),
        _ => Span::Plain("a transit router".to_owned()),
    }
}

/// Returns an issue for each group of zones whose gateways have the same tunnel addresses.
pub fn tunnel_addresses_twice(analysis: &Analysis) -> Vec<Issue> {
    let groups = by_owners(analysis.tunnels.shared_addresses());
    let issues = groups.into_iter().filter_map(|(zones, addresses)| {
        let zones = NamedZone::sorted(analysis, zones);
        let first = addresses.first()?;
        let mut issue = Issue::critical(
            FindingKind::TunnelAddressTwice,
            zones_key("tunnel-address", &zones, first),
            text!(
                "{} have the same tunnel address",
                names(Text::from("Gateways of "), &zones)
            ),
            text!("Give the nodes different addresses, or change `ovn-encap-ip` on one of them."),
        );
        let addresses = addresses
            .iter()
            .map(|address| Span::Address(address.to_string()));
        issue.evidence = text!(
            "{}.",
            list(Text::from("They share "), addresses, "addresses")
        );
        issue.effect = "Traffic to one gateway can arrive at the other.".into();
        let gateways = analysis.topology.gateways.values();
        let gateways =
            gateways.filter(|it| it.tunnels.iter().any(|(_, address)| address == *first));
        issue.commands = gateways
            .take(2)
            .flat_map(|it| NamedZone::new(analysis, it.zone).show_tunnel_address(&it.host))
            .collect();
        issue.subjects = zones.iter().map(NamedZone::subject).collect();
        issue.grace = CONFLICT_GRACE;
        Some(issue)
    });
    issues.collect()
}

/// Returns an issue for each tunnel key that several ports of a switch have. The schemas of OVN forbid that.
pub fn port_keys_twice(analysis: &Analysis) -> Vec<Issue> {
    let issues = analysis
        .topology
        .clashes()
        .filter_map(|(switch, clash, ports)| {
            let Clash::TunnelKey(number) = clash else {
                return None;
            };
            let shown = ports.iter().map(|port| Span::Name(port.name.clone()));
            let mut issue = Issue::critical(
                FindingKind::TunnelKeyTwice,
                key("port-key", &[text_key(&format!("{switch} {number}"))]),
                text!(
                    "{} have the same {}",
                    list(Text::from("Ports "), shown, "ports"),
                    clash.to_string()
                ),
                text!(
                    "Remove one of the ports. The zone's `ovn-ic` then recreates it with a different key. {}",
                    ovn_bugs::stale_flows()
                ),
            );
            issue.effect = "Traffic to one port can arrive at the other.".into();
            let line = format!("{IC_SBCTL} destroy Port_Binding {}", uuid(ports.last()?.id));
            issue.commands = vec![Command::new("", line)];
            let zones = NamedZone::sorted(analysis, ports.iter().map(|port| port.zone));
            issue.subjects = zones.iter().map(NamedZone::subject).collect();
            issue.set_switches([switch]);
            issue.grace = CONFLICT_GRACE;
            Some(issue)
        });
    issues.collect()
}

/// Returns an issue for each zone with a gateway in use that has no tunnel to that of another zone.
pub fn tunnel_mismatches(analysis: &Analysis) -> Vec<Issue> {
    let mut zones: BTreeMap<RowId, BTreeMap<&str, &TunnelMismatch>> = BTreeMap::new();
    for mismatch in &analysis.survey.mismatches {
        let gateways = zones.entry(mismatch.gateway.zone).or_default();
        let kept: &mut &TunnelMismatch = gateways.entry(&mismatch.gateway.host).or_insert(mismatch);
        // A gateway that must change for one switch has no use for a small key on another.
        if needs_small_key(kept).is_some() && needs_small_key(mismatch).is_none() {
            *kept = mismatch;
        }
    }
    let named = NamedZone::sorted(analysis, zones.keys().copied());
    let issues = named.iter().filter_map(|zone| {
        let mismatches = zones.get(&zone.id)?;
        let first: &TunnelMismatch = mismatches.values().min_by_key(|it| needs_small_key(it).is_some())?;
        let mut issue = mismatch_issue(analysis, zone, first);
        if let Some(long_key) = needs_small_key(first) {
            issue.commands = small_key_commands(analysis, long_key);
            return Some(issue);
        }
        let plain = mismatches.values().take(MAX_FIXES).map(|mismatch| {
            let setting = match wanted_type(mismatch) {
                Some(kind) => format!("ovn-encap-type={}", shell_word(kind)),
                None => "ovn-encap-ip=ADDRESS".to_owned(),
            };
            Command::new(
                &mismatch.gateway.host,
                format!("ovs-vsctl set Open_vSwitch . external_ids:{setting}"),
            )
        });
        // A change of these restarts the network of all nodes, which the operator has to plan.
        let kube_ovn = "kubectl -n kube-system get ds ovs-ovn kube-ovn-cni -o yaml | grep -A1 -e TUNNEL_TYPE -e --iface";
        issue.commands = zone.platform.commands([zone.command(kube_ovn)], plain);
        Some(issue)
    });
    issues.collect()
}

/// Returns the long key if a small one would end the mismatch.
fn needs_small_key(mismatch: &TunnelMismatch) -> Option<&LongKey> {
    mismatch
        .long_key
        .as_ref()
        .filter(|it| it.cure == Cure::SmallKey)
}

/// `ovn-ic` replaces existing keys only at the moment when it sees the option change.
fn small_key_commands(analysis: &Analysis, long_key: &LongKey) -> Vec<Command> {
    if !analysis.has_vxlan_mode() {
        let line = format!("{IC_NBCTL} set IC_NB_Global . options:vxlan_mode=true");
        return vec![Command::new("", line)];
    }
    let destroy = |id: RowId| {
        format!(
            "{IC_SBCTL} --if-exists destroy Datapath_Binding {}",
            uuid(id)
        )
    };
    let datapaths = analysis
        .switches
        .datapaths(&long_key.switch)
        .take(MAX_FIXES);
    datapaths.map(|id| Command::new("", destroy(id))).collect()
}

fn long_key_remedy(analysis: &Analysis, zone: &NamedZone, long_key: &LongKey) -> Text {
    let geneve: Text = text!("the tunnel type of {:name} to geneve", zone.name);
    let remedy: Text = match long_key.cure {
        Cure::SmallKey if analysis.has_vxlan_mode() => text!(
            "`vxlan_mode` is set, so remove the switch's datapath to get a smaller key. If a zone is older than OVN \
             25.03, change {} instead.",
            geneve
        ),
        Cure::SmallKey => text!(
            "Set `options:vxlan_mode=true` in IC_NB_Global to get smaller keys. If a zone is older than OVN 25.03, \
             change {} instead.",
            geneve
        ),
        Cure::Geneve => text!("Change {}.", geneve),
        Cure::GeneveOrUpgrade => text!(
            "Change {}. To keep VXLAN, upgrade all zones to OVN 25.03 or later, and set \
             `options:vxlan_mode=true` in IC_NB_Global.",
            geneve
        ),
    };
    text!(
        "VXLAN cannot carry the tunnel key of {:name}. {}",
        long_key.switch,
        remedy
    )
}

/// Returns the tunnel type that a gateway needs. `None` if it needs another address.
fn wanted_type(mismatch: &TunnelMismatch) -> Option<&str> {
    if mismatch.long_key.is_some() {
        return Some("geneve");
    }
    let mut kinds = mismatch.other.tunnel_kinds().map(|(kind, _)| kind);
    let has_family = |family| {
        mismatch
            .gateway
            .tunnel_kinds()
            .any(|((_, own), _)| own == family)
    };
    kinds
        .find(|(_, family)| has_family(*family))
        .map(|(kind, _)| kind)
}

fn mismatch_issue(analysis: &Analysis, zone: &NamedZone, mismatch: &TunnelMismatch) -> Issue {
    let TunnelMismatch {
        gateway,
        other,
        long_key,
    } = mismatch;
    let other_zone = analysis.zone_name(other.zone);
    let what = text!(
        "{}, so {:name} has no tunnel to ",
        gateway.tunnels_text(),
        zone.name
    );
    let remedy: Text = match (long_key, wanted_type(mismatch)) {
        (Some(long_key), _) => long_key_remedy(analysis, zone, long_key),
        (None, Some(kind)) => text!(
            "Change the tunnel type of {:name} to {:name}.",
            zone.name,
            kind
        ),
        (None, None) => text!(
            "Give {:name} a tunnel address that {:name} can reach, in the same address family.",
            gateway.host,
            other.host
        ),
    };
    let what = text!("Gateway {}{:name}", what, other_zone);
    let mut issue = zone.critical(FindingKind::TunnelMismatch, "tunnel", what, remedy);
    issue.evidence = match long_key {
        None => text!(
            "{}. Both ends of a tunnel need the same type and address family.",
            other.tunnels_text()
        ),
        Some(LongKey { switch, key, .. }) => text!(
            "{:name} has the tunnel key {}, but {} only carries keys up to {}.",
            switch,
            key,
            VXLAN,
            MAX_VXLAN_KEY
        ),
    };
    issue.effect = text!(
        "{:name} and {:name} cannot reach each other.",
        zone.name,
        other_zone
    );
    issue.grace = CONFLICT_GRACE;
    issue
}
