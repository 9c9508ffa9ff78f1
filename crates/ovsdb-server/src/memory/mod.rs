//! Accounting for the memory that the server holds on behalf of clients: requests, their results and changes, updates,
//! monitors and locks.
//!
//! All of it is counted in one [`ClientMemory`], which the services of a process share. Each session has an
//! `Account` there, and whatever holds bytes for it holds a `Reservation` of that account. Bytes that sessions share
//! count once (`shared.rs`). The rows of the databases do not count, and neither do entries that a follower applies.
//!
//! Below the limit, counting takes two atomic additions and no lock. Above it, `eviction.rs` chooses the client to
//! refuse or evict.

mod account;
mod eviction;
mod limits;
mod pacing;
mod shared;
mod work;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use ovsdb_util::LogRateLimiter;
use ovsdb_util::counters::LabeledCounters;
use parking_lot::Mutex;

pub(crate) use account::{Account, Reservation};
pub use limits::{Limit, MIN_LIMIT, MemoryConfig};
pub(crate) use shared::{Share, SharedBuffer, SharedReservation};
pub use work::JobMemory;
pub(crate) use work::{ExecutedFor, metered};

static PRESSURE_HANDLER: OnceLock<fn()> = OnceLock::new();

/// Sets the function that is called whenever a large reservation grows while clients hold more than a quarter of their
/// limit. It tells the process's allocator not to keep freed memory, and must not wait. Only the first call has an effect.
pub fn set_pressure_handler(handler: fn()) {
    let _ = PRESSURE_HANDLER.set(handler);
}

/// A cache whose memory is freed before any client is refused.
pub(crate) trait Cache: Send + Sync {
    /// Frees whatever can be freed without waiting for a lock, because the caller may hold any lock.
    fn shrink(&self);
}

/// The memory of all clients, and its limit.
#[derive(Debug, Default)]
pub struct ClientMemory {
    config: MemoryConfig,
    /// Sum of all reservations in bytes.
    used: AtomicUsize,
    /// Size of the rows of all databases in bytes.
    database_size: AtomicUsize,
    /// The accounts of clients, in the order of their creation.
    accounts: Mutex<BTreeMap<u64, Weak<Account>>>,
    next_account: AtomicU64,
    caches: Mutex<Vec<Weak<dyn Cache>>>,
    pacing: pacing::Pacing,
    refusals: LabeledCounters<Limit>,
    log_limit: LogRateLimiter,
}

impl ClientMemory {
    /// Creates the memory for the clients of any number of services.
    pub fn new(config: MemoryConfig) -> Arc<ClientMemory> {
        Arc::new(ClientMemory {
            config,
            ..ClientMemory::default()
        })
    }

    /// Returns the number of bytes in use.
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Returns the current value of a limit in bytes.
    pub fn limit(&self, limit: Limit) -> usize {
        let databases = self.database_size.load(Ordering::Relaxed);
        limit.part_of(self.config.total(databases))
    }

    /// Returns the number of refused requests and disconnected clients, by the limit that they have reached.
    pub fn refusals(&self) -> &LabeledCounters<Limit> {
        &self.refusals
    }

    /// Notes that the size of a database has changed, in bytes.
    pub(crate) fn database_resized(&self, before: usize, after: usize) {
        // Wrapping addition subtracts if the database has shrunk.
        let change = after.wrapping_sub(before);
        self.database_size.fetch_add(change, Ordering::Relaxed);
    }

    pub(crate) fn add_cache(&self, cache: Weak<dyn Cache>) {
        let mut caches = self.caches.lock();
        caches.retain(|cache| cache.strong_count() > 0);
        caches.push(cache);
    }
}

#[cfg(test)]
mod tests;
