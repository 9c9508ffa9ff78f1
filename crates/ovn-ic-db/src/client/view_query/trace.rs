//! Asks the server with the best view for a trace, or makes the trace from the rows.

use ic_node::view::{TRACE, TraceReply};
use ic_schemas::IcDatabase;
use ic_view::contents::Contents;
use serde_json::json;

use super::failure::ServerFailure;
use super::{NoReply, ViewQuery, call_all, rows};
use crate::client::server_status::query;

impl ViewQuery {
    /// Returns the paths between two addresses, subnets or zones.
    ///
    /// # Errors
    /// If no server replies.
    pub async fn trace(&self, from: &str, to: &str) -> Result<TraceReply, NoReply> {
        let servers = self.servers.of(IcDatabase::Southbound);
        let best = self
            .server_view(servers, None)
            .await?
            .and_then(|reply| reply.server);
        let params = json!([{"from": from, "to": to}]);
        for (server, call) in call_all(best.as_slice(), TRACE, &params, self.limit) {
            let reply = call.await.unwrap_or_else(|error| Err(error.to_string()));
            let reply =
                reply.map_err(|why| NoReply::Servers(vec![ServerFailure { server, why }]))?;
            if let Some(reply) = reply.and_then(|json| serde_json::from_slice(&json).ok()) {
                return Ok(reply);
            }
        }
        // An `ovsdb-server` and an older ovn-ic-db lack the method.
        let replies = query::query_all(&self.servers, self.limit).await;
        let [northbound, southbound] = rows::read_both(&self.servers, &replies, self.limit).await;
        let mut contents = Contents::new();
        contents.apply(southbound.map_err(NoReply::Rows)?.rows);
        match northbound {
            Ok(northbound) => contents.apply(northbound.rows),
            Err(_) => contents.set_northbound_unknown(),
        }
        Ok(contents.trace(rows::now(), from, to).into())
    }
}
