//! Answers the one query that the policy [allows a denied client](crate::policy::Policy::query_of_denied).
//!
//! Such a client gets no session, so it cannot reach any other method, and it cannot keep its connection open.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use ovsdb::jsonrpc::Framer;
use ovsdb_net::stream::Stream;
use serde_json::{Value, json};
use tokio::io::Interest;

use crate::locks::SessionId;
use crate::policy::Peer;
use crate::service::Service;
use crate::{own_transaction, server_database};

/// Time for the request and its reply. The connection is closed afterwards.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Length in bytes from which an incomplete request cannot be the allowed one.
const MAX_REQUEST: usize = 1 << 10;

/// A denied client, and the `params` of the transaction that it may send.
pub(super) struct SingleQuery {
    peer: Arc<Peer>,
    params: Value,
}

impl SingleQuery {
    /// Returns `None` unless the policy limits the client of a session to one query.
    pub(super) fn of(service: &Service, session: SessionId) -> Option<SingleQuery> {
        let peer = service.peer_of(session).flatten()?;
        let (policy, now) = service.policy_and_rules()?;
        let params = policy.query_of_denied(&now.version, &peer)?;
        Some(SingleQuery { peer, params })
    }

    /// Answers the query. `input` has what was received already. The caller then closes the connection.
    pub(super) async fn serve(self, service: &Service, stream: &Stream, input: Framer) {
        let answered = tokio::time::timeout(TIMEOUT, self.answer(service, stream, input)).await;
        if !matches!(answered, Ok(Some(())))
            && let Some((policy, now)) = service.policy_and_rules()
        {
            // The client wanted something else, so the policy records it like any that it denies.
            policy.admit(&now.version, &self.peer);
        }
    }

    async fn answer(&self, service: &Service, stream: &Stream, input: Framer) -> Option<()> {
        let request = receive(stream, input).await?;
        if request["method"] != "transact" || request["params"] != self.params {
            return None;
        }
        service.refresh_server();
        let server = service.database(server_database::NAME)?;
        let version = server.committed().version.clone();
        let results = own_transaction::execute(&server, &version, self.params.to_string()).await;
        let results: Value = serde_json::from_slice(&results.ok()?).ok()?;
        let reply = json!({"id": request["id"], "result": results, "error": null});
        send(stream, reply.to_string().as_bytes()).await
    }
}

/// Returns the first message, or `None` if it is invalid or too long, or if the connection ends.
async fn receive(stream: &Stream, mut input: Framer) -> Option<Value> {
    let mut buffer = [0; MAX_REQUEST];
    loop {
        if let Some((message, _)) = input.peek().ok()? {
            return serde_json::from_slice(message.root().source()).ok();
        }
        if input.unhandled() >= MAX_REQUEST {
            return None;
        }
        stream.ready(Interest::READABLE).await.ok()?;
        match stream.try_read(&mut buffer) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Ok(0) | Err(_) => return None,
            Ok(count) => input.push(&buffer[..count]),
        }
    }
}

async fn send(stream: &Stream, mut bytes: &[u8]) -> Option<()> {
    while !bytes.is_empty() {
        stream.ready(Interest::WRITABLE).await.ok()?;
        match stream.try_write(bytes) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Ok(0) | Err(_) => return None,
            Ok(count) => bytes = &bytes[count..],
        }
    }
    Some(())
}
