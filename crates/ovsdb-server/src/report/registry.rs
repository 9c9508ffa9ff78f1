//! The registry of connected sessions, and the addresses of those that have just ended.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::locks::SessionId;

/// Maximum number of ended sessions whose address is kept. A command such as `ovn-ic-sbctl` has often ended before its
/// commit is looked at. When full, the oldest one is dropped.
const MAX_ENDED: usize = 1024;

/// All sessions.
#[derive(Debug, Default)]
pub(crate) struct SessionRegistry {
    /// The open sessions, in the order of their start.
    open: Mutex<BTreeMap<SessionId, Arc<SessionStats>>>,
    /// The last sessions that have ended.
    ended: Mutex<VecDeque<(SessionId, Arc<SessionStats>)>>,
}

/// Public statistics of a session.
#[derive(Debug)]
pub(super) struct SessionStats {
    pub(super) peer: String,
    pub(super) since: Instant,
    backlog: AtomicUsize,
    transactions: AtomicUsize,
}

impl SessionStats {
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
    /// Adds a session.
    pub(crate) fn enter(self: &Arc<Self>, id: SessionId, peer: &str) -> SessionRegistration {
        let stats = Arc::new(SessionStats {
            peer: peer.to_owned(),
            since: Instant::now(),
            backlog: AtomicUsize::new(0),
            transactions: AtomicUsize::new(0),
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

    /// Returns the first `limit` sessions without `excluded`, and the number of further ones.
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
    /// Returns an open session.
    fn get(&self, id: SessionId) -> Option<Arc<SessionStats>> {
        self.open.lock().get(&id).cloned()
    }

    /// Returns the address of an open session, and the time since its start.
    pub(crate) fn peer_and_age(&self, id: SessionId) -> Option<(String, Duration)> {
        let stats = self.get(id)?;
        Some((stats.peer.clone(), stats.since.elapsed()))
    }

    /// Returns the address of a session that is open or has just ended.
    pub(crate) fn peer(&self, id: SessionId) -> Option<String> {
        // A session is never in neither of them: it is added to the ended ones first.
        if let Some(stats) = self.get(id) {
            return Some(stats.peer.clone());
        }
        let ended = self.ended.lock();
        let found = ended.iter().rev().find(|(ended, _)| *ended == id);
        found.map(|(_, stats)| stats.peer.clone())
    }
}

impl SessionRegistration {
    /// Returns the time since the start of the session.
    pub(crate) fn age(&self) -> Duration {
        self.stats.since.elapsed()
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
        ended.push_back((self.id, Arc::clone(&self.stats)));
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
        assert_eq!(registry.peer(2).as_deref(), Some("p2"));
        for id in 10..10 + MAX_ENDED as u64 {
            registry.enter(id, "later");
        }
        assert_eq!(registry.peer(2), None);
    }
}
