//! Commits all batches of a round with one write and one sync.
//!
//! A round consists of everything that was queued during the previous round, so the slower the disk, the more batches
//! share a sync.
//!
//! # Why sharing a sync is safe
//!
//! A sync covers what was written before it began. A round first writes all its batches, then syncs, and then calls
//! their callbacks. A batch that arrives meanwhile stays in the queue, so no callback relies on a sync that began
//! before its write. Unless the policy is [`SyncPolicy::Always`], the batches before the first durable one are
//! acknowledged after the write. Those after it wait for the sync even if they do not need it, which keeps the
//! callbacks in order.
//!
//! # Failures
//!
//! A batch may build on any earlier one, so the file must never have a batch without those before it. When a write or a
//! sync fails, the file is truncated to the last acknowledged batch. The rest of the round fails, and so does
//! everything in the queue. The queue then rejects new batches until the caller has returned to its last good state and
//! resumes it.
//!
//! If the truncation fails too, a crash can leave records whose callbacks reported an error. They are still in order,
//! and nothing is appended after them before the repair has succeeded.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use ovsdb_util::panics;
use tracing::Span;

use crate::compact::{self, Compactor, UnsyncedRename};
use crate::queue::{Committing, Queue};
use crate::queue_item::{CompactedFile, QueueItem};
use crate::{Appender, Batch, LogError, RecordBuffer, SyncPolicy};

/// The longest time between a write and the start of its sync. Later writes wait for that sync, so it should be rare.
const MAX_SYNC_DELAY: Duration = Duration::from_secs(1);
/// The number of unsynced bytes at which a sync starts. The appender keeps these bytes in memory.
const MAX_UNSYNCED_BYTES: u64 = 1 << 20;
/// The interval between attempts to repair the file after a failure.
const REPAIR_INTERVAL: Duration = Duration::from_secs(1);

/// A log's sizes and record count, which other threads can read without the committer.
#[derive(Default)]
pub(crate) struct LogStats {
    pub(crate) size: AtomicU64,
    pub(crate) base: AtomicU64,
    pub(crate) records: AtomicU64,
}

impl LogStats {
    fn publish(&self, appender: &Appender) {
        self.size.store(appender.len(), Ordering::Release);
        self.base.store(appender.base(), Ordering::Release);
        self.records.store(appender.records(), Ordering::Release);
    }
}

/// The writing side of a log. Only the thread that owns it writes to the file.
pub(crate) struct Committer {
    appender: Appender,
    buffer: RecordBuffer,
    policy: SyncPolicy,
    queue: Arc<Queue<Committer>>,
    stats: Arc<LogStats>,
    compacting: Arc<AtomicBool>,
    /// The time of the oldest write that still needs a background sync, or of the last failed attempt. `None` if there
    /// is no such write.
    unsynced_since: Option<Instant>,
    /// Whether the last background sync failed. It is retried every second, but logged only once.
    is_sync_failing: bool,
    /// The items that were queued when a round failed. They fail after the items of that round.
    queued_at_failure: VecDeque<QueueItem>,
    compactor: Option<Compactor>,
    /// A compaction that is complete except for the sync of the directory.
    unsynced_rename: Option<UnsyncedRename>,
}

impl Committing for Committer {
    fn idle_timeout(&self) -> Option<Duration> {
        let repair = self.appender.needs_repair().then_some(REPAIR_INTERVAL);
        self.time_until_sync().or(repair)
    }
}

impl Committer {
    pub(crate) fn new(
        appender: Appender,
        policy: SyncPolicy,
        queue: Arc<Queue<Committer>>,
        stats: Arc<LogStats>,
        compacting: Arc<AtomicBool>,
    ) -> Box<Committer> {
        let committer = Committer {
            buffer: RecordBuffer::new(appender.magic()),
            appender,
            policy,
            queue,
            stats,
            compacting,
            unsynced_since: None,
            is_sync_failing: false,
            queued_at_failure: VecDeque::new(),
            compactor: None,
            unsynced_rename: None,
        };
        committer.publish();
        Box::new(committer)
    }

    /// Runs a round: commits the items, and syncs earlier writes if that is due or there are no items.
    pub(crate) fn run_round(&mut self, items: &mut VecDeque<QueueItem>) {
        let is_idle = items.is_empty();
        self.commit_items(items);
        if is_idle || self.time_until_sync() == Some(Duration::ZERO) {
            self.sync_in_background();
        }
        self.end_round();
    }

    /// Runs a round on a writer's thread. A background sync is left to the log's thread, so that the writer can go on.
    pub(crate) fn run_writers_round(&mut self, items: &mut VecDeque<QueueItem>) {
        self.commit_items(items);
        self.end_round();
    }

    fn end_round(&mut self) {
        debug_assert!(
            self.queued_at_failure.is_empty(),
            "a failure is reported within its round"
        );
        self.publish();
        if !self.appender.needs_repair()
            && let Some(unsynced_rename) = self.unsynced_rename.take()
        {
            unsynced_rename.report(Ok(()), &self.compacting);
        }
    }

    /// Syncs the file and cancels a compaction in progress. Blocks until its thread has ended.
    pub(crate) fn finish(&mut self) -> Result<(), LogError> {
        // The compaction thread removes its temporary file, so it must exit before the lock is released.
        if let Some(compactor) = self.compactor.take() {
            compactor.join();
        }
        let placed = self.appender.check_placement();
        let synced = self.appender.sync();
        if let Some(unsynced_rename) = self.unsynced_rename.take() {
            let result = self.appender.repair();
            unsynced_rename.report(result, &self.compacting);
        }
        synced.and(placed)
    }

    /// Returns the tracing span for messages about the file. It is the same for every thread that commits.
    pub(crate) fn span(&self) -> &Span {
        self.appender.span()
    }

    fn publish(&self) {
        self.stats.publish(&self.appender);
    }

    /// Returns the time until the next background sync, or `None` if no write needs one.
    fn time_until_sync(&self) -> Option<Duration> {
        let left = MAX_SYNC_DELAY.saturating_sub(self.unsynced_since?.elapsed());
        // After a failure, nothing is appended before a sync has succeeded, so there is no hurry.
        let is_too_much = self.appender.len() - self.appender.synced() >= MAX_UNSYNCED_BYTES
            && !self.appender.needs_repair();
        Some(if is_too_much { Duration::ZERO } else { left })
    }

    /// Syncs writes that are already acknowledged. A failure is only logged: the bytes are kept in
    /// memory, and written again before the next append.
    fn sync_in_background(&mut self) {
        match self.appender.sync() {
            Ok(()) => {
                self.unsynced_since = None;
                if std::mem::take(&mut self.is_sync_failing) {
                    let path = self.appender.path().display();
                    tracing::info!(parent: self.span(), "{path}: sync succeeded again");
                }
            }
            Err(error) => {
                self.unsynced_since = self.unsynced_since.map(|_| Instant::now());
                if !std::mem::replace(&mut self.is_sync_failing, true) {
                    tracing::warn!(parent: self.span(), "{error}; retrying every second");
                }
            }
        }
    }

    fn commit_items(&mut self, items: &mut VecDeque<QueueItem>) {
        let mut batches = Vec::with_capacity(items.len());
        while let Some(item) = items.pop_front() {
            match item {
                QueueItem::Batch(batch) => batches.push(batch),
                QueueItem::Check => self.check_placement(),
                // `Compact` and `Compacted` are barriers: earlier batches are committed first.
                QueueItem::Compact(compaction) => match self.commit(std::mem::take(&mut batches)) {
                    Ok(()) => {
                        self.check_placement();
                        self.compactor = compact::start(
                            compaction,
                            &self.appender,
                            &self.queue,
                            &self.compacting,
                        );
                    }
                    Err(error) => {
                        self.fail_item(QueueItem::Compact(compaction), &error);
                        return self.fail_all(items, error);
                    }
                },
                QueueItem::Compacted(compacted) => {
                    let committed = self.commit(std::mem::take(&mut batches));
                    self.publish();
                    self.complete(compacted);
                    if let Err(error) = committed {
                        return self.fail_all(items, error);
                    }
                }
            }
        }
        if let Err(error) = self.commit(batches) {
            self.fail_all(items, error);
        }
    }

    /// Writes, syncs and acknowledges batches. On an error, their callbacks have been called and
    /// the queue rejects new batches.
    fn commit(&mut self, batches: Vec<Batch>) -> Result<(), Arc<LogError>> {
        if batches.is_empty() {
            return Ok(());
        }
        debug_assert!(
            self.buffer.is_empty(),
            "no record of an earlier round is written again"
        );
        let start = self.appender.len();
        let mut waiting = VecDeque::with_capacity(batches.len());
        let mut panicked = false;
        self.buffer.follows_sync = self.appender.synced() == start;
        // Under `DurableOnly`, nobody relies on unsynced records, so they may be dropped after a power cut.
        self.buffer.is_acknowledged_early = self.policy == SyncPolicy::OnRequest;
        for Batch {
            encode,
            durable,
            done,
            ..
        } in batches
        {
            self.buffer.is_acknowledged_early &= !durable;
            panicked = panicked || panics::catch(|| encode(&mut self.buffer)).is_none();
            waiting.push_back((start + self.buffer.len() as u64, durable, done));
        }
        let written = if panicked {
            Err(LogError::Encoder {
                file: self.appender.path().to_path_buf(),
            })
        } else if self.buffer.is_empty() {
            Ok(())
        } else {
            self.appender.append(&self.buffer)
        };
        self.buffer.clear();
        let outcome = written.and_then(|()| {
            let mut acknowledged = start;
            if self.policy != SyncPolicy::Always {
                // The callbacks may read the file's size.
                self.publish();
                while waiting.front().is_some_and(|(_, durable, _)| !durable) {
                    if let Some((end, _, done)) = waiting.pop_front() {
                        acknowledged = end;
                        done(Ok(()));
                    }
                }
                if self.policy == SyncPolicy::OnRequest && acknowledged > start {
                    self.unsynced_since.get_or_insert_with(Instant::now);
                }
                if waiting.is_empty() {
                    return Ok(());
                }
            }
            let synced = self.appender.sync();
            match &synced {
                Ok(()) => self.unsynced_since = None,
                Err(_) => {
                    debug_assert!(
                        (self.appender.synced()..=self.appender.len()).contains(&acknowledged)
                    );
                    self.appender.roll_back(acknowledged);
                }
            }
            synced
        });
        self.publish();
        let outcome = outcome.map_err(Arc::new);
        // The queue must reject batches before the callbacks run. Otherwise it could accept one
        // that a caller submits in response to the failure.
        if let Err(error) = &outcome {
            self.queued_at_failure = self.queue.fail(error.clone());
        }
        debug_assert!(
            outcome.is_err() || waiting.is_empty() || self.appender.synced() == self.appender.len(),
            "a durable batch succeeds only after its sync"
        );
        for (_, _, done) in waiting {
            done(outcome.clone());
        }
        outcome
    }

    /// Fails the rest of a round, and then the items that were queued at the failure, in order.
    fn fail_all(&mut self, items: &mut VecDeque<QueueItem>, error: Arc<LogError>) {
        let (rest, queued_at_failure) = (
            std::mem::take(items),
            std::mem::take(&mut self.queued_at_failure),
        );
        for item in rest.into_iter().chain(queued_at_failure) {
            self.fail_item(item, &error);
        }
    }

    fn fail_item(&mut self, item: QueueItem, error: &Arc<LogError>) {
        match item {
            QueueItem::Batch(batch) => (batch.done)(Err(error.clone())),
            QueueItem::Compact(compaction) => {
                self.compacting.store(false, Ordering::Release);
                (compaction.done)(Err(error.clone()));
            }
            // The new file only has acknowledged records, so the failure does not affect it.
            QueueItem::Compacted(compacted) => self.complete(compacted),
            QueueItem::Check => self.check_placement(),
        }
    }

    fn check_placement(&mut self) {
        // A failure is logged, and is part of the log's status.
        let _ = self.appender.check_placement();
    }

    fn complete(&mut self, compacted: CompactedFile) {
        debug_assert!(self.compacting.load(Ordering::Acquire));
        debug_assert!(self.unsynced_rename.is_none(), "one compaction at a time");
        let publish = |appender: &Appender| self.stats.publish(appender);
        self.unsynced_rename =
            compact::complete(compacted, &mut self.appender, &self.compacting, publish);
    }
}
