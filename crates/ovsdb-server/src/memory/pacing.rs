//! Lets large replies to monitor requests wait for memory.
//!
//! After a restart all zones ask for all data at once, and together their replies can exceed any limit. None of them is
//! greedy, so they take turns as long as the earlier ones read. Zones with equal monitors that wait together get one
//! shared reply.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, timeout};

use super::{ClientMemory, Limit};

/// Expected size at or above which a reply waits for its turn, in bytes.
const LARGE_REPLY: usize = 128 << 10;
/// Maximum number of large replies that are encoded at the same time. Further ones wait.
const MAX_ENCODING: usize = 4;
/// Interval at which a waiting reply checks for free memory.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// Time within which clients must read [`MIN_PROGRESS`] bytes. Otherwise replies stop waiting, and the greediest client
/// is refused or evicted.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(2);
/// Number of bytes that count as progress.
const MIN_PROGRESS: usize = 1 << 20;
/// Maximum time that a reply waits. Clients that read steadily could otherwise delay it for ever.
const MAX_WAIT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Pacing {
    turns: Semaphore,
    /// Number of bytes that clients with a backlog have read. It wraps around.
    read: AtomicUsize,
    /// The value of `read` at the last progress, and when that was noticed. `None` until a reply has had to wait.
    progress: Mutex<Option<(usize, Instant)>>,
}

impl Default for Pacing {
    fn default() -> Pacing {
        Pacing {
            turns: Semaphore::new(MAX_ENCODING),
            read: AtomicUsize::new(0),
            progress: Mutex::default(),
        }
    }
}

impl Pacing {
    fn has_progress(&self) -> bool {
        let (read, now) = (self.read.load(Ordering::Relaxed), Instant::now());
        let mut progress = self.progress.lock();
        let (before, since) = progress.get_or_insert((read, now));
        if read.wrapping_sub(*before) >= MIN_PROGRESS {
            (*before, *since) = (read, now);
        }
        now - *since < PROGRESS_TIMEOUT
    }
}

impl ClientMemory {
    pub(crate) fn backlog_read(&self, bytes: usize) {
        self.pacing.read.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Returns the number of bytes that clients hold individually, excluding shared memory.
    fn unshared(&self) -> usize {
        let accounts = self.client_accounts();
        let used = accounts.iter().map(|it| it.used.load(Ordering::Relaxed));
        used.sum()
    }

    /// Waits until a reply of about `bytes` fits, or until waiting no longer helps. The caller holds the returned
    /// permit while it encodes the reply.
    pub(crate) async fn wait_for_turn(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        if bytes < LARGE_REPLY {
            return None;
        }
        let fits_beside = |used: usize| {
            let total = self.limit(Limit::Total);
            // Leave room for the other replies being encoded, and for requests that do not wait.
            used + bytes.min(total / 2) <= total / 4 * 3
        };
        let fits = || fits_beside(self.used());
        let wait = async {
            let turn = self.pacing.turns.acquire().await;
            if !fits() {
                self.shrink_caches();
            }
            // Reading frees earlier replies, which are shared memory. It does not free what a greedy client holds.
            while !fits() && self.pacing.has_progress() && fits_beside(self.unshared()) {
                sleep(CHECK_INTERVAL).await;
                self.shrink_caches();
            }
            turn.ok()
        };
        timeout(MAX_WAIT, wait).await.ok().flatten()
    }
}
