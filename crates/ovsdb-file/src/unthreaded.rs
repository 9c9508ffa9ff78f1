//! Runs a log step by step, on the threads of a [`LogScheduler`](crate::LogScheduler).

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::committer::Committer;
use crate::queue::Queue;
use crate::{LogError, ScheduledLog};

/// A log without a thread of its own.
pub(crate) struct UnthreadedLog(pub(crate) Arc<Queue<Committer>>);

impl fmt::Debug for UnthreadedLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UnthreadedLog")
    }
}

impl ScheduledLog for UnthreadedLog {
    fn idle_timeout(&self) -> Option<Duration> {
        self.0.idle_timeout()
    }

    fn step(&self) -> bool {
        round(&self.0).is_none()
    }
}

/// Does one round of the log's thread. Returns the result of closing the log, or `None` if it is
/// still open.
fn round(queue: &Queue<Committer>) -> Option<Result<(), LogError>> {
    let mut items = VecDeque::new();
    // The committer is missing if a callback of the current round closes the log, or if the log is
    // closed.
    let Some((mut committer, is_open)) = queue.take_scheduled(&mut items) else {
        return Some(Ok(()));
    };
    if !is_open {
        return Some(committer.finish());
    }
    committer.run_round(&mut items);
    queue.give_back(committer);
    None
}

/// Does all remaining work of a log that was closed.
pub(crate) fn finish(queue: &Queue<Committer>) -> Result<(), LogError> {
    loop {
        if let Some(result) = round(queue) {
            return result;
        }
    }
}
