//! Detects standalone servers at cluster nodes' addresses, as after a start without the cluster's settings.

use ic_view::finding::{Issue, shell_argument};
use ic_view::text::text;
use ic_view::view::{Database, FindingKind, Severity, Timestamp};

use super::phrases::{ELECTION_TIME, issue, what_is_left};
use super::{Members, wait_of};
use crate::reports::member::MemberReport;

impl Members {
    /// Returns whether a report is from a standalone server, while this one belongs to a cluster.
    pub fn is_stray(&self, report: &MemberReport) -> bool {
        (report.is_standalone() || report.is_standalone_ovsdb)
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
            // The host may have been repurposed.
            issue.severity = Severity::Warning;
            issue.remedy = text!(
                "If the node is not meant to join, remove it from `NODE_IPS`. Otherwise restart it with the cluster's settings."
            );
        }
        issue
    };
    // A server that this node waits for is not outside a cluster, as there is none yet.
    let wait = members.own_report().and_then(wait_of);
    let is_awaited = |host: &String| wait.is_some_and(|it| it.standalone.contains(host));
    let others = members.standalone.keys().filter(|host| !is_awaited(host));
    others.map(of_host).chain(own_issue(members)).collect()
}

/// Returns an issue if this server turns zones away, as a cluster expects a member at its address.
fn own_issue(members: &Members) -> Option<Issue> {
    let member: &String = members.own_report()?.expected_by.as_ref()?;
    let what = text!(
        "This server is empty and standalone, but the cluster of {:address} expects a member here",
        member
    );
    let remedy = text!(
        "Restart it with the cluster's settings, including `NODE_IPS` and its `LOCAL_IP`. If it is meant to be \
         standalone, remove it from that cluster and from its `NODE_IPS`, and then restart it."
    );
    let (kind, severity) = (FindingKind::MemberStandalone, Severity::Critical);
    let mut issue = issue(kind, severity, "standalone", &members.own, what, remedy);
    issue.effect = text!("It serves no zones, as they would delete their transit switches.");
    Some(issue)
}
