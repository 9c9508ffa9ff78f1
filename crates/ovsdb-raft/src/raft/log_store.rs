//! openraft's log storage on a clustered file.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use uuid::Uuid;

use super::types::{LogId, RaftEntry, TypeConfig, from_raft, log_id, to_raft};
use crate::entry::{Entry, Index, ServerId, Term};
use crate::file::{Position, RejectedWrite, Store, StoreError, TermRecord};

pub type Vote = openraft::impls::Vote<super::LeaderId>;

/// Approximate maximum size of the entries that are read at once for a peer, in bytes.
const MAX_READ_BYTES: usize = 1 << 20;
/// Free space in the file's queue to wait for before a rejected change is tried again, in bytes.
const RETRY_SPACE: usize = 4096;

/// The disk operations that openraft is blocked on. While it is blocked, it handles no messages and sends no
/// heartbeats.
#[derive(Debug, Clone, Copy, Default)]
pub struct LogActivity {
    /// Whether a vote or a term is being synced.
    pub is_saving_vote: bool,
    /// Whether a change waits for space in the file's queue.
    pub is_queue_full: bool,
    /// The last vote for a candidate that was synced, or `None` if there was none since the file was opened.
    pub last_vote: Option<VoteSave>,
}

/// When the sync of a vote finished, and how long it took.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VoteSave {
    pub ended: Instant,
    pub duration: Duration,
}

/// openraft's log storage on a clustered file.
#[derive(Debug, Clone)]
pub struct LogStore {
    store: Arc<Store>,
    activity: Arc<Mutex<LogActivity>>,
}

impl LogStore {
    /// Creates the log storage of a file in use.
    pub fn new(store: Arc<Store>) -> LogStore {
        LogStore {
            store,
            activity: Arc::default(),
        }
    }

    pub fn activity(&self) -> LogActivity {
        *self.activity.lock()
    }

    /// Writes the leader of the current term, without waiting for the disk.
    ///
    /// Raft does not need to remember a leader, and a sync here would add to the cost of every election. openraft
    /// treats a saved vote as proof that all earlier entries are on disk. That still holds: the term was synced after
    /// them, and no entry is appended in a term before its leader is known.
    async fn note_leader(&self, term: Term, server: ServerId) -> io::Result<()> {
        while let Err(reason) = self.store.note_leader(term, server) {
            self.wait_for_space(reason).await?;
        }
        Ok(())
    }

    fn entries(&self, from: Index, until: Index, max_bytes: usize) -> io::Result<Vec<RaftEntry>> {
        let entries = self.store.range(from..until, max_bytes);
        let raft = |entry: Arc<Entry>| to_raft(Entry::clone(&entry)).map_err(io::Error::other);
        entries.into_iter().map(raft).collect()
    }

    /// Waits until all changes so far are on disk.
    pub async fn synced(&self) -> io::Result<()> {
        self.write_durably(|done| self.store.append(&[], done))
            .await
    }

    /// Makes a change as soon as there is space for it, and waits until it is on disk.
    async fn write_durably(
        &self,
        change: impl Fn(ovsdb_file::WriteCallback) -> Result<(), RejectedWrite>,
    ) -> io::Result<()> {
        loop {
            let (sender, receiver) = oneshot::channel();
            let done: ovsdb_file::WriteCallback = Box::new(move |result| {
                // The waiting task may have been dropped.
                let _ = sender.send(result);
            });
            match change(done) {
                Ok(()) => {
                    let lost = |_| io::Error::other("the log has stopped");
                    return receiver.await.map_err(lost)?.map_err(io::Error::other);
                }
                Err(rejected) => self.wait_for_space(rejected.reason).await?,
            }
        }
    }

    /// Waits for space if the change was rejected for lack of it. Returns all other reasons as errors.
    async fn wait_for_space(&self, reason: StoreError) -> io::Result<()> {
        match reason {
            StoreError::Full => {
                let (sender, receiver) = oneshot::channel();
                let waker = Box::new(move || {
                    let _ = sender.send(());
                });
                self.store.on_space(RETRY_SPACE, waker);
                // If the log has stopped, the waker is dropped, and the next attempt returns the error.
                let _ = receiver.await;
                Ok(())
            }
            StoreError::Busy => Err(io::Error::other("another snapshot is being written")),
            StoreError::Failed(error) => Err(io::Error::other(error)),
            StoreError::Closed => Err(io::Error::other("the log is closed")),
            StoreError::Invalid(why) => Err(io::Error::other(why)),
        }
    }

    /// Returns the vote according to the file.
    ///
    /// If this server was the leader, only its vote is returned. After a restart it must be elected again, because the
    /// other members may have elected another leader meanwhile.
    fn vote(&self) -> Option<Vote> {
        let term = self.store.term();
        let own = self.store.identity().server_id;
        match (self.store.leader(), self.store.vote()) {
            (Some(leader), _) if leader != own => Some(Vote::new_committed(term, leader)),
            (Some(leader), _) => Some(Vote::new(term, leader)),
            (None, Some(vote)) => Some(Vote::new(term, vote)),
            (None, None) if term > 0 => Some(Vote::new(term, Uuid::nil())),
            (None, None) => None,
        }
    }
}

fn id_of(position: Position) -> Option<LogId> {
    (position.index > 0).then(|| log_id(position.term, position.index))
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<RaftEntry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let from = match range.start_bound() {
            Bound::Included(from) => *from,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let until = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(until) => *until,
            Bound::Unbounded => u64::MAX,
        };
        self.entries(from, until, usize::MAX)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.vote())
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> io::Result<Vec<RaftEntry>> {
        self.entries(start, end, MAX_READ_BYTES)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let (before, last) = self.store.ends();
        Ok(LogState {
            last_purged_log_id: id_of(before),
            last_log_id: id_of(last),
        })
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let (term, server) = (vote.leader_id.term, vote.leader_id.server);
        let record = if server.is_nil() {
            TermRecord::Term(term)
        } else if vote.committed && term == self.store.term() {
            return self.note_leader(term, server).await;
        } else if vote.committed {
            TermRecord::Leader { term, server }
        } else {
            TermRecord::Vote { term, server }
        };
        let began = Instant::now();
        self.activity.lock().is_saving_vote = true;
        let saved = self
            .write_durably(|done| self.store.save(record, done))
            .await;
        let mut activity = self.activity.lock();
        activity.is_saving_vote = false;
        if matches!(record, TermRecord::Vote { .. }) {
            activity.last_vote = Some(VoteSave {
                ended: Instant::now(),
                duration: began.elapsed(),
            });
        }
        saved
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let Some(committed) = committed else {
            return Ok(());
        };
        match self.store.commit(committed.index) {
            Ok(()) => Ok(()),
            Err(reason) => self.wait_for_space(reason).await,
        }
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        let index = self.store.commit_index();
        let term = self.store.term_at(index);
        Ok(term.filter(|_| index > 0).map(|term| log_id(term, index)))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Arc<Entry>> = entries
            .into_iter()
            .map(|entry| Arc::new(from_raft(entry)))
            .collect();
        let mut done: ovsdb_file::WriteCallback = Box::new(move |result| {
            callback.io_completed(result.map_err(io::Error::other));
        });
        loop {
            match self.store.append(&entries, done) {
                Ok(()) => return Ok(()),
                Err(rejected) => {
                    done = rejected.done;
                    self.activity.lock().is_queue_full = true;
                    let waited = self.wait_for_space(rejected.reason).await;
                    self.activity.lock().is_queue_full = false;
                    waited?;
                }
            }
        }
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let index = last.map_or(0, |last| last.index);
        match self.store.truncate_after(index) {
            Ok(()) => Ok(()),
            Err(reason) => self.wait_for_space(reason).await,
        }
    }

    async fn purge(&mut self, through: LogId) -> io::Result<()> {
        self.store.purge(through.index);
        Ok(())
    }
}
