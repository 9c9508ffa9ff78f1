//! Members whose client port is closed, as they lack the keys that the rows name, or an address to listen at.
//!
//! Reports travel over the southbound client port, so such a member may be unable to fetch the others' reports or to
//! serve its own.

use std::time::Duration;

use ic_view::finding::{Issue, shell_argument};
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, IC_NBCTL, IC_SBCTL, Severity, Timestamp};

use super::links::is_address_of;
use super::phrases::issue;
use super::{Members, raft_member, shut_out};
use crate::messages;
use crate::reports::clients::Side;
use crate::reports::member::MemberReport;
use crate::reports::tls::{TlsMismatch, TlsReport};

/// A member that joins or exits may fail in the same way for this long.
const GRACE: Duration = Duration::from_secs(10);

fn closed_ports(report: &MemberReport) -> impl Iterator<Item = &TlsReport> {
    let ports = report.databases.iter().map(|it| &it.tls);
    ports.filter(|it| lacks_keys(it))
}

/// Returns whether a server cannot query the same port of the others, as the rows ask for TLS and it has no keys.
fn lacks_keys(tls: &TlsReport) -> bool {
    tls.mismatch == Some(TlsMismatch::Closed)
}

impl Members {
    /// Returns the TLS report for this server's southbound port, if it has a southbound Raft connection to `host`.
    fn own_port_if_connected(&self, host: &str) -> Option<&TlsReport> {
        let mut databases = self.own_report()?.databases.iter();
        let database = databases.find(|it| Side::Southbound.is_named(&it.name))?;
        let member = raft_member(database.raft.as_ref()?, host)?;
        (!member.disconnected).then_some(&database.tls)
    }

    /// Returns whether a member runs, but this server lacks the keys to ask it for its report.
    pub(super) fn cannot_ask(&self, host: &str) -> bool {
        self.own_port_if_connected(host).is_some_and(lacks_keys)
    }

    /// Returns whether an entry of [`MemberReport::unreachable`] is due to missing keys at either end.
    pub(super) fn lacks_keys_for(
        &self,
        now: Timestamp,
        from: &MemberReport,
        address: &str,
    ) -> bool {
        let to = self
            .fresh_reports(now)
            .filter(|it| is_address_of(address, &it.host));
        let own = from.databases.iter().map(|it| &it.tls);
        let mut ports = to
            .flat_map(closed_ports)
            .chain(own.filter(|it| lacks_keys(it)));
        ports.any(|it| address.contains(&format!(":{} (", it.port)))
    }
}

/// Returns an issue if the rows limit a server's port to addresses that its host lacks.
pub(super) fn without_address(report: &MemberReport) -> Option<Issue> {
    let mut limited = report.databases.iter().filter_map(|it| {
        let is_northbound = Side::Northbound.is_named(&it.name);
        let tool = if is_northbound { IC_NBCTL } else { IC_SBCTL };
        Some((tool, it.tls.port, it.tls.foreign_addresses.as_ref()?))
    });
    let tools = Vec::from_iter(limited.clone().map(|(tool, ..)| tool));
    let (host, (_, port, addresses)) = (&report.host, limited.next()?);
    let ports = match limited.next() {
        Some((_, other, _)) => format!("ports {port} and {other}"),
        None => format!("port {port}"),
    };
    let what = text!(
        "The Connection rows leave {:address} no address for zones on {}",
        host,
        ports
    );
    let remedy = text!(
        "They name {}, which this host lacks. Correct them with `set-connection`, or remove them with \
         `del-connection`; neither needs a restart. `OVN_IC_DB_LISTEN` overrides them.",
        addresses
    );
    let kind = FindingKind::PortClosed;
    let mut issue = issue(kind, Severity::Critical, "no-address", host, what, remedy);
    issue.effect = Text::from("Only clients on this host can connect.");
    let command = |tool| Command::new(host, format!("{tool} get-connection"));
    issue.commands = tools.into_iter().map(command).collect();
    Some(issue)
}

/// Returns the commands that open the closed ports of a member: first with keys, and then without TLS.
fn ways_out(members: &Members, report: &MemberReport) -> Vec<Command> {
    let (host, mut with_keys, mut without_tls) = (&report.host, Vec::new(), Vec::new());
    for side in Side::BOTH {
        let mut databases = report.databases.iter().filter(|it| side.is_named(&it.name));
        let Some(database) = databases.find(|it| it.tls.mismatch == Some(TlsMismatch::Closed))
        else {
            continue;
        };
        let tls = &database.tls;
        if tls.lacks_ssl_row && database.raft.is_some() {
            let copy = format!("copy-to {}  # if that node has keys", shell_argument(host));
            with_keys = Vec::from_iter(members.script_command("another node", &copy));
        }
        without_tls.extend(shut_out::end_tls(side, host, tls));
    }
    [with_keys, without_tls].concat()
}

/// Returns an issue if a member reports a closed port, or its port behaves like one.
pub(super) fn closed(members: &Members, now: Timestamp, host: &str) -> Option<Issue> {
    let mut commands = vec![Command::new(host, "ovn-ic-db health")];
    let (what, remedy, grace) = match members.fresh(now, host) {
        Some(report) if let Some(error) = &report.listen_error => (
            text!("Member {:address} has no address for clients", host),
            text!(
                "Correct the name resolution, which needs no restart, or `OVN_IC_DB_LISTEN`: {}.",
                error
            ),
            GRACE,
        ),
        Some(report) => {
            let tls = closed_ports(report).next()?;
            let remedy = match &tls.key_error {
                Some(_) if tls.lacks_ssl_row => text!(
                    "The Connection rows require TLS, but nothing names any keys. Install them, and set \
                     `ENABLE_SSL=true` with their paths, or name them with `set-ssl`. To do without TLS, replace the \
                     `pssl:` rows."
                ),
                Some(error) => text!(
                    "Install the files named in the SSL row, or correct it with `set-ssl`; the port then opens \
                     without a restart. To do without TLS, replace the `pssl:` rows. Loading the keys failed: {}.",
                    error
                ),
                None => text!(
                    "The database no longer asks for TLS, so restart the member, or add a `ptcp:` row."
                ),
            };
            commands.extend(ways_out(members, report));
            let what = text!(
                "Member {:address} keeps port {} closed, because it lacks the TLS keys",
                host,
                tls.port
            );
            (what, remedy, Duration::ZERO)
        }
        None => {
            // A joining server loads the keys only when it has caught up.
            let seen = members.seen_by_leader(now, "OVN_IC_Southbound", host);
            if seen.is_some_and(|it| !it.votes || it.is_busy == Some(true)) {
                return None;
            }
            let tls = members
                .own_port_if_connected(host)
                .filter(|it| it.needs_tls)?;
            members
                .servers
                .get(host)?
                .failure
                .as_ref()
                .filter(|it| messages::is_closed_handshake(it))?;
            let what = text!(
                "Member {:address} closes TLS connections on port {}",
                host,
                tls.port
            );
            (
                what,
                text!(
                    "Check that the member has the key files named in the SSL row, or `ENABLE_SSL=true` and its keys."
                ),
                GRACE,
            )
        }
    };
    let mut issue = issue(
        FindingKind::PortClosed,
        Severity::Critical,
        "closed",
        host,
        what,
        remedy,
    );
    issue.effect = Text::from("The node remains a member, but serves no clients on that port.");
    issue.commands = commands;
    issue.grace = grace;
    Some(issue)
}
