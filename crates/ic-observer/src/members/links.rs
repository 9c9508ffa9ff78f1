//! Detects connections between members that fail although both ends are running.
//!
//! Raft needs only one of the two connections between two members. The hand-over needs the one that the follower opens,
//! and the view needs the client ports.

use ic_view::finding::{Issue, shell_argument};
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Impairment, Member, Severity, Timestamp};

use super::phrases::{ELECTION_TIME, issue};
use super::{Members, RESTART_TIME, raft_member};
use crate::messages::is_about_certificate;
use crate::reports::member::NOT_CONNECTED;
use crate::wording;

pub(super) fn issues(members: &Members, now: Timestamp, list: &[Member]) -> Vec<Issue> {
    let mut issues = Vec::from_iter(unreachable(members, now, list));
    for member in list {
        issues.extend(on_loopback(member));
        issues.extend(without_reports(members, now, member));
        issues.extend(failing_hand_over(members, now, &member.host));
    }
    issues
}

impl Members {
    pub(super) fn is_on_loopback(&self, now: Timestamp, host: &str) -> bool {
        self.fresh(now, host)
            .is_some_and(|it| it.loopback_address.is_some())
    }
}

fn warning(about: &str, host: &str, what: Text, remedy: Text) -> Issue {
    issue(
        FindingKind::MemberGone,
        Severity::Warning,
        about,
        host,
        what,
        remedy,
    )
}

/// Finds members that can reach each other on only some ports, as behind a firewall.
fn unreachable(members: &Members, now: Timestamp, list: &[Member]) -> Option<Issue> {
    // The transfer to such a member can fill its link, so that other requests time out.
    let is_congested = |host: &str| {
        let member = list.iter().find(|member| member.host == host);
        let impairment = member.and_then(|member| member.impairment);
        matches!(
            impairment,
            Some(Impairment::Behind | Impairment::CatchingUp)
        )
    };
    // Raft connections to a rebuilt node's former ID are expected to fail. Without a quorum, its new ID may be in the
    // leader's log, but the members do not connect to it yet.
    let is_served = members.databases(now).iter().all(|it| it.served);
    let is_rebuilt = |host: &str| {
        let databases = members.fresh_databases(now, host).iter();
        let mut own = databases.filter_map(|it| raft_member(it.raft.as_ref()?, host));
        members
            .wait_of_node(now, host)
            .is_some_and(|it| it.has_no_file)
            || (!is_served && own.any(|it| !it.former_ids.is_empty()))
    };
    let answers = |address: &str| {
        list.iter().any(|member| {
            is_address_of(address, &member.host)
                && members.fresh(now, &member.host).is_some()
                && member.loopback_address.is_none()
                && !(address.ends_with(NOT_CONNECTED) && is_rebuilt(&member.host))
                && !is_congested(&member.host)
                && !(is_refusal(address) && members.lacks_row(now, member))
        })
    };
    let mut reports = members
        .fresh_reports(now)
        .filter(|it| !is_congested(&it.host));
    let (report, address) = reports.find_map(|report| {
        let mut addresses = report.unreachable.iter();
        Some((
            report,
            addresses.find(|it| {
                answers(it) && !is_about_certificate(it) && !members.lacks_keys_for(now, report, it)
            })?,
        ))
    })?;
    let what = text!(
        "Member {:address} cannot connect to {:address}",
        report.host,
        address
    );
    let target = list.iter().find(|it| is_address_of(address, &it.host))?;
    let remedy = remedy_for_refusal(members, &target.host, address).unwrap_or_else(|| {
        text!(
            "Open ports {} in the firewall between all members.",
            members.ports()
        )
    });
    let mut issue = warning("unreachable", &report.host, what, remedy);
    issue.grace = RESTART_TIME;
    Some(issue)
}

/// Returns the remedy if a request to a member's client port was refused, as it is where nothing listens. That member's
/// settings are unknown, because its report would come through the same port.
fn remedy_for_refusal(members: &Members, host: &str, failure: &str) -> Option<Text> {
    if !is_refusal(failure) {
        return None;
    }
    if members.listens_by_rows() {
        return Some(text!(
            "Members query each other at `OVN_IC_DB_NB_PORT` and `OVN_IC_DB_SB_PORT`, so give {:address} a Connection \
             row for each, or set both to the rows' ports on all nodes. Otherwise run `ovn-ic-db health` on it, and \
             check that no firewall rejects ports {}.",
            host,
            members.ports()
        ));
    }
    Some(text!(
        "If `OVN_IC_DB_LISTEN` is set on {:address}, add that address to it and restart the node, because members \
         query each other there. Otherwise run `ovn-ic-db health` on it, and check that no firewall rejects ports {}.",
        host,
        members.ports()
    ))
}

/// Returns whether a failed request has found no listener.
pub(super) fn is_refusal(failure: &str) -> bool {
    failure.contains("connection refused")
}

fn on_loopback(member: &Member) -> Option<Issue> {
    let (host, address) = (&member.host, member.loopback_address.as_ref()?);
    let what = text!(
        "Node {:address} resolves its own name to the loopback address {:address}",
        host,
        address
    );
    let remedy = text!(
        "Map the name to the node's real address in its `/etc/hosts`. A container must be restarted to pick up the change."
    );
    let mut issue = warning("loopback", host, what, remedy);
    issue.effect = Text::from(
        "Other nodes cannot connect to this node's Raft ports. While this node is the leader, no node can join, and followers cannot serve zones.",
    );
    let lookup = format!("getent ahosts {}", shell_argument(host));
    issue.commands = vec![Command::new(host, lookup)];
    Some(issue)
}

/// Finds a member that takes part in Raft, but does not answer on its client port.
fn without_reports(members: &Members, now: Timestamp, member: &Member) -> Option<Issue> {
    let host = &member.host;
    let failure = members.servers.get(host)?.failure.as_deref()?;
    if member.impairment.is_some()
        || members.is_gone(now, member)
        || members.cannot_ask(host)
        || members.lacks_row(now, member)
        || is_about_certificate(failure)
    {
        return None;
    }
    let what = text!("Member {:address} does not answer on its client port", host);
    let remedy = text!(
        "Run `ovn-ic-db health` on that node. If that passes, check that the node is reachable and that ports {} are open in the firewall.",
        members.ports()
    );
    let remedy = remedy_for_refusal(members, host, failure).unwrap_or(remedy);
    let mut issue = warning("client-ports", host, what, remedy);
    issue.effect = Text::from(
        "The member counts toward the quorum, but the state of its clients and its disk is unknown.",
    );
    issue.evidence = text!("Last status request: {}.", failure);
    issue.commands = vec![Command::new(host, "ovn-ic-db health")];
    issue.grace = RESTART_TIME;
    Some(issue)
}

fn failing_hand_over(members: &Members, now: Timestamp, host: &str) -> Option<Issue> {
    let mut databases = members.fresh(now, host)?.databases.iter();
    let (leader, mut error) = databases.find_map(|database| {
        let raft = database.raft.as_ref()?;
        raft.leader.as_deref().zip(raft.hand_over_failure.clone())
    })?;
    if members.is_on_loopback(now, leader) {
        return None;
    }
    wording::shorten(&mut error, 100);
    let what = text!(
        "Member {:address} cannot hand sessions over to leader {:address}",
        host,
        leader
    );
    let remedy = text!(
        "Open ports {} in the firewall between the two members, in both directions and \
         without NAT. If the ports are already open, check both members' logs.",
        members.ports()
    );
    let kind = FindingKind::HandOverFails;
    let mut issue = issue(kind, Severity::Warning, "hand-over", host, what, remedy);
    issue.effect =
        Text::from("Zones that can reach only this member cannot exchange route changes.");
    issue.evidence = text!("It reports: {}.", error);
    issue.grace = ELECTION_TIME;
    Some(issue)
}

/// Returns whether an entry such as `192.168.65.4:6645 (connection refused)` or `[fd00::4]:6645` refers to `host`.
pub(super) fn is_address_of(address: &str, host: &str) -> bool {
    let address = address.trim_start_matches('[');
    let rest = address.strip_prefix(host.trim_matches(['[', ']']));
    rest.is_some_and(|rest| rest.starts_with(':') || rest.starts_with("]:"))
}
