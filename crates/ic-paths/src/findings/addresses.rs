//! Ports that use the same address on a transit switch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ic_rows::row::RowId;
use ic_view::finding::Issue;
use ic_view::name_order::OrderedName;
use ic_view::text::{Span, Text, text};
use ic_view::view::{Command, FindingKind, Platform, Subject};

use super::named_zones::{NamedZone, names, zones_key};
use super::remedies::{self, FreeAddresses, MAX_FIXES};
use super::{CONFLICT_GRACE, by_owners, list};
use crate::analysis::Analysis;
use crate::links::Clash;
use crate::selection::Scope;
use crate::topology::TransitPort;

/// A switch, an address, and the ports that have it.
type Shared<'a> = (&'a str, Clash, &'a [Arc<TransitPort>]);

/// Returns an issue for each group of zones that use the same IP or MAC addresses.
pub fn addresses_twice(analysis: &Analysis, free: &mut FreeAddresses, scope: Scope) -> Vec<Issue> {
    let clashes = analysis.topology.clashes();
    let clashes = clashes
        .filter(|(switch, clash, _)| scope.has(switch) && !matches!(clash, Clash::TunnelKey(_)));
    let groups = by_owners(clashes.map(|shared| {
        let zones: BTreeSet<RowId> = shared.2.iter().map(|port| port.zone).collect();
        (shared, zones.into_iter().collect())
    }));
    let issues = groups.into_iter().filter_map(|(zones, addresses)| {
        let zones = NamedZone::sorted(analysis, zones);
        issue(&zones, &addresses, free)
    });
    let mut issues: Vec<Issue> = issues.collect();
    issues.sort_by(|a, b| a.key.cmp(&b.key));
    issues
}

fn issue(zones: &[NamedZone], addresses: &[Shared], free: &mut FreeAddresses) -> Option<Issue> {
    let (first_switch, first_address, first_ports) = addresses.first()?;
    let last = zones.last()?;
    let switches = addresses.iter().map(|it| OrderedName(it.0.to_owned()));
    let switches: BTreeSet<OrderedName> = switches.collect();
    let on_switches = |text: Text| {
        let names = switches.iter().map(|name| Span::Name(name.0.clone()));
        list(text, names, "switches")
    };
    let (who, have) = match zones.len() {
        ..=2 => (text!("{:name}", last.name), "Both have "),
        _ => (Text::from("all but one of them"), "All have "),
    };
    let platform = Platform::common(zones.iter().skip(1).chain([last]).map(|it| it.platform));
    let another = text!(
        "an address other than {:address}",
        first_address.to_string()
    );
    let remedy: Text = match first_ports.iter().rfind(|port| port.is_requested) {
        Some(port) => text!(
            "Give {:name} {} in its Transit_Switch_Port row.",
            port.name,
            another
        ),
        None => platform.remedy(
            remedies::rejoin_remedy(who.clone(), text!("with {}", another)),
            text!("Give the router port of {} {}.", who, another),
        ),
    };
    let users = Text::from(if zones.len() == 1 { "Ports of " } else { "" });
    let mut issue = Issue::critical(
        FindingKind::AddressTwice,
        zones_key("address", zones, format!("{first_switch} {first_address}")),
        on_switches(text!("{} use the same address on ", names(users, zones))),
        remedy,
    );
    let shown = addresses.iter().map(|it| Span::Address(it.1.to_string()));
    issue.evidence = text!("{}.", list(Text::from(have), shown, "addresses"));
    if platform == Platform::KubeOvn {
        issue.evidence = text!(
            "{} Kube-OVN picks a free address when a zone joins, so two zones that join at the \
             same time can pick the same address.",
            issue.evidence
        );
    }
    issue.effect = text!(
        "{}.",
        on_switches("Other zones can reach only one of them directly over ".into())
    );
    issue.commands = commands(zones, addresses, free);
    issue.subjects = zones
        .iter()
        .flat_map(|zone| {
            switches.iter().map(|switch| Subject::Port {
                zone: zone.name.clone(),
                switch: switch.0.clone(),
            })
        })
        .collect();
    issue.set_switches(addresses.iter().map(|(switch, ..)| *switch));
    issue.grace = CONFLICT_GRACE;
    Some(issue)
}

/// Returns the commands for all ports but one of the first zone.
fn commands(zones: &[NamedZone], addresses: &[Shared], free: &mut FreeAddresses) -> Vec<Command> {
    let mut changed: BTreeMap<(RowId, &str), (&TransitPort, Vec<Clash>)> = BTreeMap::new();
    for (_, clash, ports) in addresses {
        // The remedy changes the northbound row of such a port, and nothing in a zone.
        if ports.iter().any(|port| port.is_requested) {
            continue;
        }
        let kept = ports.iter().find(|port| port.zone == zones[0].id);
        for port in ports
            .iter()
            .filter(|it| kept.is_none_or(|kept| kept.id != it.id))
        {
            let entry = changed.entry((port.zone, &port.name));
            entry.or_insert((port, Vec::new())).1.push(*clash);
        }
    }
    let mut commands = Vec::new();
    for zone in zones.iter().take(MAX_FIXES + 1) {
        let mut plain = Vec::new();
        let mut ports = changed
            .values()
            .filter(|(port, _)| port.zone == zone.id)
            .peekable();
        let rejoin = ports.peek().map(|_| ic_view::kube_ovn::rejoin(&zone.name));
        for (port, clashes) in ports.take(MAX_FIXES) {
            let lines = remedies::resolve_clashes(port, clashes, free);
            plain.extend(lines.into_iter().map(|line| zone.command(line)));
        }
        commands.extend(zone.platform.commands(rejoin.into_iter().flatten(), plain));
    }
    commands
}
