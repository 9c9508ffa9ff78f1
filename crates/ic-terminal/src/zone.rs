//! The screen of `zone show`.

use std::collections::BTreeMap;

use ic_view::format::{age, counted};
use ic_view::learning::learned;
use ic_view::name_order::OrderedName;
use ic_view::view::{Connection, Evidence, Gateway, Port, Timestamp, View, Writer, Zone};

use crate::acceptances::write_acceptances;
use crate::findings::{write_findings, write_pending};
use crate::names::{name, whole_name};
use crate::style::{BOLD, DIM};
use crate::table::{Cell, Table};
use crate::tunnels::write_of_zone;
use crate::width;
use crate::wrap::{paragraph, write_paragraph};
use crate::zones::{finding_cell, finding_numbers};

/// Up to this number, each subnet has a line of its own.
const MAX_SUBNET_LINES: usize = 8;
/// The column of subnets can be cut to this width.
const LEAST_SUBNETS: usize = 20;

/// Returns the screen of `zone show`: all that belongs to a zone, and what it learns.
pub fn zone_show(view: &View, name: &str) -> String {
    let Some(zone) = view.zones.iter().find(|zone| zone.name == name) else {
        return paragraph(&format!("There is no zone {}.", crate::names::name(name)));
    };
    let [findings, pending] = [&view.findings, &view.pending].map(|all| {
        all.iter()
            .filter(|it| it.is_about(name))
            .collect::<Vec<_>>()
    });
    let mut out = String::new();
    write_paragraph(
        &mut out,
        &summary(zone, findings.len(), pending.len(), view.time),
        BOLD,
    );
    if zone.evidence == Some(Evidence::Count) {
        out += &paragraph(
            "This zone's session is not identified, but there are enough ovn-ic sessions for all zones. To identify them: ovn-ic-db doctor --roll-call",
        );
    }
    write_findings(&mut out, &findings, view, true);
    write_pending(&mut out, &pending, view, true);
    write_acceptances(&mut out, view, view.acceptances_about(name));
    out.push('\n');
    write_clusters(&mut out, zone, view.time);
    if let Some(tunnels) = &view.tunnels {
        write_of_zone(&mut out, view, tunnels, name);
    }
    write_learned(&mut out, view, zone);
    out
}

/// Returns the first line. It has the whole name, which lists cut.
fn summary(zone: &Zone, findings: usize, pending: usize, now: Timestamp) -> String {
    let connection = match zone.connection {
        Connection::Unknown => "not known whether it is connected".to_owned(),
        Connection::Connected { since } if zone.evidence == Some(Evidence::Count) => {
            format!("connected for {} (by count)", age(now, since))
        }
        Connection::Connected { since } => format!("connected for {}", age(now, since)),
        Connection::Gone { since } => format!("not connected for {}", age(now, since)),
    };
    let findings = match findings {
        0 if pending > 0 => counted(pending, "pending finding"),
        0 => "no findings".to_owned(),
        findings => counted(findings, "finding"),
    };
    format!("{}: {connection}, {findings}", whole_name(&zone.name))
}

/// The facts about a cluster that writes a zone's rows: labels and their lines.
type Facts = Vec<(String, Vec<String>)>;

/// Appends what belongs to the zone. Several clusters under one name stand side by side if there is room.
fn write_clusters(out: &mut String, zone: &Zone, now: Timestamp) {
    if let [] | [_] = zone.writers.as_slice() {
        let writer = match (zone.writers.first(), zone.connection) {
            (None, _) => "unknown".to_owned(),
            (Some(writer), Connection::Connected { .. }) if writer.connected => origin(writer),
            (Some(writer), _) => format!("last from {}", line(&writer.host)),
        };
        let mut subnets = subnets_by_switch(zone);
        if let hidden @ 1.. = zone.subnet_count.saturating_sub(zone.subnets.len()) {
            subnets.push(format!("and {hidden} more"));
        }
        let facts = facts(writer, &zone.gateways, &zone.ports, subnets);
        return table(&[("", facts)]).write(out);
    }
    let facts = zone.writers.iter().map(|writer| cluster_facts(writer, now));
    let facts: Vec<Facts> = facts.collect();
    if let [one, other] = facts.as_slice() {
        let both = [("ONE CLUSTER", one.clone()), ("THE OTHER", other.clone())];
        if table(&both).width() <= width() {
            return table(&both).write(out);
        }
    }
    for (facts, number) in facts.into_iter().zip(1..) {
        if number > 1 {
            out.push('\n');
        }
        write_paragraph(out, &format!("CLUSTER {number}"), DIM);
        table(&[("", facts)]).write(out);
    }
}

/// Returns the host of a connected writer, and the member in between.
fn origin(writer: &Writer) -> String {
    match &writer.via {
        Some(via) => format!("{} through {}", line(&writer.host), line(via)),
        None => line(&writer.host),
    }
}

fn cluster_facts(writer: &Writer, now: Timestamp) -> Facts {
    let host = match (writer.connected, writer.since) {
        (false, _) => format!("{}, not connected", line(&writer.host)),
        (true, Some(since)) => format!("{}, for {}", origin(writer), age(now, since)),
        (true, None) => origin(writer),
    };
    let subnets = subnet_lines(&writer.subnets, writer.subnets.len());
    facts(host, &writer.gateways, &writer.ports, subnets)
}

/// Returns the lines of a zone's subnets. If it has several switches, each line names those of its subnets.
fn subnets_by_switch(zone: &Zone) -> Vec<String> {
    let is_labeled = zone.has_several_switches();
    let mut groups: BTreeMap<Vec<OrderedName>, Vec<String>> = BTreeMap::new();
    for subnet in &zone.subnets {
        let switches = subnet.switches.iter().filter(|_| is_labeled).cloned();
        let group = groups
            .entry(switches.map(OrderedName).collect())
            .or_default();
        group.push(subnet.network.clone());
    }
    let mut lines = Vec::new();
    for (switches, subnets) in groups {
        let switches: Vec<String> = switches.iter().map(|switch| name(&switch.0)).collect();
        let label = if is_labeled {
            format!(" on {}", switches.join(", "))
        } else {
            String::new()
        };
        lines.extend(
            subnet_lines(&subnets, zone.subnets.len())
                .into_iter()
                .map(|line| line + &label),
        );
    }
    lines
}

/// Returns a line for each subnet, or one for all of them if the zone has many. `count` is how many it has.
fn subnet_lines(subnets: &[String], count: usize) -> Vec<String> {
    let lines: Vec<String> = subnets.iter().map(|subnet| line(subnet)).collect();
    if count > MAX_SUBNET_LINES {
        return vec![lines.join(", ")];
    }
    lines
}

fn facts(writer: String, gateways: &[Gateway], ports: &[Port], subnets: Vec<String>) -> Facts {
    let gateway = |gateway: &Gateway| {
        let is_bound = |port: &Port| port.gateway.as_ref() == Some(&gateway.host);
        // With one gateway there is no choice to show.
        let is_active = gateways.len() > 1 && ports.iter().any(is_bound);
        gateway_text(gateway) + if is_active { " (active)" } else { "" }
    };
    let mut facts = vec![
        ("ovn-ic".to_owned(), vec![writer]),
        ("Gateway".to_owned(), gateways.iter().map(gateway).collect()),
    ];
    for port in ports {
        let label = format!("Port on {}", name(&port.switch));
        let addresses = line(&port.addresses.join(", "));
        let addresses = match &port.gateway {
            Some(gateway) => format!("{addresses} via {}", line(gateway)),
            None => addresses,
        };
        match facts.last_mut() {
            Some((last, lines)) if *last == label => lines.push(addresses),
            _ => facts.push((label, vec![addresses])),
        }
    }
    facts.push(("Advertises".to_owned(), subnets));
    facts
}

pub fn line(text: &str) -> String {
    ovsdb_util::text::line(text).into_owned()
}

/// Returns a gateway's host name and tunnel addresses.
pub fn gateway_text(gateway: &Gateway) -> String {
    let addresses = line(&gateway.addresses.join(", "));
    format!("{} {addresses}", line(&gateway.host))
}

/// Returns a table with a column for each cluster. A cluster that lacks what another one has gets a dash.
fn table(clusters: &[(&str, Facts)]) -> Table {
    let headings = clusters.iter().map(|(heading, _)| *heading);
    let headings: Vec<&str> = std::iter::once("").chain(headings).collect();
    let mut table = Table::new(&headings);
    let mut labels: Vec<&String> = Vec::new();
    for (label, _) in clusters.iter().flat_map(|(_, facts)| facts) {
        if !labels.contains(&label) {
            // Ports stand before the subnets, also those that only the second cluster has.
            let end = labels.iter().position(|label| *label == "Advertises");
            labels.insert(end.unwrap_or(labels.len()), label);
        }
    }
    for label in labels {
        let lines = clusters.iter().map(|(_, facts)| {
            let found = facts.iter().find(|(other, _)| other == label);
            found.map_or(&[] as &[String], |(_, lines)| lines)
        });
        let lines: Vec<&[String]> = lines.collect();
        let height = lines.iter().map(|lines| lines.len()).max().unwrap_or(0);
        for row in 0..height.max(1) {
            let cells = lines.iter().map(|lines| match lines.get(row) {
                Some(text) => Cell::new(text),
                None if row == 0 => Cell::new("-"),
                None => Cell::new(""),
            });
            let label = if row == 0 { label } else { "" };
            table.row(std::iter::once(Cell::new(label)).chain(cells).collect());
        }
    }
    table
}

fn write_learned(out: &mut String, view: &View, zone: &Zone) {
    let learned = learned(view, zone);
    if learned.is_empty() {
        return;
    }
    let numbers = finding_numbers(view);
    let mut table = Table::new(&["LEARNS FROM", "SUBNETS", "FINDINGS"]);
    table = table.flexible(&[(1, LEAST_SUBNETS)]);
    for learned in learned {
        let subnets = learned.subnets.iter().map(|subnet| line(&subnet.network));
        table.row(vec![
            Cell::new(name(&learned.from.name)),
            Cell::list(subnets.collect(), learned.hidden),
            finding_cell(numbers.get(learned.from.name.as_str())),
        ]);
    }
    out.push('\n');
    table.write(out);
}
