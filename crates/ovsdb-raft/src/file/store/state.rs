//! The state of a store in memory.

use std::sync::Arc;

use ovsdb_file::{Batch, LogError, Options, WriteCallback};

use crate::entry::{Index, ServerId, Term};
use crate::file::entries::Entries;
use crate::file::header::{Identity, SnapshotMeta};

/// State that the file will have once all accepted changes are written.
#[derive(Debug)]
pub(super) struct StoreState {
    pub(super) identity: Identity,
    pub(super) snapshot: Option<SnapshotMeta>,
    pub(super) entries: Entries,
    pub(super) term: Term,
    pub(super) vote: Option<ServerId>,
    pub(super) leader: Option<ServerId>,
    pub(super) commit_index: Index,
    /// Whether the commit index in the file is lower than `commit_index`.
    pub(super) commit_unwritten: bool,
    pub(super) left: bool,
    /// Whether the file may contain entries after the last one in `entries`. Nothing is written when entries are
    /// removed; the next entry replaces them in the file.
    pub(super) stale_tail: bool,
    /// Index of the snapshot that is being written, if any.
    pub(super) replacing: Option<Index>,
    /// Changes that must wait until a whole new log is in place. `None` if changes are written directly.
    pub(super) held: Option<HeldWrites>,
    /// A failure that blocks all changes, for cases that the log itself does not report.
    pub(super) failed: Option<Arc<LogError>>,
}

impl StoreState {
    /// Asserts the invariants that hold after each change. Files and changes that would violate them are rejected
    /// earlier, with an error.
    pub(super) fn debug_check(&self) {
        let snapshot = self.snapshot.as_ref().map_or(0, |snapshot| snapshot.index);
        let (preceding, last) = (self.entries.preceding(), self.entries.last());
        debug_assert!(
            preceding.index <= snapshot,
            "only entries of the snapshot are purged"
        );
        debug_assert!(snapshot <= self.commit_index, "the snapshot is committed");
        debug_assert!(
            self.replacing
                .is_none_or(|index| index <= self.commit_index),
            "the next snapshot is committed"
        );
        debug_assert!(
            self.commit_index <= last.index,
            "committed entries are in the log"
        );
        // The snapshot of a new cluster is one term ahead, see `Replay::new`.
        debug_assert!(
            self.entries.is_empty() || last.term <= self.term,
            "no entry is of a future term"
        );
    }

    /// Advances to `term` if it is newer, and clears the vote and the leader, as a replay of the file would.
    pub(super) fn note_term(&mut self, term: Term) {
        if term > self.term {
            (self.term, self.vote, self.leader) = (term, None, None);
        }
    }
}

/// Changes that must wait until a whole new log is in place.
#[derive(Default)]
pub(super) struct HeldWrites {
    batches: Vec<Batch>,
    size: usize,
    wakers: Vec<Waker>,
}

type Waker = Box<dyn FnOnce() + Send>;

impl std::fmt::Debug for HeldWrites {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HeldWrites")
            .field("batches", &self.batches)
            .field("size", &self.size)
            .finish()
    }
}

impl HeldWrites {
    /// Returns whether `more` bytes would exceed the limits. A first batch is accepted at any size.
    pub(super) fn is_full(&self, more: usize, options: &Options) -> bool {
        !self.batches.is_empty()
            && (self.size.saturating_add(more) > options.max_bytes
                || self.batches.len() >= options.max_batches)
    }

    pub(super) fn push(&mut self, batch: Batch) {
        self.size = self.size.saturating_add(batch.size_hint);
        self.batches.push(batch);
    }

    pub(super) fn on_space(&mut self, waker: Waker) {
        self.wakers.push(waker);
    }

    /// Returns all changes as one batch, and the wakers of callers that wait for space.
    pub(super) fn into_batch(self) -> (Batch, Vec<Waker>) {
        let durable = self.batches.iter().any(|batch| batch.durable);
        let mut encoders = Vec::with_capacity(self.batches.len());
        let mut callbacks: Vec<WriteCallback> = Vec::with_capacity(self.batches.len());
        for batch in self.batches {
            encoders.push(batch.encode);
            callbacks.push(batch.done);
        }
        let batch = Batch {
            encode: Box::new(move |buffer| encoders.into_iter().for_each(|e| e(buffer))),
            size_hint: self.size,
            durable,
            done: Box::new(move |result| callbacks.into_iter().for_each(|d| d(result.clone()))),
        };
        (batch, self.wakers)
    }

    /// Holds a combined batch again because the log had no space for it.
    pub(super) fn from_batch(batch: Batch, wakers: Vec<Waker>) -> HeldWrites {
        HeldWrites {
            size: batch.size_hint,
            batches: vec![batch],
            wakers,
        }
    }

    /// Reports an error to all callers.
    pub(super) fn fail(self, error: &Arc<LogError>) {
        for batch in self.batches {
            (batch.done)(Err(error.clone()));
        }
        self.wakers.into_iter().for_each(|waker| waker());
    }
}
