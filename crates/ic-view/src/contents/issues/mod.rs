//! What the rows show to be wrong.

mod addresses;
mod gateways;
mod invalid;
mod joining;
pub mod mend;
mod named_zones;
mod networks;
mod next_hops;
mod overlaps;
mod shared_networks;
pub mod switches;
mod tunnels;
mod withheld_ports;
mod zones;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use super::analysis::Analysis;
use crate::finding::{Issue, key};
use crate::row::RowId;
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
pub fn find_link_issues(analysis: &Analysis) -> Vec<Issue> {
    let free = &mut mend::FreeAddresses::new(&analysis.topology);
    let kinds = [
        addresses::addresses_twice(analysis, free),
        withheld_ports::issues(analysis, free),
        gateways::ports_without_gateway(analysis),
        joining::no_port(analysis, free),
        joining::alone(analysis, free),
        networks::other_networks(analysis, free),
        shared_networks::networks_twice(analysis, free),
        zones::no_subnet(analysis),
        zones::silent_routers(analysis),
        next_hops::unknown_next_hops(analysis, free),
        tunnels::tunnel_mismatches(analysis),
        tunnels::tunnel_keys_twice(analysis),
        tunnels::port_keys_twice(analysis),
        tunnels::tunnel_addresses_twice(analysis),
        switches::switch_mismatches(analysis),
        invalid::invalid_addresses(analysis),
    ];
    kinds.into_iter().flat_map(limit).collect()
}

/// Returns all issues: those that any route can change, and those that [`find_link_issues`] has found.
pub fn find_issues(analysis: &Analysis) -> Vec<Issue> {
    let kinds = [
        overlaps::subnet_overlaps(analysis),
        zones::no_gateway(analysis),
        joining::no_way_back(analysis),
        zones::old_routes(analysis),
        zones::unregistered_zones(analysis),
        invalid::invalid_routes(analysis),
    ];
    let issues = kinds.into_iter().flat_map(limit);
    let of_links = analysis.link_issues.iter().flatten().cloned();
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
