//! Detects the problems that are visible in the rows.

mod addresses;
pub mod all;
pub mod duplicate_routes;
mod gateways;
pub mod incus;
mod intruders;
mod invalid;
pub mod joining;
mod named_zones;
mod networks;
mod next_hops;
mod overlaps;
pub mod remedies;
pub mod requested_ports;
mod router_networks;
mod shared_networks;
pub mod switches;
mod tunnels;
mod withheld_ports;
mod zones;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ic_rows::row::RowId;
use ic_view::finding::{Issue, key};
use ic_view::text::{Span, Text, text};
use ic_view::view::Subject;

/// Maximum number of issues of a kind. One more tells how many others there are.
const MAX_OF_KIND: usize = 100;

/// How long two zones may have the same thing before it counts. It can move from one to the other.
const CONFLICT_GRACE: Duration = Duration::from_secs(10);

/// How long something may be missing before it counts. A zone that joins writes its rows one after
/// the other, and Kube-OVN looks at its settings every few seconds.
const MISSING_GRACE: Duration = Duration::from_secs(30);

/// Replaces the issues beyond [`MAX_OF_KIND`] by one.
fn limit(mut issues: Vec<Issue>) -> Vec<Issue> {
    let rest = issues.split_off(issues.len().min(MAX_OF_KIND));
    let count = rest.len();
    // One issue that is not limited to switches lifts the limit of all.
    let is_limited = rest.iter().all(|issue| !issue.switches.is_empty());
    let switches = rest
        .iter()
        .flat_map(|issue| &issue.switches)
        .filter(|_| is_limited);
    let switches: BTreeSet<String> = switches.cloned().collect();
    let mut rest = rest.into_iter();
    if let Some(mut issue) = rest.next() {
        issue.switches = switches.into_iter().collect();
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
