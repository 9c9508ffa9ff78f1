//! Finds the server of a database that accepts writes: the cluster's leader, or a standalone server.

use std::fmt::Write as _;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use ovsdb::Schema;
use ovsdb_client::{CallError, Client};
use ovsdb_sockets::address::Address;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

/// Pause before all servers are queried again, as the cluster may be electing a leader.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Timeout of one server's reply. The server is queried again in the next round.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// Time to wait for the Unix sockets of this machine's server, which may be restarting.
const RESTART_GRACE: Duration = Duration::from_secs(1);

/// Which servers are acceptable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderRequirement {
    /// Only a leader or a standalone server.
    Leader,
    /// If there is no leader, the server with the highest log index.
    Any,
}

/// A connection to the selected server.
#[derive(Debug)]
pub struct ServerConnection {
    /// The connection.
    pub client: Client,
    /// The server's address.
    pub remote: Address,
    /// The database's schema.
    pub schema: Arc<Schema>,
    /// Whether the server accepts writes: it is the leader or standalone.
    pub leads: bool,
}

/// A server that serves the database.
struct Candidate {
    client: Client,
    schema: Schema,
    leads: bool,
    /// The last applied log index, or 0 for a standalone server.
    index: u64,
}

impl ServerConnection {
    /// Queries all servers repeatedly until one meets the requirement, for at most `limit`.
    ///
    /// # Errors
    /// If no server meets the requirement in time. The error contains the last reply of each server.
    pub async fn find(
        remotes: &[Address],
        database: &'static str,
        requirement: LeaderRequirement,
        limit: Duration,
    ) -> anyhow::Result<ServerConnection> {
        let start = Instant::now();
        let deadline = start + limit;
        loop {
            let mut failures = String::new();
            let mut all_unreachable = remotes
                .iter()
                .all(|remote| matches!(remote, Address::Unix(_)));
            let mut best: Option<(Candidate, Address)> = None;
            for (remote, query) in query_all(remotes, database, limit.min(REPLY_TIMEOUT)) {
                let failure = match query.await {
                    Ok(Ok(candidate)) if candidate.leads => {
                        return Ok(candidate.into_connection(remote));
                    }
                    Ok(Ok(candidate)) => {
                        all_unreachable = false;
                        let is_ahead =
                            |(best, _): &(Candidate, Address)| best.index >= candidate.index;
                        if !best.as_ref().is_some_and(is_ahead) {
                            best = Some((candidate, remote.clone()));
                        }
                        "is not the leader, or has no quorum".to_owned()
                    }
                    Ok(Err(error)) => {
                        all_unreachable &= is_unreachable(&error);
                        error.to_string()
                    }
                    Err(error) => error.to_string(),
                };
                let _ = write!(failures, "\n  {remote}: {failure}");
            }
            if all_unreachable && start.elapsed() >= RESTART_GRACE.min(limit) {
                anyhow::bail!("{database}: no server reachable{failures}");
            }
            if Instant::now() + RETRY_INTERVAL < deadline {
                sleep(RETRY_INTERVAL).await;
                continue;
            }
            return match best {
                Some((candidate, remote)) if requirement == LeaderRequirement::Any => {
                    Ok(candidate.into_connection(remote))
                }
                _ => Err(anyhow::anyhow!(
                    "{database}: no leader found within {} s{failures}",
                    limit.as_secs()
                )),
            };
        }
    }
}

impl Candidate {
    fn into_connection(self, remote: Address) -> ServerConnection {
        ServerConnection {
            client: self.client,
            remote,
            schema: Arc::new(self.schema),
            leads: self.leads,
        }
    }
}

type Query = JoinHandle<Result<Candidate, CallError>>;

/// Whether a socket does not exist, has no listener, or must not be used by this user.
fn is_unreachable(error: &CallError) -> bool {
    use ErrorKind::{ConnectionRefused, NotFound, PermissionDenied};
    let CallError::Io(error) = error else {
        return false;
    };
    matches!(
        error.kind(),
        NotFound | ConnectionRefused | PermissionDenied
    )
}

/// Queries all servers in parallel.
fn query_all(
    remotes: &[Address],
    database: &'static str,
    limit: Duration,
) -> Vec<(Address, Query)> {
    let start = |remote: &Address| {
        let address = remote.clone();
        let task = tokio::spawn(async move {
            match timeout(limit, query(&address, database)).await {
                Ok(result) => result,
                Err(_) => {
                    let words = format!("no answer within {} s", limit.as_secs());
                    Err(CallError::Rejected(words))
                }
            }
        });
        (remote.clone(), task)
    };
    remotes.iter().map(start).collect()
}

async fn query(remote: &Address, database: &str) -> Result<Candidate, CallError> {
    let mut client = Client::connect(remote).await?;
    let row = server_row(&mut client, database).await?;
    let schema = schema_of(&row)?;
    let flag = |column: &str| row[column].as_bool().unwrap_or(false);
    Ok(Candidate {
        client,
        leads: flag("leader") && flag("connected"),
        index: row["index"].as_u64().unwrap_or(0),
        schema,
    })
}

/// Returns a database's row in `_Server`.
pub(super) async fn server_row(client: &mut Client, database: &str) -> Result<Value, CallError> {
    let select = json!(["_Server", {
        "op": "select", "table": "Database", "where": [["name", "==", database]],
        "columns": ["model", "connected", "leader", "schema", "index"]
    }]);
    let reply = client.call("transact", &select.to_string()).await?;
    let mut reply: Value =
        serde_json::from_slice(&reply).map_err(|error| CallError::Protocol(error.to_string()))?;
    match reply[0]["rows"][0].take() {
        Value::Null => Err(CallError::Rejected(format!("does not serve {database}"))),
        row => Ok(row),
    }
}

/// Returns the schema in a row of `_Server`.
pub(super) fn schema_of(row: &Value) -> Result<Schema, CallError> {
    let Some(text) = row["schema"].as_str() else {
        let words = "has not joined its cluster yet".to_owned();
        return Err(CallError::Rejected(words));
    };
    Schema::from_text(text.as_bytes()).map_err(|error| CallError::Protocol(error.to_string()))
}
