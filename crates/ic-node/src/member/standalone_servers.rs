//! Finds the nodes that still run a standalone server, while this one looks for its cluster.
//!
//! Such a server has no Raft port. If this node created a cluster meanwhile, that server would give up its data as soon
//! as it is restarted with the cluster's settings.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ic_bootstrap::{ClusterData, StandaloneData, StandaloneServer};
use ic_files::json_record;
use ic_protocol::membership_query::server_row;
use ic_schemas::IcDatabase;
use ic_settings::switches::DesiredSwitches;
use ovsdb::Schema;
use ovsdb_engine::Version;
use ovsdb_net::address::Host;
use ovsdb_net::client::{CallError, Client};
use ovsdb_util::blocking::block_if_large;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::sync::watch;

use super::ClusterMember;
use super::other_clusters::{ConflictContext, NoReply};
use super::own_contents::{ZONE_TABLE, cluster_data};

/// Pause between two queries to a node.
const QUERY_INTERVAL: Duration = Duration::from_secs(1);

/// Whether a standalone database has data, or `None` if the server has no such database.
type Reply = Result<Option<bool>, NoReply>;

/// What the client ports of a node have shown so far.
#[derive(Default)]
struct Replies {
    /// Whether the northbound and the southbound database had data when they last answered. A server that is being
    /// restarted does not answer, and still has its data.
    has_data: [Option<bool>; 2],
    /// Whether each port has closed a connection instead of answering.
    has_closed: [bool; 2],
}

impl Replies {
    /// Records the replies of both ports, and returns what is now known of the node.
    fn record(&mut self, replies: [Reply; 2]) -> StandaloneServer {
        if replies == [Ok(None); 2] {
            self.has_closed = [false; 2];
        }
        let ports = self.has_data.iter_mut().zip(&mut self.has_closed);
        for ((has_data, has_closed), reply) in ports.zip(replies) {
            match reply {
                Ok(Some(answer)) => (*has_data, *has_closed) = (Some(answer), false),
                // A server that exits closes its connections too, so an earlier answer stays valid.
                Err(NoReply::Closed) => *has_closed = has_data.is_none(),
                _ => {}
            }
        }
        if self.has_closed.contains(&true) {
            return StandaloneServer::Closed;
        }
        let [northbound, zones] = self.has_data.map(Option::unwrap_or_default);
        StandaloneServer::Has(StandaloneData::new(northbound, zones))
    }
}

impl ClusterMember {
    /// Keeps `servers` up to date with what the client ports of `nodes` show. It asks for both databases, so that the
    /// node's other member comes to the same decision.
    pub(super) async fn find_standalone_servers(
        &self,
        nodes: Vec<Host>,
        servers: watch::Sender<BTreeMap<Host, StandaloneServer>>,
    ) -> Infallible {
        let pending = nodes
            .iter()
            .map(|node| (node.clone(), StandaloneServer::Pending));
        servers.send_replace(pending.collect());
        let servers = &servers;
        let follow = |node: Host| async move {
            let mut replies = Replies::default();
            loop {
                let server = replies.record(self.ask_both_ports(&node).await);
                servers.send_if_modified(|all| all.insert(node.clone(), server) != Some(server));
                tokio::time::sleep(QUERY_INTERVAL).await;
            }
        };
        let _: Vec<()> = join_all(nodes.into_iter().map(follow)).await;
        std::future::pending().await
    }

    async fn ask_both_ports(&self, node: &Host) -> [Reply; 2] {
        let own = usize::from(self.database == IcDatabase::Southbound);
        let mut replies = [Ok(None); 2];
        for side in [own, 1 - own] {
            let (database, port) = (IcDatabase::BOTH[side], self.client_ports[side]);
            replies[side] = self.ask_for_data(node, database, port).await;
            // Most nodes run no standalone server, and one connection shows that.
            if matches!(replies[side], Ok(None) | Err(NoReply::Unreachable)) {
                break;
            }
        }
        replies
    }

    async fn ask_for_data(&self, node: &Host, database: IcDatabase, client_port: u16) -> Reply {
        let context = ConflictContext {
            client_port,
            ..self.conflict_context()
        };
        let query = move |client: Client| serves_data(client, database, &self.switches);
        context.ask(node, query).await
    }
}

/// Returns whether a standalone server has northbound data, or southbound zones. Returns `None` if it is not standalone.
///
/// The rows are judged by the same function as a file, so that the server has the same rank after its restart.
async fn serves_data(
    mut client: Client,
    database: IcDatabase,
    switches: &DesiredSwitches,
) -> Result<Option<bool>, CallError> {
    let name = database.database();
    if server_row(&mut client, name, &["model"]).await?["model"] != "standalone" {
        return Ok(None);
    }
    let schema = client
        .call("get_schema", &json!([name]).to_string())
        .await?;
    let schema =
        Schema::from_text(&schema).map_err(|error| CallError::Protocol(error.to_string()))?;
    let empty = Version::empty(Arc::new(schema));
    let tables: Vec<String> = empty
        .tables()
        .map(|(id, _)| empty.schema().table(id).name.to_string())
        .filter(|table| database == IcDatabase::Northbound || table == ZONE_TABLE)
        .collect();
    let select = |table: &String| json!({"op": "select", "table": table, "where": []});
    let params: Value = [json!(name)]
        .into_iter()
        .chain(tables.iter().map(select))
        .collect();
    let reply = client.call("transact", &params.to_string()).await?;
    let data = block_if_large(reply.len(), || {
        with_rows(empty, tables, &reply).map(|version| cluster_data(&version, switches))
    });
    // Rows that cannot be read were not generated by this program.
    Ok(Some(data != Some(ClusterData::GeneratedSwitches)))
}

#[derive(Deserialize)]
struct SelectResult {
    rows: Vec<Map<String, Value>>,
}

/// Fills a database from the reply to one `select` for each of `tables`. Returns `None` if the reply is invalid.
fn with_rows(empty: Version, tables: Vec<String>, reply: &[u8]) -> Option<Version> {
    let results: Vec<SelectResult> = serde_json::from_slice(reply).ok()?;
    let mut record = Map::new();
    for (table, result) in tables.into_iter().zip(results) {
        let rows = result.rows.into_iter().map(|mut row| {
            let uuid = row.remove("_uuid")?[1].as_str()?.to_owned();
            row.remove("_version");
            Some((uuid, Value::Object(row)))
        });
        record.insert(table, Value::Object(rows.collect::<Option<_>>()?));
    }
    json_record::apply(empty, &Value::Object(record)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stopped_server_keeps_its_rank() {
        use StandaloneServer::{Closed, Has};
        let (closed, silent) = (Err(NoReply::Closed), Err(NoReply::Unreachable));
        let (data, empty) = (Ok(Some(true)), Ok(Some(false)));
        let mut replies = Replies::default();
        for (both, expected) in [
            ([silent, silent], Has(StandaloneData::None)),
            ([closed, closed], Closed),
            ([silent, silent], Closed),
            ([Ok(None), Ok(None)], Has(StandaloneData::None)),
            ([closed, closed], Closed),
            ([data, data], Has(StandaloneData::Both)),
            ([closed, data], Has(StandaloneData::Both)),
            ([silent, Ok(None)], Has(StandaloneData::Both)),
            ([empty, data], Has(StandaloneData::Zones)),
        ] {
            assert_eq!(replies.record(both), expected, "{both:?}");
        }
    }
}
