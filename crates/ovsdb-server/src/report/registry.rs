//! The registry of connected sessions, and the addresses of those that have just ended.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use ovsdb_net::peer::client_host;
use parking_lot::Mutex;

use super::behavior::Behavior;
use crate::locks::SessionId;
use crate::service::ClientSession;

/// Maximum number of ended sessions whose address is kept. A command such as `ovn-ic-sbctl` has often exited before its
/// commit is examined. At the limit, the oldest session is dropped.
const MAX_ENDED: usize = 1024;

#[derive(Debug, Default)]
pub(crate) struct SessionRegistry {
    /// The open sessions, in the order of their start.
    open: Mutex<BTreeMap<SessionId, Arc<SessionStats>>>,
    /// The last sessions that have ended, each with the time of its end.
    ended: Mutex<VecDeque<(SessionId, Instant, Arc<SessionStats>)>>,
}

/// Public statistics of a session.
#[derive(Debug)]
pub(super) struct SessionStats {
    pub(super) peer: String,
    pub(super) since: Instant,
    backlog: AtomicUsize,
    transactions: AtomicUsize,
    behavior: Mutex<Arc<Behavior>>,
}

impl SessionStats {
    fn describe(&self, id: SessionId, end: Instant) -> ClientSession {
        ClientSession {
            id,
            host: client_host(&self.peer),
            uses_tls: self.peer.starts_with("ssl:"),
            age: end.saturating_duration_since(self.since),
            behavior: Arc::clone(&self.behavior.lock()),
        }
    }

    pub(super) fn certificate(&self) -> Option<super::CertificateReport> {
        self.behavior.lock().certificate_report.as_deref().cloned()
    }

    pub(super) fn server_address(&self) -> Option<std::net::SocketAddr> {
        self.behavior.lock().server_address
    }

    /// Returns the number of bytes waiting to be sent.
    pub(super) fn backlog(&self) -> usize {
        self.backlog.load(Ordering::Relaxed)
    }
}

/// A session's entry in the registry, which is removed when this is dropped.
#[derive(Debug)]
pub(crate) struct SessionRegistration {
    registry: Arc<SessionRegistry>,
    id: SessionId,
    stats: Arc<SessionStats>,
}

impl SessionRegistry {
    pub(crate) fn enter(self: &Arc<Self>, id: SessionId, peer: &str) -> SessionRegistration {
        let stats = Arc::new(SessionStats {
            peer: peer.to_owned(),
            since: Instant::now(),
            backlog: AtomicUsize::new(0),
            transactions: AtomicUsize::new(0),
            behavior: Mutex::default(),
        });
        self.open.lock().insert(id, Arc::clone(&stats));
        SessionRegistration {
            registry: Arc::clone(self),
            id,
            stats,
        }
    }

    /// Returns the number of transactions without a reply in all sessions.
    pub(crate) fn transactions(&self) -> usize {
        let all = self.open.lock();
        let numbers = all
            .values()
            .map(|stats| stats.transactions.load(Ordering::Relaxed));
        numbers.sum()
    }

    /// Returns the first `limit` sessions other than `excluded`, and the number of remaining ones.
    pub(super) fn first(
        &self,
        limit: usize,
        excluded: SessionId,
    ) -> (Vec<(SessionId, Arc<SessionStats>)>, usize) {
        let all = self.open.lock();
        let others = all.iter().filter(|(id, _)| **id != excluded);
        let first: Vec<_> = others
            .map(|(id, stats)| (*id, Arc::clone(stats)))
            .take(limit)
            .collect();
        let own = usize::from(all.contains_key(&excluded));
        let rest = all.len() - own - first.len();
        (first, rest)
    }
}

impl SessionRegistry {
    fn get(&self, id: SessionId) -> Option<Arc<SessionStats>> {
        self.open.lock().get(&id).cloned()
    }

    /// Returns the open sessions, in the order of their start.
    pub(crate) fn open_sessions(&self) -> Vec<ClientSession> {
        let open = self.open.lock().clone();
        let now = Instant::now();
        let sessions = open.iter().map(|(id, stats)| stats.describe(*id, now));
        sessions.collect()
    }

    /// Returns the sessions that ended after `time`, each with its end time, most recent first.
    pub(crate) fn ended_after(&self, time: Instant) -> Vec<(Instant, ClientSession)> {
        let ended = self.ended.lock();
        let recent = ended.iter().rev().take_while(|(_, end, _)| *end > time);
        let recent: Vec<_> = recent.cloned().collect();
        drop(ended);
        let recent = recent.into_iter();
        let sessions = recent.map(|(id, end, stats)| (end, stats.describe(id, end)));
        sessions.collect()
    }

    /// Returns a session that is open or has just ended.
    pub(crate) fn session(&self, id: SessionId) -> Option<ClientSession> {
        // An ending session cannot be missed: it is added to `ended` before it is removed from `open`.
        if let Some(stats) = self.get(id) {
            return Some(stats.describe(id, Instant::now()));
        }
        let ended = self.ended.lock();
        let found = ended.iter().rev().find(|(ended, ..)| *ended == id);
        found.map(|(_, end, stats)| stats.describe(id, *end))
    }
}

impl SessionRegistration {
    /// Returns the time since the start of the session.
    pub(crate) fn age(&self) -> Duration {
        self.stats.since.elapsed()
    }

    /// Returns the host of the member that has handed the session over, if any.
    pub(crate) fn via(&self) -> Option<String> {
        self.stats.behavior.lock().via.clone()
    }

    pub(crate) fn behavior(&self) -> Arc<Behavior> {
        Arc::clone(&self.stats.behavior.lock())
    }

    /// Updates the record of the client's behavior.
    pub(crate) fn record(&self, change: impl FnOnce(&mut Behavior)) {
        change(Arc::make_mut(&mut self.stats.behavior.lock()));
    }

    /// Sets the number of bytes waiting to be sent.
    pub(crate) fn set_backlog(&self, bytes: usize) {
        self.stats.backlog.store(bytes, Ordering::Relaxed);
    }

    /// Sets the number of transactions without a reply.
    pub(crate) fn set_transactions(&self, number: usize) {
        self.stats.transactions.store(number, Ordering::Relaxed);
    }
}

impl Drop for SessionRegistration {
    fn drop(&mut self) {
        let mut ended = self.registry.ended.lock();
        if ended.len() >= MAX_ENDED {
            ended.pop_front();
        }
        ended.push_back((self.id, Instant::now(), Arc::clone(&self.stats)));
        drop(ended);
        self.registry.open.lock().remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_registration_removes_session() {
        let registry = Arc::new(SessionRegistry::default());
        let registrations: Vec<SessionRegistration> = (1..6)
            .map(|id| registry.enter(id, &format!("p{id}")))
            .collect();
        registrations[1].set_backlog(9);
        let peers = |limit, excluded| {
            let (first, rest) = registry.first(limit, excluded);
            let first = first
                .iter()
                .map(|(_, stats)| (stats.peer.clone(), stats.backlog()));
            (first.collect::<Vec<_>>(), rest)
        };
        let p = |id: u64, backlog| (format!("p{id}"), backlog);
        assert_eq!(peers(2, 1), (vec![p(2, 9), p(3, 0)], 2));
        assert_eq!(peers(2, 7), (vec![p(1, 0), p(2, 9)], 3));
        drop(registrations);
        assert_eq!(peers(2, 1), (vec![], 0));
        assert_eq!(registry.session(2).map(|it| it.id), Some(2));
        for id in 10..10 + MAX_ENDED as u64 {
            registry.enter(id, "later");
        }
        assert_eq!(registry.session(2), None);
    }
}
