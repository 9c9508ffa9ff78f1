//! Implements openraft's state machine on top of the database replica.

use std::io;
use std::sync::{Arc, Weak};

use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use super::types::{
    ApplyResponse, LogId, Membership, TypeConfig, from_raft, log_id, membership_of, position_of,
};
use crate::database_snapshot::DatabaseSnapshot;
use crate::entry::{Entry, Payload, Servers, Term};
use crate::file::replay::DEFAULT_ELECTION_TIMER;
use crate::file::{Position, SnapshotMeta, Store, StoreError};
use crate::replica::Replica;
use ovsdb_util::blocking::{block_if_large, run_blocking};

pub type Snapshot = openraft::Snapshot<Term, Membership, Arc<DatabaseSnapshot>>;
type Meta = openraft::SnapshotMeta<Term, Membership>;
type StoredMembership = openraft::StoredMembership<Term, Membership>;

/// Maximum number of entries that are applied at once. It is limited because readers of the log wait meanwhile.
const MAX_BATCH_ENTRIES: usize = 256;
/// Number of applied entries after which other tasks may run.
const YIELD_AFTER_ENTRIES: usize = 64;

/// Last applied entry, and the settings of the cluster as of that entry.
#[derive(Debug, Clone)]
pub struct AppliedState {
    pub last: Position,
    /// Members as of that entry.
    pub members: Servers,
    /// Position of the entry that set the members.
    pub members_at: Position,
    /// Election timer in milliseconds, or `None` if it was never changed.
    pub election_timer: Option<u64>,
}

/// State that the state machine shares with its member.
#[derive(Debug)]
pub struct SharedState {
    progress: Mutex<AppliedState>,
    /// Notified when the applied entries contain a new term, a change of members or an election timer.
    pub settings_changed: Notify,
}

impl SharedState {
    /// Returns the state of a file that starts from a snapshot.
    pub fn new(snapshot: &SnapshotMeta) -> SharedState {
        SharedState {
            progress: Mutex::new(applied_state_of(snapshot)),
            settings_changed: Notify::new(),
        }
    }

    /// Returns the last applied entry and the settings as of it.
    pub fn progress(&self) -> AppliedState {
        self.progress.lock().clone()
    }

    /// Returns the position of the last applied entry.
    pub fn last(&self) -> Position {
        self.progress.lock().last
    }
}

fn applied_state_of(snapshot: &SnapshotMeta) -> AppliedState {
    let last = Position {
        term: snapshot.term,
        index: snapshot.index,
    };
    AppliedState {
        last,
        members: snapshot.servers.clone(),
        members_at: last,
        election_timer: snapshot.election_timer,
    }
}

/// openraft's state machine, backed by the database replica.
pub struct StateMachine {
    replica: Arc<dyn Replica>,
    store: Arc<Store>,
    shared: Arc<SharedState>,
    /// Last snapshot that was requested. Several members may need the same one.
    latest: Weak<DatabaseSnapshot>,
    /// The file's snapshot, kept only while the replica is ahead of the entries that openraft has applied. After the
    /// file was reopened, the replica may contain entries that the file lacks or has replaced.
    file_snapshot: Option<Arc<DatabaseSnapshot>>,
}

impl std::fmt::Debug for StateMachine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateMachine")
            .field("shared", &self.shared)
            .finish_non_exhaustive()
    }
}

impl StateMachine {
    /// Creates the state machine of a file whose snapshot the replica has applied. If the replica has applied later
    /// entries too, `file_snapshot` is that snapshot.
    pub fn new(
        replica: Arc<dyn Replica>,
        store: Arc<Store>,
        shared: Arc<SharedState>,
        file_snapshot: Option<Arc<DatabaseSnapshot>>,
    ) -> StateMachine {
        StateMachine {
            replica,
            store,
            shared,
            latest: Weak::new(),
            file_snapshot,
        }
    }

    fn apply_batch(&mut self, entries: &[Entry]) -> io::Result<()> {
        let Some(last) = entries.last() else {
            return Ok(());
        };
        let bytes = entries.iter().map(Entry::data_len).sum();
        let applied = block_if_large(bytes, || self.replica.apply(entries));
        applied.map_err(io::Error::other)?;
        let mut progress = self.shared.progress.lock();
        let mut settings_changed = progress.last.term != last.term;
        for entry in entries {
            assert_eq!(
                entry.index - 1,
                progress.last.index,
                "entries are applied without gaps"
            );
            // The log rejects an entry whose term falls, whether it comes from a peer or from the file.
            assert!(entry.term >= progress.last.term, "terms never fall");
            let at = Position {
                term: entry.term,
                index: entry.index,
            };
            match &entry.payload {
                Payload::Servers(servers) => {
                    progress.members.clone_from(servers);
                    progress.members_at = at;
                    settings_changed = true;
                }
                Payload::ElectionTimer(timer) => {
                    progress.election_timer = Some(*timer);
                    settings_changed = true;
                }
                Payload::Empty | Payload::Data { .. } => {}
            }
            progress.last = at;
        }
        drop(progress);
        if self.file_snapshot.is_some() && !self.replica.has_applied_after(last.index) {
            self.file_snapshot = None;
        }
        if settings_changed {
            self.shared.settings_changed.notify_one();
        }
        Ok(())
    }

    /// Returns a snapshot of the applied entries, or the one in the file while the replica is ahead of them. Returns
    /// `None` before the first entry.
    fn current_snapshot(&mut self) -> Option<Arc<DatabaseSnapshot>> {
        let progress = self.shared.progress();
        let (index, version) = self.replica.version()?;
        assert!(
            index >= progress.last.index,
            "the replica may be ahead, but never behind"
        );
        if index != progress.last.index {
            return self.file_snapshot.clone();
        }
        if let Some(latest) = self.latest.upgrade()
            && latest.meta.index == index
        {
            return Some(latest);
        }
        let meta = SnapshotMeta {
            index,
            term: progress.last.term,
            eid: version.id(),
            servers: progress.members,
            election_timer: Some(progress.election_timer.unwrap_or(DEFAULT_ELECTION_TIMER)),
        };
        let snapshot = Arc::new(DatabaseSnapshot::new(meta, version));
        self.latest = Arc::downgrade(&snapshot);
        Some(snapshot)
    }

    /// Writes a leader's snapshot to the file.
    async fn install_in_file(&self, snapshot: &Arc<DatabaseSnapshot>) -> io::Result<()> {
        loop {
            let (sender, receiver) = oneshot::channel();
            let (data, meta) = (snapshot.clone(), snapshot.meta.clone());
            let replaced = self.store.replaced();
            let installed = self.store.install(
                meta,
                Box::new(move |out| out.extend_from_slice(&data.text())),
                Box::new(move |result| {
                    // The waiting task may have been dropped.
                    let _ = sender.send(result);
                }),
            );
            match installed {
                Ok(()) => {
                    let stopped = |_| io::Error::other("the log has stopped");
                    let result = receiver.await.map_err(stopped)?;
                    return result.map(|_| ()).map_err(io::Error::other);
                }
                Err(StoreError::Busy) => replaced.await,
                Err(error) => return Err(io::Error::other(error)),
            }
        }
    }
}

fn id_of(position: Position) -> LogId {
    log_id(position.term, position.index)
}

fn meta(meta: &SnapshotMeta, members_at: Position) -> io::Result<Meta> {
    let membership = membership_of(&meta.servers).map_err(io::Error::other)?;
    Ok(Meta {
        last_log_id: Some(log_id(meta.term, meta.index)),
        last_membership: StoredMembership::new(Some(id_of(members_at)), membership),
    })
}

/// Converts a snapshot to openraft's type. OVSDB's snapshots do not record which entry set the members. If `members_at`
/// is `None`, the position of the snapshot is used.
pub fn snapshot_of(
    snapshot: Arc<DatabaseSnapshot>,
    members_at: Option<Position>,
) -> io::Result<Snapshot> {
    let own = Position {
        term: snapshot.meta.term,
        index: snapshot.meta.index,
    };
    Ok(Snapshot {
        meta: meta(&snapshot.meta, members_at.unwrap_or(own))?,
        snapshot,
    })
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = Arc<DatabaseSnapshot>;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let progress = self.shared.progress();
        let membership = membership_of(&progress.members).map_err(io::Error::other)?;
        let stored = StoredMembership::new(Some(id_of(progress.members_at)), membership);
        Ok((Some(id_of(progress.last)), stored))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut batch = Vec::new();
        let mut responders = Vec::new();
        loop {
            let next = entries.try_next().await?;
            let has_ended = next.is_none();
            if let Some((entry, responder)) = next {
                let index = entry.log_id.index;
                responders.extend(responder.map(|responder| (index, responder)));
                batch.push(from_raft(entry));
            }
            if has_ended || batch.len() >= MAX_BATCH_ENTRIES {
                self.apply_batch(&batch)?;
                let many = batch.len() >= YIELD_AFTER_ENTRIES;
                batch.clear();
                for (index, responder) in responders.drain(..) {
                    responder.send(ApplyResponse { index });
                }
                if many {
                    tokio::task::yield_now().await;
                }
            }
            if has_ended {
                return Ok(());
            }
        }
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder {
            snapshot: self.current_snapshot(),
            in_file: self.store.snapshot(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &Meta,
        snapshot: Arc<DatabaseSnapshot>,
    ) -> io::Result<()> {
        // openraft compares terms first, so a faulty peer could trigger this by a snapshot with a wrong term.
        debug_assert!(
            snapshot.meta.index > self.shared.last().index,
            "a snapshot undoes no applied entry"
        );
        let known = self.store.snapshot().map_or(0, |snapshot| snapshot.index);
        if known < snapshot.meta.index {
            self.install_in_file(&snapshot).await?;
        }
        run_blocking(|| self.replica.install(&snapshot));
        let is_ahead = self.replica.has_applied_after(snapshot.meta.index);
        self.file_snapshot = is_ahead.then(|| snapshot.clone());
        let mut progress = applied_state_of(&snapshot.meta);
        if let Some(at) = meta.last_membership.log_id() {
            progress.members_at = position_of(*at);
        }
        *self.shared.progress.lock() = progress;
        self.shared.settings_changed.notify_one();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let members_at = self.shared.progress.lock().members_at;
        let snapshot = self.current_snapshot();
        snapshot
            .map(|snapshot| snapshot_of(snapshot, Some(members_at)))
            .transpose()
    }
}

/// Builds snapshots for openraft. They have the position of the snapshot in the file, because openraft must not purge
/// entries that the file's snapshot does not include.
#[derive(Debug)]
pub struct SnapshotBuilder {
    snapshot: Option<Arc<DatabaseSnapshot>>,
    in_file: Option<SnapshotMeta>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = Arc<DatabaseSnapshot>;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let no_data = || io::Error::other("the database has no data yet");
        let snapshot = self.snapshot.clone().ok_or_else(no_data)?;
        let Some(in_file) = self.in_file.clone() else {
            return snapshot_of(snapshot, None);
        };
        let at = Position {
            term: in_file.term,
            index: in_file.index,
        };
        Ok(Snapshot {
            meta: meta(&in_file, at)?,
            snapshot,
        })
    }
}
