//! The items that callers and compactions submit to a log's queue.

use std::sync::Arc;

use crate::create::RecordWriter;
use crate::{LogError, LogFile, RecordBuffer};

/// Called once with the result of a batch: whether it is in the file, and durable if that was
/// requested.
pub type WriteCallback = Box<dyn FnOnce(Result<(), Arc<LogError>>) + Send>;

/// A group of records that are committed together, such as those of several transactions.
pub struct Batch {
    /// Adds the records to the buffer. Runs once, on the thread that commits. A batch without
    /// records is allowed, and serves as a barrier.
    pub encode: Box<dyn FnOnce(&mut RecordBuffer) + Send>,
    /// The approximate size of the records in bytes. Used only for the queue's size limit.
    pub size_hint: usize,
    /// Whether `done` waits for the sync under
    /// [`SyncPolicy::OnRequest`](crate::SyncPolicy::OnRequest).
    pub durable: bool,
    /// Called in the order of submission, on the log's thread or the one that uses a
    /// [`CommitPermit`](crate::CommitPermit). It must be short, and must not wait for the log.
    pub done: WriteCallback,
}

impl std::fmt::Debug for Batch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Batch")
            .field("size_hint", &self.size_hint)
            .field("durable", &self.durable)
            .finish()
    }
}

/// The reason why a batch was rejected. It contains the batch, whose `done` was not called.
#[derive(Debug)]
pub enum SubmitError {
    /// The queue is full. [`Log::on_space`](crate::Log::on_space) reports when it has space again.
    Full(Batch),
    /// An earlier batch failed, and [`Log::resume`](crate::Log::resume) has not been called since.
    Failed(Batch, Arc<LogError>),
    Closed(Batch),
}

/// An item of a log's queue, in the order of submission.
pub(crate) enum QueueItem {
    Batch(Batch),
    Compact(Compaction),
    Compacted(CompactedFile),
    /// A request to check whether the file was deleted or replaced.
    Check,
}

/// The sizes of a completed compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionStats {
    /// The old file's length in bytes.
    pub old_size: u64,
    /// The new file's length in bytes.
    pub new_size: u64,
    /// The number of bytes that were appended to the old file during the compaction, and copied to
    /// the new one.
    pub copied: u64,
}

pub(crate) type Snapshot = Box<dyn FnOnce(&mut RecordWriter) -> Result<(), LogError> + Send>;
pub(crate) type CompactionDone = Box<dyn FnOnce(Result<CompactionStats, Arc<LogError>>) + Send>;

/// A requested compaction. It is queued after the batches that its snapshot includes.
pub(crate) struct Compaction {
    pub(crate) snapshot: Snapshot,
    pub(crate) done: CompactionDone,
}

/// The file that a compaction has written. The log's thread switches to it.
pub(crate) struct CompactedFile {
    pub(crate) file: Result<(RecordWriter, Arc<dyn LogFile>), LogError>,
    /// The old file's length when the snapshot was taken.
    pub(crate) since: u64,
    pub(crate) done: CompactionDone,
}

impl QueueItem {
    /// Returns whether a caller waits for the item, so that it must not be delayed.
    pub(crate) fn is_urgent(&self) -> bool {
        match self {
            QueueItem::Batch(batch) => batch.durable,
            QueueItem::Compact(_) | QueueItem::Compacted(_) => true,
            QueueItem::Check => false,
        }
    }
}
