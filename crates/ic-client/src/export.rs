//! Reads a database for `backup` and `restore`: the rows, and in the same round trip what these must know about them.

use anyhow::{Context, bail, ensure};
use ic_protocol::methods::{ACCESS, AccessReport};
use ic_schemas::IcDatabase;
use ovsdb::Uuid;
use ovsdb_net::client::{CallError, CallResult};
use serde_json::{Value, json};

use crate::access::access_in;
use crate::fetch::{Fetched, fetch_between, versions_in, versions_params};
use crate::{LeaderAccess, ServerConnection};

const MONITOR: &str = "backup";

/// What the rows are read for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// They are only looked at.
    Reading,
    /// They are saved, the northbound ones with the ID of their last transaction.
    Backup,
    /// Their versions must be valid in a transaction that writes.
    Update,
}

/// The data of a database, and the server that it is from.
#[derive(Debug)]
pub struct Export {
    /// The connection.
    pub server: ServerConnection,
    /// The rows.
    pub fetched: Fetched,
    /// The ID from which a zone with these rows resumes. `None` if the server has no IDs, or was not asked.
    pub last_transaction: Option<Uuid>,
    /// What the guard made of the connection just after the read. `None` if the server has no guard.
    pub access: Option<AccessReport>,
    /// Whether the server was chosen as the leader, but did not lead any more after the read.
    pub(super) was_deposed: bool,
}

impl Export {
    /// Reads the database. Calls `on_progress` with the number of bytes received so far. The caller sets the timeout.
    ///
    /// # Errors
    /// As [`fetch`](crate::fetch).
    pub async fn read(
        mut server: ServerConnection,
        purpose: Purpose,
        on_progress: impl Fn(usize) + Send + 'static,
    ) -> anyhow::Result<Export> {
        let (schema, remote) = (server.schema.clone(), server.remote.to_string());
        let asks_for_id =
            purpose == Purpose::Backup && &*schema.name == IcDatabase::Northbound.database();
        let asks_for_versions =
            purpose == Purpose::Update && server.access == LeaderAccess::Forwarded;
        let mut before = Vec::new();
        if asks_for_id {
            // An ID from after the rows could stand for a switch that they lack.
            before.push(("monitor_cond_since", monitor_params()));
            before.push(("monitor_cancel", json!([MONITOR]).to_string()));
        } else if asks_for_versions {
            // A follower forwards a transaction that writes, so the versions must be its leader's. If they are still
            // the same when that transaction is executed, no row has changed while the follower's were read.
            before.push(("transact", versions_params(&schema)));
        }
        // Asked after the rows, as the guard may have begun to enforce just before them.
        let after = [(ACCESS, "[]".to_owned())];
        let mut replies = fetch_between(&mut server, &before, &after, on_progress).await?;
        let mut last_transaction = None;
        match replies.before.into_iter().next() {
            Some(reply) if asks_for_id => {
                last_transaction = transaction_in(reply).with_context(|| remote.clone())?;
            }
            Some(_) if server.schema != schema => {
                bail!("{remote}: the schema was converted meanwhile; try again")
            }
            Some(reply) => {
                let versions = versions_in(reply, &schema);
                replies.fetched.row_versions = versions.with_context(|| remote.clone())?;
            }
            None => {}
        }
        let access = replies.after.pop().unwrap_or(Err(CallError::Closed));
        Ok(Export {
            access: access_in(access).context(remote)?,
            was_deposed: server.access == LeaderAccess::Direct && !replies.leads,
            server,
            fetched: replies.fetched,
            last_transaction,
        })
    }

    /// Checks that the guard has hidden no rows.
    ///
    /// # Errors
    /// If it may have.
    pub fn check_unfiltered(&self) -> anyhow::Result<()> {
        ensure!(
            !self
                .access
                .as_ref()
                .is_some_and(|access| access.caller.filtered),
            "{}: the guard hides withheld routes from this host, which is not an operator or a reader; run the command \
             on a member without --host, or add this host there with \"ovn-ic-db guard operator\", or for backups \
             with \"ovn-ic-db guard reader\"",
            self.server.remote
        );
        Ok(())
    }
}

/// Returns the parameters of a monitor without rows. Its reply has the ID of the last transaction, as a zone learns it.
fn monitor_params() -> String {
    let database = IcDatabase::Northbound;
    let tables =
        json!({database.global_table(): [{"columns": ["external_ids"], "where": [false]}]});
    json!([
        database.database(),
        MONITOR,
        tables,
        Uuid::nil().to_string()
    ])
    .to_string()
}

/// Returns the ID in the reply to [`monitor_params`], or `None` if the server has no IDs.
fn transaction_in(reply: CallResult) -> anyhow::Result<Option<Uuid>> {
    let reply: Value = match reply {
        Err(CallError::UnknownMethod) => return Ok(None),
        reply => serde_json::from_slice(&reply?)?,
    };
    let id = reply[1].as_str().and_then(|id| Uuid::try_parse(id).ok());
    Ok(id.filter(|id| !id.is_nil()))
}
