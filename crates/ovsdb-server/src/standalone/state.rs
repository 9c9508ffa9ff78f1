//! The state of a standalone log, which both the writer and the file's log update.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use ovsdb::{Error, Schema};
use ovsdb_engine::History;
use ovsdb_file::LogError;

use super::completion_queue::CompletionQueue;
use super::disk_health::DiskHealth;
use super::record::{TransactionRecord, io_error};
use super::snapshot::Snapshot;
use crate::commit_log::CommitCallback;

/// The kind of the calling thread.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CallerKind {
    /// The thread must not block.
    Any,
    /// The thread can commit, after it has released all locks.
    CanDoIo,
}

pub(super) enum LogTask {
    Write(Write),
    /// Rewrites the file with the same schema. It is not in the completion queue, as no proposal depends on it.
    Compact(Snapshot, CommitCallback),
    /// Rewrites the file with converted data. The number identifies its entry in the completion queue.
    Convert(Snapshot, u64),
}

pub(super) struct Write {
    /// Number in the completion queue.
    pub(super) number: u64,
    pub(super) record: Arc<TransactionRecord>,
    pub(super) size: usize,
    pub(super) durable: bool,
}

/// A compaction or conversion in progress.
pub(super) enum Replacing {
    Compaction(CommitCallback),
    Conversion(u64, Arc<Schema>),
}

/// The state that the mutex of a standalone log protects.
pub(super) struct State {
    pub(super) completions: CompletionQueue,
    /// Whether a thread is calling callbacks. Other threads leave their outcomes to it.
    pub(super) is_calling_back: bool,
    /// Callbacks that are called without regard to the order of proposals.
    pub(super) unordered: Vec<(CommitCallback, Result<(), Error>)>,
    /// Tasks that the file's log has not accepted yet. Their number is limited, as each session may only have a
    /// limited number of requests in flight.
    pub(super) overflow: VecDeque<LogTask>,
    /// Whether the log's queue is full. Nothing is submitted until the log reports free space.
    pub(super) no_space: bool,
    /// Space to wait for, in bytes. `None` if no wait has to be started.
    pub(super) space_wanted: Option<usize>,
    /// Number of batches that the log has accepted but not yet reported.
    pub(super) in_log: usize,
    /// Whether the log has failed. It can be resumed when it has reported all batches.
    pub(super) log_failed: bool,
    /// Error for all proposals until the writer has returned to the last committed version.
    pub(super) failed: Option<Error>,
    pub(super) replacing: Option<Replacing>,
    /// Schema for new proposals: that of the file, or that of a conversion in progress.
    pub(super) schema: Arc<Schema>,
    pub(super) schema_in_file: Arc<Schema>,
    /// The most recent proposals with IDs, for use in a compaction. Unlike the database's history, it includes
    /// proposals in flight.
    pub(super) history: History,
    pub(super) disk: DiskHealth,
}

impl State {
    pub(super) fn new(schema: Arc<Schema>, history: History, file: PathBuf) -> State {
        State {
            completions: CompletionQueue::default(),
            is_calling_back: false,
            unordered: Vec::new(),
            overflow: VecDeque::new(),
            no_space: false,
            space_wanted: None,
            in_log: 0,
            log_failed: false,
            failed: None,
            replacing: None,
            schema: schema.clone(),
            schema_in_file: schema,
            history,
            disk: DiskHealth::new(file),
        }
    }

    pub(super) fn is_converting(&self) -> bool {
        matches!(self.replacing, Some(Replacing::Conversion(..)))
    }

    /// Returns whether no write is in flight. Tasks that wait for a rewrite of the file do not count, as that
    /// may never end if the disk fails.
    pub(super) fn is_idle(&self) -> bool {
        self.in_log == 0 && (self.overflow.is_empty() || self.replacing.is_some())
    }

    /// Handles the result of a write of about `size` bytes. `end` is the size of the file after it.
    pub(super) fn reported(
        &mut self,
        number: u64,
        size: usize,
        result: Result<(), Arc<LogError>>,
        end: u64,
    ) {
        self.in_log -= 1;
        match result {
            Ok(()) => {
                self.disk.write_succeeded(end);
                self.completions.settle(number, Ok(()));
            }
            Err(error) => {
                self.disk.failed(&error, end, size);
                self.fail(number, io_error(&error));
                self.log_failed = true;
            }
        }
    }

    /// Handles the result of a compaction or conversion.
    pub(super) fn replaced(&mut self, result: Result<(), Error>) {
        if result.is_ok() {
            // The disk has accepted a complete file.
            self.disk.recovered();
        }
        match self.replacing.take() {
            None => {}
            Some(Replacing::Compaction(done)) => self.unordered.push((done, result)),
            Some(Replacing::Conversion(number, schema)) => match result {
                Ok(()) => {
                    self.schema_in_file = schema;
                    self.completions.settle(number, Ok(()));
                }
                Err(error) => self.conversion_failed(number, error),
            },
        }
    }

    /// Handles a failed conversion, which changes nothing. If no proposal followed it, the writer need not
    /// return to the last committed version.
    fn conversion_failed(&mut self, number: u64, error: Error) {
        if self.completions.settle(number, Err(error.clone())) {
            self.drop_tasks(&error);
            if self.completions.fail_after(number, &error) {
                self.failed = Some(error);
            }
        }
    }

    /// Fails a write and all later proposals.
    pub(super) fn fail(&mut self, number: u64, error: Error) {
        if self.completions.settle(number, Err(error.clone())) {
            self.completions.fail_after(number, &error);
            self.drop_tasks(&error);
            self.failed = Some(error);
        }
    }

    /// Drops all waiting tasks, as they depend on a failed one. Only compactions need their callback here: the others
    /// have their outcome in the completion queue.
    fn drop_tasks(&mut self, error: &Error) {
        for item in self.overflow.drain(..) {
            if let LogTask::Compact(_, done) = item {
                self.unordered.push((done, Err(error.clone())));
            }
        }
        self.schema = self.schema_in_file.clone();
    }
}
