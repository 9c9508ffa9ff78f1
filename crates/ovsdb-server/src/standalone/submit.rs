//! Submits proposals to the file's log for as long as it accepts them.

use std::sync::Arc;

use ovsdb_file::{Batch, CommitPermit, LogError, SubmitError};

use super::record::io_error;
use super::standalone_log::StandaloneLog;
use super::state::{CallerKind, LogTask, Replacing, State, Write};

impl StandaloneLog {
    /// Submits tasks until the log accepts no more. Returns a permit if the calling thread has to commit them.
    pub(super) fn submit_all(
        self: &Arc<Self>,
        caller: CallerKind,
        state: &mut State,
    ) -> Option<CommitPermit> {
        let mut permit = None;
        if state.overflow.is_empty() || state.no_space || state.is_converting() {
            return permit;
        }
        if state.log_failed {
            if state.in_log > 0 {
                // Some batches are still unreported. The last report calls this function again.
                return permit;
            }
            self.log.resume();
            state.log_failed = false;
        }
        while let Some(item) = state.overflow.pop_front() {
            let rejected = match item {
                LogTask::Write(write) => self.submit_write(caller, state, write, &mut permit),
                LogTask::Compact(..) | LogTask::Convert(..) => self.begin_replacing(state, item),
            };
            if let Some(item) = rejected {
                state.overflow.push_front(item);
                break;
            }
            if state.is_converting() {
                break;
            }
        }
        permit
    }

    /// Submits a write. Returns it if the log does not accept it yet.
    fn submit_write(
        self: &Arc<Self>,
        caller: CallerKind,
        state: &mut State,
        write: Write,
        permit: &mut Option<CommitPermit>,
    ) -> Option<LogTask> {
        debug_assert!(
            !state.is_converting(),
            "a record of the new schema is not for the old file"
        );
        let (number, size) = (write.number, write.size);
        let (itself, record) = (self.clone(), write.record.clone());
        let batch = Batch {
            encode: Box::new(move |buffer| record.encode(buffer)),
            size_hint: size,
            durable: write.durable,
            done: Box::new(move |result| {
                let end = itself.log.status().size;
                itself.change(|state| state.reported(number, size, result, end));
            }),
        };
        let submitted = match caller {
            CallerKind::CanDoIo => self.log.submit_inline(batch),
            CallerKind::Any => self.log.try_submit(batch).map(|()| None),
        };
        match submitted {
            Ok(own_permit) => {
                state.in_log += 1;
                if own_permit.is_some() {
                    *permit = own_permit;
                }
                None
            }
            Err(SubmitError::Full(_)) => {
                state.no_space = true;
                state.space_wanted = Some(size);
                Some(LogTask::Write(write))
            }
            Err(SubmitError::Failed(..)) => {
                state.log_failed = true;
                Some(LogTask::Write(write))
            }
            Err(SubmitError::Closed(_)) => {
                state.fail(number, io_error(&self.closed()));
                None
            }
        }
    }

    /// Starts a compaction or a conversion. Returns it if the log does not accept it yet.
    fn begin_replacing(self: &Arc<Self>, state: &mut State, item: LogTask) -> Option<LogTask> {
        let (snapshot, comment, replacing) = match item {
            LogTask::Convert(..) if state.replacing.is_some() => return Some(item),
            LogTask::Convert(snapshot, number) => {
                let schema = snapshot.version.schema().clone();
                let replacing = Replacing::Conversion(number, schema);
                (snapshot, "converted to another schema", replacing)
            }
            LogTask::Compact(snapshot, done) => {
                (snapshot, "compacted", Replacing::Compaction(done))
            }
            LogTask::Write(_) => return Some(item),
        };
        if state.replacing.is_some() {
            if let Replacing::Compaction(done) = replacing {
                let file = self.log.path().to_path_buf();
                let error = io_error(&LogError::CompactionRunning { file });
                state.unordered.push((done, Err(error)));
            }
            return None;
        }
        let (itself, to_write) = (self.clone(), snapshot.clone());
        let begun = self.log.begin_compaction(
            move |writer| to_write.write(writer, comment),
            move |result| {
                let result = result.map(|_| ()).map_err(|error| io_error(&error));
                itself.change(|state| state.replaced(result));
            },
        );
        state.replacing = Some(replacing);
        let error = begun.err()?;
        if matches!(
            *error,
            LogError::CompactionRunning { .. } | LogError::Closed { .. }
        ) {
            state.replaced(Err(io_error(&error)));
            return None;
        }
        // The log has failed. It reports the reason with the pending batches.
        state.log_failed = true;
        Some(match state.replacing.take()? {
            Replacing::Compaction(done) => LogTask::Compact(snapshot, done),
            Replacing::Conversion(number, _) => LogTask::Convert(snapshot, number),
        })
    }

    fn closed(&self) -> LogError {
        LogError::Closed {
            file: self.log.path().to_path_buf(),
        }
    }
}
