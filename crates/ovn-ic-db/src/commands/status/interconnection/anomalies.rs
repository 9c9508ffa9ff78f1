//! Finds inconsistencies between the rows. They may be temporary, while `ovn-ic` updates the databases.

use std::collections::{BTreeMap, BTreeSet};

use super::{Interconnection, Switch};

/// Maximum number of listed issues of one kind. Further ones are only counted.
const MAX_ISSUES_PER_KIND: usize = 5;

/// Returns all inconsistencies, and databases that could not be read.
pub fn find_all(seen: &Interconnection) -> Vec<String> {
    let mut issues = Vec::new();
    let sources = [
        (&seen.southbound, "availability zones"),
        (&seen.northbound, "configured transit switches"),
    ];
    for (source, what) in sources {
        if let Some(error) = &source.error {
            issues.push(format!("{what} unknown: {error}"));
        }
    }
    for kind in [
        zones_without_gateways,
        missing_gateways,
        missing_switches,
        switches_without_keys,
        shared_keys,
        shared_prefixes,
    ] {
        limit(&mut issues, kind(seen));
    }
    issues
}

/// Appends issues of one kind, at most [`MAX_ISSUES_PER_KIND`].
fn limit(issues: &mut Vec<String>, mut kind: Vec<String>) {
    let rest = kind.len().saturating_sub(MAX_ISSUES_PER_KIND);
    if rest > 0 {
        kind.truncate(MAX_ISSUES_PER_KIND);
        kind.push(format!("and {rest} more like this"));
    }
    issues.append(&mut kind);
}

fn zones_without_gateways(seen: &Interconnection) -> Vec<String> {
    let zones = seen.zones.iter().filter(|zone| zone.gateways.is_empty());
    zones
        .map(|zone| format!("{} has no gateway", zone.name))
        .collect()
}

fn missing_gateways(seen: &Interconnection) -> Vec<String> {
    let gateways = seen.zones.iter().flat_map(|zone| &zone.gateways);
    let known: BTreeSet<&str> = gateways.map(|gateway| gateway.name.as_str()).collect();
    let mut missing = Vec::new();
    for zone in &seen.zones {
        for port in &zone.ports {
            if let Some(gateway) = &port.gateway
                && !known.contains(gateway.as_str())
            {
                let (port, zone) = (&port.name, &zone.name);
                missing.push(format!(
                    "port {port} of {zone} is bound to gateway {gateway}, which does not exist"
                ));
            }
        }
    }
    missing
}

/// Finds ports and routes on switches that do not exist. Returns one line for each zone and switch, as there may be
/// thousands of routes.
fn missing_switches(seen: &Interconnection) -> Vec<String> {
    let is_missing = |switch: &&Switch| match switch.wanted {
        Some(wanted) => !wanted,
        None => switch.tunnel_keys.is_empty(),
    };
    let missing = seen.switches.iter().filter(is_missing);
    let missing: BTreeSet<&str> = missing.map(|switch| switch.name.as_str()).collect();
    let mut lines = Vec::new();
    for zone in &seen.zones {
        let mut counts: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        for port in &zone.ports {
            counts.entry(&port.switch).or_default().0 += 1;
        }
        for route in &zone.routes {
            counts.entry(&route.switch).or_default().1 += 1;
        }
        for (switch, (ports, routes)) in counts {
            if missing.contains(switch) {
                let name = &zone.name;
                lines.push(format!(
                    "{name} has {} and {} on {switch}, which does not exist",
                    number(ports, "port"),
                    number(routes, "route")
                ));
            }
        }
    }
    lines
}

fn switches_without_keys(seen: &Interconnection) -> Vec<String> {
    // The `ovn-ic` of a zone assigns the keys.
    if seen.zones.is_empty() {
        return Vec::new();
    }
    let has_no_key =
        |switch: &&Switch| switch.wanted == Some(true) && switch.tunnel_keys.is_empty();
    let switches = seen.switches.iter().filter(has_no_key);
    switches
        .map(|switch| format!("{} has no tunnel key yet", switch.name))
        .collect()
}

fn shared_keys(seen: &Interconnection) -> Vec<String> {
    let mut lines = Vec::new();
    let mut by_key: BTreeMap<i64, Vec<&str>> = BTreeMap::new();
    for switch in &seen.switches {
        if let [_, _, ..] = switch.tunnel_keys.as_slice() {
            let keys: Vec<String> = switch.tunnel_keys.iter().map(i64::to_string).collect();
            lines.push(format!(
                "{} has several tunnel keys: {}",
                switch.name,
                keys.join(", ")
            ));
        }
        for key in &switch.tunnel_keys {
            by_key.entry(*key).or_default().push(&switch.name);
        }
    }
    for (key, mut names) in by_key {
        names.dedup();
        if let [_, _, ..] = names.as_slice() {
            lines.push(format!(
                "{} share the tunnel key {key}",
                names.join(" and ")
            ));
        }
    }
    lines
}

fn shared_prefixes(seen: &Interconnection) -> Vec<String> {
    let mut by_prefix: BTreeMap<(&str, &str), BTreeSet<&str>> = BTreeMap::new();
    for zone in &seen.zones {
        for route in &zone.routes {
            let destination = (route.route_table.as_str(), route.prefix.as_str());
            by_prefix.entry(destination).or_default().insert(&zone.name);
        }
    }
    let shared = by_prefix.into_iter().filter(|(_, zones)| zones.len() > 1);
    let lines = shared.map(|((table, prefix), zones)| {
        let zones: Vec<&str> = zones.into_iter().collect();
        let table = match table {
            "" => String::new(),
            table => format!(" in route table {table}"),
        };
        format!("{prefix}{table} is announced by {}", zones.join(" and "))
    });
    lines.collect()
}

/// Returns a number with its noun in the singular or plural: `1 port`, `2 ports`.
pub fn number(count: usize, what: &str) -> String {
    match count {
        1 => format!("1 {what}"),
        _ if what.ends_with("ch") => format!("{count} {what}es"),
        _ => format!("{count} {what}s"),
    }
}
