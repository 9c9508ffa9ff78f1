//! Formats the interconnection for people.

use std::fmt::Write;

use super::super::table::{Cell, HEADING, WARNING, write_table};
use super::anomalies::number;
use super::{Gateway, Interconnection, Port, Route, Switch, Zone};

const SWITCHES: [&str; 5] = ["NAME", "KIND", "TUNNEL KEY", "PORTS", "ROUTES"];
const GATEWAYS: [&str; 3] = ["GATEWAY", "HOST", "TUNNELS"];
const PORTS: [&str; 6] = ["PORT", "ON", "GATEWAY", "KEY", "TYPE", "ADDRESS"];
const ROUTES: [&str; 5] = ["ROUTE", "OVER", "NEXT HOP", "ORIGIN", "TABLE"];

/// Indentation of the list of switches.
const SWITCH_INDENT: usize = 2;
/// Indentation of a zone's tables.
const ZONE_INDENT: usize = 4;

/// Appends the interconnection as text.
pub fn write(out: &mut String, seen: &Interconnection) {
    let title = format!("{HEADING}Interconnection{HEADING:#}  {}", counts(seen));
    let _ = writeln!(out, "{}", title.trim_end());
    write_list(
        out,
        SWITCH_INDENT,
        &SWITCHES,
        seen.switches.iter().map(switch),
    );
    for zone in &seen.zones {
        write_zone(out, zone);
    }
    for issue in &seen.issues {
        let issue = ovsdb_util::text::line(issue);
        let _ = writeln!(out, "  {WARNING}! {issue}{WARNING:#}");
    }
}

fn counts(seen: &Interconnection) -> String {
    let sum = |of: fn(&Zone) -> usize| seen.zones.iter().map(of).sum::<usize>();
    let mut counts = Vec::new();
    if seen.southbound.error.is_none() {
        counts.push(number(seen.zones.len(), "zone"));
        counts.push(number(sum(|zone| zone.gateways.len()), "gateway"));
        counts.push(number(sum(|zone| zone.ports.len()), "port"));
        counts.push(number(sum(|zone| zone.routes.len()), "route"));
    }
    counts.join(", ")
}

fn write_zone(out: &mut String, zone: &Zone) {
    let name = ovsdb_util::text::line(&zone.name);
    let _ = writeln!(
        out,
        "  {HEADING}{name}{HEADING:#}  {}, {}, {}",
        number(zone.gateways.len(), "gateway"),
        number(zone.ports.len(), "port"),
        number(zone.routes.len(), "route"),
    );
    write_list(
        out,
        ZONE_INDENT,
        &GATEWAYS,
        zone.gateways.iter().map(gateway),
    );
    write_list(out, ZONE_INDENT, &PORTS, zone.ports.iter().map(port));
    write_list(out, ZONE_INDENT, &ROUTES, zone.routes.iter().map(route));
}

/// Appends a table, or nothing if it has no lines.
fn write_list(
    out: &mut String,
    indent: usize,
    headings: &[&str],
    lines: impl Iterator<Item = Vec<Cell>>,
) {
    let lines: Vec<Vec<Cell>> = lines.collect();
    if !lines.is_empty() {
        write_table(out, indent, headings, &lines);
    }
}

fn switch(switch: &Switch) -> Vec<Cell> {
    let keys: Vec<String> = switch.tunnel_keys.iter().map(i64::to_string).collect();
    let name = match switch.wanted {
        Some(false) => Cell::styled(&switch.name, WARNING),
        _ => Cell::plain(&switch.name),
    };
    vec![
        name,
        Cell::plain(switch.kind),
        Cell::plain(keys.join(", ")),
        Cell::plain(switch.ports.to_string()),
        Cell::plain(switch.routes.to_string()),
    ]
}

fn gateway(gateway: &Gateway) -> Vec<Cell> {
    let tunnels = gateway.tunnels.iter();
    let tunnels: Vec<String> = tunnels
        .map(|tunnel| format!("{} {}", tunnel.kind, tunnel.ip))
        .collect();
    vec![
        Cell::plain(&gateway.name),
        Cell::plain(&gateway.hostname),
        Cell::plain(tunnels.join(", ")),
    ]
}

fn port(port: &Port) -> Vec<Cell> {
    let at = port.gateway.as_ref().or(port.chassis.as_ref());
    vec![
        Cell::plain(&port.name),
        Cell::plain(&port.switch),
        Cell::plain(at.cloned().unwrap_or_default()),
        Cell::plain(
            port.tunnel_key
                .map(|key| key.to_string())
                .unwrap_or_default(),
        ),
        Cell::plain(port.kind.clone().unwrap_or_default()),
        Cell::plain(&port.address),
    ]
}

fn route(route: &Route) -> Vec<Cell> {
    vec![
        Cell::plain(&route.prefix),
        Cell::plain(&route.switch),
        Cell::plain(&route.next_hop),
        Cell::plain(&route.origin),
        Cell::plain(&route.route_table),
    ]
}
