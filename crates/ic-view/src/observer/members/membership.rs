//! Nodes that are not members of their cluster.

use super::issues::{issue, what_is_left};
use super::{Members, RESTART_TIME};
use crate::finding::Issue;
use crate::input::RaftReport;
use crate::text::Text;
use crate::view::{Database, FindingKind, Severity, Timestamp};

/// Returns an issue if this node was removed from its cluster.
pub fn removed(members: &Members, databases: &[Database]) -> Option<Issue> {
    let mut removed = databases.iter().filter(|database| database.removed);
    let cluster = match (removed.next()?, removed.next()) {
        (database, None) => format!("the cluster of {}", database.name),
        _ => "its cluster".to_owned(),
    };
    let host = &members.own;
    let what = Text::from("Node ").address(host);
    let what = what.plain(format!(" was removed from {cluster}"));
    let remedy = Text::from("Stop ovn-ic-db on it, or restart it to let it join again.");
    let (kind, severity) = (FindingKind::MemberRemoved, Severity::Critical);
    let mut issue = issue(kind, severity, "removed", host, what, remedy);
    issue.effect = Text::from("It serves no zone, and does not know the state of the members.");
    issue.commands = members.service_commands(host, "restart");
    Some(issue)
}

/// Returns an issue for each node of `NODE_IPS` that is not a member, while there are fewer members than nodes. A list
/// that is merely outdated, after one node has replaced another, costs no margin.
pub fn missing(members: &Members, now: Timestamp, databases: &[Database]) -> Vec<Issue> {
    let lists = members.fresh_reports(now).map(|report| &report.nodes);
    let (Some(nodes), Some(own)) = (lists.max_by_key(|nodes| nodes.len()), members.own_report())
    else {
        return Vec::new();
    };
    let clusters = own.databases.iter().filter_map(|it| it.raft.as_ref());
    // A member that joins knows no members yet.
    let small: Vec<&RaftReport> = clusters
        .filter(|raft| (1..nodes.len()).contains(&raft.members.len()))
        .collect();
    let missing = nodes.iter().filter_map(|host| {
        let mut small = small.iter();
        let raft = small.find(|raft| super::raft_member(raft, host).is_none())?;
        let what = Text::from("Node ").address(host).plain(format!(
            " is not a member: the cluster has {} of {} nodes",
            raft.members.len(),
            nodes.len()
        ));
        let remedy = Text::from("Start or restart ovn-ic-db on it: then it joins. If it is gone permanently, add another node, or take it out of ");
        let remedy = remedy.code("NODE_IPS").plain(".");
        let (kind, severity) = (FindingKind::MemberMissing, Severity::Warning);
        let mut issue = issue(kind, severity, "missing", host, what, remedy);
        issue.effect = what_is_left(databases);
        issue.evidence = Text::new().code("NODE_IPS").plain(" names it.");
        issue.commands = members.service_commands(host, "restart");
        issue.grace = RESTART_TIME;
        Some(issue)
    });
    missing.take(super::MAX_MEMBERS).collect()
}
