//! Connects to the servers of the second database while a command still reads the first.
//!
//! Only the connections and the servers' roles are fetched early. A server is chosen, and a follower catches up, when
//! the database's turn has come, so its rows are never older than those of the first.

use std::time::Duration;

use anyhow::anyhow;
use ic_schemas::IcDatabase;
use ovsdb_net::address::Address;
use tokio::time::Instant;

use crate::leader::{Queries, query_all};
use crate::{Export, LeaderRequirement, ServerAddresses, ServerConnection, within};

/// Age at which the early connections are given up. One that has died silently would cost a whole timeout.
const MAX_AGE: Duration = Duration::from_secs(10);

/// A search for a database's server whose first queries are under way.
pub struct EarlySearch {
    remotes: Vec<Address>,
    database: &'static str,
    /// The limit of [`ServerConnection::find`], which lets a round of queries end.
    limit: Duration,
    /// The time after which finding a server is interrupted.
    cutoff: Duration,
    started: Instant,
    /// `None` once they are used.
    queries: Option<Queries>,
}

impl EarlySearch {
    /// Starts the queries. `limit` counts from [`EarlySearch::read`] on.
    pub fn start(servers: &ServerAddresses, database: IcDatabase, limit: Duration) -> EarlySearch {
        let (remotes, database) = (servers.of(database), database.database());
        EarlySearch {
            remotes: remotes.to_vec(),
            database,
            limit,
            cutoff: Duration::MAX,
            started: Instant::now(),
            queries: Some(query_all(remotes, database, limit)),
        }
    }

    /// Interrupts finding a server after this time, for a database that the command can do without.
    #[must_use]
    pub fn with_cutoff(self, cutoff: Duration) -> EarlySearch {
        EarlySearch { cutoff, ..self }
    }

    /// Finds a server as [`ServerConnection::find`] does, and returns the outcome of `read` at it. Does both again if the
    /// server of the early answer fails, or no longer leads.
    ///
    /// # Errors
    /// If no server is found.
    pub async fn read(
        mut self,
        requirement: LeaderRequirement,
        read: impl AsyncFn(ServerConnection) -> anyhow::Result<Export>,
    ) -> anyhow::Result<anyhow::Result<Export>> {
        self.queries.take_if(|_| self.started.elapsed() >= MAX_AGE);
        if self.queries.is_some() {
            let outcome = read(self.find(requirement).await?).await;
            // Meanwhile, the server may have lost its leadership, failed, or closed a connection that ignored its probes.
            if outcome.as_ref().is_ok_and(|export| !export.was_deposed) {
                return Ok(outcome);
            }
        }
        Ok(read(self.find(requirement).await?).await)
    }

    async fn find(&mut self, requirement: LeaderRequirement) -> anyhow::Result<ServerConnection> {
        let (remotes, database, limit) = (&self.remotes, self.database, self.limit);
        let queries = self.queries.take();
        let queries = queries.unwrap_or_else(|| query_all(remotes, database, limit));
        let search = ServerConnection::find_from(queries, remotes, database, requirement, limit);
        let found = within(self.cutoff, search).await;
        found.map_err(|late| anyhow!("{database}: {late}"))?
    }
}
