//! Checks `OVN_IC_DB_LISTEN`, and the addresses in the rows that apply without it.

use std::time::Duration;

use ic_node::row_listeners::of_rows;
use ic_settings::Settings;
use ovsdb_daemon::program;
use ovsdb_net::address::Host;
use ovsdb_net::{interfaces, names};

use super::files::ExistingFile;
use super::{Objections, Predecessor, own_address};

/// Time after which a name counts as unresolved.
pub(super) const LOOKUP_TIME: Duration = Duration::from_secs(2);

/// Looks the names up, also those of the running server, and objects to those that are not this machine's. Blocks.
pub(super) fn check(
    settings: &Settings,
    files: &[ExistingFile],
    predecessor: Predecessor<'_>,
    found: &mut Objections,
) {
    found.warnings.extend(foreign_rows(settings, files));
    if settings.listens_by_rows {
        let closed = files.iter().filter_map(|it| without_row(settings, it));
        found.warnings.extend(closed);
    }
    let running = match predecessor {
        Predecessor::Known(running) => Some(running.listen_hosts.as_slice()),
        Predecessor::None | Predecessor::Unknown => None,
    };
    let hosts = &settings.listen_hosts;
    let all = Vec::from_iter(hosts.iter().chain(running.unwrap_or_default()));
    if !all.is_empty() {
        // A failure leaves the names unresolved.
        let _ = program::block_on(names::resolve_all(all, LOOKUP_TIME));
    }
    let errors = hosts
        .iter()
        .filter_map(|it| names::listen_address(it).err());
    let errors: Vec<_> = errors.collect();
    // A mistyped name must not replace a working server by one that no zone can reach.
    let closes_port = settings.listen.is_empty()
        && errors.len() == hosts.len()
        && running.is_some_and(|it| it != hosts);
    if errors.is_empty() {
        found
            .warnings
            .extend(own_address::without_listener(settings, files));
    }
    for error in errors {
        if closes_port {
            found.errors.push(format!("OVN_IC_DB_LISTEN: {error}, so no zone could connect; correct the name, or use an address"));
        } else {
            found.warnings.push(format!(
                "OVN_IC_DB_LISTEN: {error}; the server keeps trying that name"
            ));
        }
    }
}

/// Returns a warning for each port that the rows would leave without an address for other hosts. It is no error, as the
/// host may get a virtual address later. Blocks.
fn foreign_rows(settings: &Settings, files: &[ExistingFile]) -> Vec<String> {
    let is_member = settings.cluster.is_some() || files.iter().any(|it| it.member().is_some());
    if is_member || !settings.leaves_addresses_to_rows() {
        return Vec::new();
    }
    let warning = |file: &ExistingFile| {
        let port = settings.port(file.database);
        let rows = file.tls_rows()?.hosts(port)?;
        // A failure leaves the names unresolved.
        let _ = program::block_on(names::resolve_all(
            rows.hosts().iter().collect(),
            LOOKUP_TIME,
        ));
        rows.are_foreign().then(|| {
            format!(
                "the rows of Connection limit port {port} to {rows}, which this host lacks, so no zone could connect; \
                 correct them with set-connection, or set OVN_IC_DB_LISTEN"
            )
        })
    };
    files.iter().filter_map(warning).collect()
}

/// Returns a warning if no row opens a port of a database on this host. It is no error, as the host may get a virtual
/// address later, and rows can be added at any time. Blocks.
fn without_row(settings: &Settings, file: &ExistingFile) -> Option<String> {
    let rows = of_rows(&file.tls_rows()?, settings.port(file.database), false);
    let hosts = rows.rows.iter().map(|it| Host::parse(it.host.as_ref()?));
    // A row for all addresses has no host, and leaves nothing to warn of.
    let hosts: Vec<Host> = hosts.collect::<Option<_>>()?;
    // A failure leaves the names unresolved.
    let _ = program::block_on(names::resolve_all(hosts.iter().collect(), LOOKUP_TIME));
    let is_local_only = hosts.is_empty() && rows.has_loopback_row;
    (!is_local_only && !hosts.iter().any(interfaces::has_host)).then(|| {
        format!(
            "no row Connection of {} names an address of this host, so it serves no zone until set-connection adds \
             one, or a virtual address moves here",
            file.database.database()
        )
    })
}
