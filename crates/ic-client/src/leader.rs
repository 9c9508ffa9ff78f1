//! Finds a server of a database that has all data and accepts writes: a standalone server, the cluster's leader, or
//! else a follower, which forwards writes to its leader.
//!
//! A command that runs on a member therefore needs only that member's Unix socket, and no addresses, ports or keys of
//! the other members. The command prefers that socket to the other members' ports, where the guard does not treat it as
//! an operator.

use std::cmp::Reverse;
use std::fmt::Write as _;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use ic_protocol::membership_query;
use ovsdb::{Schema, Uuid};
use ovsdb_net::address::Address;
use ovsdb_net::client::{CallError, Client};
use ovsdb_net::tls::HandshakeError;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::target::name_other_node;
use crate::transaction_outcome::{TransactionOutcome, read_results};
use crate::waiting::announced;
use crate::within;

/// Pause before all servers are queried again, as the cluster may be electing a leader.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Timeout of one server's reply. The server is queried again in the next round.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// The same for a follower's catching up. That waits for the writes in progress, which slow disks delay by several syncs.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(20);
/// Time to wait for the Unix sockets of this machine's server, which may be restarting.
const RESTART_GRACE: Duration = Duration::from_secs(1);

/// The hint for a server that closes a connection without a reply, as the guard does.
pub(super) const LOCKED_OUT: &str = "If the guard is enforcing, run this on a member without --host, or from an \
    operator's host. On a member, \"ovn-ic-db guard reader --from ADDRESS\" lets this host read.";

/// The hint for a server that does not take part in a TLS handshake.
pub(super) const LACKS_TLS: &str = "Keys and ENABLE_SSL=true make a command use only TLS. If the server has no TLS, \
    omit them, or give tcp: addresses with --nb and --sb.";

/// Returns whether the text of a failure says that a server has not taken part in a TLS handshake.
pub(super) fn may_lack_tls(failure: &str) -> bool {
    [HandshakeError::NotTls, HandshakeError::Closed]
        .iter()
        .any(|it| failure.contains(&it.to_string()))
}

/// Returns the likely reasons why servers have closed their connections without a reply. `locked_out` is the
/// advice about the guard.
pub(super) fn closing_hint<'a>(
    servers: impl IntoIterator<Item = &'a Address>,
    locked_out: &str,
) -> String {
    if servers.into_iter().all(crate::remotes::uses_tls) {
        locked_out.to_owned()
    } else {
        format!(
            "If the server requires TLS, or its guard a certificate, pass -p, -c and -C, with --host or ssl: \
             addresses. {locked_out}"
        )
    }
}

/// Why a follower is of no use.
const NO_LEADER: &str = "is not the leader, and does not reach one";

/// Which servers are acceptable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderRequirement {
    /// Only a standalone server, a leader, or a follower that reaches its leader.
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
    /// How the server is related to the leader.
    pub access: LeaderAccess,
}

/// How a server is related to the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderAccess {
    /// It is the leader, or standalone.
    Direct,
    /// It is a follower that has applied all that its leader had committed when the connection was made.
    Forwarded,
    /// It has no leader or has not caught up with it, so it may lack the last writes.
    None,
}

/// A server that serves the database.
struct Candidate {
    client: Client,
    schema: Schema,
    leads: bool,
    /// Whether the server is a member that is connected to its cluster.
    is_connected_member: bool,
    /// The last applied log index, or 0 for a standalone server.
    index: u64,
}

impl ServerConnection {
    /// Connects to one server for reading, whether or not it has a leader.
    ///
    /// # Errors
    /// If the server does not reply or has no data.
    pub async fn open(remote: &Address, database: &str) -> Result<ServerConnection, CallError> {
        let candidate = query(remote, database).await?;
        let access = if candidate.leads {
            LeaderAccess::Direct
        } else {
            LeaderAccess::None
        };
        Ok(candidate.into_connection(remote.clone(), access))
    }

    /// Queries all servers repeatedly until one meets the requirement, for at most `limit`. On a terminal, says why
    /// that takes long.
    ///
    /// # Errors
    /// If no server meets the requirement in time. The error contains the last reply of each server.
    pub async fn find(
        remotes: &[Address],
        database: &'static str,
        requirement: LeaderRequirement,
        limit: Duration,
    ) -> anyhow::Result<ServerConnection> {
        let queries = query_all(remotes, database, limit);
        Self::find_from(queries, remotes, database, requirement, limit).await
    }

    /// Like [`ServerConnection::find`], with the queries of the first round under way already.
    pub(super) async fn find_from(
        queries: Queries,
        remotes: &[Address],
        database: &'static str,
        requirement: LeaderRequirement,
        limit: Duration,
    ) -> anyhow::Result<ServerConnection> {
        let silent = remotes.iter().map(|it| format!("\n  {it}: no answer yet"));
        let replies = watch::Sender::new(silent.collect::<String>());
        let search = Self::search(queries, remotes, database, requirement, limit, &replies);
        let what = || format!("a leader of {database}{}", *replies.borrow());
        let found = announced(search, what).await?;
        name_other_node(remotes, &found.remote);
        Ok(found)
    }

    /// Does the work of [`ServerConnection::find`], and keeps the outcome of the last round in `replies`.
    async fn search(
        mut queries: Queries,
        remotes: &[Address],
        database: &'static str,
        requirement: LeaderRequirement,
        limit: Duration,
        replies: &watch::Sender<String>,
    ) -> anyhow::Result<ServerConnection> {
        let start = Instant::now();
        let deadline = start + limit;
        let reply_limit = limit.min(REPLY_TIMEOUT);
        loop {
            let mut failures = String::new();
            let mut all_unreachable = remotes
                .iter()
                .all(|remote| matches!(remote, Address::Unix(_)));
            let mut all_closed = !remotes.is_empty();
            let mut others: Vec<(Candidate, Address)> = Vec::new();
            for (remote, query) in queries.0 {
                let is_local = matches!(remote, Address::Unix(_));
                let outcome = query.await;
                all_closed &= !is_local && matches!(&outcome, Ok(Err(error)) if is_closed(error));
                let failure = match outcome {
                    Ok(Ok(candidate)) if candidate.leads => {
                        return Ok(candidate.into_connection(remote, LeaderAccess::Direct));
                    }
                    Ok(Ok(candidate)) if is_local && candidate.is_connected_member => {
                        all_unreachable = false;
                        let _ = write!(failures, "\n  {remote}: {NO_LEADER}");
                        others = vec![(candidate, remote)];
                        break;
                    }
                    Ok(Ok(candidate)) => {
                        all_unreachable = false;
                        others.push((candidate, remote.clone()));
                        NO_LEADER.to_owned()
                    }
                    Ok(Err(error)) => {
                        all_unreachable &= is_unreachable(&error);
                        error.to_string()
                    }
                    Err(error) => error.to_string(),
                };
                let _ = write!(failures, "\n  {remote}: {failure}");
            }
            others.sort_by_key(|(candidate, _)| Reverse(candidate.index));
            let mut best = None;
            for (mut candidate, remote) in others {
                if candidate.is_connected_member {
                    match timeout(limit.min(CATCH_UP_TIMEOUT), candidate.catch_up()).await {
                        Ok(true) => {
                            return Ok(candidate.into_connection(remote, LeaderAccess::Forwarded));
                        }
                        // Reads on the old connection would wait for the unanswered transaction.
                        _ => match timeout(reply_limit, query(&remote, database)).await {
                            Ok(Ok(again)) => candidate = again,
                            _ => continue,
                        },
                    }
                }
                best.get_or_insert((candidate, remote));
            }
            if all_unreachable && start.elapsed() >= RESTART_GRACE.min(limit) {
                anyhow::bail!("{database}: no server reachable{failures}");
            }
            if may_lack_tls(&failures) {
                failures += &format!("\n{LACKS_TLS}");
            } else if all_closed {
                failures += &format!("\n{}", closing_hint(remotes, LOCKED_OUT));
            }
            if Instant::now() + RETRY_INTERVAL < deadline {
                replies.send_replace(failures);
                sleep(RETRY_INTERVAL).await;
                queries = query_all(remotes, database, limit);
                continue;
            }
            return match best {
                Some((candidate, remote)) if requirement == LeaderRequirement::Any => {
                    Ok(candidate.into_connection(remote, LeaderAccess::None))
                }
                _ => Err(anyhow::anyhow!(
                    "{database}: no leader found within {} s{failures}",
                    limit.as_secs()
                )),
            };
        }
    }
}

/// Returns an operation that changes nothing, but makes a follower forward its transaction. All operations of that
/// transaction then see the leader's rows and their `_version`, which differs between servers. The follower replies
/// when it has applied all that the leader had. With an `ovsdb-server` on either side, the follower executes all
/// transactions itself, and the leader rejects changes that were made on outdated rows.
pub fn forwarding_operation(schema: &Schema) -> Value {
    let table = schema.tables.first().map_or("", |table| &*table.name);
    let nil = Uuid::nil().to_string();
    json!({"op": "delete", "table": table, "where": [["_uuid", "==", ["uuid", nil]]]})
}

impl Candidate {
    /// Waits until a follower has applied all that its leader has committed. Returns whether it has.
    async fn catch_up(&mut self) -> bool {
        let params = json!([&*self.schema.name, forwarding_operation(&self.schema)]);
        let reply = self.client.call("transact", &params.to_string()).await;
        let results = reply
            .ok()
            .and_then(|reply| serde_json::from_slice::<Vec<Value>>(&reply).ok());
        results.is_some_and(|results| read_results(&results, 0) == TransactionOutcome::Done)
    }

    fn into_connection(self, remote: Address, access: LeaderAccess) -> ServerConnection {
        ServerConnection {
            client: self.client,
            remote,
            schema: Arc::new(self.schema),
            access,
        }
    }
}

/// One round of queries, which run whether or not anything waits for them.
pub(super) struct Queries(Vec<(Address, JoinHandle<Result<Candidate, CallError>>)>);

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

/// Whether a server has accepted the connection and closed it without a reply.
fn is_closed(error: &CallError) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    match error {
        CallError::Io(error) => {
            matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof)
        }
        error => matches!(error, CallError::Closed),
    }
}

/// Queries all servers in parallel.
pub(super) fn query_all(remotes: &[Address], database: &'static str, limit: Duration) -> Queries {
    let limit = limit.min(REPLY_TIMEOUT);
    let start = |remote: &Address| {
        let address = remote.clone();
        let task = tokio::spawn(async move {
            within(limit, query(&address, database))
                .await
                .unwrap_or_else(|late| Err(late.into()))
        });
        (remote.clone(), task)
    };
    Queries(remotes.iter().map(start).collect())
}

async fn query(remote: &Address, database: &str) -> Result<Candidate, CallError> {
    let mut client = Client::connect(remote).await?;
    let reply = client.call("transact", &row_params(database)).await?;
    let row = row_in(&reply, database)?;
    let schema = schema_of(&row)?;
    Ok(Candidate {
        client,
        leads: leads(&row),
        is_connected_member: row["model"] == "clustered" && row["connected"] == true,
        index: row["index"].as_u64().unwrap_or(0),
        schema,
    })
}

/// Returns the parameters of the transaction that reads a database's row in `_Server`.
pub(super) fn row_params(database: &str) -> String {
    let columns = ["model", "connected", "leader", "schema", "index"];
    membership_query::select(database, &columns).to_string()
}

/// Returns the row in the reply to [`row_params`].
pub(super) fn row_in(reply: &[u8], database: &str) -> Result<Value, CallError> {
    match membership_query::selected_row(reply)? {
        Value::Null => Err(CallError::Rejected(format!("does not serve {database}"))),
        row => Ok(row),
    }
}

/// Returns whether a row of `_Server` is that of a leader with a quorum, or of a standalone server.
pub(super) fn leads(row: &Value) -> bool {
    row["leader"] == true && row["connected"] == true
}

/// Returns the schema in a row of `_Server`.
pub(super) fn schema_of(row: &Value) -> Result<Schema, CallError> {
    let Some(text) = row["schema"].as_str() else {
        let words = "has not joined its cluster yet".to_owned();
        return Err(CallError::Rejected(words));
    };
    Schema::from_text(text.as_bytes()).map_err(|error| CallError::Protocol(error.to_string()))
}
