//! The screens of `zone remove`.

use super::names::name;
use super::table::{Cell, Table};
use super::wrap::paragraph;
use crate::format::{age, counted, sentence_list};
use crate::view::{Connection, Timestamp, View, Zone};

/// Maximum number of listed gateways, ports and subnets each, and of named zones.
const MAX_ITEMS: usize = 5;

/// Returns what a removal does, or has done if `done`.
pub fn zone_removal(view: &View, zone: &str, done: bool) -> String {
    let Some(zone) = view.zones.iter().find(|other| other.name == zone) else {
        return paragraph(&format!("There is no zone {}.", name(zone)));
    };
    let rows = rows(zone);
    let state = state(zone, view.time);
    let removal = match (done, zone.connection) {
        (true, _) => "It has been removed",
        (false, Connection::Gone { .. }) => "It would be removed",
        (false, _) => "--force would remove it",
    };
    let mut out = match rows.is_empty() {
        true => paragraph(&format!("{state}. {removal}. Nothing belongs to it.")),
        false => paragraph(&format!("{state}. {removal}, with")),
    };
    let mut table = Table::new(&["", ""]);
    for [label, text] in rows {
        table.row(vec![Cell::new(label), Cell::new(text)]);
    }
    table.write(&mut out);
    let mut end = String::new();
    if let Some(learners) = learners(view, zone) {
        let lose = if done { "lose" } else { "would lose" };
        end += &format!("{learners} {lose} their routes to it. ");
    }
    let short = name(&zone.name);
    end += &match zone.connection {
        Connection::Connected { .. } => {
            format!("Its ovn-ic is connected and registers {short} again.")
        }
        _ => format!("If its ovn-ic connects again, {short} is back by itself."),
    };
    if !done {
        end += " Nothing has been changed.";
    }
    out + &paragraph(&end)
}

/// Returns why a zone is not removed: it is connected, or that is not known.
pub fn zone_removal_refusal(view: &View, zone: &str) -> String {
    let found = view.zones.iter().find(|other| other.name == zone);
    let state = match found {
        Some(zone) => state(zone, view.time),
        None => format!("There is no zone {}", name(zone)),
    };
    paragraph(&format!(
        "{state}: stop its ovn-ic first (enable-ic: \"false\" in its ConfigMap ovn-ic-config), or add --force. \
         Nothing has been changed."
    ))
}

fn state(zone: &Zone, now: Timestamp) -> String {
    let short = name(&zone.name);
    match zone.connection {
        Connection::Connected { .. } => format!("{short} is connected"),
        Connection::Unknown => format!("It is not known whether {short} is connected"),
        Connection::Gone { since } => {
            format!("{short} has not been connected for {}", age(now, since))
        }
    }
}

/// Returns the lines about what belongs to a zone: a number with its noun, and a name.
fn rows(zone: &Zone) -> Vec<[String; 2]> {
    let line = |text: &str| ovsdb_util::text::line(text).into_owned();
    let gateways = zone.gateways.iter();
    let gateways = gateways.map(|gateway| {
        format!(
            "{} {}",
            line(&gateway.host),
            line(&gateway.addresses.join(", "))
        )
    });
    let ports = zone.ports.iter();
    let ports = ports.map(|port| {
        format!(
            "{} on {}",
            line(&port.addresses.join(", ")),
            name(&port.switch)
        )
    });
    let subnets = zone.subnets.iter().map(|subnet| line(&subnet.network));
    let kinds: [(&str, usize, Vec<String>); 3] = [
        (
            "gateway",
            zone.gateways.len(),
            gateways.take(MAX_ITEMS).collect(),
        ),
        ("port", zone.ports.len(), ports.take(MAX_ITEMS).collect()),
        (
            "subnet",
            zone.subnet_count.max(zone.subnets.len()),
            subnets.take(MAX_ITEMS).collect(),
        ),
    ];
    let mut rows = Vec::new();
    for (noun, count, mut items) in kinds {
        if count > items.len() {
            items.push(format!("and {} more", count - items.len()));
        }
        for (index, item) in items.into_iter().enumerate() {
            let label = match index {
                0 => format!("  {:<10}", counted(count, noun)),
                _ => String::new(),
            };
            rows.push([label, item]);
        }
    }
    rows
}

/// Returns the zones that learn from a zone, as the beginning of a sentence. `None` if there are none.
fn learners(view: &View, zone: &Zone) -> Option<String> {
    let others = view.zones.iter().filter(|other| other.name != zone.name);
    let is_learner = |other: &Zone| {
        let mut subnets = zone.subnets.iter().flat_map(|subnet| &subnet.switches);
        subnets.any(|switch| other.ports.iter().any(|port| port.switch == *switch))
    };
    let names: Vec<String> = others
        .filter(|other| is_learner(other))
        .map(|other| name(&other.name))
        .collect();
    let count = names.len();
    let mut names: Vec<String> = names.into_iter().take(MAX_ITEMS).collect();
    if count > names.len() {
        names.push(counted(count - names.len(), "other zone"));
    }
    (count > 0).then(|| sentence_list(&names))
}
