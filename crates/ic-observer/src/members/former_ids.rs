//! Detects stale voters: old server IDs of nodes that were rebuilt and now have new ones.
//!
//! An `ovsdb-server` leader keeps such IDs until an operator removes them, and any leader does while it has no quorum.

use std::collections::BTreeMap;

use ic_view::finding::{Issue, shell_argument};
use ic_view::text::{Text, text};
use ic_view::view::{Command, Database, FindingKind, Severity, Timestamp};

use super::phrases::{ELECTION_TIME, addresses, issue, what_is_left};
use super::{Members, RESTART_TIME, raft_of};
use crate::reports::clients::Side;
use crate::reports::member::{DatabaseReport, RaftMember, RaftReport};

/// Returns an issue for each host with former IDs, while there is a leader that can remove them.
pub(super) fn issues(members: &Members, now: Timestamp, databases: &[Database]) -> Vec<Issue> {
    let mut kicks: BTreeMap<&str, Vec<Command>> = BTreeMap::new();
    for database in members.own_databases() {
        let Some(own) = &database.raft else { continue };
        let (_, seen) = members.leader_of(now, &database.name, own);
        for member in &seen.members {
            for id in &member.former_ids {
                let command = Command::new(&members.own, kick(&database.name, id));
                kicks.entry(&member.host).or_default().push(command);
            }
        }
    }
    let of_host = |(host, commands): (&str, Vec<Command>)| {
        let what: Text = text!(
            "Former server IDs of member {:address} still have votes",
            host
        );
        let remedy: Text = Text::from("Remove them now, as that needs a quorum.");
        let (kind, severity) = (FindingKind::MemberGone, Severity::Warning);
        let mut issue = issue(kind, severity, "former-ids", host, what, remedy);
        issue.effect = what_is_left(databases);
        issue.evidence = text!("`ovsdb-server` keeps the old ID of a node that was rebuilt.");
        issue.commands = commands;
        issue.grace = RESTART_TIME;
        issue
    };
    kicks.into_iter().map(of_host).collect()
}

fn kick(database: &str, id: &str) -> String {
    let is_northbound = Side::Northbound.is_named(database);
    let short = if is_northbound { "nb" } else { "sb" };
    let (database, id) = (shell_argument(database), shell_argument(id));
    format!("ovn-appctl -t /var/run/ovn/ovn_ic_{short}_db.ctl cluster/kick {database} {id}")
}

/// Returns an issue if a database can never have a quorum again, as most of its voters no longer exist.
pub(super) fn lost_quorum(members: &Members, now: Timestamp, database: &Database) -> Option<Issue> {
    let own: &RaftReport = raft_of(members.own_report()?, &database.name)?;
    // The node is running without a file. A damaged file does not count, because it may still be repaired.
    let has_lost_id = |member: &RaftMember| {
        let mut all = members.fresh_databases(now, &member.host).iter();
        all.any(|it: &DatabaseReport| {
            it.name == database.name && it.waiting.as_ref().is_some_and(|wait| wait.has_no_file)
        })
    };
    let voters = || own.members.iter().filter(|it| it.votes);
    let all: usize = voters().map(|it| 1 + it.former_ids.len()).sum();
    let existing = voters().filter(|it| !has_lost_id(it)).count();
    if all == 0 || existing * 2 > all {
        return None;
    }
    let rebuilt = voters().filter(|it| has_lost_id(it) || !it.former_ids.is_empty());
    let rebuilt: Vec<&str> = rebuilt.map(|it| it.host.as_str()).collect();
    let what: Text = text!(
        "{} has only {} of {} voters; the others are former server IDs of ",
        database.name,
        existing,
        all
    );
    let remedy: Text = text!(
        "Put the lost database files back if you have them. Otherwise run `ovn-ic-db status` on the other nodes, as this \
         node's list of members may be outdated. Only if none has a quorum, make a new cluster with \
         `ovn-ic-db cluster recover`, as docs/user/lost-majority.md describes."
    );
    let what: Text = addresses(what, &rebuilt, "and");
    let mut issue = Issue::critical(FindingKind::NoQuorum, "quorum".to_owned(), what, remedy);
    issue.effect = Text::from(super::issues::WITHOUT_QUORUM);
    issue.grace = ELECTION_TIME;
    issue.since = database.leaderless_since;
    Some(issue)
}
