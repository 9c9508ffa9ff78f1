//! Reads and writes `external_ids` of a database's global row, despite concurrent writers and lost replies.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use ic_protocol::external_ids::{COLUMN, ExternalIds, IdChanges, write_operations};
use ic_schemas::IcDatabase;
use ovsdb_net::address::Address;
use ovsdb_net::client::CallError;
use serde_json::{Value, json};

use crate::leader::{LeaderAccess, LeaderRequirement, ServerConnection, forwarding_operation};
use crate::transaction_outcome::{TransactionOutcome, read_results};

const RETRY_INTERVAL: Duration = Duration::from_millis(50);
const UNCHANGED: &str = "nothing was changed";

/// The column as it was last read, and the connection that it was read on.
pub struct GlobalExternalIds {
    pub server: ServerConnection,
    remotes: Vec<Address>,
    database: IcDatabase,
    limit: Duration,
    /// `None` if the row does not exist.
    seen: Option<ExternalIds>,
}

impl GlobalExternalIds {
    /// Maximum number of writes that a command attempts.
    pub const MAX_ATTEMPTS: u32 = 30;

    /// Reads the column from the leader, or through a follower that reaches it.
    pub async fn read(remotes: &[Address], database: IcDatabase, limit: Duration) -> Result<Self> {
        let name = database.database();
        let server = ServerConnection::find(remotes, name, LeaderRequirement::Leader, limit);
        let mut ids = GlobalExternalIds {
            server: server.await?,
            remotes: remotes.to_vec(),
            database,
            limit,
            seen: None,
        };
        ids.refresh().await?;
        Ok(ids)
    }

    /// Reads one server's copy of the column. This needs no leader, but the result can be stale.
    pub async fn read_copy(
        remote: &Address,
        database: IcDatabase,
        limit: Duration,
    ) -> Result<ExternalIds> {
        let server = ServerConnection::open(remote, database.database());
        let mut server = tokio::time::timeout(limit, server).await??;
        server.access = LeaderAccess::None;
        let ids = select(&mut server, database, limit).await?;
        Ok(ids.unwrap_or_default())
    }

    pub async fn refresh(&mut self) -> Result<()> {
        self.seen = select(&mut self.server, self.database, self.limit).await?;
        Ok(())
    }

    pub fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.seen.iter().flatten().map(|(k, v)| (&**k, &**v))
    }

    pub fn get(&self, key: &str) -> Option<&String> {
        self.seen.as_ref()?.get(key)
    }

    /// Writes and returns the changes that `decide` asks for. Calls it again after each failed attempt.
    pub async fn change(
        &mut self,
        command: &str,
        decide: impl Fn(&GlobalExternalIds) -> Result<IdChanges>,
    ) -> Result<IdChanges> {
        for _ in 0..Self::MAX_ATTEMPTS {
            let changes = decide(self)?;
            if self.try_write(command, &changes, None).await? {
                return Ok(changes);
            }
        }
        bail!("{UNCHANGED}: every attempt met a concurrent write or lost its connection")
    }

    /// Commits `changes` together with the operation `extra`. Returns false, with the column read again, if another client
    /// wrote first or the request was lost. `command` is the transaction's comment.
    pub async fn try_write(
        &mut self,
        command: &str,
        changes: &IdChanges,
        extra: Option<Value>,
    ) -> Result<bool> {
        if changes.is_empty() && extra.is_none() {
            return Ok(true);
        }
        let table = self.database.global_table();
        let mut operations = write_operations(table, self.seen.as_ref(), changes, command);
        operations.extend(extra);
        operations.push(json!({"op": "commit", "durable": true}));
        let results = self.server.transact(operations, self.limit).await;
        let remote = &self.server.remote;
        let unknown = format!("outcome unknown, repeat the command: {remote}");
        match results.map(|results| read_results(&results, 1)) {
            Ok(TransactionOutcome::Done) => Ok(true),
            Ok(TransactionOutcome::Changed) => {
                tokio::time::sleep(RETRY_INTERVAL).await;
                self.refresh().await.context(UNCHANGED)?;
                Ok(false)
            }
            Ok(TransactionOutcome::Rejected(why)) => bail!("{UNCHANGED}: {remote}: {why}"),
            Err(CallError::Io(_) | CallError::Closed) => {
                let again = GlobalExternalIds::read(&self.remotes, self.database, self.limit).await;
                *self = again.context(unknown)?;
                // Without changes, the column cannot show whether `extra` was applied.
                Ok(!changes.is_empty() && changes.iter().all(|(k, v)| self.get(k) == v.as_ref()))
            }
            Err(error) => bail!("{unknown}: {error}"),
        }
    }
}

async fn select(
    server: &mut ServerConnection,
    database: IcDatabase,
    limit: Duration,
) -> Result<Option<ExternalIds>> {
    let table = database.global_table();
    let select = json!({"op": "select", "table": table, "where": [], "columns": [COLUMN]});
    let mut operations = vec![select];
    if server.access != LeaderAccess::None {
        operations.push(forwarding_operation(&server.schema));
    }
    let results = server.transact(operations, limit).await;
    let results = results.with_context(|| server.remote.to_string())?;
    if let TransactionOutcome::Rejected(why) = read_results(&results, 0) {
        bail!("{}: {why}", server.remote);
    }
    let pairs = Value::Array(results)[0]["rows"][0][COLUMN][1].clone();
    let pairs: Option<Vec<(String, String)>> = serde_json::from_value(pairs)?;
    Ok(pairs.map(ExternalIds::from_iter))
}
