//! One-off requests, each on its own connection.

use std::time::Duration;

use ic_schemas::IcDatabase;
use ovsdb_net::address::Address;
use ovsdb_net::client::{CallError, Client, quoted};
use ovsdb_server::report::{self, DatabaseStatus};

/// Connects to a server and calls a method with string arguments. The caller sets the timeout.
pub async fn call_once(to: &Address, method: &str, args: &[&str]) -> Result<Vec<u8>, CallError> {
    let args: Vec<String> = args.iter().map(|text| quoted(text)).collect();
    let params = format!("[{}]", args.join(","));
    Client::connect(to).await?.call(method, &params).await
}

/// Returns a database's status, or `None` if the server does not report it within `limit`.
pub async fn database_status(
    server: &Address,
    database: IcDatabase,
    limit: Duration,
) -> Option<DatabaseStatus> {
    let name = [database.database()];
    let reply = tokio::time::timeout(limit, call_once(server, report::METHOD, &name)).await;
    serde_json::from_slice(&reply.ok()?.ok()?).ok()
}
