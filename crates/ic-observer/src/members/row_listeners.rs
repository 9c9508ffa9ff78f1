//! Nodes that listen only where a row of `Connection` says, and for which no row opens a port.
//!
//! Such a member cannot be asked for its report. The others know its rows, and see that it refuses their connections.

use std::time::Duration;

use ic_view::finding::{Issue, printable};
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Member, Severity, Timestamp};

use super::Members;
use super::links::is_refusal;
use super::phrases::issue;
use crate::reports::clients::Side;
use crate::reports::member::MemberReport;
use crate::reports::row_listeners::RowListeners;
use crate::row_commands;

/// The rows of the two databases are changed one after the other, and may disagree for this long.
const GRACE: Duration = Duration::from_secs(4);
/// A member that starts or catches up has no sockets for this long.
const MEMBER_GRACE: Duration = Duration::from_secs(10);

/// Databases, each with its rows.
type Rows<'a> = Vec<(Side, &'a RowListeners)>;

/// Returns the rows of a server that listens only where they say. Empty for any other server.
fn rows_of(report: &MemberReport) -> Rows<'_> {
    let of_side = |side: Side| {
        let database = report.databases.iter().find(|it| side.is_named(&it.name))?;
        Some((side, database.tls.row_listeners.as_ref()?))
    };
    Side::BOTH.into_iter().filter_map(of_side).collect()
}

/// Returns the databases that a server offers to no zone. Rows for loopback alone are a choice, and so is the Unix
/// socket if a zone uses it.
fn unserved(report: &MemberReport) -> Rows<'_> {
    let has_local_zone = report.databases.iter().any(|it| it.tls.has_local_zone);
    let mut all = rows_of(report);
    all.retain(|(_, it)| {
        let is_local_only = it.rows.is_empty() && (it.has_loopback_row || has_local_zone);
        !it.serves_other_hosts && !is_local_only
    });
    all
}

fn is_standalone(report: &MemberReport) -> bool {
    report.databases.iter().all(|it| it.raft.is_none())
}

impl Members {
    /// Returns whether this server listens only where a row says.
    pub(super) fn listens_by_rows(&self) -> bool {
        self.own_report().is_some_and(|it| !rows_of(it).is_empty())
    }

    /// Returns whether the rows explain why a member refuses connections to a client port.
    pub(super) fn lacks_row(&self, now: Timestamp, member: &Member) -> bool {
        !self.without_row(now, member).is_empty()
    }

    /// Returns the databases that have no row for a member's address, if that member is known to lack a port there.
    fn without_row(&self, now: Timestamp, member: &Member) -> Rows<'_> {
        let host = &member.host;
        let mut all = match self.fresh(now, host) {
            Some(report) if is_standalone(report) => return unserved(report),
            Some(report) => unserved(report),
            None => {
                let failure = self.servers.get(host).and_then(|it| it.failure.as_deref());
                let runs = member.impairment.is_none() && !self.is_gone(now, member);
                let own = self.own_report();
                let own = own.filter(|_| runs && failure.is_some_and(is_refusal));
                own.map(rows_of).unwrap_or_default()
            }
        };
        all.retain(|(_, it)| !it.covers(host));
        all
    }
}

pub(super) fn issues(members: &Members, now: Timestamp, list: &[Member]) -> Vec<Issue> {
    let of_member = |member: &Member| {
        let report = members.fresh(now, &member.host);
        if let Some(issue) = report.and_then(blocked) {
            return Some(issue);
        }
        let rows = members.without_row(now, member);
        match report {
            _ if rows.is_empty() => None,
            Some(report) if is_standalone(report) => Some(of_standalone(&member.host, &rows)),
            _ => Some(of_cluster_member(&member.host, &rows, report.is_some())),
        }
    };
    list.iter().filter_map(of_member).collect()
}

fn without_port(host: &str, severity: Severity, what: Text, remedy: Text) -> Issue {
    let kind = FindingKind::PortClosed;
    let mut issue = issue(kind, severity, "no-row", host, what, remedy);
    issue.grace = GRACE;
    issue
}

fn commands(host: &str, rows: &Rows, address: Option<&str>) -> Vec<Command> {
    let lines = rows
        .iter()
        .map(|(side, it)| row_commands::add(*side, it.inactivity_probe, &[it.new_target(address)]));
    printable(lines.map(|it| Command::new(host, it)).collect())
}

/// Returns the first address in the rows, or `None` if they have none for other hosts.
fn first_address<'a>(rows: &Rows<'a>) -> Option<&'a String> {
    let mut all = rows.iter().flat_map(|(_, it)| &it.rows);
    all.find_map(|it| it.host.as_ref())
}

fn of_standalone(host: &str, rows: &Rows) -> Issue {
    let what = text!(
        "Server {:address} serves no zone, because no Connection row opens a port on it",
        host
    );
    let Some(address) = first_address(rows) else {
        let remedy = Text::from(
            "If the server is empty, restore its backup, which has the rows. Otherwise add a row to each database, \
             which needs no restart.",
        );
        let mut issue = without_port(host, Severity::Critical, what, remedy);
        issue.commands = commands(host, rows, None);
        return issue;
    };
    let remedy = text!(
        "The rows name {:address}, which this host lacks. If that is a virtual address, the port opens when it moves \
         here. Otherwise correct the rows with `set-connection`, which needs no restart.",
        address
    );
    let mut issue = without_port(host, Severity::Critical, what, remedy);
    let command = |(side, _): &(Side, _)| format!("{} get-connection", side.tool());
    issue.commands = Vec::from_iter(rows.iter().map(|it| Command::new(host, command(it))));
    issue
}

/// `is_reported` says whether the member itself has reported that it has no port. Otherwise it may have one at an address
/// by which the cluster does not know it.
fn of_cluster_member(host: &str, rows: &Rows, is_reported: bool) -> Issue {
    let has_other_rows = rows.iter().all(|(_, it)| !it.rows.is_empty());
    let what = if is_reported || !has_other_rows {
        text!(
            "Member {:address} serves no zone, because no Connection row opens a port on it",
            host
        )
    } else {
        text!(
            "Member {:address} serves no zone at that address, because no Connection row names it",
            host
        )
    };
    let remedy = Text::from(
        "Add a row for it to each database, which needs no restart. A row with a virtual address opens a port only \
         while the member has that address.",
    );
    let is_closed = rows
        .iter()
        .any(|(_, it)| it.rows.is_empty() && !it.has_loopback_row);
    let severity = if is_closed && is_reported {
        Severity::Critical
    } else {
        Severity::Warning
    };
    let mut issue = without_port(host, severity, what, remedy);
    issue.effect = Text::from(
        "The member counts toward the quorum, but the other members cannot query its clients and its disk.",
    );
    issue.commands = commands(host, rows, Some(host));
    issue.grace = if is_reported { GRACE } else { MEMBER_GRACE };
    issue
}

/// Returns an issue if another program, or another row, has the port of a row.
fn blocked(report: &MemberReport) -> Option<Issue> {
    let all = rows_of(report).into_iter();
    let all =
        all.filter_map(|(side, it)| Some((side, it.serves_other_hosts, it.blocked.as_ref()?)));
    let (side, is_served, error) = all.min_by_key(|(_, is_served, _)| *is_served)?;
    let host = &report.host;
    let what = text!("A Connection row cannot open its port on {:address}", host);
    let remedy = text!(
        "Stop the program that has the port, or remove one of two rows that overlap. The port then opens without a \
         restart. Listening failed: {}.",
        error
    );
    let severity = if is_served {
        Severity::Warning
    } else {
        Severity::Critical
    };
    let kind = FindingKind::PortClosed;
    let mut issue = issue(kind, severity, "row-blocked", host, what, remedy);
    let list = format!("{} get-connection", side.tool());
    issue.commands = vec![Command::new(host, list)];
    issue.grace = GRACE;
    Some(issue)
}
