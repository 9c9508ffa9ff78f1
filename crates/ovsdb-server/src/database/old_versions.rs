//! Memory accounting for old database versions.
//!
//! A session keeps the last version that its client has seen, and with it every row and value that has since been
//! replaced. Clients that stop reading can each pin a different version, so old versions count toward client memory.

use std::sync::{Arc, Weak};

use ovsdb_engine::Version;

use super::{Committed, Database};
use crate::memory::{Account, Limit, SharedReservation};

/// Minimum size of the tree nodes that a commit replaces, in bytes.
const COMMIT_SIZE: usize = 4 << 10;
/// Number of replaced bytes after which the old versions are counted again.
const RECOUNT_BYTES: usize = 1 << 20;

/// The old versions of one database that count toward client memory.
pub(super) struct OldVersions {
    account: Arc<Account>,
    /// Size of the committed version in bytes, as last reported to the memory limits.
    size: usize,
    /// Running total of the bytes that commits have replaced. It wraps around.
    replaced: usize,
    /// The value of `replaced` at the last count.
    counted: usize,
    /// Versions that were still in use when they were superseded, oldest first, each with the value of `replaced` at
    /// that time.
    kept: Vec<(Weak<Committed>, usize)>,
}

impl OldVersions {
    /// Records that `old` was superseded by a version of `size` bytes, which replaced `replaced` bytes of it.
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

    /// Charges each version for the data that the next newer live version lacks, so that shared rows count only once.
    fn count(&mut self) {
        self.counted = self.replaced;
        self.kept.retain(|(version, _)| version.strong_count() > 0);
        // Deleting most of a large database shrinks the limit. The single version from before the deletion must not
        // exceed the new limit.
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
    /// Starts charging old versions to `account`, and makes the memory limits scale with the database's size.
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

    /// Makes `version` the committed one. `replaced` is the size in bytes of the previous version's rows and values
    /// that it no longer has, or `None` if the two share nothing.
    pub(super) fn set_committed(&self, version: Version, replaced: Option<usize>) {
        // Before any client can see the ID.
        self.keep_transaction_id(version.id());
        let size = version.size();
        let old = self.committed.swap(Committed::new(version));
        if let Some(old_versions) = &mut *self.old_versions.lock() {
            let replaced = replaced.unwrap_or(old.version.size());
            old_versions.advance(old, size, replaced);
        }
    }
}
