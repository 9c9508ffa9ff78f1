//! A log's statistics, and the file state that it shares with other threads and with a log that reopens the file.

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ovsdb_util::counters::{Counter, Histogram};

use crate::placement::{Placement, Relocation};
use crate::stall::DiskWaits;
use crate::{LogError, STALL_TIME};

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
    /// Number of times that the file or its lock file was recreated after being deleted.
    pub restorations: Counter,
    pub(crate) waits: DiskWaits,
    placement: Mutex<Option<Placement>>,
    /// Set while the records are in no named file, and would therefore be lost at a restart.
    loss: Mutex<Option<Arc<LogError>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Counters {
    /// Returns how long the oldest pending file system call has been running, or zero if there is none.
    pub fn disk_wait(&self) -> Duration {
        self.waits.longest()
    }

    /// Returns whether a file system call has been blocked for at least `STALL_TIME`.
    pub fn is_stalled(&self) -> bool {
        self.disk_wait() >= STALL_TIME
    }

    /// Returns why the records are in no named file, or `None` if they are in one. It matters more than any other
    /// failure, as a restart would lose them.
    pub fn loss(&self) -> Option<Arc<LogError>> {
        lock(&self.loss).clone()
    }

    /// Returns an error if the file at `path` is unwritable even though no write has failed: the records are in no named
    /// file, or the disk has stalled.
    pub(crate) fn obstacle(&self, path: &Path) -> Option<Arc<LogError>> {
        let (loss, wait) = (self.loss(), self.disk_wait());
        if loss.is_some() || wait < STALL_TIME {
            return loss;
        }
        let (file, seconds) = (path.to_owned(), wait.as_secs());
        Some(Arc::new(LogError::Stalled { file, seconds }))
    }

    /// Returns an error if the records of the database at `path` are stored under a different file name.
    pub fn displacement(&self, path: &Path) -> Option<LogError> {
        let kept = lock(&self.placement).as_ref()?.name.clone();
        let file = path.to_owned();
        (kept != file).then_some(LogError::Displaced { file, kept })
    }

    pub(crate) fn placement(&self) -> Option<Placement> {
        lock(&self.placement).clone()
    }

    /// Records which file now stores the database at `path`, and logs if that file had to be renamed or copied.
    pub(crate) fn note_placement(
        &self,
        path: &Path,
        placement: Option<&Placement>,
        relocation: &Relocation,
    ) {
        // Closing the previous file can block on the disk, so it is dropped after the mutex is released.
        let _previous = std::mem::replace(&mut *lock(&self.placement), placement.cloned());
        *lock(&self.loss) = None;
        match (relocation, self.displacement(path)) {
            (Relocation::None, _) => {}
            (_, Some(displaced)) => tracing::error!("{displaced}"),
            (_, None) => {
                self.restorations.increment();
                let path = path.display();
                tracing::warn!("{path}: deleted by another program; written again with all data");
            }
        }
    }

    /// Notes that the records are in no named file. Logs the error only when that condition begins.
    pub(crate) fn note_loss(&self, placement: &Placement, error: LogError) {
        let _previous = lock(&self.placement).replace(placement.clone());
        let error = Arc::new(error);
        if lock(&self.loss).replace(error.clone()).is_none() {
            tracing::error!("{error}; writes fail meanwhile");
        }
    }

    /// Returns the error from the last attempt to replace the file, or `None` if it succeeded or there was no attempt.
    pub fn rewriting_failure(&self) -> Option<String> {
        lock(&self.rewriting_failure).clone()
    }

    /// Runs a sync, and records its duration if it succeeds.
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
                *lock(&self.rewriting_failure) = None;
            }
            // A cancelled replacement is not a failure.
            Err(error) if matches!(error.as_ref(), LogError::CompactionCancelled { .. }) => {}
            Err(error) => {
                self.failed_rewritings.increment();
                *lock(&self.rewriting_failure) = Some(error.as_ref().to_string());
            }
        }
    }
}
