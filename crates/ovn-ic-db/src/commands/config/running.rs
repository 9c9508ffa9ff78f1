//! Queries the running server's settings and resolves host names, each with a timeout.

use std::path::Path;
use std::time::Duration;

use ic_client::local_socket;
use ic_schemas::IcDatabase;
use ic_settings::startup::StartupSettings;
use ovsdb_daemon::program;
use ovsdb_net::address::Host;
use ovsdb_net::names;

use crate::commands::report::query_settings;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the settings of the server with this run directory, or `None` if none tells them.
pub fn settings(directory: &Path) -> Option<StartupSettings> {
    let server = local_socket(directory, IcDatabase::Southbound);
    program::block_on(query_settings(&server, TIMEOUT))
        .ok()?
        .ok()
}

/// Resolves host names, so that [`names`] can compare them. A failure leaves a name unresolved.
pub fn resolve_names<'a>(hosts: impl Iterator<Item = &'a Host>) {
    let _ = program::block_on(names::resolve_all(hosts.collect(), TIMEOUT));
}
