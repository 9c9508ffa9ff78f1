//! Members that wait for an operator's decision, because the nodes form two clusters.
//!
//! Members report the conflict only as the text of their log, so its kind is recognized by phrases.

use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Severity, Timestamp};

use super::Members;
use super::phrases::issue;
use crate::messages;
use crate::reports::member::{DatabaseReport, MemberReport, NO_OWN_DATA};

impl Members {
    /// Returns whether this node has the file of one of two clusters, and waits for a decision between them.
    pub(super) fn awaits_decision(&self) -> bool {
        let has_cluster = |it: &DatabaseReport| it.raft.iter().any(|raft| !raft.members.is_empty());
        self.own_databases()
            .any(|it| it.decision.is_some() && has_cluster(it))
    }
}

/// Returns an issue for each member that waits.
pub fn issues(members: &Members, now: Timestamp) -> Vec<Issue> {
    members.fresh_reports(now).filter_map(issue_of).collect()
}

fn issue_of(report: &MemberReport) -> Option<Issue> {
    let host = &report.host;
    let decision = report
        .databases
        .iter()
        .find_map(|it| it.decision.as_deref())?;
    let any_decision = |matches: fn(&str) -> bool| {
        let mut decisions = report
            .databases
            .iter()
            .filter_map(|it| it.decision.as_deref());
        decisions.any(matches)
    };
    let what = text!("Member {:address} is waiting for a decision", host);
    let (kind, severity) = (FindingKind::DecisionNeeded, Severity::Critical);
    let mut issue = issue(kind, severity, "decision", host, what, Text::new());
    issue.effect = Text::from("The member serves no clients until you decide.");
    issue.evidence = Text::from(decision);
    if messages::asks_for_leader_ip(decision) {
        // The node has no cluster, so the two commands would fail.
        issue.remedy = text!(
            "The other nodes form several clusters with data. On that host, set `LEADER_IP` to a member of the \
             correct one, and restart ovn-ic-db."
        );
        return Some(issue);
    }
    let choice = if any_decision(messages::lacks_cluster_settings) {
        text!(
            "choose which data to keep; to join the other cluster, it first needs `NODE_IPS` and `LOCAL_IP`"
        )
    } else {
        text!("choose which data to keep")
    };
    let advice = if any_decision(messages::lacks_any_majority) {
        issue.effect = Text::from("Both clusters may accept writes, so their data can diverge.");
        text!(
            "Start the missing nodes first, as neither of the two clusters has a majority. If the member still waits \
             then, {}.",
            choice
        )
    } else if any_decision(messages::is_about_replaced_cluster) {
        text!(
            "`ovn-ic-db cluster recover` has replaced its cluster; to undo that, see docs/user/lost-majority.md. \
             Otherwise, {}.",
            choice
        )
    } else {
        text!(
            "This member has data, and the cluster with the majority may be empty, so compare `ovn-ic-db status --all` \
             in both. Then {}.",
            choice
        )
    };
    issue.remedy = match emptiness(report) {
        Some(emptiness) => text!("{} {}", emptiness, advice),
        None => advice,
    };
    issue.commands = vec![
        Command::new(host, "ovn-ic-db cluster keep-this   # its own data"),
        Command::new(
            host,
            "ovn-ic-db cluster join-other  # the other cluster's data",
        ),
    ];
    Some(issue)
}

/// Returns a sentence about the member's empty databases, or `None` if it reports none.
fn emptiness(report: &MemberReport) -> Option<Text> {
    let (empty, others): (Vec<_>, Vec<_>) = report
        .databases
        .iter()
        .partition(|it| says(it, NO_OWN_DATA));
    let (host, empty) = (&report.host, &empty.first()?.name);
    Some(match others.first() {
        None => text!("The cluster of {:address} is empty.", host),
        Some(other) if other.decision.is_some() => {
            text!(
                "On {:address}, {} has data, and {} is empty.",
                host,
                other.name,
                empty
            )
        }
        Some(_) => text!("On {:address}, {} is empty.", host, empty),
    })
}

fn says(database: &DatabaseReport, phrase: &str) -> bool {
    database
        .decision
        .as_ref()
        .is_some_and(|it| it.contains(phrase))
}
