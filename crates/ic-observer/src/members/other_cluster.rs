//! Detects hosts that were reused for another cluster while this one still lists them.
//!
//! Such a host answers on all ports, but its report is about other data, and must not count as that of a member.

use ic_view::finding::{Issue, shell_argument};
use ic_view::text::text;
use ic_view::view::{Command, Database, FindingKind, Severity, Timestamp};

use super::phrases::{issue, what_is_left};
use super::{Members, RESTART_TIME, raft_member, raft_of};
use crate::reports::clients::Side;
use crate::reports::member::{DatabaseReport, MemberReport, RaftReport};

impl Members {
    /// Returns whether a report is from another cluster, which neither side is about to leave. Two clusters that compete
    /// for the same nodes resolve that themselves, or wait for a decision.
    pub fn is_of_other_cluster(&self, report: &MemberReport) -> bool {
        let is_settled = |it: &DatabaseReport| {
            let is_member = |raft: &RaftReport| !raft.has_left && !raft.members.is_empty();
            it.decision.is_none() && it.waiting.is_none() && it.raft.as_ref().is_some_and(is_member)
        };
        let mut all = self.own_databases().chain(&report.databases);
        if report.host == self.own || self.own_clusters().next().is_none() || !all.all(is_settled) {
            return false;
        }
        let is_listed = self.raft_hosts().contains(&report.host);
        if let Some(id) = &report.ovsdb_cluster_id {
            let mut own = self
                .own_databases()
                .filter(|it| Side::Southbound.is_named(&it.name));
            let own = own.find_map(|it| it.raft.as_ref()?.cluster_id.as_ref());
            return is_listed && own.is_some_and(|own| own != id);
        }
        self.own_databases().all(|database| {
            let both = database.raft.as_ref().zip(raft_of(report, &database.name));
            both.is_some_and(|(own, other)| {
                let lists_this_node =
                    report.nodes.contains(&self.own) || raft_member(other, &self.own).is_some();
                match own.cluster_id.as_ref().zip(other.cluster_id.as_ref()) {
                    Some((own, other)) => own != other && (is_listed || !lists_this_node),
                    // A cluster that has merely removed this node would still have this node's leader.
                    None => {
                        let is_unknown = |leader: &String| raft_member(other, leader).is_none();
                        !lists_this_node && own.leader.as_ref().is_some_and(is_unknown)
                    }
                }
            })
        })
    }

    /// Records that a member of another cluster answers at a host.
    pub fn set_other_cluster(&mut self, now: Timestamp, host: &str) {
        self.set_failure(host, "in another cluster");
        if self.servers.contains_key(host) {
            self.other_cluster.insert(host.to_owned(), now);
        }
    }
}

pub(super) fn issues(members: &Members, databases: &[Database]) -> Vec<Issue> {
    let hosts = members.raft_hosts();
    let of_host = |host: &String| {
        let what = text!("Node {:address} serves another cluster", host);
        let remedy = text!(
            "If the host was reused, take it out of `NODE_IPS` and of the zones' server addresses. If it should be a \
             member here and its data is not needed, run `ovn-ic-db-node set-aside` there, and start it with this \
             cluster's settings."
        );
        let (kind, severity) = (FindingKind::MemberMissing, Severity::Warning);
        let mut issue = issue(kind, severity, "other-cluster", host, what, remedy);
        issue.effect = text!("Zones that connect to this node get the other cluster's data.");
        issue.evidence = text!("A server answers there, but is a member of a different cluster.");
        issue.grace = RESTART_TIME;
        if hosts.contains(host) {
            (issue.kind, issue.severity) = (FindingKind::MemberGone, Severity::Critical);
            issue.effect = text!("{} {}", issue.effect, what_is_left(databases));
            if databases.iter().all(|it| it.served) {
                let remove = format!("ovn-ic-db cluster remove {}", shell_argument(host));
                issue.commands = vec![Command::new(
                    &members.own,
                    remove + "  # if the host was reused",
                )];
            }
        }
        issue
    };
    members.other_cluster.keys().map(of_host).collect()
}
