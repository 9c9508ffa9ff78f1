//! Chooses which client to refuse or evict when the total memory limit is exceeded.
//!
//! Caches are freed first. Then the greediest client is chosen. If it is the one requesting memory, the request is
//! refused. Otherwise it is evicted (disconnected), and the requester continues immediately. The requester must not
//! wait, because it may hold a lock that the evicted session needs in order to end. The limit is therefore exceeded
//! briefly, by a bounded amount.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use super::account::Holder;
use super::{Account, ClientMemory, Limit, PRESSURE_HANDLER};

/// Memory of an ordinary session, in bytes. A session that holds no more is evicted only after all larger ones.
pub(super) const SMALL: usize = 32 << 10;
/// Memory of an idle session, in bytes. A session that holds at most this much is never evicted to make room for
/// another.
const IDLE: usize = 12 << 10;
/// Maximum factor by which the holding time increases a client's greed.
const MAX_AGE_FACTOR: u64 = 16;

/// Returns a client's greed: its memory, weighted by how long it has been held. Among clients with equally large
/// replies, those that do not read are therefore evicted before a new one.
fn greed(bytes: usize, held_for: Duration) -> u64 {
    (bytes as u64).saturating_mul(MAX_AGE_FACTOR.min(1 + held_for.as_secs()))
}

impl Account {
    /// Returns the memory that the client is responsible for in bytes, and its greed.
    fn weigh(&self, now: Instant) -> (usize, u64) {
        let bytes = self.used.load(Ordering::Relaxed) + self.shares.lock().bytes();
        let held_for = now.saturating_duration_since(*self.large_since.lock());
        (bytes, greed(bytes, held_for))
    }
}

impl ClientMemory {
    /// Checks a reservation that has grown to `bytes`. Returns the limit that it exceeds, if any.
    pub(super) fn admit(&self, account: &Account, bytes: usize) -> Result<(), Limit> {
        let total = self.limit(Limit::Total);
        let used = account.used.load(Ordering::Relaxed);
        let (is_small, has_limit) = match account.holder {
            Holder::Session(_) => (used <= SMALL, true),
            // Many clients share this account, so judge by the size of the individual request.
            Holder::Followers => (bytes <= SMALL, bytes > SMALL),
            Holder::Shared => (bytes <= SMALL, false),
        };
        if account.eviction().is_some() || has_limit && used > Limit::Session.part_of(total) {
            return Err(Limit::Session);
        }
        // A growing buffer leaves behind as much freed memory as it holds, and consecutive requests leave even more.
        if bytes > SMALL
            && self.used() > total / 4
            && let Some(handler) = PRESSURE_HANDLER.get()
        {
            handler();
        }
        if self.used() <= total {
            return Ok(());
        }
        self.shrink_caches();
        let may_give_way = has_limit && !is_small;
        self.evict_greediest(total, Some(account).filter(|_| may_give_way))?;
        // Small requests have more room, so that they succeed while a large one is refused.
        let excess = if is_small { total / 8 } else { total / 16 };
        if self.used().saturating_sub(total) <= excess {
            Ok(())
        } else {
            Err(Limit::Total)
        }
    }

    pub(super) fn shrink_caches(&self) {
        let caches: Vec<_> = self
            .caches
            .lock()
            .iter()
            .filter_map(Weak::upgrade)
            .collect();
        caches.iter().for_each(|cache| cache.shrink());
    }

    /// Returns the accounts of all clients. The lock is released before any account is dropped, because dropping one
    /// takes the same lock.
    pub(super) fn client_accounts(&self) -> Vec<Arc<Account>> {
        let accounts = self.accounts.lock();
        accounts.values().filter_map(Weak::upgrade).collect()
    }

    /// Evicts sessions, greediest first, until the rest fit into `total`. Fails if `asking` would be next.
    fn evict_greediest(&self, total: usize, asking: Option<&Account>) -> Result<(), Limit> {
        if self.used() <= total {
            return Ok(());
        }
        let accounts = self.client_accounts();
        let now = Instant::now();
        let mut leaving = 0;
        let mut candidates: Vec<(u64, usize, &Arc<Account>)> = Vec::new();
        for account in &accounts {
            let (bytes, greed) = account.weigh(now);
            if account.is_closed.load(Ordering::Relaxed) {
                leaving += bytes;
            } else if bytes > SMALL {
                candidates.push((greed, bytes, account));
            } else if bytes > IDLE && matches!(account.holder, Holder::Session(_)) {
                // Thousands of small sessions can also fill the memory. Ignore their age, because zones keep their
                // monitors for a long time.
                candidates.push((bytes as u64, bytes, account));
            }
        }
        let mut excess = self.used().saturating_sub(total + leaving);
        candidates.sort_by_key(|(greed, ..)| std::cmp::Reverse(*greed));
        for (_, bytes, account) in candidates {
            if excess == 0 {
                break;
            }
            if asking.is_some_and(|asking| std::ptr::eq(asking, &**account)) {
                return Err(Limit::Total);
            }
            // Do not evict less greedy sessions to compensate for an account that cannot be evicted.
            if !matches!(account.holder, Holder::Session(_)) {
                break;
            }
            account.evict(Limit::Total);
            excess = excess.saturating_sub(bytes);
        }
        Ok(())
    }
}
