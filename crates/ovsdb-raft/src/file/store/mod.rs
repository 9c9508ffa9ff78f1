//! A clustered file in use: the log entries in memory, and all changes to the file.
//!
//! Changes never block on the disk, and readers see them at once. A change's `done` callback runs on the log's thread
//! when the change and all earlier ones are on disk. Changes that arrive during a sync share the next one.
//!
//! After a failure, all changes are rejected, because the state in memory may be ahead of the file. The owner must drop
//! the store and open the file again.

mod open;
mod replace;
mod state;
mod write;

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ovsdb_file::{Log, LogError, Options, Status, WriteCallback};
use tokio::sync::Notify;
use uuid::Uuid;

use super::entries::Position;
use super::header::{Identity, SnapshotMeta};
use super::replay::DEFAULT_ELECTION_TIMER;
use crate::entry::{Entry, Index, ServerId, Servers, Term};
use state::StoreState;

pub use open::ClusterFile;
pub use replace::{DataWriter, ReplaceCallback};
pub use write::TermRecord;

/// Reason why a change was rejected. A rejected change has no effect.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StoreError {
    /// Too many changes are waiting for the disk. [`Store::on_space`] reports when to try again.
    #[error("too many changes are waiting for the disk")]
    Full,
    /// Another snapshot is being written.
    #[error("another snapshot is being written")]
    Busy,
    /// An earlier change failed.
    #[error("{0}")]
    Failed(Arc<LogError>),
    #[error("the log is closed")]
    Closed,
    /// The change contradicts the state of the file.
    #[error("{0}")]
    Invalid(String),
}

/// A rejected change, with its callback.
pub struct RejectedWrite {
    pub reason: StoreError,
    /// Callback of the change. It has not been called.
    pub done: WriteCallback,
}

impl std::fmt::Debug for RejectedWrite {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("RejectedWrite").field(&self.reason).finish()
    }
}

/// A clustered file in use. Dropping the store writes pending changes and releases the file's lock.
#[derive(Debug)]
pub struct Store {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    log: Log,
    options: Options,
    state: Mutex<StoreState>,
    /// Notified when the store may have stopped being [busy](StoreError::Busy).
    replaced: Notify,
    /// Entries up to this index are no longer sent to followers. 0 if no entry is retired.
    retired: AtomicU64,
}

impl Inner {
    fn state(&self) -> MutexGuard<'_, StoreState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn closed(&self) -> Arc<LogError> {
        Arc::new(LogError::Closed {
            file: self.log.path().to_path_buf(),
        })
    }
}

impl Store {
    fn state(&self) -> MutexGuard<'_, StoreState> {
        self.inner.state()
    }

    /// Returns the identity of the server that the file belongs to.
    pub fn identity(&self) -> Identity {
        self.state().identity.clone()
    }

    /// Returns the cluster ID, or `None` until a joining server has learned it.
    pub fn cluster_id(&self) -> Option<Uuid> {
        self.state().identity.cluster_id
    }

    /// Sets the ID of the cluster that the server is joining, unless it is already known. Returns false if a different
    /// ID is known. The ID is written to the file with the first snapshot.
    pub fn set_cluster_id(&self, cluster_id: Uuid) -> bool {
        *self.state().identity.cluster_id.get_or_insert(cluster_id) == cluster_id
    }

    pub fn term(&self) -> Term {
        self.state().term
    }

    /// Returns the server that received this server's vote in the current term, if any.
    pub fn vote(&self) -> Option<ServerId> {
        self.state().vote
    }

    /// Returns the leader of the current term, if it was saved.
    pub fn leader(&self) -> Option<ServerId> {
        self.state().leader
    }

    /// Returns the index up to which entries are known to be committed.
    pub fn commit_index(&self) -> Index {
        self.state().commit_index
    }

    /// Returns whether the server has left its cluster.
    pub fn left(&self) -> bool {
        self.state().left
    }

    /// Returns the snapshot that the file starts from, or `None` if the server has yet to join.
    pub fn snapshot(&self) -> Option<SnapshotMeta> {
        self.state().snapshot.clone()
    }

    /// Returns the position before the first entry in memory, and the position of the last entry.
    pub fn ends(&self) -> (Position, Position) {
        let state = self.state();
        (state.entries.preceding(), state.entries.last())
    }

    /// Returns the entries in memory within a range of indexes, up to about `max_bytes` of data. Returns at least one
    /// entry if the range has any.
    pub fn range(&self, range: Range<Index>, max_bytes: usize) -> Vec<Arc<Entry>> {
        self.state().entries.range(range, max_bytes)
    }

    /// Returns the lowest `start` such that the in-memory entries in `(start, index]` total at most `max_bytes`.
    pub fn start_of_last_bytes(&self, index: Index, max_bytes: usize) -> Index {
        self.state().entries.start_of_last_bytes(index, max_bytes)
    }

    /// Returns the entry at `index`, if it is in memory.
    pub fn get(&self, index: Index) -> Option<Arc<Entry>> {
        self.state().entries.get(index).cloned()
    }

    /// Returns the term at `index`, if it is known.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        let state = self.state();
        let snapshot = || state.snapshot.as_ref().filter(|s| s.index == index);
        state
            .entries
            .term_at(index)
            .or_else(|| snapshot().map(|s| s.term))
    }

    /// Returns the members as of `index`; `Index::MAX` stands for the end of the log. The snapshot must not be after
    /// `index`.
    pub fn servers_at(&self, index: Index) -> Option<Servers> {
        let state = self.state();
        let snapshot = state.snapshot.as_ref().map(|s| &s.servers);
        state.entries.servers_at(index).or(snapshot).cloned()
    }

    /// Returns the ID of the last transaction up to `index`. The snapshot must not be after `index`.
    pub fn eid_at(&self, index: Index) -> Option<Uuid> {
        let state = self.state();
        let snapshot = state.snapshot.as_ref().map(|s| s.eid);
        state.entries.eid_at(index).or(snapshot)
    }

    /// Returns the election timer according to the committed entries, in milliseconds.
    pub fn election_timer(&self) -> u64 {
        let state = self.state();
        let snapshot = state.snapshot.as_ref().and_then(|s| s.election_timer);
        state
            .entries
            .election_timer_at(state.commit_index)
            .or(snapshot)
            .unwrap_or(DEFAULT_ELECTION_TIMER)
    }

    /// Returns the election timer that will apply once all entries are committed, in milliseconds, or `None` if no
    /// change is pending.
    pub fn next_election_timer(&self) -> Option<u64> {
        let last = self.ends().1.index;
        let next = self.state().entries.election_timer_at(last)?;
        Some(next).filter(|next| *next != self.election_timer())
    }

    /// Returns the file's sizes and state, for [`CompactionSchedule`](ovsdb_file::CompactionSchedule) and for reports.
    pub fn status(&self) -> Status {
        let failed = self.state().failed.clone();
        let mut status = self.inner.log.status();
        status.failed = failed.or(status.failed);
        status
    }

    /// Returns the failure that blocks all writes, or `None` if there is none.
    pub fn failure(&self) -> Option<Arc<LogError>> {
        let failed = self.state().failed.clone();
        failed.or_else(|| self.inner.log.failure())
    }

    /// Checks the file as [`Log::check`] does.
    pub fn check(&self) {
        self.inner.log.check();
    }

    /// Marks the entries up to `through` for purging, even if a follower is still receiving them.
    pub fn retire_through(&self, through: Index) {
        self.inner.retired.fetch_max(through, Ordering::Relaxed);
    }

    /// Returns whether followers must get a snapshot instead of the entry at `index`.
    pub fn is_retired(&self, index: Index) -> bool {
        index <= self.inner.retired.load(Ordering::Relaxed)
    }

    /// Removes entries up to `through` from memory if the snapshot in the file includes them. Returns the position
    /// before the first remaining entry.
    pub fn purge(&self, through: Index) -> Position {
        let mut state = self.state();
        let snapshot = state.snapshot.as_ref().map_or(0, |s| s.index);
        state.entries.drop_through(through.min(snapshot));
        state.debug_check();
        state.entries.preceding()
    }

    /// Writes pending changes, syncs the file and stops.
    pub fn close(&self) -> Result<(), LogError> {
        // If the log has failed, closing it reports the error.
        let _ = self.write_commit();
        let result = self.inner.log.close();
        let held = self.state().held.take();
        self.inner.replaced.notify_waiters();
        let error = self.inner.closed();
        held.into_iter().for_each(|held| held.fail(&error));
        result
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        if let Err(error) = self.close() {
            tracing::error!("{error}");
        }
    }
}
