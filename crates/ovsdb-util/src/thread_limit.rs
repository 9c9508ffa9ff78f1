//! Keeps the number of threads independent of the number of clients.
//!
//! A task that does [long work](crate::blocking) or waits for a lock keeps its thread, and the runtime starts another
//! one for the other tasks. Each task of a crowd could do so. Capping the runtime's pool is no remedy: a worker stalls
//! when the pool is full, and with it Raft and the listeners. So the tasks that serve clients take turns instead, and
//! wait for their turn without a thread.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use tokio::sync::{Semaphore, SemaphorePermit};

use crate::panics;

/// The maximum number of threads that a group of tasks occupies at the same time.
#[derive(Debug)]
pub struct ThreadLimit(Semaphore);

impl ThreadLimit {
    pub const fn new(threads: usize) -> ThreadLimit {
        ThreadLimit(Semaphore::const_new(threads))
    }

    pub fn raise_by(&self, threads: usize) {
        self.0.add_permits(threads);
    }

    /// Runs a task of the group. The task counts while it is polled, but not while it awaits something. It must never
    /// block its thread until another task of the group has run.
    pub async fn apply<F: Future>(&self, task: F) -> F::Output {
        let mut task = pin!(task);
        loop {
            let turn = self.turn().await;
            // A wake-up during the wait for the turn is not lost, because this poll follows it.
            let polled = poll_fn(|context| Poll::Ready(task.as_mut().poll(context))).await;
            drop(turn);
            match polled {
                Poll::Ready(output) => return output,
                Poll::Pending => next_wake_up().await,
            }
        }
    }

    /// Like [`panics::catch_blocking`], but waits for a turn. The work counts until it ends, even if its caller has left.
    pub async fn catch_blocking<T: Send + 'static>(
        &'static self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, String> {
        let turn = self.turn().await;
        let work = move || {
            let _turn = turn;
            work()
        };
        panics::catch_blocking(work).await
    }

    /// Waits for a turn, in the order of arrival. The result is never `None`, as the semaphore is never closed.
    async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        match self.0.try_acquire() {
            Ok(turn) => Some(turn),
            Err(_) => self.0.acquire().await.ok(),
        }
    }
}

/// Suspends the task until it is woken by whatever has its waker already.
async fn next_wake_up() {
    let mut is_woken = false;
    poll_fn(|_| {
        if std::mem::replace(&mut is_woken, true) {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
    .await;
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use parking_lot::RwLock;
    use tokio::sync::{mpsc, oneshot};
    use tokio::task::{JoinSet, yield_now};

    use super::*;
    use crate::blocking::run_blocking;

    #[test]
    fn crowd_that_waits_for_a_lock_leaves_the_worker_to_other_tasks() {
        static LIMIT: ThreadLimit = ThreadLimit::new(3);
        static LOCK: RwLock<()> = RwLock::new(());
        static BLOCKED: AtomicUsize = AtomicUsize::new(0);
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).build().expect("a runtime");
        let (arrive, mut arrivals) = mpsc::unbounded_channel();
        let held = LOCK.write();
        let mut crowd = JoinSet::new();
        for _ in 0..100 {
            let arrive = arrive.clone();
            let wait = async {
                BLOCKED.fetch_add(1, Ordering::SeqCst);
                run_blocking(|| drop(LOCK.read()));
                yield_now().await;
            };
            let task = async move {
                arrive.send(()).expect("the receiver waits");
                LIMIT.apply(wait).await;
            };
            crowd.spawn_on(task, runtime.handle());
        }
        (0..100).for_each(|_| arrivals.blocking_recv().expect("an arrival"));
        assert_eq!(BLOCKED.load(Ordering::SeqCst), 3);
        drop(held);
        assert_eq!(runtime.block_on(crowd.join_all()).len(), 100);
    }

    #[tokio::test]
    async fn task_that_awaits_does_not_count() {
        let limit = ThreadLimit::new(1);
        let (sender, receiver) = oneshot::channel();
        let send = async { sender.send(7) };
        let both = tokio::join!(limit.apply(receiver), limit.apply(send));
        assert_eq!(both, (Ok(7), Ok(())));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn blocking_work_counts_after_its_caller_has_left() {
        static LIMIT: ThreadLimit = ThreadLimit::new(1);
        let ((begin, begun), (end, ended)) = (oneshot::channel(), oneshot::channel::<()>());
        let work = || (begin.send(()), ended.blocking_recv());
        let caller = tokio::spawn(LIMIT.catch_blocking(work));
        begun.await.expect("the work begins");
        caller.abort();
        assert!(caller.await.is_err());
        assert_eq!(LIMIT.0.available_permits(), 0);
        drop(end);
        assert_eq!(LIMIT.catch_blocking(|| 7).await, Ok(7));
    }
}
