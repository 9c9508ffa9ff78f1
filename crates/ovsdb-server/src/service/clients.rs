//! Queries about clients, for the embedding program.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Service;
use crate::locks::SessionId;
use crate::report::behavior::Behavior;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientSession {
    pub id: SessionId,
    /// The client's host, see [`client_host`](ovsdb_net::peer::client_host).
    pub host: String,
    pub uses_tls: bool,
    /// Time since the start of the session, or its duration if it has ended.
    pub age: Duration,
    pub behavior: Arc<Behavior>,
}

impl Service {
    /// Returns a session that is open or has just ended.
    pub fn client_session(&self, session: SessionId) -> Option<ClientSession> {
        self.session_registry.session(session)
    }

    /// Returns the open sessions, in the order of their start.
    pub fn open_sessions(&self) -> Vec<ClientSession> {
        self.session_registry.open_sessions()
    }

    /// Returns the sessions that ended after `time`, each with its end time, most recent first. Only the last 1,024 are
    /// kept.
    pub fn sessions_ended_after(&self, time: Instant) -> Vec<(Instant, ClientSession)> {
        self.session_registry.ended_after(time)
    }
}
