//! Detects members that answer but accept no log entries. They are useless for a quorum, however few entries they lack.
//!
//! The reason does not matter, and the member need not know it: it may be an `ovsdb-server`, or the fault may be the
//! leader's. So a member has stalled if it lacks an entry, and neither its log nor a transfer to it makes progress.

use std::time::Duration;

use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::{Command, Database, FindingKind, Member, Role, Severity, Timestamp};

use super::phrases::{issue, what_is_left, with_margin};
use super::{Backlog, Backlogs, Members, raft_member, raft_of};
use crate::reports::member::{MemberReport, RaftMember, RaftReport};
use crate::time::Time;

/// Time without progress after which a member has stalled.
const STALL_TIME: Duration = Duration::from_secs(10);

/// The stall time if neither the member nor its leader reports transfers: a large entry may be crossing a slow link.
const UNOBSERVED_STALL_TIME: Duration = Duration::from_secs(60);

impl Members {
    /// Returns whether a member's log of a database makes no progress.
    pub(super) fn has_stalled(&self, name: &str, host: &str) -> bool {
        let backlog = self.backlogs.get(&(name.to_owned(), host.to_owned()));
        backlog.is_some_and(|backlog| backlog.has_stalled)
    }

    /// Returns the backlogs as they are now.
    pub(super) fn next_backlogs(&self, now: Timestamp) -> Backlogs {
        let mut backlogs = Backlogs::new();
        for own in self.own_databases() {
            let Some(raft) = &own.raft else { continue };
            let (leader, seen) = self.leader_of(now, &own.name, raft);
            for member in seen.members.iter().take(super::MAX_MEMBERS) {
                let key = (own.name.clone(), member.host.clone());
                let before = self.backlogs.get(&key).copied();
                let backlog = match leader {
                    Some(leader) if leader == member.host || !member.votes => None,
                    Some(leader) => self.backlog(now, &own.name, (leader, seen), member, before),
                    // Without a leader no member can make progress, so a stalled one is not known to have recovered.
                    None => before.filter(|backlog| backlog.has_stalled),
                };
                backlogs.extend(backlog.map(|backlog| (key, backlog)));
            }
        }
        backlogs
    }

    /// Returns the backlog of a follower, or `None` if it is not known to have one. `seen` is the leader's report, or
    /// that of this server if the leader sends none.
    fn backlog(
        &self,
        now: Timestamp,
        name: &str,
        (leader, seen): (&str, &RaftReport),
        member: &RaftMember,
        before: Option<Backlog>,
    ) -> Option<Backlog> {
        let report = self.fresh(now, &member.host);
        // A member that is gone has its own finding, and gets the full time to catch up when it is back.
        if report.is_none() && !member.is_heard() {
            return None;
        }
        let own = report.and_then(|report| raft_of(report, name));
        let (source, index, last) = match member.matched.filter(|_| seen.role == Role::Leader) {
            Some(matched) => (leader, matched, seen.last_index),
            None => {
                let reports = self.fresh_reports(now).filter_map(|it| raft_of(it, name));
                let followers = reports.filter(|raft| raft.leader.as_deref() == Some(leader));
                let last = followers.map(|raft| raft.last_index).max()?;
                (member.host.as_str(), own?.last_index, last)
            }
        };
        // A member's last index includes entries that are not on disk yet. If it is stuck on the disk, it loses its
        // leader.
        let is_leaderless = own.is_some_and(|own| own.role == Role::Candidate);
        if index >= last && !is_leaderless {
            return None;
        }
        let itself = own.and_then(|own| raft_member(own, &member.host));
        let is_busy = member.is_busy.max(itself.and_then(|it| it.is_busy));
        // Use the report's time rather than `now`, because an old report cannot show progress.
        let time = self.servers.get(source)?.reported;
        // The index can drop when a new leader has not asked the member yet.
        let unchanged = before.filter(|before| index <= before.index && is_busy != Some(true));
        let since = unchanged.map_or(time, |before| before.since);
        let limit = if is_busy.is_some() || is_leaderless {
            STALL_TIME
        } else {
            UNOBSERVED_STALL_TIME
        };
        Some(Backlog {
            index,
            since,
            has_stalled: time.since(since) >= limit,
        })
    }
}

/// Returns an issue if a member accepts no entries and does not report why.
pub(super) fn stalled(
    members: &Members,
    now: Timestamp,
    member: &Member,
    databases: &[Database],
) -> Option<Issue> {
    let host = &member.host;
    if member.note != Member::STALLED || members.fresh(now, host).is_some_and(waits_for_cluster) {
        return None;
    }
    let what = text!(
        "Member {:address} has stopped replicating the Raft log",
        host
    );
    let remedy = with_margin("Check the member's log, disk and network.", databases);
    let kind = FindingKind::MemberGone;
    let mut issue = issue(kind, Severity::Warning, "stalled", host, what, remedy);
    issue.effect = what_is_left(databases);
    issue.evidence = Text::from("The member answers, but its Raft log is not advancing.");
    issue.commands = vec![Command::new(host, "ovn-ic-db status --all")];
    Some(issue)
}

/// Returns whether a member joins, has a damaged file or waits for a decision.
fn waits_for_cluster(report: &MemberReport) -> bool {
    report.databases.iter().any(|database| {
        let is_joining = database
            .raft
            .as_ref()
            .is_some_and(|raft| raft.role == Role::Joining);
        is_joining || database.damage.is_some() || database.decision.is_some()
    })
}
