//! Asks a server which permissions its guard grants to this command's connection.

use std::time::Duration;

use anyhow::{Context, anyhow};
use ic_protocol::methods::{ACCESS, AccessReport};
use ovsdb_net::client::CallError;

use crate::ServerConnection;
use crate::waiting::reply_of;

impl ServerConnection {
    /// Returns what the server's guard makes of this connection. `None` if the server has no guard.
    ///
    /// # Errors
    /// If the server does not reply within `limit`.
    pub async fn guard_access(&mut self, limit: Duration) -> anyhow::Result<Option<AccessReport>> {
        let remote = &self.remote;
        let reply = reply_of(remote, limit, self.client.call(ACCESS, "[]")).await;
        match reply.map_err(|late| anyhow!("{remote}: {late}"))? {
            Ok(reply) => Ok(Some(serde_json::from_slice(&reply)?)),
            Err(CallError::UnknownMethod) => Ok(None),
            Err(error) => Err(error).with_context(|| remote.to_string()),
        }
    }

    /// Checks that the guard hides no rows from this connection.
    ///
    /// # Errors
    /// If it may, or if the server does not reply within `limit`.
    pub async fn check_unfiltered(&mut self, limit: Duration) -> anyhow::Result<()> {
        let access = self.guard_access(limit).await?;
        anyhow::ensure!(
            !access.is_some_and(|access| access.caller.filtered),
            "{}: the guard hides withheld routes from this host, which is not an operator or a reader; run the command \
             on a member without --host, or add this host there with \"ovn-ic-db guard operator\", or for backups \
             with \"ovn-ic-db guard reader\"",
            self.remote
        );
        Ok(())
    }
}
