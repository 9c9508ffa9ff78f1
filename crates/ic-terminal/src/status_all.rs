//! The interconnection section of `status --all`: all rows, followed by the view's findings and zones.

use std::collections::HashMap;

use ic_rows::listing::{ListedGateway, ListedPort, ListedRoute, ListedSwitch, ListedZone, Listing};
use ic_view::format::counted;
use ic_view::view::{FindingKind, Subject, View};
use unicode_width::UnicodeWidthStr;

use crate::acceptances::write_acceptances;
use crate::findings::write_findings;
use crate::status::write_verdict;
use crate::style::{BOLD, PLAIN, YELLOW};
use crate::table::{Cell, Table};
use crate::width;
use crate::wrap::{write_item, write_paragraph, write_styled_item};
use crate::zones::zone_list;

const SWITCHES: [&str; 5] = ["NAME", "KIND", "TUNNEL KEY", "PORTS", "ROUTES"];
const GATEWAYS: [&str; 3] = ["GATEWAY", "HOST", "TUNNELS"];
const PORTS: [&str; 6] = ["PORT", "ON", "GATEWAY", "KEY", "TYPE", "ADDRESS"];
const ROUTES: [&str; 6] = ["ROUTE", "OVER", "NEXT HOP", "ORIGIN", "TABLE", "GUARD"];

const SWITCH_INDENT: usize = 2;
const ZONE_INDENT: usize = 4;

/// Returns the interconnection as `status --all` shows it. The findings come last, where a terminal still shows them
/// after thousands of routes. `view` is `None` if no server has replied.
pub fn status_all(listing: &Listing, view: Option<&View>) -> String {
    let mut out = String::new();
    write_rows(
        &mut out,
        listing,
        &view.map(overlap_marks).unwrap_or_default(),
    );
    let Some(view) = view else {
        return out;
    };
    out.push('\n');
    write_verdict(&mut out, view);
    write_findings(&mut out, &Vec::from_iter(&view.findings), view, false);
    write_acceptances(&mut out, view, view.accepted.iter());
    if !view.zones.is_empty() {
        out.push('\n');
        out.push_str(&zone_list(view));
    }
    out
}

/// Returns for each zone the lines that lead from its routes to the findings about them.
fn overlap_marks(view: &View) -> HashMap<&str, Vec<String>> {
    let mut marks = HashMap::<_, Vec<_>>::new();
    let findings = view.findings.iter();
    for finding in findings.filter(|finding| finding.kind == FindingKind::SubnetOverlap) {
        for subject in &finding.subjects {
            if let Subject::Subnet { zone, network } = subject {
                let (network, number) = (ovsdb_util::text::line(network), finding.number);
                let mark =
                    format!("{network} overlaps a subnet of another zone (finding {number})");
                marks.entry(zone.as_str()).or_default().push(mark);
            }
        }
    }
    marks
}

fn write_rows(out: &mut String, listing: &Listing, marks: &HashMap<&str, Vec<String>>) {
    if listing.southbound.error.is_none() {
        let zones = counted(listing.zones.len(), "zone");
        let counts = format!("{zones}, {}", counts(&listing.zones));
        write_styled_item(out, ("Interconnection  ", BOLD), (&counts, PLAIN));
    } else {
        write_paragraph(out, "Interconnection", BOLD);
    }
    Table::of(&SWITCHES, listing.switches.iter().map(switch)).write_uncut(out, SWITCH_INDENT);
    for zone in &listing.zones {
        write_zone_heading(out, zone);
        Table::of(&GATEWAYS, zone.gateways.iter().map(gateway)).write_uncut(out, ZONE_INDENT);
        Table::of(&PORTS, zone.ports.iter().map(port)).write_uncut(out, ZONE_INDENT);
        Table::of(&ROUTES, zone.routes.iter().map(route)).write_uncut(out, ZONE_INDENT);
        for mark in marks.get(zone.name.as_str()).into_iter().flatten() {
            write_styled_item(out, ("    ! ", YELLOW), (mark, YELLOW));
        }
    }
    for error in listing.read_errors() {
        let error = ovsdb_util::text::line(&error);
        write_styled_item(out, ("  ! ", YELLOW), (&error, YELLOW));
    }
}

/// Appends a zone's name with its counts, which follow below a long name.
fn write_zone_heading(out: &mut String, zone: &ListedZone) {
    let name = ovsdb_util::text::line(&zone.name);
    let counts = counts(std::slice::from_ref(zone));
    let label = format!("  {name}  ");
    if label.width() + counts.len() <= width() {
        write_styled_item(out, (&label, BOLD), (&counts, PLAIN));
    } else {
        write_styled_item(out, ("  ", PLAIN), (&name, BOLD));
        write_item(out, "    ", &counts);
    }
}

fn counts(zones: &[ListedZone]) -> String {
    let sum = |of: fn(&ListedZone) -> usize, noun| counted(zones.iter().map(of).sum(), noun);
    let counts = [
        sum(|zone| zone.gateways.len(), "gateway"),
        sum(|zone| zone.ports.len(), "port"),
        sum(|zone| zone.routes.len(), "route"),
    ];
    counts.join(", ")
}

fn cells(texts: &[&str]) -> Vec<Cell> {
    texts.iter().map(|text| Cell::escaped(text)).collect()
}

fn switch(switch: &ListedSwitch) -> Vec<Cell> {
    let keys: Vec<String> = switch.tunnel_keys.iter().map(i64::to_string).collect();
    cells(&[
        &switch.name,
        switch.kind,
        &keys.join(", "),
        &switch.ports.to_string(),
        &switch.routes.to_string(),
    ])
}

fn gateway(gateway: &ListedGateway) -> Vec<Cell> {
    let tunnels = gateway.tunnels.iter();
    let tunnels: Vec<String> = tunnels
        .map(|tunnel| format!("{} {}", tunnel.kind, tunnel.ip))
        .collect();
    cells(&[&gateway.name, &gateway.hostname, &tunnels.join(", ")])
}

fn port(port: &ListedPort) -> Vec<Cell> {
    let gateway = port.gateway.as_deref().or(port.chassis.as_deref());
    cells(&[
        &port.name,
        &port.switch,
        gateway.unwrap_or_default(),
        &port.tunnel_key.to_string(),
        port.kind.as_deref().unwrap_or_default(),
        &port.address,
    ])
}

fn route(route: &ListedRoute) -> Vec<Cell> {
    cells(&[
        &route.prefix,
        &route.switch,
        &route.next_hop,
        &route.origin,
        &route.route_table,
        if route.withheld { "withheld" } else { "" },
    ])
}
