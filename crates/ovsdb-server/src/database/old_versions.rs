//! The memory of versions that are no longer the committed one.
//!
//! A session keeps the version that its client has seen last, and with it all rows and values that were replaced since.
//! Many clients that do not read can each keep another one. So these versions count as memory of clients.

use std::sync::{Arc, Weak};

use ovsdb_engine::Version;

use super::{Committed, Database};
use crate::memory::{Account, Limit, SharedReservation};

/// Memory of the tree nodes that a commit replaces at least, in bytes.
const COMMIT_SIZE: usize = 4 << 10;
/// Number of replaced bytes after which the old versions are counted again.
const RECOUNT_BYTES: usize = 1 << 20;

/// The versions of one database that count in the memory of clients.
pub(super) struct OldVersions {
    account: Arc<Account>,
    /// Size of the committed version in bytes, as the limits know it.
    size: usize,
    /// Size of all that commits have replaced so far, in bytes. It wraps around.
    replaced: usize,
    /// The value of `replaced` at the last count.
    counted: usize,
    /// Versions that were in use when the next one was committed, oldest first, each with `replaced` at its time.
    kept: Vec<(Weak<Committed>, usize)>,
}

impl OldVersions {
    /// Notes that a version of `size` bytes has followed `old`, of which it has replaced `replaced` bytes.
    fn advance(&mut self, old: Arc<Committed>, size: usize, replaced: usize) {
        self.set_size(size);
        if Arc::strong_count(&old) > 1 {
            self.kept.push((Arc::downgrade(&old), self.replaced));
        }
        drop(old);
        self.replaced = self.replaced.wrapping_add(COMMIT_SIZE + replaced);
        if self.replaced.wrapping_sub(self.counted) >= RECOUNT_BYTES {
            self.count();
        }
    }

    fn set_size(&mut self, size: usize) {
        let before = std::mem::replace(&mut self.size, size);
        self.account.memory().database_resized(before, size);
    }

    /// Counts for each version what the next newer one in use does not have. Rows that they share thus count once.
    fn count(&mut self) {
        self.counted = self.replaced;
        self.kept.retain(|(version, _)| version.strong_count() > 0);
        // After the deletion of a large database the limit has shrunk, and the one version before it must not exceed it.
        let max = self.account.memory().limit(Limit::Total) / 2;
        let mut next = self.replaced;
        for (committed, replaced) in self.kept.iter().rev() {
            if let Some(committed) = committed.upgrade() {
                let bytes = next.wrapping_sub(*replaced).min(committed.version.size());
                committed.memory(&self.account).resize(bytes.min(max));
                next = *replaced;
            }
        }
    }
}

impl Drop for OldVersions {
    fn drop(&mut self) {
        self.set_size(0);
    }
}

impl Committed {
    /// Returns the memory that this version keeps from being freed. `account` is the one for shared memory.
    pub(crate) fn memory(&self, account: &Arc<Account>) -> &Arc<SharedReservation> {
        let reserve = || SharedReservation::new(account.reservation());
        self.memory.get_or_init(reserve)
    }
}

impl Database {
    /// Counts old versions in an account from now on, and lets the limits follow the size of the database.
    pub(crate) fn count_versions_in(&self, account: Arc<Account>) {
        let mut old_versions = OldVersions {
            account,
            size: 0,
            replaced: 0,
            counted: 0,
            kept: Vec::new(),
        };
        old_versions.set_size(self.committed().version.size());
        *self.old_versions.lock() = Some(old_versions);
    }

    /// Makes a version the committed one. `replaced` is the size of the rows and values of the previous one that it
    /// does not have, in bytes; `None` if they share nothing.
    pub(super) fn set_committed(&self, version: Version, replaced: Option<usize>) {
        let size = version.size();
        let old = self.committed.swap(Committed::new(version));
        if let Some(old_versions) = &mut *self.old_versions.lock() {
            let replaced = replaced.unwrap_or(old.version.size());
            old_versions.advance(old, size, replaced);
        }
    }
}
