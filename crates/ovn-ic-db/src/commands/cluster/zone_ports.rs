//! Decides whether zones still find a port without one member. The others may lack the keys that the rows of
//! `Connection` ask for, or listen only where such a row says.
//!
//! A member without a row cannot be asked for its report. So the rows decide for the addresses by which the cluster knows
//! its members, and a connection shows who has any other address.

use std::time::Duration;

use futures_util::future::join_all;
use ic_client::database_status;
use ic_node::row_listeners::side_of;
use ic_observer::reports::row_listeners::{RowListener, RowListeners};
use ic_observer::row_commands;
use ic_schemas::IcDatabase;
use ic_view::view::{FindingKind, Subject, View};
use ovsdb_net::address::{Address, Host, Transport};
use ovsdb_net::client::Client;
use ovsdb_net::names;
use ovsdb_raft::entry::ServerId;
use ovsdb_raft::status::{MemberStatus, ServerStatus};
use tokio::time::timeout;

use super::local_members::LocalMembers;
use super::quorum::is_answering;

/// Time after which an address counts as unused, or a name as unresolved.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The beginning of the key of the finding that a member lacks the keys for its port.
const CLOSED_KEY: &str = "closed-";
const NO_KEYS: &str = "no other member works and has its TLS keys";

/// Why no zone could connect without a member.
pub struct NoPort {
    /// Whether zones can connect to that member, so that they would lose something.
    pub is_served_now: bool,
    /// The reason, and the command that removes it.
    pub reason: String,
}

/// Who accepts connections at an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Holder {
    Nobody,
    Leaving,
    /// Another member, or a server that does not say which one it is.
    Other,
}

/// Returns `None` if a zone could connect to another member than `leaving`.
pub async fn without(
    local: &LocalMembers,
    database: IcDatabase,
    status: &MemberStatus,
    view: &View,
    leaving: ServerId,
) -> Option<NoPort> {
    let tls = local.tls_report(database).await?;
    let host_of = |server: &ServerStatus| Host::of_address(&server.address);
    let own = host_of(status.servers.iter().find(|it| it.id == leaving)?)?;
    let working = status.servers.iter();
    let working = working.filter(|it| it.id != leaving && is_answering(status, &view.members, it));
    let working = Vec::from_iter(working.filter_map(host_of));
    let Some(rows) = tls.row_listeners else {
        return without_keys(&own, &working, |it| lacks_keys(view, it));
    };
    if rows.rows.is_empty() {
        return None;
    }
    let members = Vec::from_iter(status.servers.iter().filter_map(host_of));
    let named = Vec::from_iter(rows.rows.iter().filter_map(row_host));
    names::resolve_all(members.iter().chain(&named).collect(), PROBE_TIMEOUT).await;
    let has_row = |host: &Host| {
        rows.covers(&host.to_string()) || named.iter().any(|it| names::is_same_host(it, host))
    };

    let mut remaining = working;
    remaining.retain(|it| !lacks_keys(view, it));
    // The advice for both databases must name the same member.
    remaining.sort();
    if remaining.iter().any(has_row) {
        return None;
    }
    // A member with other settings has a port without any row.
    let own_ports = remaining.iter().map(|it| accepts(it, tls.port));
    let others = rows.rows.iter().filter_map(|row| {
        let host = row_host(row)?;
        let is_member = members.iter().any(|it| names::is_same_host(it, &host));
        (!is_member).then(|| holder(host, row, database, leaving))
    });
    let (own_ports, holders) = tokio::join!(join_all(own_ports), join_all(others));
    if own_ports.contains(&true) || remains_reachable(&holders) {
        return None;
    }
    Some(NoPort {
        is_served_now: (has_row(&own) || holders.contains(&Holder::Leaving))
            && !lacks_keys(view, &own),
        reason: reason(&rows, database, remaining.first()),
    })
}

/// Decides for nodes that have ports of their own: objects if only the `leaving` member has its keys.
fn without_keys(
    leaving: &Host,
    others: &[Host],
    is_closed: impl Fn(&Host) -> bool,
) -> Option<NoPort> {
    let are_closed = !others.is_empty() && others.iter().all(&is_closed);
    (are_closed && !is_closed(leaving)).then(|| NoPort {
        is_served_now: true,
        reason: NO_KEYS.to_owned(),
    })
}

/// Decides by the holders of those addresses in the rows that are no member's. If the leaving member has them all, they
/// are taken for virtual addresses, which move when it stops. Otherwise each node has one of its own.
fn remains_reachable(holders: &[Holder]) -> bool {
    let are_virtual = !holders.is_empty() && holders.iter().all(|it| *it == Holder::Leaving);
    are_virtual || holders.contains(&Holder::Other)
}

fn reason(rows: &RowListeners, database: IcDatabase, candidate: Option<&Host>) -> String {
    let Some(host) = candidate.map(Host::to_string) else {
        return NO_KEYS.to_owned();
    };
    let target = rows.new_target(Some(&host));
    let command = row_commands::add(side_of(database), rows.inactivity_probe, &[target]);
    format!("no Connection row opens a port on another working member; `{command}` adds one")
}

fn row_host(row: &RowListener) -> Option<Host> {
    Host::parse(row.host.as_ref()?)
}

fn lacks_keys(view: &View, host: &Host) -> bool {
    let subject = Subject::Member(host.to_string());
    let current = view.findings.iter().chain(&view.pending);
    current.chain(view.accepted_findings()).any(|it| {
        it.kind == FindingKind::PortClosed
            && it.key.starts_with(CLOSED_KEY)
            && it.subjects.contains(&subject)
    })
}

async fn accepts(host: &Host, port: u16) -> bool {
    let address = Address::Network {
        transport: Transport::Tcp,
        host: host.clone(),
        port,
    };
    let connected = timeout(PROBE_TIMEOUT, Client::connect(&address)).await;
    matches!(connected, Ok(Ok(_)))
}

async fn holder(host: Host, row: &RowListener, database: IcDatabase, leaving: ServerId) -> Holder {
    if !accepts(&host, row.port).await {
        return Holder::Nobody;
    }
    let address = Address::Network {
        transport: if row.is_tls {
            Transport::Ssl
        } else {
            Transport::Tcp
        },
        host,
        port: row.port,
    };
    let status = database_status(&address, database, PROBE_TIMEOUT).await;
    match status.and_then(|it| it.member) {
        Some(member) if member.server_id == leaving => Holder::Leaving,
        _ => Holder::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::Holder::{Leaving, Nobody, Other};
    use super::*;

    #[test]
    fn last_member_with_keys_is_needed() {
        let hosts = ["a", "b", "c"].map(|it| Host::parse(it).expect("a host"));
        for (closed, is_needed) in [("bc", true), ("b", false), ("abc", false), ("", false)] {
            let found = without_keys(&hosts[0], &hosts[1..], |it| {
                closed.contains(&it.to_string())
            });
            assert_eq!(found.is_some(), is_needed, "{closed}");
        }
    }

    #[test]
    fn addresses_that_one_member_has_alone_are_virtual() {
        for (holders, expected) in [
            (&[][..], false),
            (&[Nobody], false),
            (&[Leaving], true),
            (&[Leaving, Leaving], true),
            (&[Leaving, Nobody], false),
            (&[Leaving, Nobody, Other], true),
        ] {
            assert_eq!(remains_reachable(holders), expected, "{holders:?}");
        }
    }
}
