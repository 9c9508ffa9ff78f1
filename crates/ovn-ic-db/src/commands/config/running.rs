//! Queries the running server and resolves host names, each with a timeout.

use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use ic_client::{call_once, database_status, local_socket};
use ic_protocol::methods::INTERCONNECTION;
use ic_schemas::IcDatabase;
use ic_settings::startup::StartupSettings;
use ic_view::view::View;
use ovsdb_daemon::program;
use ovsdb_net::address::{Address, Host};
use ovsdb_net::names;
use ovsdb_server::report::DatabaseStatus;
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

/// Returns the status of a database of the server with this run directory, or `None` if none tells it.
pub fn status(directory: &Path, database: IcDatabase) -> Option<DatabaseStatus> {
    let server = local_socket(directory, database);
    program::block_on(database_status(&server, database, TIMEOUT)).ok()?
}

/// Returns the views of those servers that tell theirs.
pub fn views(servers: &[Address]) -> Vec<View> {
    let ask = async |server| {
        let reply = timeout(TIMEOUT, call_once(server, INTERCONNECTION, &[])).await;
        serde_json::from_slice(&reply.ok()?.ok()?).ok()
    };
    let views = program::block_on(join_all(servers.iter().map(ask)));
    views.into_iter().flatten().flatten().collect()
}

/// Resolves host names, so that [`names`] can compare them. A failure leaves a name unresolved.
pub fn resolve_names<'a>(hosts: impl Iterator<Item = &'a Host>) {
    let _ = program::block_on(names::resolve_all(hosts.collect(), TIMEOUT));
}
