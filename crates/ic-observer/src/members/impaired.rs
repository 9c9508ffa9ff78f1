//! The findings about members that run and write their files, but do not count toward the quorum.

use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::{Command, Database, FindingKind, Impairment, Member, Severity, Timestamp};

use super::delay::MAX_DELAY;
use super::phrases::{ELECTION_TIME, issue, what_is_left, with_margin};
use super::{Members, RESTART_TIME, joining};
use crate::wording;

/// Returns the issue for a member's impairment, or `None` if the impairment is harmless or has another finding.
pub(super) fn issue_of(
    members: &Members,
    now: Timestamp,
    member: &Member,
    databases: &[Database],
) -> Option<Issue> {
    let host = &member.host;
    let mut reports = members.fresh_databases(now, host).iter();
    if reports.any(|it| it.damage.is_some() || it.decision.is_some()) {
        return None;
    }
    let new = |kind, about, what, remedy| {
        let remedy = with_margin(remedy, databases);
        let mut issue = issue(kind, Severity::Warning, about, host, what, remedy);
        issue.effect = what_is_left(databases);
        issue.commands = vec![Command::new(host, "ovn-ic-db status --all")];
        issue.grace = RESTART_TIME;
        issue
    };
    match member.impairment? {
        Impairment::Behind => {
            let lag = member.lag.filter(|lag| *lag > 0);
            let lag = lag.map_or_else(|| "falling".to_owned(), wording::entries);
            let what = text!("Member {:address} is {} behind", host, lag);
            let remedy = "Check whether the member's disk, CPU or network connection is too slow.";
            let mut issue = new(FindingKind::MemberBehind, "behind", what, remedy);
            issue.evidence = Text::from(format!(
                "Changes take more than {} s to reach the member, so its data may be stale.",
                MAX_DELAY.as_secs()
            ));
            Some(issue)
        }
        Impairment::LosesLeader => {
            let what = text!("Member {:address} keeps losing its leader", host);
            let remedy = "Check the member's load, and its connectivity in both directions.";
            let mut issue = new(FindingKind::MemberGone, "loses-leader", what, remedy);
            issue.grace = ELECTION_TIME;
            Some(issue)
        }
        // A node without a vote is reported as missing instead, and this node has its own finding.
        Impairment::Joining if members.has_both_votes(host) && *host != members.own => {
            let wait = members.wait_of_node(now, host)?;
            let what = text!("Member {:address} has not finished joining", host);
            let mut issue = new(FindingKind::MemberGone, "unjoined", what, "");
            members.advise_joining(now, host, wait, &mut issue);
            issue.evidence = joining::evidence(wait);
            // Without a quorum no node can join, so only the lost quorum is reported.
            databases.iter().all(|it| it.served).then_some(issue)
        }
        _ => None,
    }
}
