//! The replies of servers to a query about a database.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use ic_view::view::Role;
use ovsdb::{Schema, Uuid};
use ovsdb_server::report::DatabaseStatus;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The reply of one server, or the reason why there is none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerReply {
    /// The address that was queried, as text.
    pub remote: String,
    /// The content of the reply.
    #[serde(flatten)]
    pub content: ReplyContent,
    /// The UUID of the database's row in `_Server`, which is different on every server. It shows whether two addresses
    /// belong to the same server. `None` if there is no reply.
    #[serde(skip)]
    pub row: Option<Uuid>,
    /// The IP addresses that the remote resolves to. Empty for a Unix socket.
    #[serde(skip)]
    pub addresses: Vec<SocketAddr>,
}

/// The content of a reply.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplyContent {
    /// The report of an ovn-ic-db server.
    Report(Box<DatabaseStatus>),
    /// The row in `_Server` of any other OVSDB server.
    Server(Box<ServerRow>),
    /// The reason why there is no reply, or why the server does not serve the database.
    Error(String),
}

/// A database's row in `_Server`, with the numbers of rows in the database's tables.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerRow {
    /// `standalone`, `clustered` or `relay`.
    pub model: String,
    /// Whether the server is connected to its cluster or source. Always true for a standalone database.
    pub connected: bool,
    /// Whether the server is the leader or standalone.
    pub leader: bool,
    /// The cluster's ID. `None` for a standalone database.
    pub cluster_id: Option<Uuid>,
    /// The server's ID. `None` for a standalone database.
    pub server_id: Option<Uuid>,
    /// The index of the last applied log entry. `None` for a standalone database.
    pub index: Option<u64>,
    /// The schema's version. `None` if the server has no data yet.
    pub schema_version: Option<String>,
    /// The number of rows in each table.
    pub rows: BTreeMap<String, u64>,
}

impl ServerRow {
    /// Returns the server's role. `_Server` does not tell a candidate from a follower.
    pub fn role(&self) -> Role {
        match self.model.as_str() {
            "clustered" if self.leader => Role::Leader,
            "clustered" => Role::Follower,
            "standalone" => Role::Standalone,
            "relay" => Role::Relay,
            _ => Role::Unknown,
        }
    }

    /// Reads a row of the table `Database` of `_Server` from the result of a `select`. Also returns the schema, or
    /// `None` if the server has no data yet.
    pub fn read(row: &Value) -> (ServerRow, Option<Schema>) {
        let text = |column: &str| row[column].as_str().map(str::to_owned);
        let flag = |column: &str| row[column].as_bool().unwrap_or(false);
        // An optional value is an empty set if it is missing. The ID of a cluster that is not known yet is zero.
        let uuid = |column: &str| match &row[column] {
            Value::Array(pair) if pair.first()?.as_str()? == "uuid" => {
                let id: Uuid = pair.get(1)?.as_str()?.parse().ok()?;
                (!id.is_nil()).then_some(id)
            }
            _ => None,
        };
        let schema = text("schema").and_then(|text| Schema::from_text(text.as_bytes()).ok());
        let server = ServerRow {
            model: text("model").unwrap_or_default(),
            connected: flag("connected"),
            leader: flag("leader"),
            cluster_id: uuid("cid"),
            server_id: uuid("sid"),
            index: row["index"].as_u64(),
            schema_version: schema.as_ref().map(|schema| schema.version.clone()),
            rows: BTreeMap::new(),
        };
        (server, schema)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn missing_values_are_read_as_none() {
        let schema =
            r#"{"name":"D","version":"1.2.3","tables":{"T":{"columns":{"c":{"type":"string"}}}}}"#;
        let id: Uuid = "00000000-0000-4000-8000-000000000001".parse().expect("id");
        let (row, read) = ServerRow::read(&json!({
            "model": "clustered", "connected": true, "leader": false, "schema": schema,
            "cid": ["uuid", id], "sid": ["set", []], "index": 7
        }));
        let expected = ServerRow {
            model: "clustered".to_owned(),
            connected: true,
            cluster_id: Some(id),
            index: Some(7),
            schema_version: Some("1.2.3".to_owned()),
            ..ServerRow::default()
        };
        assert_eq!(row, expected);
        assert_eq!(read.expect("a schema").tables.len(), 1);
        let joining = json!({
            "model": "clustered", "schema": ["set", []], "index": ["set", []],
            "cid": ["uuid", "00000000-0000-0000-0000-000000000000"]
        });
        let (row, read) = ServerRow::read(&joining);
        assert!(!row.connected && row.index.is_none() && read.is_none());
        assert_eq!(row.cluster_id, None);
    }
}
