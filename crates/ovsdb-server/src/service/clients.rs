//! Queries about clients, for the embedding program.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ovsdb::Uuid;

use super::Service;
use crate::locks::SessionId;
use crate::report::behavior::Behavior;
use crate::server_database::Model;

pub(super) type MoveCheck = Box<dyn Fn(&Behavior) -> bool + Send + Sync>;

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
    /// Selects the handed-over clients that a leader sends on to their next address. They must reconnect by themselves.
    /// Must be called once, before clients are accepted.
    pub fn set_move_check(&self, check: impl Fn(&Behavior) -> bool + Send + Sync + 'static) {
        let _ = self.move_check.set(Box::new(check));
    }

    pub(crate) fn is_movable(&self, behavior: &Behavior) -> bool {
        self.move_check.get().is_some_and(|check| check(behavior))
    }

    /// Returns the host of the first backup server that has connected since startup, if any. A backup begins with
    /// `get_server_id`, so as not to replicate itself. OVN's daemons and tools never send that.
    pub fn first_replica(&self) -> Option<&str> {
        self.first_replica.get().map(String::as_str)
    }

    pub(crate) fn record_replica(&self, peer: &str) {
        self.first_replica
            .get_or_init(|| ovsdb_net::peer::client_host(peer).to_string());
    }

    /// Returns the UUID of the clustered database's row in `_Server`. A service with the hand-over has only one.
    pub(crate) fn clustered_row(&self) -> Option<Uuid> {
        self.rows.uuid_of(Model::Clustered)
    }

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
