//! Statistics of a log.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use ovsdb_util::counters::{Counter, Histogram};

use crate::LogError;

/// The statistics of a file. They can outlive the log and be passed to the next one that opens the
/// file.
#[derive(Debug, Default)]
pub struct Counters {
    /// Number of bytes that were appended.
    pub appended: Counter,
    /// Durations of the syncs of appended records.
    pub syncs: Histogram,
    /// Number of failed writes, syncs and repairs.
    pub failures: Counter,
    /// Durations of the successful replacements of the file: compactions, conversions, snapshots.
    pub rewritings: Histogram,
    /// Number of failed replacements, after which the old file stayed in use.
    pub failed_rewritings: Counter,
    rewriting_failure: Mutex<Option<String>>,
}

impl Counters {
    /// Returns why the last replacement of the file has failed, or `None` if it has succeeded or there was none.
    pub fn rewriting_failure(&self) -> Option<String> {
        self.lock_rewriting_failure().clone()
    }

    fn lock_rewriting_failure(&self) -> MutexGuard<'_, Option<String>> {
        let locked = self.rewriting_failure.lock();
        locked.unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a sync and counts its duration if it succeeds.
    pub(crate) fn sync(&self, sync: impl FnOnce() -> std::io::Result<()>) -> std::io::Result<()> {
        let began = Instant::now();
        let result = sync();
        if result.is_ok() {
            self.syncs.observe(began.elapsed());
        }
        result
    }

    /// Counts a replacement of the file that began at `began`.
    pub(crate) fn count_rewriting<T>(
        &self,
        began: Instant,
        result: &Result<T, impl AsRef<LogError>>,
    ) {
        match result {
            Ok(_) => {
                self.rewritings.observe(began.elapsed());
                *self.lock_rewriting_failure() = None;
            }
            // A cancelled replacement is not a failure.
            Err(error) if matches!(error.as_ref(), LogError::CompactionCancelled { .. }) => {}
            Err(error) => {
                self.failed_rewritings.increment();
                *self.lock_rewriting_failure() = Some(error.as_ref().to_string());
            }
        }
    }
}
