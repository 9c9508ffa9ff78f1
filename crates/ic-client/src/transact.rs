//! Sends transactions on behalf of commands.

use std::time::Duration;

use ovsdb_net::client::CallError;
use serde_json::{Value, json};

use crate::ServerConnection;
use crate::waiting::reply_of;

impl ServerConnection {
    /// Executes operations in one transaction, and returns their results.
    ///
    /// # Errors
    /// If there is no reply within `limit`. The outcome is unknown then.
    pub async fn transact(
        &mut self,
        operations: Vec<Value>,
        limit: Duration,
    ) -> Result<Vec<Value>, CallError> {
        let database = std::iter::once(json!(&*self.schema.name));
        let params = Value::Array(database.chain(operations).collect()).to_string();
        let call = self.client.call("transact", &params);
        let reply = reply_of(&self.remote, limit, call).await??;
        serde_json::from_slice(&reply).map_err(|error| CallError::Protocol(error.to_string()))
    }
}
