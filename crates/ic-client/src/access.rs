//! Asks a server which permissions its guard grants to this command's connection.

use std::time::Duration;

use anyhow::{Context, anyhow};
use ic_protocol::methods::{ACCESS, AccessReport};
use ovsdb_net::client::{CallError, CallResult};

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
        let reply = reply.map_err(|late| anyhow!("{remote}: {late}"))?;
        access_in(reply).with_context(|| remote.to_string())
    }
}

/// Returns the report in a reply to [`ACCESS`], or `None` if the server has no guard.
pub(super) fn access_in(reply: CallResult) -> anyhow::Result<Option<AccessReport>> {
    match reply {
        Err(CallError::UnknownMethod) => Ok(None),
        reply => Ok(Some(serde_json::from_slice(&reply?)?)),
    }
}
