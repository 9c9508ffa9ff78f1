//! Time at which the peer of a connection was last known to be active, for the inactivity probe.
//!
//! Raft does not use [`ovsdb_net::probe::Probe`], which has a single owner that must see every event. Here reading and
//! writing are separate futures, and the reader can wait for a long time without polling the socket.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

/// Last activity of a peer, which the reader, the writer and the probe of its connection share.
pub(super) struct LastActivity {
    start: Instant,
    /// Time of the last activity in milliseconds since `start`.
    last_active: AtomicU64,
    /// Whether reading is paused until earlier messages are handled. Meanwhile the peer does not count as inactive.
    paused: AtomicBool,
}

impl LastActivity {
    pub(super) fn new() -> LastActivity {
        LastActivity {
            start: Instant::now(),
            last_active: AtomicU64::new(0),
            paused: AtomicBool::new(false),
        }
    }

    /// Returns the time since the connection was opened.
    pub(super) fn age(&self) -> Duration {
        self.start.elapsed()
    }

    /// Returns the age of the connection at the last activity, in milliseconds.
    pub(super) fn last_active(&self) -> u64 {
        self.last_active.load(Ordering::Relaxed)
    }

    fn now(&self) -> u64 {
        u64::try_from(self.age().as_millis()).unwrap_or(u64::MAX)
    }

    pub(super) fn update(&self) {
        self.last_active.store(self.now(), Ordering::Relaxed);
    }

    pub(super) fn set_paused(&self, paused: bool) {
        self.paused.store(paused, Ordering::Relaxed);
        self.update();
    }

    pub(super) fn idle_time(&self) -> Duration {
        if self.paused.load(Ordering::Relaxed) {
            return Duration::ZERO;
        }
        Duration::from_millis(self.now().saturating_sub(self.last_active()))
    }
}
