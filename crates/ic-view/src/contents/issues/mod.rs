//! What the rows show to be wrong.

mod addresses;
mod gateways;
mod invalid;
mod joining;
mod mend;
mod named_zones;
mod networks;
mod next_hops;
mod overlaps;
mod shared_networks;
mod switches;
mod tunnels;
mod withheld_ports;
mod zones;

pub use mend::create_switch;
pub use switches::recreate_switch;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use super::Contents;
use crate::finding::{Issue, key};
use crate::input::RowId;
use crate::text::{Span, Text, text};
use crate::view::Subject;

/// Maximum number of issues of a kind. One more tells how many others there are.
const MAX_OF_KIND: usize = 100;

/// How long two zones may have the same thing before it counts. It can move from one to the other.
const CONFLICT_GRACE: Duration = Duration::from_secs(10);

/// How long something may be missing before it counts. A zone that joins writes its rows one after
/// the other, and Kube-OVN looks at its settings every few seconds.
const MISSING_GRACE: Duration = Duration::from_secs(30);

/// Returns the issues that only depend on ports, gateways, switches and the entrances of zones.
pub fn find_link_issues(contents: &Contents) -> Vec<Issue> {
    let free = &mut mend::FreeAddresses::new(&contents.topology);
    let kinds = [
        addresses::addresses_twice(contents, free),
        withheld_ports::issues(contents, free),
        gateways::ports_without_gateway(contents),
        joining::no_port(contents, free),
        joining::alone(contents, free),
        networks::other_networks(contents, free),
        shared_networks::networks_twice(contents, free),
        zones::no_subnet(contents),
        zones::silent_routers(contents),
        next_hops::unknown_next_hops(contents, free),
        tunnels::tunnel_mismatches(contents),
        tunnels::tunnel_keys_twice(contents),
        tunnels::port_keys_twice(contents),
        tunnels::tunnel_addresses_twice(contents),
        switches::switch_mismatches(contents),
        invalid::invalid_addresses(contents),
    ];
    kinds.into_iter().flat_map(limit).collect()
}

/// Returns all issues: those that any route can change, and those that [`find_link_issues`] has found.
pub fn find_issues(contents: &Contents) -> Vec<Issue> {
    let kinds = [
        overlaps::subnet_overlaps(contents),
        zones::no_gateway(contents),
        joining::no_way_back(contents),
        zones::old_routes(contents),
        zones::unregistered_zones(contents),
        invalid::invalid_routes(contents),
    ];
    let issues = kinds.into_iter().flat_map(limit);
    let of_links = contents.link_issues.iter().flatten().cloned();
    let mut issues: Vec<Issue> = issues.chain(of_links).collect();
    let mut keys = HashSet::new();
    for issue in &mut issues {
        // Names that are replaced by the beginning of a UUID can be equal.
        while !keys.insert(issue.key.clone()) {
            issue.key.push_str(".2");
        }
    }
    issues
}

/// Replaces the issues beyond [`MAX_OF_KIND`] by one.
fn limit(mut issues: Vec<Issue>) -> Vec<Issue> {
    let rest = issues.split_off(issues.len().min(MAX_OF_KIND));
    let count = rest.len();
    let mut rest = rest.into_iter();
    if let Some(mut issue) = rest.next() {
        // The zones of all of them still count as zones with problems.
        let subjects = rest.flat_map(|other| other.subjects);
        let zones: BTreeSet<String> = subjects
            .filter_map(|subject| subject.zone().map(str::to_owned))
            .collect();
        issue.subjects.extend(zones.into_iter().map(Subject::Zone));
        if count > 1 {
            let text = format!("{count} more like this: ");
            issue.what.0.insert(0, Span::Plain(text));
            issue.key = key("more", &[issue.key]);
        }
        issues.push(issue);
    }
    issues
}

/// Appends a list such as `az1, az2 and az3`, or `az1, az2 and 5 more zones`.
fn list(mut text: Text, items: impl ExactSizeIterator<Item = Span>, noun: &str) -> Text {
    let count = items.len();
    let named = if count > 3 { 2 } else { count };
    for (i, item) in items.take(named).enumerate() {
        if i > 0 {
            text = text!("{}{}", text, if i + 1 == count { " and " } else { ", " });
        }
        text.0.push(item);
    }
    match count - named {
        0 => text,
        more => text!("{} and {} more {}", text, more, noun),
    }
}

/// Puts together what the same zones share.
fn by_owners<K>(shared: impl Iterator<Item = (K, Vec<RowId>)>) -> BTreeMap<Vec<RowId>, Vec<K>> {
    let mut groups: BTreeMap<Vec<RowId>, Vec<K>> = BTreeMap::new();
    for (key, owners) in shared {
        groups.entry(owners).or_default().push(key);
    }
    groups
}
