//! Checks whether the other members would find this node at its address.

use std::net::IpAddr;

use ic_node::member::own_name::loopback_address;
use ic_schemas::IcDatabase;
use ic_settings::Settings;
use ovsdb_net::{interfaces, names};
use ovsdb_server::listener::includes;
use ovsdb_server::remotes::plan::PortPlan;

use super::files::ExistingFile;
use super::listen_hosts::own_port;

/// Returns a warning if no interface has this node's address. With `ip_nonlocal_bind=1`, the server starts all the same.
pub(super) fn without_interface(settings: &Settings) -> Option<String> {
    let cluster = settings.cluster.as_ref()?;
    let own = &cluster.nodes.own;
    let is_resolved = !names::addresses(own).is_empty();
    (is_resolved && !interfaces::has_host(own)).then(|| {
        format!(
            "{}: no interface of this machine has the address of {own} (`ip address` shows theirs), so the other \
             members may not reach this node",
            cluster.local_source
        )
    })
}

/// Returns the reason for which `health` would fail if this node's name resolves only to loopback.
pub(super) fn on_loopback(settings: &Settings) -> Option<String> {
    let nodes = &settings.cluster.as_ref()?.nodes;
    let ip = loopback_address(&nodes.own, &nodes.all)?;
    Some(format!(
        "{} resolves to the loopback address {ip}, at which the other members cannot reach this node: give that name \
         this node's real address in /etc/hosts",
        nodes.own
    ))
}

/// Returns a warning if the other members would find no client port at this node's address.
pub(super) fn without_listener(settings: &Settings, files: &[ExistingFile]) -> Option<String> {
    let own = settings.cluster.as_ref()?.nodes.own.ip()?;
    if !settings.is_listen_set() || own_port(settings, IcDatabase::Northbound).has_address(own) {
        return None;
    }
    let of_file = |file: &ExistingFile| Some((file.database, row_at(&file.plan(settings)?, own)));
    let rows = files.iter().filter_map(of_file);
    advice(own, &Vec::from_iter(rows))
}

/// The way in which a `Connection` row serves this node's address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Row {
    TlsOnAnotherPort,
    OnClientPort,
}

/// Returns the best row for an address that the settings lack, or `None` if no row serves it.
fn row_at(plan: &PortPlan, own: IpAddr) -> Option<Row> {
    let mut best = None;
    for socket in plan.sockets() {
        let is_at_own = includes(socket.address.ip().to_canonical(), own.to_canonical());
        if is_at_own && socket.address.port() == plan.port {
            return Some(Row::OnClientPort);
        } else if is_at_own && socket.is_tls {
            best = Some(Row::TlsOnAnotherPort);
        }
    }
    best
}

/// `rows` has each database whose rows are known. A row may admit only TLS, whereas the same address in the setting
/// could admit plaintext to both databases.
fn advice(own: IpAddr, rows: &[(IcDatabase, Option<Row>)]) -> Option<String> {
    let place = format!("{own}, at which the other members query this node");
    if rows.iter().all(|(_, row)| row.is_none()) {
        return Some(format!("OVN_IC_DB_LISTEN lacks {place}; add it"));
    }
    let (database, _) = rows
        .iter()
        .find(|(_, row)| *row != Some(Row::OnClientPort))?;
    Some(format!(
        "the client port of {} does not listen at {place}; add a Connection row with that port and address, and \
         with pssl: unless you want to admit plaintext",
        database.database()
    ))
}

#[cfg(test)]
mod tests {
    use ic_schemas::IcDatabase::{Northbound, Southbound};
    use ovsdb_server::remotes::plan::{Listen, Rows};

    use super::Row::{OnClientPort, TlsOnAnotherPort};
    use super::*;

    #[test]
    fn row_counts_by_its_address_and_port() {
        for (targets, expected) in [
            ("pssl:6645:127.0.0.1", Some(OnClientPort)),
            ("pssl:7645 ptcp:6645:127.0.0.1", Some(OnClientPort)),
            ("pssl:7645:127.0.0.1", Some(TlsOnAnotherPort)),
            ("pssl:7645", Some(TlsOnAnotherPort)),
            ("pssl:6645:127.0.0.2 pssl:7645:127.0.0.2", None),
            ("pssl:6645 ptcp:7645 ssl:127.0.0.1:6645", None),
        ] {
            let plan = PortPlan {
                port: 6645,
                listen: Listen::List,
                rows: Rows::parse(targets.split(' ')),
                ..PortPlan::default()
            };
            let found = row_at(&plan, [127, 0, 0, 1].into());
            assert_eq!(found, expected, "{targets}");
        }
    }

    #[test]
    fn setting_is_advised_only_if_no_row_serves_the_address() {
        let advice = |rows: &[_]| advice([10, 0, 0, 1].into(), rows).unwrap_or_default();
        assert!(advice(&[]).starts_with("OVN_IC_DB_LISTEN lacks 10.0.0.1"));
        assert_eq!(
            advice(&[(Northbound, None), (Southbound, None)]),
            advice(&[])
        );
        let served = (Northbound, Some(OnClientPort));
        assert_eq!(advice(&[served, (Southbound, Some(OnClientPort))]), "");
        assert_eq!(advice(&[served]), "");
        for row in [None, Some(TlsOnAnotherPort)] {
            let text = advice(&[served, (Southbound, row)]);
            assert!(text.contains("Southbound does not listen at"), "{text}");
        }
        let text = advice(&[(Northbound, Some(TlsOnAnotherPort))]);
        assert!(text.contains("add a Connection row"), "{text}");
    }
}
