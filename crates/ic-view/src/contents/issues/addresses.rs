//! Zones that use the same address on a transit switch.

use std::collections::BTreeSet;

use super::named_zones::{NamedZone, names, zones_key};
use super::{CONFLICT_GRACE, by_owners, list};
use crate::contents::Contents;
use crate::contents::name_order::OrderedName;
use crate::contents::next_hops::SwitchAddress;
use crate::finding::{Issue, shell_argument};
use crate::text::{Span, Text};
use crate::view::{Command, FindingKind, Severity, Subject};

/// Returns an issue for each group of zones that use the same addresses.
pub fn addresses_twice(contents: &Contents) -> Vec<Issue> {
    let groups = by_owners(contents.port_addresses.shared());
    let issues = groups.into_iter().filter_map(|(zones, addresses)| {
        let zones = NamedZone::sorted(contents, zones);
        issue(&zones, &addresses)
    });
    let mut issues: Vec<Issue> = issues.collect();
    issues.sort_by(|a, b| a.key.cmp(&b.key));
    issues
}

fn issue(zones: &[NamedZone], addresses: &[&SwitchAddress]) -> Option<Issue> {
    let (first_switch, first_address) = addresses.first()?;
    let last = zones.last()?;
    let switches = addresses
        .iter()
        .map(|(switch, _)| OrderedName(switch.clone()));
    let switches: BTreeSet<OrderedName> = switches.collect();
    let switch_names: Vec<Span> = switches
        .iter()
        .map(|name| Span::Name(name.0.clone()))
        .collect();
    let on_switches = |text: Text| list(text, switch_names.iter().cloned(), "switches");
    let is_pair = zones.len() == 2;
    let rejoining = if is_pair {
        Text::from("Let ").name(&last.name)
    } else {
        Text::from("Let all but one of them")
    };
    let remedy = if last.is_plain_ovn {
        Text::from("Give the router port of ")
            .name(&last.name)
            .plain(" another address.")
    } else {
        let rejoining = rejoining
            .plain(" join again, with another address: turn ")
            .code("enable-ic")
            .plain(" off there, remove ");
        if is_pair {
            rejoining.name(&last.name)
        } else {
            rejoining.plain("the zone")
        }
        .plain(" here, turn it on.")
    };
    let what = names(Text::new(), zones).plain(" use the same address on ");
    let mut issue = Issue::new(
        FindingKind::AddressTwice,
        Severity::Critical,
        zones_key("address", zones, format!("{first_switch} {first_address}")),
        on_switches(what),
        remedy,
    );
    let shown = addresses
        .iter()
        .map(|(_, address)| Span::Address(address.to_string()));
    let have = if is_pair { "Both have " } else { "All have " };
    issue.evidence = list(Text::from(have), shown, "addresses").plain(".");
    if !last.is_plain_ovn {
        issue.evidence = issue.evidence.plain(
            " Kube-OVN draws a free address when a zone joins; two that join at once can draw the same one.",
        );
    }
    issue.effect = on_switches(names(Text::new(), zones).plain(" do not reach each other over "))
        .plain("; other zones reach only one of them there.");
    issue.commands = commands(last);
    issue.subjects = zones
        .iter()
        .flat_map(|zone| {
            switches.iter().map(|switch| Subject::Port {
                zone: zone.name.clone(),
                switch: switch.0.clone(),
            })
        })
        .collect();
    issue.grace = CONFLICT_GRACE;
    Some(issue)
}

fn commands(zone: &NamedZone) -> Vec<Command> {
    if zone.is_plain_ovn {
        let list = "ovn-nbctl --columns=name,networks list Logical_Router_Port";
        let set = "ovn-nbctl set Logical_Router_Port NAME networks=ADDRESS/LENGTH";
        return vec![zone.command(list), zone.command(set)];
    }
    let remove = Command {
        at: String::new(),
        line: format!("ovn-ic-db zone remove {}", shell_argument(&zone.name)),
    };
    vec![
        zone.edit_config("enable-ic: \"false\""),
        remove,
        zone.edit_config("enable-ic: \"true\""),
    ]
}
