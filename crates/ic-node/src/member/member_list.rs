//! Checks that the cluster has one member on each node of `NODE_IPS`. A stale member that was not removed lowers the
//! number of failures that the cluster tolerates.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ic_bootstrap::NodeNames;
use ovsdb_net::address::Host;
use ovsdb_raft::node::Node;

use ic_schemas::IcDatabase;

/// How long a node in `NODE_IPS` may have no member before this is reported. The members of a new cluster join one by
/// one.
const MAX_ABSENCE: Duration = Duration::from_secs(60);
/// Subject of the issue that `status` reports.
const ISSUE_SUBJECT: &str = "members";

/// The result of the last check.
#[derive(Debug, Default)]
pub struct MemberList {
    /// Since when at least one node has had no member, or `None` if each has one.
    absent_since: Option<Instant>,
    /// The issue that was last reported, or `None` if the members match.
    reported: Option<String>,
}

impl MemberList {
    /// Compares `members` with `nodes`. Logs a new difference, and reports it in `status` until it is gone.
    pub fn check(
        &mut self,
        database: IcDatabase,
        node: &Node,
        nodes: &[Host],
        members: &BTreeSet<Host>,
        now: Instant,
    ) {
        // A name that has not resolved may be any of the nodes.
        let is_unresolved = |host| ovsdb_net::names::addresses(host).is_empty();
        let is_unlisted = |member| !nodes.contains(member);
        if members.iter().any(is_unlisted) && nodes.iter().chain(members).any(is_unresolved) {
            return;
        }
        let text = self.compare(nodes, members, now);
        if self.reported == text {
            return;
        }
        match &text {
            Some(text) => {
                tracing::warn!(db = database.short(), "{text}");
                node.report_issue(ISSUE_SUBJECT, text.clone());
            }
            None => node.clear_issue(ISSUE_SUBJECT),
        }
        self.reported = text;
    }

    fn compare(
        &mut self,
        nodes: &[Host],
        members: &BTreeSet<Host>,
        now: Instant,
    ) -> Option<String> {
        // A server that has not joined yet knows no members.
        if members.is_empty() {
            return None;
        }
        let unlisted: Vec<Host> = members
            .iter()
            .filter(|host| !nodes.contains(host))
            .cloned()
            .collect();
        let absent: Vec<Host> = nodes
            .iter()
            .filter(|host| !members.contains(host))
            .cloned()
            .collect();
        let since = if absent.is_empty() {
            None
        } else {
            Some(self.absent_since.unwrap_or(now))
        };
        self.absent_since = since;
        let is_overdue =
            since.is_some_and(|since| now.saturating_duration_since(since) >= MAX_ABSENCE);
        let mut parts = Vec::new();
        if !unlisted.is_empty() {
            parts.push(format!(
                "{} of {} members not in NODE_IPS: {}; remove it with `ovn-ic-db cluster remove HOST`, or correct NODE_IPS",
                unlisted.len(),
                members.len(),
                NodeNames(&unlisted)
            ));
        }
        if is_overdue {
            parts.push(format!("no member on {} of NODE_IPS", NodeNames(&absent)));
        }
        (!parts.is_empty()).then(|| format!("members differ from NODE_IPS: {}", parts.join("; ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extra_member_is_reported_at_once_and_missing_one_after_a_minute() {
        let ip = |last| Host::V4([10, 0, 0, last].into());
        let nodes = [ip(1), ip(2), ip(3)];
        let start = Instant::now();
        let mut list = MemberList::default();
        let mut compare = |members: &[u8], second| {
            let members = members.iter().cloned().map(ip).collect();
            list.compare(&nodes, &members, start + Duration::from_secs(second))
        };
        assert_eq!(compare(&[], 0), None);
        assert_eq!(compare(&[1], 0), None);
        assert_eq!(
            compare(&[1, 2], 60).as_deref(),
            Some("members differ from NODE_IPS: no member on 10.0.0.3 of NODE_IPS")
        );
        assert_eq!(compare(&[1, 2, 3], 61), None);
        let extra = compare(&[1, 2, 3, 4], 62).expect("one too many");
        assert!(
            extra.contains("1 of 4 members not in NODE_IPS: 10.0.0.4"),
            "{extra}"
        );
        assert_eq!(compare(&[1, 2], 63), None);
    }
}
