//! Decides whether a panic ends the server.
//!
//! A server that has lost one of its tasks can look alive while it serves nothing, and no supervisor would restart it.
//! So every panic is fatal, also in a library's own tasks, unless the code runs in [`contain`] or [`catch`]. The panic
//! hook of `ovsdb-daemon` asks [`is_fatal`].

use std::cell::Cell;
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use crate::blocking::spawn_blocking_work;

/// Keeps a task that panics at each start from flooding the log.
const RESTART_DELAY: Duration = Duration::from_secs(1);

thread_local! {
    static IS_CONTAINED: Cell<bool> = const { Cell::new(false) };
}

static HAS_STOPPED: AtomicBool = AtomicBool::new(false);

/// Returns whether a panic on this thread must end the process now.
pub fn is_fatal() -> bool {
    !IS_CONTAINED.get() && !HAS_STOPPED.load(Ordering::Acquire)
}

/// Records that the server has closed its files. A task that outlives its runtime panics at its next timer, which must
/// not turn a clean exit into a failure.
pub fn set_stopped() {
    HAS_STOPPED.store(true, Ordering::Release);
}

/// Sets the effect of a panic on this thread until it is dropped.
#[must_use]
pub struct PanicScope {
    was_contained: bool,
    /// A scope belongs to its thread, so a task must not hold it across an `await`.
    _not_send: PhantomData<*const ()>,
}

impl PanicScope {
    /// Makes panics fatal again, for contained code that changes state on which other clients depend.
    pub fn fatal() -> PanicScope {
        PanicScope::enter(false)
    }

    fn enter(is_contained: bool) -> PanicScope {
        PanicScope {
            was_contained: IS_CONTAINED.replace(is_contained),
            _not_send: PhantomData,
        }
    }
}

impl Drop for PanicScope {
    fn drop(&mut self) {
        IS_CONTAINED.set(self.was_contained);
    }
}

/// Does work that the databases do not depend on. Returns `None` if it has panicked.
pub fn catch<T>(work: impl FnOnce() -> T) -> Option<T> {
    let _scope = PanicScope::enter(true);
    catch_unwind(AssertUnwindSafe(work)).ok()
}

/// Wraps the future of a task so that its panic ends only that task. Tasks that it spawns are not contained.
pub fn contain<F: Future>(task: F) -> impl Future<Output = F::Output> {
    let mut task = Box::pin(task);
    std::future::poll_fn(move |context| {
        let _scope = PanicScope::enter(true);
        task.as_mut().poll(context)
    })
}

/// Runs a task that the databases do not depend on, and starts it again after each panic.
pub async fn restart_after_panic<F: Future>(mut start: impl FnMut() -> F) -> F::Output {
    loop {
        let mut task = Box::pin(start());
        let attempt = std::future::poll_fn(move |context| {
            catch(|| task.as_mut().poll(context).map(Some)).unwrap_or(Poll::Ready(None))
        });
        if let Some(output) = attempt.await {
            return output;
        }
        tokio::time::sleep(RESTART_DELAY).await;
    }
}

/// Like [`catch`], but starts the work on a blocking thread. The error is a text for the client that asked for it.
pub fn catch_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, String>> {
    let task = spawn_blocking_work(move || catch(work));
    async {
        let result = task.await.ok().flatten();
        result.ok_or_else(|| "internal error; see the server's log".to_owned())
    }
}
