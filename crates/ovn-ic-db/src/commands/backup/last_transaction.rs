//! Asks a server for the ID of its last transaction, in the way that a zone learns it.

use anyhow::Context;
use ic_client::ServerConnection;
use ovsdb::Uuid;
use ovsdb_net::client::CallError;
use serde_json::{Value, json};

use crate::commands::restore::NB_GLOBAL;

const MONITOR: &str = "backup";

/// Returns the ID from which a zone with the present northbound rows resumes, or `None` if the server has no IDs. The
/// caller sets the timeout.
pub async fn query(server: &mut ServerConnection) -> anyhow::Result<Option<Uuid>> {
    let tables = json!({NB_GLOBAL: [{"columns": ["external_ids"], "where": [false]}]});
    let params = json!([
        &*server.schema.name,
        MONITOR,
        tables,
        Uuid::nil().to_string()
    ]);
    let (client, remote) = (&mut server.client, || server.remote.to_string());
    let reply = match client.call("monitor_cond_since", &params.to_string()).await {
        Err(CallError::UnknownMethod) => return Ok(None),
        reply => reply.with_context(remote)?,
    };
    let monitor = json!([MONITOR]).to_string();
    let cancelled = client.call("monitor_cancel", &monitor).await;
    cancelled.with_context(remote)?;
    let reply: Value = serde_json::from_slice(&reply).with_context(remote)?;
    let id = reply[1].as_str().and_then(|it| Uuid::try_parse(it).ok());
    Ok(id.filter(|it| !it.is_nil()))
}
