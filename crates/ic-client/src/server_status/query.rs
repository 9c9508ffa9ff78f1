//! Queries all servers in parallel.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use ic_protocol::membership_query::server_row;
use ic_schemas::IcDatabase;
use ovsdb::{Schema, Uuid};
use ovsdb_net::address::{Address, Host};
use ovsdb_net::client::{CallError, Client, quoted};
use ovsdb_net::names;
use ovsdb_server::report;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::reply::{ReplyContent, ServerReply, ServerRow};
use super::summary::is_best_source;
use crate::{ServerAddresses, within};

/// Queries all servers about both databases. Returns the replies in the order of the addresses. A server that does not
/// reply within `limit` gets an error as its reply.
pub async fn query_all(remotes: &ServerAddresses, limit: Duration) -> [Vec<ServerReply>; 2] {
    let queries = IcDatabase::BOTH.map(|database| {
        let remotes = remotes.of(database).iter();
        let queries = remotes.map(|remote| {
            let task = tokio::spawn(query(remote.clone(), database.database(), limit));
            (task, remote)
        });
        queries.collect::<Vec<_>>()
    });
    let [northbound, southbound] = queries;
    [collect(northbound).await, collect(southbound).await]
}

/// Queries the servers of one database until a leader or a standalone server replies, so that a silent member causes no
/// delay. Returns the servers that it has heard from or given up on, and their replies, in the order of the addresses.
pub async fn query_until_leader(
    remotes: &ServerAddresses,
    database: IcDatabase,
    limit: Duration,
) -> (Vec<Address>, Vec<ServerReply>) {
    let remotes = remotes.of(database);
    let ask = async |at: usize| {
        (
            at,
            query(remotes[at].clone(), database.database(), limit).await,
        )
    };
    let mut queries: FuturesUnordered<_> = (0..remotes.len()).map(ask).collect();
    let mut replies = BTreeMap::new();
    while !replies.values().any(is_best_source)
        && let Some((at, reply)) = queries.next().await
    {
        replies.insert(at, reply);
    }
    let replies = replies.into_iter();
    replies
        .map(|(at, reply)| (remotes[at].clone(), reply))
        .unzip()
}

async fn collect(queries: Vec<(JoinHandle<ServerReply>, &Address)>) -> Vec<ServerReply> {
    let mut replies = Vec::new();
    for (task, remote) in queries {
        replies.push(task.await.unwrap_or_else(|error| ServerReply {
            remote: remote.to_string(),
            content: ReplyContent::Error(error.to_string()),
            row: None,
            addresses: Vec::new(),
        }));
    }
    replies
}

async fn query(remote: Address, database: &'static str, limit: Duration) -> ServerReply {
    let reply = within(limit, query_database(&remote, database));
    let addresses = tokio::time::timeout(limit, resolve(&remote));
    let (reply, addresses) = tokio::join!(reply, addresses);
    let (content, row) = match reply {
        Ok(Ok(reply)) => reply,
        Ok(Err(error)) => (ReplyContent::Error(error.to_string()), None),
        Err(late) => (ReplyContent::Error(late.to_string()), None),
    };
    if let ReplyContent::Report(report) = &content {
        // The summary finds the members among the queried servers by their addresses.
        let servers = report.member.iter().flat_map(|member| &member.servers);
        let hosts: Vec<_> = servers
            .filter_map(|it| Host::of_address(&it.address))
            .collect();
        names::resolve_all(hosts.iter().collect(), limit).await;
    }
    ServerReply {
        remote: remote.to_string(),
        content,
        row,
        addresses: addresses.unwrap_or_default(),
    }
}

/// Returns the IP addresses of a remote. A host name may have several.
async fn resolve(remote: &Address) -> Vec<SocketAddr> {
    let Address::Network { host, port, .. } = remote else {
        return Vec::new();
    };
    let found = names::resolve(host).await.unwrap_or_default();
    found.into_iter().map(|ip| (ip, *port).into()).collect()
}

/// Queries a server without a timeout. Also returns the UUID of the database's row in `_Server`.
async fn query_database(
    remote: &Address,
    database: &str,
) -> Result<(ReplyContent, Option<Uuid>), CallError> {
    let mut client = Client::connect(remote).await?;
    let params = format!("[{}]", quoted(database));
    let content = match client.call(report::METHOD, &params).await {
        Ok(result) => match serde_json::from_slice(&result) {
            Ok(report) => ReplyContent::Report(Box::new(report)),
            // Reports of another version of ovn-ic-db may have another format.
            Err(_) => query_server_row(&mut client, database).await?,
        },
        Err(CallError::UnknownMethod) => query_server_row(&mut client, database).await?,
        Err(error) => return Err(error),
    };
    Ok((content, query_row_uuid(&mut client, database).await?))
}

/// Returns the UUID of a database's row in `_Server`. Each server creates its own row at every start.
async fn query_row_uuid(client: &mut Client, database: &str) -> Result<Option<Uuid>, CallError> {
    let row = server_row(client, database, &["_uuid"]).await?;
    let id = row["_uuid"][1].as_str();
    Ok(id.and_then(|id| id.parse().ok()))
}

/// Queries a server of another program, such as `ovsdb-server`.
async fn query_server_row(client: &mut Client, database: &str) -> Result<ReplyContent, CallError> {
    let columns = [
        "model",
        "connected",
        "leader",
        "schema",
        "cid",
        "sid",
        "index",
    ];
    let row = server_row(client, database, &columns).await?;
    if row.is_null() {
        return Ok(ReplyContent::Error(format!("does not serve {database}")));
    }
    let (mut server, schema) = ServerRow::read(&row);
    if let Some(schema) = schema {
        count_rows(client, database, &schema, &mut server).await?;
    }
    Ok(ReplyContent::Server(Box::new(server)))
}

/// Sets the number of rows in each table.
async fn count_rows(
    client: &mut Client,
    database: &str,
    schema: &Schema,
    server: &mut ServerRow,
) -> Result<(), CallError> {
    let tables = || schema.tables.iter().map(|table| table.name.to_string());
    let selects = tables()
        .map(|table| json!({"op": "select", "table": table, "where": [], "columns": ["_uuid"]}));
    let params: Vec<Value> = [json!(database)].into_iter().chain(selects).collect();
    let results = transact(client, &Value::Array(params)).await?;
    for (table, result) in tables().zip(results) {
        if let Some(rows) = result["rows"].as_array() {
            let count = u64::try_from(rows.len()).unwrap_or(u64::MAX);
            server.rows.insert(table, count);
        }
    }
    Ok(())
}

async fn transact(client: &mut Client, params: &Value) -> Result<Vec<Value>, CallError> {
    let results = client.call("transact", &params.to_string()).await?;
    serde_json::from_slice(&results).map_err(|error| CallError::Protocol(error.to_string()))
}
