//! Standalone servers at the addresses of nodes, as after a start without the cluster's settings.

use ic_view::finding::{Issue, shell_argument};
use ic_view::text::text;
use ic_view::view::{Database, FindingKind, Severity, Timestamp};

use super::Members;
use super::phrases::{ELECTION_TIME, issue, what_is_left};
use crate::reports::member::{DatabaseReport, MemberReport};

impl Members {
    /// Returns whether a report is from a standalone server, while this one belongs to a cluster.
    pub fn is_stray(&self, report: &MemberReport) -> bool {
        // A member that is still loading its files reports no cluster either, but also no schema.
        let is_standalone =
            |it: &DatabaseReport| it.raft.is_none() && !it.schema_version.is_empty();
        let has_no_cluster =
            !report.databases.is_empty() && report.databases.iter().all(is_standalone);
        (has_no_cluster || report.is_standalone_ovsdb)
            && report.host != self.own
            && self.own_clusters().next().is_some()
    }

    /// Records that a standalone server answers instead of a member.
    pub fn set_standalone(&mut self, now: Timestamp, host: &str) {
        self.set_failure(host, "standalone server");
        if self.servers.contains_key(host) {
            self.standalone.insert(host.to_owned(), now);
        }
    }
}

pub(super) fn issues(members: &Members, databases: &[Database]) -> Vec<Issue> {
    let hosts = members.raft_hosts();
    let of_host = |host: &String| {
        let what = text!(
            "Node {:address} runs a standalone server, outside the cluster",
            host
        );
        let remedy = text!(
            "Restart the node with the cluster's settings, including `NODE_IPS` and its `LOCAL_IP`."
        );
        let mut issue = issue(
            FindingKind::MemberStandalone,
            Severity::Critical,
            "standalone",
            host,
            what,
            remedy,
        );
        issue.effect = text!("Zones that connect to this node do not see the cluster's data.");
        issue.evidence = text!(
            "When the node joins, the cluster's data replaces its own. The node keeps a copy of its old files."
        );
        issue.grace = ELECTION_TIME;
        if hosts.contains(host) {
            issue.effect = text!("{} {}", issue.effect, what_is_left(databases));
            let copy = format!("copy-to {}", shell_argument(host));
            issue
                .commands
                .extend(members.script_command(&members.own, &copy));
            issue.commands.extend(members.script_command(host, "start"));
        } else {
            // The host may have been given another purpose.
            issue.severity = Severity::Warning;
            issue.remedy = text!(
                "If the node is not meant to join, remove it from `NODE_IPS`. Otherwise restart it with the cluster's settings."
            );
        }
        issue
    };
    members.standalone.keys().map(of_host).collect()
}
