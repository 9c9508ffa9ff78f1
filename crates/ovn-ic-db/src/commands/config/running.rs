//! Queries the running server and resolves host names, each with a timeout.

use std::path::Path;
use std::time::Duration;

use ic_client::{call_once, local_socket};
use ic_protocol::methods::INTERCONNECTION;
use ic_schemas::IcDatabase;
use ic_settings::startup::StartupSettings;
use ic_view::view::View;
use ovsdb_daemon::program;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use tokio::time::timeout;

use crate::commands::report::query_settings;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the settings of the server with this run directory, or `None` if none tells them.
pub fn settings(directory: &Path) -> Option<StartupSettings> {
    let server = local_socket(directory, IcDatabase::Southbound);
    program::block_on(query_settings(&server, TIMEOUT))
        .ok()?
        .ok()
}

/// Returns the view of the server with this run directory, or `None` if none tells it.
pub fn view(directory: &Path) -> Option<View> {
    let server = local_socket(directory, IcDatabase::Southbound);
    let call = async {
        timeout(TIMEOUT, call_once(&server, INTERCONNECTION, &[]))
            .await
            .ok()?
            .ok()
    };
    serde_json::from_slice(&program::block_on(call).ok()??).ok()
}

/// Resolves host names, so that [`names`] can compare them. A failure leaves a name unresolved.
pub fn resolve_names<'a>(hosts: impl Iterator<Item = &'a Host>) {
    let _ = program::block_on(names::resolve_all(hosts.collect(), TIMEOUT));
}
