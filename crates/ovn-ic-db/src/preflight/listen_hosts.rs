//! Checks `OVN_IC_DB_LISTEN`, and the addresses in the rows that apply without it.

use std::time::Duration;

use ic_settings::Settings;
use ovsdb_daemon::program;
use ovsdb_net::names;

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
