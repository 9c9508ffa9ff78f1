//! Finds the nodes that still serve a standalone database with data, while this one looks for its cluster.
//!
//! Such a server has no Raft port. If this node created an empty cluster meanwhile, that server would give up its data as
//! soon as it is restarted with the cluster's settings.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;
use ic_files::empty_mark;
use ic_protocol::membership_query::server_row;
use ic_schemas::IcDatabase;
use ovsdb_net::address::Host;
use ovsdb_net::client::{CallError, Client};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::ClusterMember;
use super::other_clusters::NoReply;
use crate::transit_switches::plan::generated_uuid;

/// Pause between two queries to a node.
const QUERY_INTERVAL: Duration = Duration::from_secs(1);

impl ClusterMember {
    /// Keeps `serving` up to date with the `nodes` that serve a standalone database with data.
    pub(super) async fn find_standalone_servers(
        &self,
        nodes: Vec<Host>,
        serving: watch::Sender<BTreeSet<Host>>,
    ) -> Infallible {
        let (database, serving) = (self.database, &serving);
        let follow = |node: Host| async move {
            loop {
                let query = move |client: Client| serves_data(client, database);
                let asking = self.conflict_context().ask(&node, query);
                let has_data: Option<bool> = match asking.await {
                    Ok(has_data) => has_data,
                    // A server that does not admit this node has rules or keys, so it is not new.
                    Err(NoReply::Closed) => Some(true),
                    // A server that is being restarted does not answer, and still has its data.
                    Err(NoReply::Unreachable) => None,
                };
                if let Some(has_data) = has_data {
                    serving.send_if_modified(|all| {
                        if has_data {
                            all.insert(node.clone())
                        } else {
                            all.remove(&node)
                        }
                    });
                }
                tokio::time::sleep(QUERY_INTERVAL).await;
            }
        };
        let _: Vec<()> = join_all(nodes.into_iter().map(follow)).await;
        std::future::pending().await
    }
}

/// Returns whether a standalone server has rows that this program has not generated, or `None` if it is not standalone.
async fn serves_data(mut client: Client, database: IcDatabase) -> Result<Option<bool>, CallError> {
    let row: Value = server_row(&mut client, database.database(), &["model"]).await?;
    if row["model"] != "standalone" {
        return Ok(None);
    }
    // Selecting from a missing table aborts the transaction, so the newest table comes last.
    let tables: &[&str] = match database {
        IcDatabase::Northbound => &["Transit_Switch", "Transit_Router"],
        IcDatabase::Southbound => &["Availability_Zone"],
    };
    let global: [&str; 4] = ["options", "external_ids", "connections", "ssl"];
    let mut params: Vec<Value> = vec![
        json!(database.database()),
        json!({"op": "select", "table": database.global_table(), "where": [], "columns": global}),
    ];
    params.extend(tables.iter().map(
        |table| json!({"op": "select", "table": table, "where": [], "columns": ["_uuid", "name"]}),
    ));
    let reply: Vec<u8> = client.call("transact", &json!(params).to_string()).await?;
    let results: Vec<Value> =
        serde_json::from_slice(&reply).map_err(|error| CallError::Protocol(error.to_string()))?;
    let mut rows = results
        .iter()
        .filter_map(|it| it["rows"].as_array())
        .flatten();
    Ok(Some(rows.any(is_data)))
}

/// Returns whether a selected row is neither a generated switch nor a global row with default values and the mark.
fn is_data(row: &Value) -> bool {
    if let Some(name) = row["name"].as_str() {
        return row["_uuid"][1] != generated_uuid(name).to_string();
    }
    let is_default = |value: &Value| {
        (value[1].as_array()).is_some_and(|all| all.iter().all(|it| it[0] == empty_mark::KEY))
    };
    row.as_object()
        .is_some_and(|columns| !columns.values().all(is_default))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_generated_rows_are_no_data() {
        let switch = |uuid: String| json!({"_uuid": ["uuid", uuid], "name": "ts"});
        let global =
            |key: &str, ssl: Value| json!({"external_ids": ["map", [[key, "1"]]], "ssl": ssl});
        for (row, expected) in [
            (switch(generated_uuid("ts").to_string()), false),
            (switch(generated_uuid("other").to_string()), true),
            (global(empty_mark::KEY, json!(["set", []])), false),
            (global("guard.mode", json!(["set", []])), true),
            (global(empty_mark::KEY, json!(["uuid", "1"])), true),
        ] {
            assert_eq!(is_data(&row), expected, "{row}");
        }
    }
}
