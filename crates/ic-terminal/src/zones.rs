//! The table of zones.

use std::collections::HashMap;
use std::sync::Arc;

use ic_view::format::{age, port_end};
use ic_view::view::{Connection, Port, Subject, Timestamp, View, Zone};

use crate::names::name;
use crate::style::{DIM, PLAIN, RED};
use crate::table::{Cell, Table};
use crate::wrap::paragraph;

/// Maximum number of findings that a row refers to.
const MAX_FINDINGS: usize = 3;
/// Columns that are cut if the table is too wide: zones a little, then ports, then zones and subnets.
const FLEXIBLE: [(usize, usize); 4] = [(0, 18), (4, 9), (0, 12), (5, 14)];

/// The numbers of the findings about each zone.
pub type FindingNumbers<'a> = HashMap<&'a str, Vec<usize>>;

/// Returns the screen of `zone list`.
pub fn zone_list(view: &View) -> String {
    if view.zones.is_empty() {
        return paragraph(
            "No zones. A zone registers itself when it has a name and its ovn-ic connects.",
        );
    }
    let numbers = finding_numbers(view);
    let mut out = String::new();
    write_zones(
        &mut out,
        &with_findings_first(view, &numbers),
        &numbers,
        view.time,
    );
    out
}

/// Returns the numbers of the findings about each zone.
pub fn finding_numbers(view: &View) -> FindingNumbers<'_> {
    if let Some(excerpt) = &view.excerpt {
        let zones = excerpt.finding_numbers.iter();
        return zones
            .map(|(zone, numbers)| (zone.as_str(), numbers.clone()))
            .collect();
    }
    let mut numbers = FindingNumbers::new();
    for finding in &view.findings {
        for zone in finding.subjects.iter().filter_map(Subject::zone) {
            let numbers = numbers.entry(zone).or_default();
            if numbers.last() != Some(&finding.number) {
                numbers.push(finding.number);
            }
        }
    }
    numbers
}

/// Returns all zones: those with findings come first.
pub fn with_findings_first<'a>(view: &'a View, numbers: &FindingNumbers<'_>) -> Vec<&'a Zone> {
    let mut zones: Vec<&Zone> = view.zones.iter().map(Arc::as_ref).collect();
    zones.sort_by_key(|zone| !numbers.contains_key(zone.name.as_str()));
    zones
}

/// Appends the table of zones.
pub fn write_zones(
    out: &mut String,
    zones: &[&Zone],
    numbers: &FindingNumbers<'_>,
    now: Timestamp,
) {
    let headings = [
        "ZONE",
        "FINDINGS",
        "CONNECTED",
        "GATEWAYS",
        "PORTS",
        "ADVERTISES",
    ];
    let mut table = Table::new(&headings).flexible(&FLEXIBLE);
    for zone in zones {
        let gateways = match zone.gateways.len() {
            0 => Cell::styled("0", RED),
            gateways => Cell::new(gateways.to_string()),
        };
        let subnets = zone.subnets.iter().take(1);
        let subnets = subnets.map(|subnet| ovsdb_util::text::line(&subnet.network).into_owned());
        table.row(vec![
            Cell::name(&zone.name),
            finding_cell(numbers.get(zone.name.as_str())),
            connection(&zone.connection, now),
            gateways,
            Cell::list(ports(&zone.ports), 0),
            Cell::list(
                subnets.collect(),
                zone.subnet_count.max(zone.subnets.len()).saturating_sub(1),
            ),
        ]);
    }
    table.write(out);
}

/// Returns the numbers of findings as a cell, which is blank if there are none.
pub fn finding_cell(numbers: Option<&Vec<usize>>) -> Cell {
    let Some(numbers) = numbers else {
        return Cell::new("");
    };
    let shown = numbers.iter().take(MAX_FINDINGS).map(usize::to_string);
    Cell::list(shown.collect(), numbers.len().saturating_sub(MAX_FINDINGS))
}

fn connection(connection: &Connection, now: Timestamp) -> Cell {
    match connection {
        Connection::Unknown => Cell::styled("unknown", PLAIN),
        Connection::Connected { since } => Cell::styled(age(now, *since), DIM),
        Connection::Gone { since } => Cell::styled(format!("not for {}", age(now, *since)), RED),
    }
}

/// Returns the ports of each transit switch in short: `ts .41`.
fn ports(ports: &[Port]) -> Vec<String> {
    let mut shown: Vec<String> = Vec::new();
    let mut last = None;
    for port in ports {
        let end = port_end(port);
        match shown.last_mut() {
            Some(text) if last == Some(&port.switch) => *text += &format!(" {end}"),
            _ => shown.push(format!("{} {end}", name(&port.switch))),
        }
        last = Some(&port.switch);
    }
    shown
        .iter()
        .map(|text| text.trim_end().to_owned())
        .collect()
}
