//! Fetches the rows of both databases through their client ports. Works with every OVSDB server, as it only uses
//! standard methods.

use std::time::Duration;

use ovsdb_net::address::Address;
use ovsdb_net::client::{CallError, Client, quoted};
use serde_json::{Value, json};

use super::build::FetchResult;
use super::tables::{self, FetchedTables, Tables};
use crate::client::ServerAddresses;
use crate::client::server_status::reply::ServerReply;
use crate::client::server_status::summary;
use ic_schemas::IcDatabase;

/// Fetches the rows of both databases, each from the best server that replied to the previous query. Tries the next one
/// if a server does not reply within `limit`.
pub async fn fetch_both(
    remotes: &ServerAddresses,
    replies: &[Vec<ServerReply>; 2],
    limit: Duration,
) -> [FetchResult; 2] {
    let [north, south] = replies;
    let northbound = read_database(IcDatabase::Northbound, remotes, north, limit);
    let southbound = read_database(IcDatabase::Southbound, remotes, south, limit);
    let (northbound, southbound) = tokio::join!(northbound, southbound);
    [northbound, southbound]
}

async fn read_database(
    database: IcDatabase,
    remotes: &ServerAddresses,
    replies: &[ServerReply],
    limit: Duration,
) -> FetchResult {
    let mut failure = format!("no server responds for {}", database.database());
    for position in summary::by_usefulness(replies) {
        let Some(remote) = remotes.of(database).get(position) else {
            continue;
        };
        let tables = tokio::time::timeout(limit, read_server(database, remote));
        failure = match tables.await {
            Ok(Ok(tables)) => return Ok(tables),
            Ok(Err(error)) => format!("{remote}: {error}"),
            Err(_) => format!("{remote}: no answer within {} s", limit.as_secs()),
        };
    }
    Err(failure)
}

async fn read_server(database: IcDatabase, remote: &Address) -> Result<FetchedTables, CallError> {
    let mut client = Client::connect(remote).await?;
    let name = database.database();
    let params = format!("[{}]", quoted(name));
    let schema = parsed(&client.call("get_schema", &params).await?)?;
    let wanted = match database {
        IcDatabase::Northbound => tables::NORTHBOUND,
        IcDatabase::Southbound => tables::SOUTHBOUND,
    };
    let (tables, selects): (Vec<&'static str>, Vec<Value>) =
        tables::selects(wanted, &schema).into_iter().unzip();
    // One transaction gives a consistent snapshot of all tables.
    let mut params = vec![json!(name)];
    params.extend(selects);
    let results = client
        .call("transact", &Value::Array(params).to_string())
        .await?;
    let Value::Array(results) = parsed(&results)? else {
        return Err(CallError::Protocol("no array of results".to_owned()));
    };
    Ok(FetchedTables {
        remote: remote.to_string(),
        tables: Tables::read(&tables, results).map_err(CallError::Rejected)?,
    })
}

fn parsed(json: &[u8]) -> Result<Value, CallError> {
    serde_json::from_slice(json).map_err(|error| CallError::Protocol(error.to_string()))
}
