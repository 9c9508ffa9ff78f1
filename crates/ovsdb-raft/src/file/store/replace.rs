//! Replaces the file's snapshot, either with a newer local one (compaction) or with one from the leader.
//!
//! The new file is written while the old log is in use. If the old log does not contain the last entry of the leader's
//! snapshot, new entries and commit indexes wait until the new file is in place, because they would be invalid after
//! the old entries.
//!
//! # Why a crash loses nothing
//!
//! Until the rename the old file is valid and contains everything that was acknowledged. The new file consists of the
//! snapshot, a `LogTail`, and a copy of what the old file has received since. The tail is taken and the replacement is
//! queued under the store's lock, which each change holds too. So a change is either in the tail or in the copy.
//!
//! The tail also contains the term and the vote. Without them, a server that restarts on the new file could vote a
//! second time in its term.
//!
//! Terms and votes never wait for the new file. They are valid after either log, so they go to the old file and are
//! copied. The callbacks of changes that do wait run only after they are in the new file, so a crash that undoes the
//! rename cannot lose an acknowledged entry.

use std::sync::{Arc, MutexGuard};

use ovsdb_file::{CompactionStats, LogError, RecordWriter};

use super::state::{HeldWrites, StoreState};
use super::{Inner, Store, StoreError};
use crate::entry::{Entry, Index, Term};
use crate::file::create::LogTail;
use crate::file::entries::{Entries, Position};
use crate::file::header::SnapshotMeta;
use crate::file::replay::DEFAULT_ELECTION_TIMER;

/// Callback that runs once, on a thread of the log, when the new file is in place or has failed.
pub type ReplaceCallback = Box<dyn FnOnce(Result<CompactionStats, Arc<LogError>>) + Send>;
/// Function that appends the snapshot's data, `[schema, record]`. It runs once, on a separate thread.
pub type DataWriter = Box<dyn FnOnce(&mut Vec<u8>) + Send>;

impl Store {
    /// Compacts the log so that it starts after `index`, which must be committed. `data` appends the data as of
    /// `index`. Entries stay in memory until [`Store::purge`].
    pub fn compact(
        &self,
        index: Index,
        data: DataWriter,
        done: ReplaceCallback,
    ) -> Result<(), StoreError> {
        let mut state = self.state();
        let meta = own_snapshot(&state, index)?;
        let tail = log_tail(&state, state.entries.entries_after(index));
        self.begin_replacement(&state, meta.clone(), tail, data, done)?;
        state.replacing = Some(meta.index);
        state.debug_check();
        Ok(())
    }

    /// Makes the log start from a leader's snapshot. Entries after the snapshot are kept if the log contains the
    /// snapshot's last entry. Otherwise all entries are removed.
    pub fn install(
        &self,
        meta: SnapshotMeta,
        data: DataWriter,
        done: ReplaceCallback,
    ) -> Result<(), StoreError> {
        let mut state = self.state();
        if state.identity.cluster_id.is_none() {
            return Err(invalid("the cluster ID is not known"));
        }
        if state
            .snapshot
            .as_ref()
            .is_some_and(|s| s.index >= meta.index)
        {
            return Err(invalid(
                "the snapshot is not newer than the one in the file",
            ));
        }
        let follows = state.entries.term_at(meta.index) == Some(meta.term);
        if !follows && state.commit_index >= meta.index {
            return Err(invalid("the snapshot contradicts committed entries"));
        }
        let entries = if follows {
            state.entries.entries_after(meta.index)
        } else {
            Vec::new()
        };
        let mut tail = log_tail(&state, entries);
        tail.commit_index = tail.commit_index.max(meta.index);
        if meta.term > tail.term {
            (tail.term, tail.vote, tail.leader) = (meta.term, None, None);
        }
        self.begin_replacement(&state, meta.clone(), tail, data, done)?;
        state.note_term(meta.term);
        state.commit_index = state.commit_index.max(meta.index);
        if !follows {
            state.entries = Entries::starting_after(Position {
                term: meta.term,
                index: meta.index,
            });
            state.stale_tail = false;
            state.held = Some(HeldWrites::default());
        }
        state.replacing = Some(meta.index);
        state.snapshot = Some(meta);
        state.debug_check();
        Ok(())
    }

    /// Installs a joining server's first snapshot, sent by the leader of `term`. The new file also records that term,
    /// which saves a separate sync.
    pub fn install_first(
        &self,
        term: Term,
        meta: SnapshotMeta,
        data: DataWriter,
        done: ReplaceCallback,
    ) -> Result<(), StoreError> {
        self.state().note_term(term);
        self.install(meta, data, done)
    }

    /// Returns a future that completes the next time a replacement finishes.
    pub fn replaced(&self) -> impl Future<Output = ()> {
        self.inner.replaced.notified()
    }

    fn begin_replacement(
        &self,
        state: &MutexGuard<'_, StoreState>,
        meta: SnapshotMeta,
        tail: LogTail,
        data: DataWriter,
        done: ReplaceCallback,
    ) -> Result<(), StoreError> {
        if let Some(error) = &state.failed {
            return Err(StoreError::Failed(error.clone()));
        }
        if state.replacing.is_some() || state.held.is_some() || self.inner.log.status().compacting {
            return Err(StoreError::Busy);
        }
        debug_assert!(meta.index <= tail.commit_index);
        debug_assert!(
            tail.entries
                .first()
                .is_none_or(|first| first.index - 1 == meta.index),
            "the new file has no gap after its snapshot"
        );
        let identity = state.identity.clone();
        let in_file = meta.clone();
        let snapshot = move |writer: &mut RecordWriter| {
            tail.write_with_snapshot(writer, &identity, &in_file, data)
        };
        let inner = Arc::downgrade(&self.inner);
        let replaced = move |result: Result<CompactionStats, Arc<LogError>>| {
            if let Some(inner) = inner.upgrade() {
                inner.finish_replacement(meta, result.as_ref().err());
                inner.replaced.notify_waiters();
            }
            done(result);
        };
        self.inner
            .log
            .begin_compaction(snapshot, replaced)
            .map_err(|error| match &*error {
                LogError::CompactionRunning { .. } => StoreError::Busy,
                LogError::Closed { .. } => StoreError::Closed,
                _ => StoreError::Failed(error),
            })
    }
}

impl Inner {
    fn finish_replacement(self: &Arc<Self>, meta: SnapshotMeta, error: Option<&Arc<LogError>>) {
        let mut state = self.state();
        debug_assert_eq!(
            state.replacing,
            Some(meta.index),
            "one replacement at a time"
        );
        state.replacing = None;
        let Some(error) = error else {
            if state
                .snapshot
                .as_ref()
                .is_some_and(|s| s.index < meta.index)
            {
                state.snapshot = Some(meta);
            }
            return self.submit_held(state);
        };
        // After a failed compaction, the old log stays in use. But if the leader's snapshot was replacing the whole
        // log, the old entries are already gone from memory, so the store has to fail.
        let Some(held) = state.held.take() else {
            return;
        };
        state.failed = Some(error.clone());
        drop(state);
        held.fail(error);
    }

    /// Submits the changes that were waiting for the new log.
    ///
    /// The caller must hold the lock from the moment the replacement ends. Otherwise the next installation could begin
    /// in between, and the changes held for that installation's file would be written to this one.
    fn submit_held(self: &Arc<Self>, mut state: MutexGuard<'_, StoreState>) {
        let Some(held) = state.held.take() else {
            return;
        };
        debug_assert_eq!(state.replacing, None, "the new log is in place");
        let (batch, wakers) = held.into_batch();
        match self.log.try_submit(batch) {
            Ok(()) => {
                drop(state);
                wakers.into_iter().for_each(|waker| waker());
            }
            Err(ovsdb_file::SubmitError::Full(batch)) => {
                let size = batch.size_hint;
                state.held = Some(HeldWrites::from_batch(batch, wakers));
                drop(state);
                let inner = Arc::downgrade(self);
                let again = move || {
                    if let Some(inner) = inner.upgrade() {
                        inner.submit_held(inner.state());
                        inner.replaced.notify_waiters();
                    }
                };
                self.log.on_space(size, Box::new(again));
            }
            Err(ovsdb_file::SubmitError::Failed(batch, error)) => {
                drop(state);
                HeldWrites::from_batch(batch, wakers).fail(&error);
            }
            Err(ovsdb_file::SubmitError::Closed(batch)) => {
                drop(state);
                HeldWrites::from_batch(batch, wakers).fail(&self.closed());
            }
        }
    }
}

/// Builds the metadata for a snapshot at `index` from the log.
fn own_snapshot(state: &StoreState, index: Index) -> Result<SnapshotMeta, StoreError> {
    let Some(snapshot) = &state.snapshot else {
        return Err(invalid("the server has not joined a cluster"));
    };
    if index <= snapshot.index {
        return Err(invalid(
            "the snapshot in the file includes that index already",
        ));
    }
    if index > state.commit_index {
        return Err(invalid("entries up to that index are not committed"));
    }
    let entries = &state.entries;
    let term = entries
        .term_at(index)
        .ok_or_else(|| invalid("no entry with that index"))?;
    Ok(SnapshotMeta {
        index,
        term,
        eid: entries.eid_at(index).unwrap_or(snapshot.eid),
        servers: entries
            .servers_at(index)
            .unwrap_or(&snapshot.servers)
            .clone(),
        election_timer: entries
            .election_timer_at(index)
            .or(snapshot.election_timer)
            .or(Some(DEFAULT_ELECTION_TIMER)),
    })
}

fn log_tail(state: &StoreState, entries: Vec<Arc<Entry>>) -> LogTail {
    LogTail {
        entries,
        term: state.term,
        vote: state.vote,
        leader: state.leader,
        commit_index: state.commit_index,
    }
}

fn invalid(why: &str) -> StoreError {
    StoreError::Invalid(why.to_owned())
}
