//! Support for work that is too long for an async task.
//!
//! Tasks share threads, and all tasks of a member run on the same one. While one of them is busy, the member sends no
//! heartbeats. Long work takes a thread of its own, so tasks whose number depends on the clients need a
//! [`ThreadLimit`](crate::ThreadLimit).

use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::JoinHandle;

/// Number of bytes from which work is done as blocking work. Below that, letting other tasks continue costs more time
/// than the work itself.
const MIN_BLOCKING_BYTES: usize = 128 << 10;
/// Number of bytes that take about as long to process as one row.
const BYTES_PER_ROW: usize = 64;
/// Time to wait for a lock before other tasks continue.
const LOCK_TIMEOUT: Duration = Duration::from_millis(2);
/// Time that a series of short work may take before other tasks continue.
const TIME_SLICE: Duration = Duration::from_millis(5);

/// Time since a task last let others run. When it is over, the task must call `yield_now` or continue in
/// [`run_blocking`].
#[derive(Debug, Clone, Copy)]
pub struct TimeSlice(Instant);

impl TimeSlice {
    pub fn begin() -> TimeSlice {
        TimeSlice(Instant::now())
    }

    /// Returns whether other tasks should run before this one continues.
    pub fn is_over(self) -> bool {
        self.0.elapsed() >= TIME_SLICE
    }
}

/// Does work on `bytes` bytes. If that is long, other tasks continue meanwhile.
pub fn block_if_large<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    if bytes >= MIN_BLOCKING_BYTES {
        compute(work)
    } else {
        work()
    }
}

/// Returns whether work on `rows` rows is long.
pub fn are_many_rows(rows: usize) -> bool {
    rows >= MIN_BLOCKING_BYTES / BYTES_PER_ROW
}

/// Does work on `rows` rows. If that is long, other tasks continue meanwhile.
pub fn block_if_many_rows<T>(rows: usize, work: impl FnOnce() -> T) -> T {
    if are_many_rows(rows) {
        compute(work)
    } else {
        work()
    }
}

/// Does work that keeps a CPU busy, while other tasks continue.
fn compute<T>(work: impl FnOnce() -> T) -> T {
    run_blocking(|| {
        // tokio has just woken a thread to replace this one. If all CPUs are busy, the work may end before that thread
        // runs. The next work would then find no idle thread and start another one, dozens of times in a time slice.
        std::thread::yield_now();
        work()
    })
}

/// Locks a mutex that other threads may hold during long work.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    let guard = mutex.try_lock_for(LOCK_TIMEOUT);
    guard.unwrap_or_else(|| run_blocking(|| mutex.lock()))
}

/// Does work while other tasks continue, if the runtime has several threads.
pub fn run_blocking<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Spawns long work on a blocking thread. On a single-threaded runtime, it becomes a normal task, because tests that
/// simulate time have no other threads.
pub fn spawn_blocking_work<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::CurrentThread => tokio::spawn(async move { work() }),
        _ => tokio::task::spawn_blocking(work),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::sync::oneshot;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn long_work_does_not_delay_other_tasks() {
        let (go, wait) = std::sync::mpsc::channel();
        let (done, other) = oneshot::channel();
        let working = tokio::spawn(async move {
            block_if_many_rows(MIN_BLOCKING_BYTES / BYTES_PER_ROW, || {
                wait.recv_timeout(Duration::from_secs(30))
            })
            .expect("the other task runs");
            let _ = done.send(());
        });
        tokio::spawn(async move { go.send(()) })
            .await
            .expect("no panic")
            .expect("the receiver waits");
        other.await.expect("it has ended");
        working.await.expect("no panic");
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn waiting_for_lock_does_not_delay_other_tasks() {
        let mutex = std::sync::Arc::new(Mutex::new(1));
        let (go, wait) = std::sync::mpsc::channel();
        let (has, locked) = std::sync::mpsc::channel();
        let other = mutex.clone();
        let holder = std::thread::spawn(move || {
            let mut number = other.lock();
            let _ = has.send(());
            *number = 2;
            wait.recv_timeout(Duration::from_secs(30))
        });
        locked.recv().expect("locked");
        let waiting = tokio::spawn(async move { *lock(&mutex) });
        let going = tokio::spawn(async move { go.send(()) });
        assert_eq!(waiting.await.expect("no panic"), 2);
        assert!(going.await.expect("no panic").is_ok());
        holder
            .join()
            .expect("no panic")
            .expect("the sender has sent");
    }

    #[tokio::test]
    async fn work_runs_directly_on_single_threaded_runtime() {
        assert_eq!(block_if_large(MIN_BLOCKING_BYTES, || 7), 7);
    }
}
