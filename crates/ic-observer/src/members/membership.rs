//! Nodes that are not members of their cluster, and lists of nodes that are outdated.

use std::collections::BTreeSet;

use ic_view::finding::{Issue, shell_argument};
use ic_view::name_order::compare_names;
use ic_view::text::{Text, text};
use ic_view::view::{Database, FindingKind, Role, Severity, Subject, Timestamp};

use super::phrases::{addresses, issue, what_is_left};
use super::{Members, Outsider, RESTART_TIME};
use crate::reports::member::{MemberReport, RaftReport};

impl Members {
    /// Returns the nodes that either database allows to join, and that are not its members.
    pub fn not_joined(&self) -> Vec<String> {
        let hosts = self.own_clusters().flat_map(|raft| &raft.not_joined);
        hosts
            .collect::<BTreeSet<_>>()
            .into_iter()
            .cloned()
            .collect()
    }

    /// Returns whether a node considers itself a voting member, although this server's cluster does not.
    pub(super) fn is_outside(&self, report: &MemberReport) -> bool {
        let lacks_node =
            |own: &RaftReport| has_vote(own, &self.own) && !has_vote(own, &report.host);
        report.databases.iter().any(|database| {
            let own = self
                .own_report()
                .and_then(|it| super::raft_of(it, &database.name));
            database
                .raft
                .as_ref()
                .is_some_and(|it| !it.has_left && has_vote(it, &report.host))
                && own.is_some_and(lacks_node)
        })
    }

    pub(super) fn has_both_votes(&self, host: &str) -> bool {
        self.own_clusters().all(|raft| has_vote(raft, host))
    }

    pub(super) fn own_clusters(&self) -> impl Iterator<Item = &RaftReport> {
        self.own_databases()
            .filter_map(|database| database.raft.as_ref())
    }
}

fn has_vote(raft: &RaftReport, host: &str) -> bool {
    super::raft_member(raft, host).is_some_and(|member| member.votes)
}

/// Returns an issue if this node was removed from its cluster.
pub fn removed(members: &Members, databases: &[Database]) -> Option<Issue> {
    let mut removed = databases.iter().filter(|database| database.removed);
    let cluster = match (removed.next()?, removed.next()) {
        (database, None) => format!("the cluster of {}", database.name),
        _ => "its cluster".to_owned(),
    };
    let host = &members.own;
    let what = text!("Node {:address} was removed from {}", host, cluster);
    let remedy = text!(
        "It is no longer a member, so stop ovn-ic-db on that node. To let it join again, run `ovn-ic-db cluster add` on \
         a member, unless one has the node in `NODE_IPS`, and restart the node."
    );
    let (kind, severity) = (FindingKind::MemberRemoved, Severity::Critical);
    let mut issue = issue(kind, severity, "removed", host, what, remedy);
    issue.effect =
        Text::from("The node serves no zones, and does not know the state of the members.");
    issue.commands = members.service_commands(host, "restart");
    Some(issue)
}

/// Minimum number of members for a cluster to survive a failure.
const MIN_TOLERANT: usize = 3;

/// Returns the issues about differences between the members and `NODE_IPS`.
pub fn differences(members: &Members, now: Timestamp, databases: &[Database]) -> Vec<Issue> {
    let reports = members.fresh_reports(now);
    // A leader that does not list this node leads another cluster, or knows later members than this node does.
    let lacks_own = |report: &MemberReport| {
        let mut clusters = report.databases.iter().filter_map(|it| it.raft.as_ref());
        clusters.any(|it| it.role == Role::Leader && !has_vote(it, &members.own))
    };
    let reports = reports.filter(|it| !it.nodes.is_empty() && !lacks_own(it));
    let reports: Vec<&MemberReport> = reports.collect();
    let lists: BTreeSet<_> = reports
        .iter()
        .map(|it| BTreeSet::from_iter(&it.nodes))
        .collect();
    let hosts = common_hosts(members);
    // Different lists mean that the hosts have changed. A listed node that is not a member was then removed on purpose.
    let have_changed = lists.len() > 1 && hosts.len() >= MIN_TOLERANT;
    let missing = missing(members, now, databases);
    // A node that is still receiving its data is not missing, and must stay in the lists.
    let is_adding = members.joining.keys().any(|host| !hosts.contains(host));
    if have_changed || (missing.is_empty() && !is_adding) {
        outdated(members, &reports, &hosts).into_iter().collect()
    } else {
        missing
    }
}

/// Returns the hosts of the members, or none while the two clusters differ: a node that has joined only one of them must
/// keep the list that it was started with.
fn common_hosts(members: &Members) -> BTreeSet<&String> {
    let databases = members.own_databases();
    let mut clusters = databases.map(|database| {
        let members = database.raft.iter().flat_map(|raft| &raft.members);
        members.map(|member| &member.host).collect::<BTreeSet<_>>()
    });
    let first = clusters.next().unwrap_or_default();
    if clusters.all(|other| other == first) {
        first
    } else {
        BTreeSet::new()
    }
}

/// Returns an issue with the new `NODE_IPS`, if any member's setting differs from `hosts`.
fn outdated(
    members: &Members,
    reports: &[&MemberReport],
    hosts: &BTreeSet<&String>,
) -> Option<Issue> {
    let outdated = reports
        .iter()
        .filter(|it| hosts.contains(&it.host) && BTreeSet::from_iter(&it.nodes) != *hosts);
    let outdated: Vec<&str> = outdated.map(|it| it.host.as_str()).collect();
    if outdated.is_empty() {
        return None;
    }
    let mut hosts: Vec<_> = hosts.iter().map(|host| host.as_str()).collect();
    hosts.sort_by(|a, b| compare_names(a, b));
    let what = Text::from("The list of nodes is outdated on ");
    let what = addresses(what, &outdated, "and");
    let assignment = format!("NODE_IPS={}", hosts.join(","));
    let remedy = text!(
        "Set {:code} on each affected node. You do not need to restart now, but this warning stays until you do. \
         If a node in that list is not meant to be a member, use `ovn-ic-db cluster remove` instead.",
        assignment
    );
    let (kind, key) = (FindingKind::NodeListOutdated, "node-ips".to_owned());
    let mut issue = Issue::warning(kind, key, what, remedy);
    issue.effect = Text::from(
        "The cluster works, but a node that loses its disk relies on this list to find the cluster again.",
    );
    let set =
        |host: &&str| members.script_command(host, &format!("set {}", shell_argument(&assignment)));
    issue.commands = outdated.iter().filter_map(set).collect();
    let subjects = outdated.iter().map(|host| (*host).to_owned());
    issue.subjects = subjects.map(Subject::Member).collect();
    Some(issue)
}

/// Returns an issue for each node of `NODE_IPS` that is not a member, while there are fewer members than nodes.
fn missing(members: &Members, now: Timestamp, databases: &[Database]) -> Vec<Issue> {
    let lists = members.fresh_reports(now).map(|report| &report.nodes);
    let (Some(nodes), Some(own)) = (lists.max_by_key(|nodes| nodes.len()), members.own_report())
    else {
        return Vec::new();
    };
    let clusters = own
        .databases
        .iter()
        .filter_map(|it| Some((&it.name, it.raft.as_ref()?)));
    let voters = |raft: &RaftReport| raft.members.iter().filter(|it| it.votes).count();
    // A member that joins knows no members yet.
    let small: Vec<_> = clusters
        .filter(|(_, raft)| (1..nodes.len()).contains(&voters(raft)))
        .collect();
    let nodes_to_start = nodes
        .iter()
        .filter(|it| !members.other_cluster.contains_key(*it));
    let missing = nodes_to_start.filter_map(|host| {
        // The leader also lists the nodes that it is adding, however long that takes.
        let (_, raft) = small.iter().find(|(name, raft)| {
            let seen = members.seen_by_leader(now, name, host);
            !has_vote(raft, host) && seen.is_none_or(|it| it.is_busy != Some(true))
        })?;
        let what = text!("Node {:address} is not a member: the cluster has {} of {} nodes", host, voters(raft), nodes.len());
        let remedy = Text::from("Start or restart ovn-ic-db on that node, and check its log if it still does not join. If the node is gone permanently, replace it, or remove it from ");
        let remedy = text!("{}`NODE_IPS`.", remedy);
        let (kind, severity) = (FindingKind::MemberMissing, Severity::Warning);
        let mut issue = issue(kind, severity, "missing", host, what, remedy);
        issue.effect = what_is_left(databases);
        issue.evidence = text!("The node is listed in `NODE_IPS`.");
        issue.commands = members.service_commands(host, "restart");
        if let Some(wait) = members.wait_of_node(now, host) {
            members.advise_joining(now, host, wait, &mut issue);
            issue.evidence = super::joining::evidence(wait);
        }
        if let Some(outsider) = members.outside.get(host) {
            issue.remedy = outsider_remedy(outsider);
            let steps = ["set-aside", "start"].into_iter();
            issue.commands = steps.filter_map(|it| members.script_command(host, it)).collect();
        }
        issue.grace = RESTART_TIME;
        Some(issue)
    });
    missing.take(super::MAX_MEMBERS).collect()
}

fn outsider_remedy(outsider: &Outsider) -> Text {
    if outsider.has_conflict {
        text!(
            "The node has the database files of another cluster, such as one that `ovn-ic-db cluster recover` has \
             replaced. If you need its data, run `ovn-ic-db cluster keep-this` there. Otherwise stop it, move those \
             files away, and start it again."
        )
    } else {
        text!(
            "The node is running, and its database files still list it as a member. If it was removed while it was \
             down, it joins again automatically. If it has not joined after a few minutes, and you do not need its \
             data, stop it, move those files away, and start it again."
        )
    }
}
