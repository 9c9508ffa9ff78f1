//! Runs a log step by step, on the threads of a [`LogScheduler`](crate::LogScheduler).

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::committer::Committer;
use crate::queue::Queue;
use crate::stall::DiskWait;
use crate::{Counters, LogError, LogScheduler, ScheduledLog, WakeCallback};

/// A log without a thread of its own.
struct UnthreadedLog {
    queue: Arc<Queue<Committer>>,
    /// Times the wait for the next step. A simulated disk cannot block in a call, so it stalls by delaying the step.
    wait: Arc<Mutex<Option<DiskWait>>>,
}

/// Hands a log over to a scheduler. Returns the callback that wakes it.
pub(crate) fn start(
    scheduler: &dyn LogScheduler,
    queue: &Arc<Queue<Committer>>,
    counters: &Counters,
) -> WakeCallback {
    let (queue, wait) = (queue.clone(), Arc::<Mutex<_>>::default());
    let (pending, waits) = (wait.clone(), counters.waits.clone());
    let wake = scheduler.start(Box::new(UnthreadedLog { queue, wait }));
    Box::new(move || {
        pending
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get_or_insert_with(|| waits.begin());
        wake();
    })
}

impl fmt::Debug for UnthreadedLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UnthreadedLog")
    }
}

impl ScheduledLog for UnthreadedLog {
    fn idle_timeout(&self) -> Option<Duration> {
        self.queue.idle_timeout()
    }

    fn step(&self) -> bool {
        *self.wait.lock().unwrap_or_else(PoisonError::into_inner) = None;
        round(&self.queue).is_none()
    }
}

/// Runs one round, as the log's thread would. Returns the result of closing the log, or `None` if it is still open.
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
