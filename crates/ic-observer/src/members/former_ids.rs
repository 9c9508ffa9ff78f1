//! Detects stale voters: old server IDs of nodes that were rebuilt and now have new ones.
//!
//! An `ovsdb-server` leader keeps such IDs until an operator removes them, and any leader does while it has no quorum.
//! An ID with a different host name always stays, as that name may belong to another node.

use std::collections::{BTreeMap, BTreeSet};

use ic_view::finding::{Issue, shell_argument};
use ic_view::text::{Text, text};
use ic_view::view::{Command, Database, FindingKind, Severity, Timestamp};

use super::phrases::{ELECTION_TIME, addresses, issue, what_is_left};
use super::{Members, RESTART_TIME, is_superseded, raft_member, raft_of};
use crate::reports::clients::Side;
use crate::reports::member::{DatabaseReport, RaftMember, RaftReport};

/// A former ID in the cluster of one database.
struct FormerId<'a> {
    database: &'a str,
    id: &'a str,
    /// Its host name, or `None` if the node's current server has no other name.
    name: Option<&'a str>,
}

/// Returns an issue for each host with former IDs, while there is a leader that can remove them.
pub(super) fn issues(members: &Members, now: Timestamp, databases: &[Database]) -> Vec<Issue> {
    let mut found: BTreeMap<&str, Vec<FormerId<'_>>> = BTreeMap::new();
    for database in members.own_databases() {
        let Some(own) = &database.raft else { continue };
        let (_, seen) = members.leader_of(now, &database.name, own);
        let with_ids = seen.members.iter().filter_map(|member| {
            if is_superseded(seen, member) {
                raft_member(own, &member.host)
            } else {
                Some(member)
            }
        });
        for member in with_ids {
            for id in &member.former_ids {
                // An ID with another host name is given as its address, such as `tcp:db3:6647`.
                let name = id.split(':').nth(1);
                // While the node is down, nothing shows which of its names is the former one.
                if name.is_none() || !member.disconnected {
                    let database = &database.name;
                    let former = FormerId { database, id, name };
                    found.entry(&member.host).or_default().push(former);
                }
            }
        }
    }
    let hosts = found.iter();
    hosts
        .map(|(host, ids)| issue_of(members, host, ids, databases))
        .collect()
}

fn issue_of(members: &Members, host: &str, ids: &[FormerId<'_>], databases: &[Database]) -> Issue {
    let names: BTreeSet<&str> = ids.iter().filter_map(|it| it.name).collect();
    let names = Vec::from_iter(names);
    let mut what: Text = text!(
        "Former server IDs of member {:address} still have votes",
        host
    );
    let mut remedy: Text = Text::from("Remove them now, as that needs a quorum.");
    let mut evidence: Text = text!("`ovsdb-server` keeps the old ID of a node that was rebuilt.");
    if !names.is_empty() {
        // A node that has lost only one file is still shown under its former name.
        if names != [host] {
            what = addresses(text!("{}, as ", what), &names, "and");
        }
        remedy = text!(
            "{} If the name belongs to another node, correct its address in the name server instead.",
            remedy
        );
        evidence = text!("A node that is rebuilt under a new name leaves its old ID a voter.");
    }
    let (kind, severity) = (FindingKind::MemberGone, Severity::Warning);
    let mut issue = issue(kind, severity, "former-ids", host, what, remedy);
    issue.effect = what_is_left(databases);
    issue.evidence = evidence;
    for former in ids {
        let command = Command::new(&members.own, removal(former, ids));
        if !issue.commands.contains(&command) {
            issue.commands.push(command);
        }
    }
    issue.grace = RESTART_TIME;
    issue
}

/// Returns the command that removes a former ID, and no current server. `all` are the former IDs of its node.
fn removal(former: &FormerId<'_>, all: &[FormerId<'_>]) -> String {
    let is_northbound = Side::Northbound.is_named(former.database);
    let short = if is_northbound { "nb" } else { "sb" };
    let Some(name) = former.name else {
        let (database, id) = (shell_argument(former.database), shell_argument(former.id));
        return format!(
            "ovn-appctl -t /var/run/ovn/ovn_ic_{short}_db.ctl cluster/kick {database} {id}"
        );
    };
    // If the node has lost only one file, the name is still that of its current server in the other database.
    let mut others = all.iter().filter(|it| it.database != former.database);
    let only = if others.any(|it| it.name == former.name) {
        String::new()
    } else {
        format!("--only {short} ")
    };
    format!("ovn-ic-db cluster remove {only}{}", shell_argument(name))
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
