//! Lets simulations run logs without threads: a scheduler decides when each log does its work.

use std::fmt;
use std::time::Duration;

/// A callback that a log calls when it has work to do.
pub type WakeCallback = Box<dyn Fn() + Send + Sync>;

/// Runs logs in place of their threads. A [`FileSystem`](crate::FileSystem) provides it.
pub trait LogScheduler: fmt::Debug + Send + Sync {
    /// Accepts a new log. Returns a callback that the log calls when it has work to do.
    fn start(&self, log: Box<dyn ScheduledLog>) -> WakeCallback;

    /// Runs a task concurrently with the logs, such as writing a compacted file.
    fn spawn(&self, task: Box<dyn FnOnce() + Send>);
}

/// A log that is run by a [`LogScheduler`].
pub trait ScheduledLog: fmt::Debug + Send {
    /// Returns the time after which [`ScheduledLog::step`] must be called even if no batch was submitted, or `None` if
    /// it need not be.
    fn idle_timeout(&self) -> Option<Duration>;

    /// Commits the submitted batches, or syncs earlier writes if there are none. Returns false if the log is closed.
    fn step(&self) -> bool;
}
