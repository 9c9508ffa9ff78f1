//! Describes where the rows of `Connection` listen, for a server with `OVN_IC_DB_LISTEN=rows`.

use ic_observer::reports::clients::Side;
use ic_observer::reports::row_listeners::{MAX_ROWS, RowListener, RowListeners};
use ic_schemas::IcDatabase;
use ic_settings::tls_rows::TlsConfig;
use ovsdb_net::interfaces;
use ovsdb_server::remote::NetworkTarget;
use ovsdb_server::remotes::RowSockets;
use ovsdb_server::remotes::plan::Rows;

/// Returns the observer's name of a database.
pub fn side_of(database: IcDatabase) -> Side {
    match database {
        IcDatabase::Northbound => Side::Northbound,
        IcDatabase::Southbound => Side::Southbound,
    }
}

/// Returns what the rows alone show. `port` is the client port of the settings.
pub fn of_rows(rows: &TlsConfig, port: u16, has_own_keys: bool) -> RowListeners {
    RowListeners {
        inactivity_probe: rows.inactivity_probe(),
        ..of_targets(&rows.rows(), port, has_own_keys || rows.has_ssl_row)
    }
}

/// Adds what a running server has made of the rows. Blocks.
pub(crate) fn of_server(
    rows: &TlsConfig,
    port: u16,
    has_own_keys: bool,
    sockets: RowSockets,
) -> RowListeners {
    // A socket outlives its address, and with `ip_nonlocal_bind=1` it opens without it.
    let mut addresses = sockets.open.iter().map(|it| it.ip().to_canonical());
    RowListeners {
        serves_other_hosts: addresses
            .any(|ip| ip.is_unspecified() || !ip.is_loopback() && interfaces::has_host(&ip.into())),
        blocked: sockets.blocked,
        ..of_rows(rows, port, has_own_keys)
    }
}

fn of_targets(all: &Rows, port: u16, has_keys: bool) -> RowListeners {
    let listener = |target: &NetworkTarget| {
        let host = target.host.as_ref()?;
        Some(RowListener {
            host: (!target.is_wildcard()).then(|| host.to_string()),
            port: target.port?,
            is_tls: target.is_tls,
        })
    };
    let public = || all.targets().filter(|target| !target.is_loopback());
    let mut rows = Vec::from_iter(public().filter_map(listener));
    // Rows for all addresses come first, and so are never left out.
    rows.sort();
    rows.truncate(MAX_ROWS);
    // A new row follows those of the client port, and asks for TLS if one of them does.
    let model = public().max_by_key(|it| (it.port == Some(port), it.is_tls));
    RowListeners {
        rows,
        has_loopback_row: all.targets().any(NetworkTarget::is_loopback),
        new_row_has_tls: model.map_or(has_keys, |it| it.is_tls),
        new_row_port: model.and_then(|it| it.port).unwrap_or(port),
        ..RowListeners::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_row_has_the_port_and_protocol_that_other_hosts_use() {
        for (targets, has_keys, expected) in [
            ("", false, "ptcp:1:[fd00::4]"),
            ("ptcp:1:127.0.0.1", true, "pssl:1:[fd00::4]"),
            ("ptcp:1:10.0.0.1 pssl:2", true, "ptcp:1:[fd00::4]"),
            ("ptcp:1:10.0.0.1 pssl:1:db2", false, "pssl:1:[fd00::4]"),
            ("ptcp:1:localhost pssl:2:db2", false, "pssl:2:[fd00::4]"),
            ("pssl:x", false, "pssl:1:[fd00::4]"),
        ] {
            let found = of_targets(&Rows::parse(targets.split(' ')), 1, has_keys);
            assert_eq!(found.new_target(Some("fd00::4")), expected, "{targets}");
        }
    }

    #[test]
    fn host_is_covered_by_its_own_row_or_one_for_all_addresses() {
        for (targets, expected) in [
            ("pssl:2", true),
            ("ptcp:1:[FD00:0::4]", true),
            ("ptcp:1:[fd00::3] ptcp:1:[::1] ptcp:x punix:a", false),
        ] {
            let found = of_targets(&Rows::parse(targets.split(' ')), 1, false);
            assert_eq!(found.covers("fd00::4"), expected, "{targets}");
        }
    }
}
