//! Log lines about a file that fails.
//!
//! A member opens a failed file again every second. On a full disk that succeeds, and the next write fails again. All
//! these failures are one event in the log.

use std::time::{Duration, Instant};

use super::RunningMember;

/// Time without a failure after which the file counts as usable again.
const RECOVERY_TIME: Duration = Duration::from_secs(10);

impl RunningMember {
    /// Logs that the file has failed, unless it has not recovered from the last failure yet.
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

    /// Logs once that a file in use has not failed for a while.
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
