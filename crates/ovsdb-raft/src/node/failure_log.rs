//! Logs when a member's file fails and when it recovers.
//!
//! A member reopens a failed file every second. On a full disk, reopening succeeds and the next write fails again. Such
//! a series of failures is logged as a single event.

use std::time::{Duration, Instant};

use super::RunningMember;

/// Time without a failure after which the file counts as usable again.
const RECOVERY_TIME: Duration = Duration::from_secs(10);

impl RunningMember {
    /// Logs that the file has failed. Further failures before it recovers are logged only at debug level.
    pub(super) fn log_file_failure(&self, why: &str) {
        let previous = self.report.lock().last_failure.replace(Instant::now());
        match previous {
            None => tracing::error!(
                db = self.db(),
                "entering failure mode: {why}; reopening the log every second"
            ),
            Some(_) => tracing::debug!(db = self.db(), "the log has failed again: {why}"),
        }
    }

    /// Logs the recovery, once, when the reopened file has worked for `RECOVERY_TIME`.
    pub(super) fn log_file_recovery(&self) {
        let is_over = |at: &mut Instant| at.elapsed() >= RECOVERY_TIME;
        if self.report.lock().last_failure.take_if(is_over).is_some() {
            let seconds = RECOVERY_TIME.as_secs();
            tracing::info!(
                db = self.db(),
                "leaving failure mode: no failure for {seconds} s"
            );
        }
    }
}
