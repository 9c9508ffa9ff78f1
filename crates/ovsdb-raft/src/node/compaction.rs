//! Compacts the log file, by replacing it with one that starts with a new snapshot. Writes continue meanwhile.
//!
//! Each entry must be in the file's snapshot or in the log at all times. So the steps have this order:
//!
//! 1. The state machine provides the data as of its last applied entry. That entry is committed, so no leader will
//!    replace it. The data is an immutable version, which later entries do not change while it is written.
//! 2. The store writes the new file and puts it in place. After a failure the old file stays in use.
//! 3. Only then does openraft learn of the snapshot and purge entries from memory. A follower that lacks purged entries
//!    gets a snapshot instead.
//!
//! Memory holds all entries after the file's snapshot, and some before it. [`max_log_size`] limits both parts: an early
//! compaction bounds the entries after the snapshot, and the purge bounds those before it.
//!
//! After a failed file is reopened, the in-memory rows can be ahead of the log. They cannot be written as a snapshot,
//! because the membership and term at their index are not known yet. The state machine then returns the file's existing
//! snapshot, and the compaction does nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use ovsdb_file::{CompactionSchedule, Model};
use ovsdb_util::date::now;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::raft_instance::RaftInstance;
use super::{Node, RunningMember};
use crate::entry::Index;
use crate::file::StoreError;
use crate::file::create::write_data;
use crate::raft::LogId;

/// Minimum of [`max_log_size`], in bytes.
const MIN_LOG_SIZE: u64 = 32 << 20;
/// Time to wait for openraft to learn of a new snapshot. On a timeout, the entries stay in memory until the next
/// compaction.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns how many bytes of entries may stay in memory on each side of a snapshot of `snapshot` bytes. Entries beyond
/// the snapshot's own size would take longer to send than the snapshot. With a lower limit, compactions would write
/// more than the transactions do.
fn max_log_size(snapshot: u64) -> u64 {
    snapshot.max(MIN_LOG_SIZE)
}

/// Schedule and state of compactions. The schedule follows the rules of `ovsdb-server`, but an oversized log is
/// compacted early.
pub(super) struct CompactionState {
    schedule: Mutex<CompactionSchedule>,
    /// The origin of the schedule's clock.
    started: Instant,
    running: AtomicBool,
    /// Whether the last compaction failed. If so, there is no early compaction, and the schedule decides when to retry.
    has_failed: AtomicBool,
    /// End of the last successful compaction, or `None` if there was none.
    last: Mutex<Option<Instant>>,
}

impl CompactionState {
    pub(super) fn new() -> CompactionState {
        let started = Instant::now();
        let schedule =
            CompactionSchedule::new(Model::Clustered, started.elapsed(), fastrand::u64(..));
        CompactionState {
            schedule: Mutex::new(schedule),
            started,
            running: AtomicBool::new(false),
            has_failed: AtomicBool::new(false),
            last: Mutex::default(),
        }
    }

    fn finished(&self, succeeded: bool) {
        self.has_failed.store(!succeeded, Ordering::Relaxed);
        let mut schedule = self.schedule.lock();
        schedule.finished(self.started.elapsed(), succeeded, fastrand::u64(..));
    }
}

impl RunningMember {
    /// Starts a compaction if one is due.
    pub(super) fn compact_if_due(self: &Arc<Self>, instance: &Arc<RaftInstance>) {
        let status = instance.store.status();
        if status.compacting || self.compaction.running.load(Ordering::Relaxed) {
            return;
        }
        let due = self.compaction.schedule.lock().is_due(
            self.compaction.started.elapsed(),
            status.records,
            status.size,
            status.base,
            fastrand::u64(..),
        );
        let is_long = status.size.saturating_sub(status.base) > max_log_size(status.base)
            && !self.compaction.has_failed.load(Ordering::Relaxed);
        // Unapplied entries cannot be compacted, however large they are.
        let applied = instance.shared.last().index;
        if due
            || is_long
                && instance
                    .store
                    .snapshot()
                    .is_some_and(|own| own.index < applied)
        {
            let (member, instance) = (self.clone(), instance.clone());
            tokio::spawn(async move {
                if let Err(error) = member.compact(&instance).await {
                    tracing::warn!(db = member.db(), "compaction failed: {error}");
                }
            });
        }
    }

    /// Compacts the log, and waits until the new file is in use.
    async fn compact(&self, instance: &RaftInstance) -> Result<(), String> {
        if self.compaction.running.swap(true, Ordering::AcqRel) {
            return Err("another compaction is in progress".to_owned());
        }
        let before = instance.store.status().size;
        let result = compact(instance).await;
        if let Ok(index) = result {
            purge(instance, index).await;
        }
        self.compaction.finished(result.is_ok());
        self.compaction.running.store(false, Ordering::Release);
        if let Ok(index) = result {
            *self.compaction.last.lock() = Some(Instant::now());
            let after = instance.store.status().size;
            tracing::info!(
                db = self.db(),
                before,
                after,
                "log compacted up to index {index}"
            );
        }
        result.map(drop)
    }
}

/// Removes the entries that the file's snapshot at `index` covers from memory, except for the most recent ones.
///
/// An `ovsdb-server` acknowledges a snapshot that ends within its log, but does not install it. If the end of its log
/// conflicts with purged entries, it is sent the newest snapshot every second until one ends past its log. For that to
/// happen, it needs more uncommitted entries than the cluster has written since, and a former leader has only one
/// uncommitted transaction.
async fn purge(instance: &RaftInstance, index: Index) {
    let raft = &instance.raft;
    // The triggers fail only if openraft has stopped. There is nothing left to purge then.
    let _ = raft.trigger().snapshot().await;
    // openraft builds the snapshot on another task, and then purges by entry count. Wait for that snapshot, or the
    // purge would stop at the previous one.
    let wait = raft.wait(Some(SNAPSHOT_TIMEOUT));
    let is_known = |id: Option<LogId>| id.is_some_and(|id| id.index >= index);
    let known = wait.metrics(|metrics| is_known(metrics.snapshot), "snapshot");
    if known.await.is_err() {
        return;
    }
    let max_bytes = max_log_size(instance.store.status().base);
    let max_bytes = usize::try_from(max_bytes).unwrap_or(usize::MAX);
    let through = instance.store.start_of_last_bytes(index, max_bytes);
    let _ = raft.trigger().purge_log(through).await;
    instance.store.retire_through(through);
}

/// Replaces the file with one that starts with a new snapshot. Returns the snapshot's index.
async fn compact(instance: &RaftInstance) -> Result<u64, String> {
    let snapshot = match instance.raft.get_snapshot().await {
        Ok(Some(current)) => current.snapshot,
        Ok(None) => return Err("there is no snapshot yet".to_owned()),
        Err(error) => return Err(crate::raft::error_text(&error)),
    };
    let index = snapshot.meta.index;
    if instance
        .store
        .snapshot()
        .is_some_and(|own| own.index >= index)
    {
        // No entry was applied since the last compaction.
        return Ok(index);
    }
    let (sender, receiver) = oneshot::channel();
    let started = instance.store.compact(
        index,
        Box::new(move |out| write_data(out, &snapshot.version, now(), None)),
        Box::new(move |result| {
            let _ = sender.send(result);
        }),
    );
    match started {
        Ok(()) => {}
        Err(StoreError::Busy) => return Err("another snapshot is being written".to_owned()),
        Err(StoreError::Failed(error)) => return Err(error.to_string()),
        Err(StoreError::Full | StoreError::Closed) => return Err("the log is closed".to_owned()),
        Err(StoreError::Invalid(why)) => return Err(why),
    }
    match receiver.await {
        Ok(result) => result.map(|_| ()).map_err(|error| error.to_string())?,
        Err(_) => return Err("the log has stopped".to_owned()),
    }
    debug_assert!(
        instance
            .store
            .snapshot()
            .is_some_and(|own| own.index >= index),
        "the file has the snapshot before entries are purged"
    );
    Ok(index)
}

impl Node {
    /// Returns the time since the last compaction, or `None` if there was none since startup.
    pub fn last_compaction(&self) -> Option<Duration> {
        self.member.compaction.last.lock().map(|at| at.elapsed())
    }

    /// Returns the sizes and the state of the file, or `None` while it is not in use.
    pub fn file_status(&self) -> Option<ovsdb_file::Status> {
        Some(self.member.instance()?.store.status())
    }

    pub fn path(&self) -> &std::path::Path {
        &self.member.path
    }

    /// Compacts the log, and waits until the new file is in use.
    ///
    /// # Errors
    /// If the server has not joined its cluster yet, another compaction is in progress, or writing fails.
    pub async fn compact(&self) -> Result<(), String> {
        let Some(instance) = self.member.instance() else {
            return Err("the server has not joined its cluster yet".to_owned());
        };
        self.member.compact(&instance).await
    }
}
