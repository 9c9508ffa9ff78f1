//! The screens of `zone remove`.

use std::collections::BTreeSet;

use ic_view::format::{age, counted, sentence_list};
use ic_view::view::{Connection, GuardMode, GuardView, Platform, Timestamp, View, Zone};

use crate::names::name;
use crate::table::{Cell, Table};
use crate::wrap::paragraph;
use crate::zone::{gateway_text, line};

/// Maximum number of listed rows of each kind, and of named zones.
const MAX_ITEMS: usize = 5;

/// What a removal takes beyond the gateways, ports and subnets of the view.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OtherRows {
    /// Each kind of rows as a noun, with a text for each row.
    pub removed: Vec<(String, Vec<String>)>,
    /// The number of other zones' health checks that are set to `offline`, as their backends are in the zone.
    pub offline_checks: usize,
    /// The names of the zone's ports that stay, because all zones share them.
    pub shared_ports: BTreeSet<String>,
}

/// Returns what a removal does, or has done if `done`.
pub fn zone_removal(view: &View, zone: &str, others: &OtherRows, done: bool) -> String {
    let Some(zone) = view.zones.iter().find(|other| other.name == zone) else {
        return paragraph(&format!("There is no zone {}.", name(zone)));
    };
    let rows = rows(zone, others);
    let state = state(zone, view.time);
    let removal = match (done, zone.connection) {
        (true, _) => "It has been removed",
        (false, Connection::Gone { .. }) if !zone.may_be_running() => "It would be removed",
        (false, _) => "--force would remove it",
    };
    let mut out = if rows.is_empty() {
        paragraph(&format!("{state}. {removal}. Nothing belongs to it."))
    } else {
        paragraph(&format!("{state}. {removal}, with"))
    };
    Table::of(&["", ""], rows.into_iter()).write(&mut out);
    let mut end = String::new();
    if let Some((learners, count)) = learners(view, zone) {
        let lose = verb("lose", count, done);
        let their = if count == 1 { "its" } else { "their" };
        end += &format!("{learners} {lose} {their} routes to it. ");
    }
    if others.offline_checks > 0 {
        let checks = counted(others.offline_checks, "health check");
        let go = verb("go", others.offline_checks, done);
        end += &format!("{checks} of other zones on its backends {go} offline. ");
    }
    if !others.shared_ports.is_empty() {
        let ports = counted(others.shared_ports.len(), "port");
        let keep = if done { "keep" } else { "would keep" };
        end += &format!("The other zones {keep} {ports} that all zones share. ");
    }
    end += &outlook(view, zone);
    if !done {
        end += " Nothing has been changed.";
    }
    out + &paragraph(&end)
}

/// Returns a sentence that says whether a removed zone comes back.
fn outlook(view: &View, zone: &Zone) -> String {
    let short = name(&zone.name);
    let enforcing = view
        .guard
        .as_ref()
        .filter(|it| it.mode == GuardMode::Enforce);
    match (enforcing, zone.connection) {
        (Some(guard), _) if !has_rule(guard, &zone.name) => {
            format!(
                "The guard has no rule for {short}, so only a client with an operator's rights can register it."
            )
        }
        // A zone appears connected for a while after its rule has stopped admitting it.
        (Some(_), Connection::Connected { .. }) => {
            format!("Its ovn-ic registers {short} again if the guard still admits it.")
        }
        (None, Connection::Connected { .. }) => {
            format!("Its ovn-ic is connected and registers {short} again.")
        }
        _ => format!("If its ovn-ic connects again, {short} is registered again."),
    }
}

/// Returns whether a rule covers a zone, by its present name or a former one.
fn has_rule(guard: &GuardView, zone: &str) -> bool {
    guard.zones.iter().any(|it| {
        let rule = it.rule.as_ref();
        rule.is_some_and(|rule| it.name == zone || rule.former_names.iter().any(|old| old == zone))
    })
}

/// Returns the form of a verb for `count` things, and for what is `done` or would be.
fn verb(verb: &str, count: usize, done: bool) -> String {
    match (done, count) {
        (false, _) => format!("would {verb}"),
        (true, 1) => format!("{}es", verb.trim_end_matches('e')),
        (true, _) => verb.to_owned(),
    }
}

/// Returns why a zone is not removed: it is connected, or that is not known.
pub fn zone_removal_refusal(view: &View, zone: &str) -> String {
    let found = view.zones.iter().find(|other| other.name == zone);
    let state = match found {
        Some(zone) => state(zone, view.time),
        None => format!("There is no zone {}", name(zone)),
    };
    let how = match found.map(|zone| zone.platform).unwrap_or_default() {
        Platform::KubeOvn => " (enable-ic: \"false\" in its ConfigMap ovn-ic-config)",
        Platform::Unknown => {
            " (with Kube-OVN: enable-ic: \"false\" in its ConfigMap ovn-ic-config)"
        }
        Platform::Incus | Platform::Ovn => "",
    };
    // With twins, that setting would delete the rows of both clusters.
    let how = if found.is_some_and(|zone| zone.writers.len() > 1) {
        " (several clusters have this name: see ovn-ic-db doctor)"
    } else {
        how
    };
    paragraph(&format!(
        "{state}: stop its ovn-ic first{how}, or add --force. Nothing has been changed."
    ))
}

fn state(zone: &Zone, now: Timestamp) -> String {
    let short = name(&zone.name);
    match zone.connection {
        Connection::Connected { .. } => format!("{short} is connected"),
        Connection::Unknown => format!("It is not known whether {short} is connected"),
        Connection::Gone { .. } if zone.may_be_running() => {
            let hosts = line(&zone.possible_hosts.join(" or "));
            format!("The ovn-ic at {hosts} may belong to {short}")
        }
        Connection::Gone { since } => {
            format!("{short} has not been connected for {}", age(now, since))
        }
    }
}

/// Returns the lines about what belongs to a zone: a number with its noun, and a name.
fn rows(zone: &Zone, others: &OtherRows) -> Vec<Vec<Cell>> {
    let gateways = zone.gateways.iter().map(gateway_text);
    let ports = zone.ports.iter();
    let ports = ports.filter(|port| !others.shared_ports.contains(&port.name));
    let port_count = ports.clone().count();
    let ports = ports.map(|port| {
        format!(
            "{} on {}",
            line(&port.addresses.join(", ")),
            name(&port.switch)
        )
    });
    let subnets = zone.subnets.iter().map(|subnet| line(&subnet.network));
    let subnet_count = zone.subnet_count.max(zone.subnets.len());
    let mut rows = kind_rows("gateway", zone.gateways.len(), gateways);
    rows.extend(kind_rows("port", port_count, ports));
    rows.extend(kind_rows("subnet", subnet_count, subnets));
    for (noun, items) in &others.removed {
        let texts = items.iter().map(|item| line(item));
        rows.extend(kind_rows(noun, items.len(), texts));
    }
    rows
}

/// Returns the lines for `count` items of one kind. Only the first line has a label.
fn kind_rows(noun: &str, count: usize, items: impl Iterator<Item = String>) -> Vec<Vec<Cell>> {
    let mut items = Vec::from_iter(items.take(MAX_ITEMS));
    if count > items.len() {
        items.push(format!("and {} more", count - items.len()));
    }
    let mut label = format!("  {:<10}", counted(count, noun));
    let row = |item: String| vec![Cell::new(std::mem::take(&mut label)), Cell::new(item)];
    items.into_iter().map(row).collect()
}

/// Returns the zones that learn from a zone, as the beginning of a sentence, and their number. `None` if there are none.
fn learners(view: &View, zone: &Zone) -> Option<(String, usize)> {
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
    (count > 0).then(|| (sentence_list(&names), count))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ic_view::view::{GuardedZone, ShownRule};

    use super::*;

    #[test]
    fn zone_comes_back_unless_an_enforcing_guard_has_no_rule_for_it() {
        let rule = ShownRule {
            former_names: vec!["former".to_owned()],
            ..ShownRule::default()
        };
        let zones = [("ruled", Some(rule)), ("withheld", None)].map(|(name, rule)| {
            Arc::new(GuardedZone {
                name: name.to_owned(),
                rule,
                ..GuardedZone::default()
            })
        });
        for (mode, name, comes_back) in [
            (GuardMode::Enforce, "ruled", true),
            (GuardMode::Enforce, "former", true),
            (GuardMode::Enforce, "withheld", false),
            (GuardMode::Enforce, "other", false),
            (GuardMode::Report, "other", true),
            (GuardMode::Off, "other", true),
        ] {
            let view = View {
                guard: Some(GuardView {
                    mode,
                    zones: zones.to_vec(),
                    ..GuardView::default()
                }),
                ..View::default()
            };
            for connection in [
                Connection::Connected { since: 0 },
                Connection::Gone { since: 0 },
            ] {
                let zone = Zone {
                    name: name.to_owned(),
                    connection,
                    ..Zone::default()
                };
                let said = outlook(&view, &zone);
                assert_eq!(said.contains(" again"), comes_back, "{mode:?}: {said}");
            }
        }
    }
}
