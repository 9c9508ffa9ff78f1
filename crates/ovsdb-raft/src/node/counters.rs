//! Event counters and round-trip times for a member's metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ovsdb_util::counters::{Counter, Histogram};
use parking_lot::Mutex;

use super::Node;
use crate::entry::{Index, ServerId, Servers};

/// Counters of a member since the server was started.
#[derive(Debug, Default)]
pub struct Counters {
    /// Elections that the member has started because it had received no heartbeat. A member that has lost its quorum
    /// starts elections repeatedly.
    pub elections_by_timeout: Counter,
    /// Elections that the member has started because the leader transferred its leadership.
    pub elections_by_transfer: Counter,
    pub elections_won: Counter,
    /// Changes of the leader that the member has seen, including those to itself.
    pub leader_changes: Counter,
    /// Vote requests that the member has granted.
    pub votes_granted: Counter,
    /// Vote requests that the member has rejected.
    pub votes_refused: Counter,
    /// Connections that were rejected because the peer belongs to another cluster or has an unexpected identity.
    pub refused_peers: Counter,
    /// Failures of the file, including failed attempts to reopen it.
    pub file_failures: Counter,
    /// The file's counters. They are not reset when the file is reopened.
    pub file: Arc<ovsdb_file::Counters>,
    /// Commit index in the leader's last append request, or 0 if there was none.
    leader_commit: AtomicU64,
    round_trips: RoundTrips,
}

impl Counters {
    pub(super) fn note_leader_commit(&self, index: Index) {
        self.leader_commit.store(index, Ordering::Relaxed);
    }

    /// Returns the round-trip times of append requests.
    pub(super) fn round_trips(&self) -> &RoundTrips {
        &self.round_trips
    }
}

/// Round-trip times of append requests for each of the other members, including the sync of the member's disk.
#[derive(Debug, Default)]
pub(super) struct RoundTrips(Mutex<BTreeMap<ServerId, Arc<Histogram>>>);

impl RoundTrips {
    /// Sets the members. Histograms of remaining members are kept.
    pub(super) fn set_members(&self, members: &Servers, own: ServerId) {
        let mut all = self.0.lock();
        all.retain(|server, _| members.contains_key(server));
        for server in members.keys().filter(|server| **server != own) {
            all.entry(*server).or_default();
        }
    }

    /// Returns the histogram of another member, or `None` if the server is not one.
    pub(super) fn of(&self, server: ServerId) -> Option<Arc<Histogram>> {
        self.0.lock().get(&server).cloned()
    }

    fn all(&self) -> Vec<(ServerId, Arc<Histogram>)> {
        let all = self.0.lock();
        all.iter()
            .map(|(server, histogram)| (*server, histogram.clone()))
            .collect()
    }
}

impl Node {
    pub fn counters(&self) -> &Counters {
        &self.member.counters
    }

    /// Returns the round-trip times of this server's append requests by member, measured while it was the leader.
    pub fn round_trips(&self) -> Vec<(ServerId, Arc<Histogram>)> {
        self.member.counters.round_trips.all()
    }

    /// Returns the number of failed TLS handshakes with other servers.
    pub fn failed_handshakes(&self) -> u64 {
        self.member.wire.peers.failed_handshakes()
    }

    /// Returns the number of entries that the leader has committed and this member's log lacks. 0 on a leader.
    pub fn behind_leader(&self) -> u64 {
        let Some(instance) = self.member.instance() else {
            return 0;
        };
        if instance.is_leader() {
            return 0;
        }
        let committed = self.member.counters.leader_commit.load(Ordering::Relaxed);
        committed.saturating_sub(instance.store.ends().1.index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_other_members_have_histograms() {
        let id = ServerId::from_u128;
        let members = |ids: &[u128]| ids.iter().map(|n| (id(*n), String::new())).collect();
        let trips = RoundTrips::default();
        trips.set_members(&members(&[1, 2, 3]), id(1));
        assert!(trips.of(id(1)).is_none() && trips.of(id(4)).is_none());
        let second = trips.of(id(2)).expect("a member");
        second.observe(std::time::Duration::from_millis(1));
        trips.set_members(&members(&[1, 2]), id(1));
        let all = trips.all();
        assert_eq!(all.len(), 1);
        assert_eq!((all[0].0, all[0].1.values().count), (id(2), 1));
    }
}
