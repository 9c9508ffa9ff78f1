//! The recent updates of a shared monitor, from which its sessions catch up.
//!
//! When a thousand zones start together, each falls behind by a different number of commits. Merging an update for each
//! of them would encode the same rows a thousand times, and so would take as many buffers. Instead, a monitor with many
//! subscribers merges each run of small updates into a *block*, once. A session that is behind copies the updates up to
//! the start of the next block, shares the blocks, and copies the updates after the last one.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use ovsdb::Uuid;
use ovsdb_engine::Changes;

use super::Sight;
use crate::memory::SharedBuffer;

/// Number of updates that are always kept, and the most that a session gets at once. A session that needs more gets a
/// merged update of its own.
const MAX_UPDATES: usize = 1024;
/// The same limit in bytes. It does not apply to the newest update, or to the blocks that a session gets.
const MAX_BYTES: usize = 1 << 20;
/// Size of the updates that are merged into one block, in bytes.
const BLOCK_BYTES: usize = 64 << 10;
/// Size that a changed row counts as in a block at least, as the monitor may not show it.
const MIN_ROW_BYTES: usize = 64;
/// Number of updates that are kept during a burst of commits.
const MAX_BURST_UPDATES: usize = 16 << 10;
/// Number of calls of [`UpdateCache::tick`] for which the updates of a burst are kept.
const BURST_TICKS: u64 = 5;

/// The update of a monitor for one commit, or for several merged ones.
#[derive(Debug)]
pub(super) struct Update {
    /// Sequence number of the version before the changes.
    pub(super) from: u64,
    /// Sequence number of the version after the changes.
    pub(super) sequence: u64,
    /// ID of the last transaction.
    pub(super) id: Uuid,
    /// A `<table-updates>` object. Empty if merged changes cancel out, or if only private rows have changed.
    pub(super) updates: SharedBuffer,
    /// The owners of the changed rows that the monitor's filter hides.
    pub(super) owners: BTreeSet<String>,
}

#[derive(Debug)]
struct Entry {
    update: Update,
    /// The block that starts with this update, and the number of updates in it.
    block: Option<(SharedBuffer, usize)>,
    /// The value of `UpdateCache::ticks` when the update was added.
    tick: u64,
}

impl Entry {
    fn buffers(&self) -> impl Iterator<Item = &SharedBuffer> {
        let block = self.block.iter().map(|(block, _)| block);
        block.chain([&self.update.updates])
    }
}

#[derive(Debug, Default)]
pub(super) struct UpdateCache {
    /// Sequence number after which all updates are in `entries`.
    since: u64,
    entries: VecDeque<Entry>,
    /// Size of the updates and blocks.
    bytes: usize,
    /// The changes of the newest updates, which will form the next block, and their size in bytes.
    unmerged: (Vec<Arc<Changes>>, usize),
    ticks: u64,
}

impl UpdateCache {
    /// Creates a cache for the updates after a version.
    pub(super) fn after(sequence: u64) -> UpdateCache {
        UpdateCache {
            since: sequence,
            ..UpdateCache::default()
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Adds an update of a monitor with few subscribers, for which blocks would save nothing.
    pub(super) fn push(&mut self, update: Update) {
        self.unmerged = Default::default();
        self.append(update);
        self.drop_beyond(MAX_UPDATES, MAX_BYTES, u64::MAX);
    }

    /// Adds the update for `changes`, and completes a block if it is due. The cache may grow to `burst_bytes` for a
    /// while. `encode` returns the update for successive changes, or `None` if there is no memory for it.
    pub(super) fn push_and_merge(
        &mut self,
        update: Update,
        changes: &Arc<Changes>,
        burst_bytes: usize,
        encode: impl FnOnce(&[Arc<Changes>]) -> Option<SharedBuffer>,
    ) {
        // The changes keep their rows in memory until they are merged.
        let rows = changes.row_count() * MIN_ROW_BYTES + changes.replaced_size();
        let size = update.updates.bytes.len().max(rows);
        self.append(update);
        let (mut run, run_size) = std::mem::take(&mut self.unmerged);
        run.push(Arc::clone(changes));
        if run_size + size < BLOCK_BYTES {
            self.unmerged = (run, run_size + size);
        } else if size < BLOCK_BYTES
            && let Some(first) = self.entries.len().checked_sub(run.len())
            && let Some(block) = encode(&run)
        {
            self.bytes += block.bytes.len();
            self.entries[first].block = Some((block, run.len()));
        }
        self.drop_beyond(MAX_BURST_UPDATES, burst_bytes.max(MAX_BYTES), u64::MAX);
    }

    fn append(&mut self, update: Update) {
        self.bytes += update.updates.bytes.len();
        self.entries.push_back(Entry {
            update,
            block: None,
            tick: self.ticks,
        });
    }

    /// Passes the updates after a version to `deliver`, each with its last transaction's ID. Returns false, and passes
    /// none, unless all are cached and within the limits for one session.
    pub(super) fn deliver_after(
        &self,
        sequence: u64,
        mut deliver: impl FnMut(Uuid, &SharedBuffer),
    ) -> bool {
        let last_seen = self
            .entries
            .iter()
            .rposition(|it| it.update.sequence <= sequence);
        let first = last_seen.map_or(0, |position| position + 1);
        // A merged update may start before that version.
        let starts_earlier = self
            .entries
            .get(first)
            .is_some_and(|it| it.update.from < sequence);
        if sequence < self.since || starts_earlier {
            return false;
        }
        let (mut count, mut small_bytes): (usize, usize) = (0, 0);
        for (_, buffer) in self.pieces(first) {
            count += 1;
            if buffer.bytes.len() < BLOCK_BYTES / 2 {
                small_bytes += buffer.bytes.len();
            }
        }
        if count > MAX_UPDATES || small_bytes > MAX_BYTES {
            return false;
        }
        self.pieces(first)
            .for_each(|(id, buffer)| deliver(id, buffer));
        true
    }

    /// Returns the updates from a position on, with blocks in the place of the updates that they contain.
    fn pieces(&self, mut position: usize) -> impl Iterator<Item = (Uuid, &SharedBuffer)> {
        let all = std::iter::from_fn(move || {
            let entry: &Entry = self.entries.get(position)?;
            let (buffer, count) = match &entry.block {
                Some((block, count)) => (block, *count),
                None => (&entry.update.updates, 1),
            };
            position += count;
            Some((self.entries[position - 1].update.id, buffer))
        });
        all.filter(|(_, buffer)| !buffer.bytes.is_empty())
    }

    /// Returns whether any private rows visible to `sight` have changed since version `sequence`.
    pub(super) fn has_private_after(&self, sequence: u64, sight: &Sight) -> bool {
        let updates = self.entries.iter().rev().map(|entry| &entry.update);
        let mut updates = updates.take_while(|it| it.sequence > sequence);
        updates.any(|it| sight.includes_any(&it.owners))
    }

    /// Must be called at regular intervals. Drops what is left of an earlier burst. Updates that do not fill a block
    /// between two calls are not merged, as sessions keep up with them.
    pub(super) fn tick(&mut self) {
        self.ticks += 1;
        self.unmerged = Default::default();
        let recent = self.ticks.saturating_sub(BURST_TICKS);
        self.drop_beyond(MAX_UPDATES, MAX_BYTES, recent);
        self.entries.shrink_to(2 * self.entries.len());
    }

    /// Drops what is left of a burst, and then the oldest updates until one is being sent.
    pub(super) fn shrink(&mut self) {
        self.drop_beyond(MAX_UPDATES, MAX_BYTES, u64::MAX);
        let is_unused = |entry: &Entry| !entry.buffers().any(SharedBuffer::is_being_sent);
        while self.entries.front().is_some_and(is_unused) {
            self.drop_oldest();
        }
        self.entries.shrink_to_fit();
        self.unmerged = Default::default();
    }

    /// Drops updates from before a tick while a limit is exceeded, except for the newest update.
    fn drop_beyond(&mut self, max_updates: usize, max_bytes: usize, tick: u64) {
        while self.entries.len() > 1
            && (self.entries.len() > max_updates || self.bytes > max_bytes)
            && self.entries[0].tick < tick
        {
            self.drop_oldest();
        }
    }

    fn drop_oldest(&mut self) {
        if let Some(oldest) = self.entries.pop_front() {
            self.bytes -= oldest.buffers().map(|it| it.bytes.len()).sum::<usize>();
            self.since = oldest.update.sequence;
            debug_assert!(self.bytes == 0 || !self.entries.is_empty());
        }
    }
}
