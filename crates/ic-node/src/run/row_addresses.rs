//! Warns if a client port listens at more addresses than its `Connection` rows have. The rows restrict the addresses of
//! `ovsdb-server`, so an operator may rely on them, but here the settings do that.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ic_schemas::IcDatabase;
use ic_settings::Settings;
use ovsdb_daemon::control::server_commands::ServerContext;
use ovsdb_daemon::database_server::DatabaseServer;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_server::database_handles::DatabaseHandle;
use ovsdb_server::listener;
use ovsdb_server::remote::NetworkTarget;
use ovsdb_util::ticks;

use crate::start_screen::host_address;

/// Pause between two comparisons.
const INTERVAL: Duration = Duration::from_secs(2);

/// Starts a task that warns at startup, and after each change of the rows' targets.
pub(super) fn start(database: IcDatabase, settings: &Settings, server: &mut DatabaseServer) {
    let context = Arc::clone(server.context());
    server.spawn(watch(database, settings.is_listen_set(), context));
}

async fn watch(database: IcDatabase, is_listen_set: bool, context: Arc<ServerContext>) {
    let Some(port) = context.remote_reconciler.remotes().served_port() else {
        return;
    };
    let (name, number) = (database.database(), port.port());
    let mut compared = None;
    loop {
        // A member that has not caught up may have rows that were removed since.
        let is_current = match context.databases.get(name) {
            Some(DatabaseHandle::Member(member)) => member.leadership().borrow().connected,
            _ => true,
        };
        let present = (port.addresses(), port.targets());
        if is_current && compared.as_ref() != Some(&present) {
            let (addresses, targets) = compared.insert(present);
            let member = context.members.get(name);
            let own = member.and_then(|it| Host::of_address(&it.status().address));
            let mut extra = beyond_rows(addresses, number, targets, host_address::has_ipv6);
            // The other members need this address, so following the advice must end the warning.
            if let Some(own) = own.as_ref().filter(|_| is_listen_set) {
                extra.retain(|ip| !names::has_address(own, *ip));
            }
            if let Some(ip) = extra.first() {
                tracing::warn!(
                    db = database.short(),
                    "{name}: {}",
                    warning(number, *ip, own)
                );
            }
        }
        ticks::pause(INTERVAL).await;
    }
}

fn warning(port: u16, ip: IpAddr, member: Option<Host>) -> String {
    let place = match ip {
        IpAddr::V4(ip) if ip.is_unspecified() => "all IPv4 addresses".to_owned(),
        IpAddr::V6(ip) if ip.is_unspecified() => "all IPv4 and IPv6 addresses".to_owned(),
        ip => ip.to_string(),
    };
    let kept = member.map_or_else(String::new, |own| {
        format!(", and {own} for the other members")
    });
    format!(
        "port {port} listens at {place}, which is more than the rows of Connection name; to restrict it, set \
         OVN_IC_DB_LISTEN to the addresses for clients{kept}"
    )
}

/// Returns those of a port's `addresses` that other hosts can reach, and that the rows lack. The rows of other ports
/// count only if this port has none. `has_ipv6` tells whether `::` is more than `0.0.0.0` on this machine.
fn beyond_rows(
    addresses: &[IpAddr],
    port: u16,
    targets: &[NetworkTarget],
    has_ipv6: impl Fn() -> bool,
) -> Vec<IpAddr> {
    let has_own_rows = targets.iter().any(|it| it.port == Some(port));
    let rows = targets
        .iter()
        .filter(|it| !has_own_rows || it.port == Some(port));
    let includes = |row: &NetworkTarget, own: IpAddr| match row.ip() {
        Some(ip) => {
            listener::includes(ip, own)
                || ip.is_unspecified() && own.is_unspecified() && !has_ipv6()
        }
        // A name that has not resolved may stand for any single address.
        None => row.name().is_some() && !own.is_unspecified(),
    };
    let is_extra = |own: &IpAddr| {
        !targets.is_empty() && !own.is_loopback() && !rows.clone().any(|row| includes(row, *own))
    };
    addresses.iter().copied().filter(is_extra).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_that_the_rows_lack_is_found() {
        for (address, rows, has_ipv6, is_extra) in [
            ("::", "punix:a", true, false),
            ("::", "ptcp:1:[::]", true, false),
            ("::", "ptcp:1", false, false),
            ("::", "ptcp:1", true, true),
            ("0.0.0.0", "pssl:2", true, false),
            ("0.0.0.0", "pssl:2 ptcp:1:127.0.0.1", true, true),
            ("0.0.0.0", "ptcp:1:db1", true, true),
            ("0.0.0.0", "pssl:1:?", true, true),
            ("10.0.0.1", "ptcp:1:db1", true, false),
            ("10.0.0.1", "ptcp:1:10.0.0.1 ptcp:1:10.0.0.2", true, false),
            ("10.0.0.1", "ptcp:2:10.0.0.2", true, true),
            ("127.0.0.1", "ptcp:1:10.0.0.2", true, false),
        ] {
            let targets = Vec::from_iter(rows.split(' ').filter_map(NetworkTarget::parse));
            let extra = beyond_rows(&[address.parse().expect("IP")], 1, &targets, || has_ipv6);
            assert_eq!(!extra.is_empty(), is_extra, "{address} {rows}");
        }
    }
}
