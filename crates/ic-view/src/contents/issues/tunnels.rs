//! Tunnel keys and tunnel addresses that are used twice.

use super::named_zones::{NamedZone, names, text_key, zones_key};
use super::{CONFLICT_GRACE, by_owners, list};
use crate::contents::{Contents, uuid};
use crate::finding::{Issue, key};
use crate::input::{Row, RowId};
use crate::text::{Span, Text};
use crate::view::{Command, FindingKind, Severity, Subject};

/// Returns an issue for each tunnel key that several transit switches have.
pub fn tunnel_keys_twice(contents: &Contents) -> Vec<Issue> {
    let issues = contents
        .tunnel_keys
        .shared()
        .filter_map(|(tunnel_key, ids)| {
            let datapaths: Vec<Span> = ids.iter().map(|id| datapath(contents, *id)).collect();
            let last = ids.last()?;
            let what = list(Text::new(), datapaths.iter().cloned(), "switches")
                .plain(" have the same tunnel key");
            let remedy = Text::from("Remove the datapath of one of them: an ")
                .code("ovn-ic")
                .plain(" creates it again, with another key.");
            let mut issue = Issue::new(
                FindingKind::TunnelKeyTwice,
                Severity::Critical,
                key("tunnel-key", &[text_key(&tunnel_key.to_string())]),
                what,
                remedy,
            );
            issue.evidence = format!("Their rows of Datapath_Binding have the key {tunnel_key}.")
                .as_str()
                .into();
            issue.effect = "Traffic on one of them can arrive on the other.".into();
            issue.commands = vec![Command {
                at: String::new(),
                line: format!("ovn-ic-sbctl destroy Datapath_Binding {}", uuid(*last)),
            }];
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
fn datapath(contents: &Contents, id: RowId) -> Span {
    match contents.rows.get(&id) {
        Some(Row::Datapath { switch, .. }) if !switch.is_empty() => Span::Name(switch.clone()),
        _ => Span::Plain("a transit router".to_owned()),
    }
}

/// Returns an issue for each group of zones whose gateways have the same tunnel addresses.
pub fn tunnel_addresses_twice(contents: &Contents) -> Vec<Issue> {
    let groups = by_owners(contents.tunnels.shared_addresses());
    let issues = groups.into_iter().filter_map(|(zones, addresses)| {
        let zones = NamedZone::sorted(contents, zones);
        let first = addresses.first()?;
        let mut issue = Issue::new(
            FindingKind::TunnelAddressTwice,
            Severity::Critical,
            zones_key("tunnel-address", &zones, first),
            names(Text::from("Gateways of "), &zones).plain(" have the same tunnel address"),
            Text::from("Give the nodes different addresses, or set another ")
                .code("ovn-encap-ip")
                .plain(" on one of them."),
        );
        let addresses = addresses
            .iter()
            .map(|address| Span::Address(address.to_string()));
        issue.evidence = list(Text::from("They have "), addresses, "addresses").plain(".");
        issue.effect = "Traffic to one of them can arrive at the other.".into();
        issue.commands = zones
            .iter()
            .take(2)
            .map(|zone| zone.command("ovs-vsctl get Open_vSwitch . external_ids:ovn-encap-ip"))
            .collect();
        issue.subjects = zones.iter().map(NamedZone::subject).collect();
        issue.grace = CONFLICT_GRACE;
        Some(issue)
    });
    issues.collect()
}
