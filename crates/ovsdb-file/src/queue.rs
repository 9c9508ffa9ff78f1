//! The queue of a log, limited in bytes and in number of batches.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::ThreadId;
use std::time::Duration;

use crate::LogError;
use crate::queue_item::{Batch, QueueItem, SubmitError};
use crate::scheduler::WakeCallback;

/// After this many consecutive rounds with a single batch, the queue assumes that there is only one writer.
const LONE_WRITER_ROUNDS: u32 = 4;

/// A committer, as the queue sees it. The queue holds the committer while there is nothing to commit.
pub(crate) trait Committing {
    /// Returns how long to wait for items before running an empty round, or `None` to wait indefinitely.
    fn idle_timeout(&self) -> Option<Duration>;
}

/// A rejected item, and the failure that made the log reject it; `None` if the log is closed.
pub(crate) type Returned = (QueueItem, Option<Arc<LogError>>);

struct State<C> {
    items: VecDeque<QueueItem>,
    bytes: usize,
    failed: Option<Arc<LogError>>,
    closed: bool,
    /// The committer, while no thread is using it.
    idle_committer: Option<Box<C>>,
    /// Whether the log's thread waits for the committer to be returned.
    is_committer_wanted: bool,
    /// Whether the log's thread waits for work with a timeout, and so wakes up by itself.
    has_timeout: bool,
    /// The thread that is currently committing with a permit, if any.
    permit_thread: Option<ThreadId>,
    /// The number of consecutive rounds with only one batch.
    lone_rounds: u32,
    /// Whether the log's thread is delaying non-urgent batches to collect more of them.
    is_delaying: bool,
    waiting_for_space: Vec<Box<dyn FnOnce() + Send>>,
}

pub(crate) struct Queue<C> {
    state: Mutex<State<C>>,
    work: Condvar,
    /// Set if a scheduler runs the log in place of its thread.
    wake_scheduler: OnceLock<WakeCallback>,
    max_bytes: usize,
    max_items: usize,
    batching_delay: Duration,
}

impl<C: Committing> Queue<C> {
    /// Creates a queue with these limits. Batches that no caller waits for are committed together
    /// with those that arrive within `batching_delay`, so that not every small write wakes the
    /// log's thread.
    pub(crate) fn new(max_bytes: usize, max_items: usize, batching_delay: Duration) -> Queue<C> {
        Queue {
            state: Mutex::new(State {
                items: VecDeque::new(),
                bytes: 0,
                failed: None,
                closed: false,
                idle_committer: None,
                is_committer_wanted: false,
                has_timeout: false,
                permit_thread: None,
                lone_rounds: 0,
                is_delaying: false,
                waiting_for_space: Vec::new(),
            }),
            work: Condvar::new(),
            wake_scheduler: OnceLock::new(),
            max_bytes,
            max_items,
            batching_delay,
        }
    }

    fn state(&self) -> MutexGuard<'_, State<C>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_full(&self, state: &State<C>, more: usize) -> bool {
        // An empty queue accepts a batch of any size. Otherwise a large one could never be
        // committed.
        !state.items.is_empty()
            && (state.bytes + more > self.max_bytes || state.items.len() >= self.max_items)
    }

    pub(crate) fn submit(&self, batch: Batch) -> Result<(), SubmitError> {
        let state = self.enqueue(self.state(), batch)?;
        self.wake(state);
        Ok(())
    }

    /// Submits a batch for a caller that can commit. Returns the committer if the log is idle, its thread has no work
    /// that is due, and there seems to be no other writer.
    pub(crate) fn submit_inline(&self, batch: Batch) -> Result<Option<Box<C>>, SubmitError> {
        let mut state = self.state();
        let alone = state.items.is_empty() && state.lone_rounds >= LONE_WRITER_ROUNDS;
        state = self.enqueue(state, batch)?;
        let committer = state
            .idle_committer
            .take_if(|committer| alone && committer.idle_timeout() != Some(Duration::ZERO));
        if committer.is_none() {
            self.wake(state);
        }
        Ok(committer)
    }

    fn enqueue<'a>(
        &self,
        mut state: MutexGuard<'a, State<C>>,
        batch: Batch,
    ) -> Result<MutexGuard<'a, State<C>>, SubmitError> {
        if state.closed {
            return Err(SubmitError::Closed(batch));
        }
        if let Some(error) = &state.failed {
            return Err(SubmitError::Failed(batch, error.clone()));
        }
        if self.is_full(&state, batch.size_hint) {
            return Err(SubmitError::Full(batch));
        }
        debug_assert!(state.bytes == 0 || !state.items.is_empty());
        state.bytes += batch.size_hint;
        state.items.push_back(QueueItem::Batch(batch));
        Ok(state)
    }

    /// Adds an item, ignoring the size limits. Returns the item if the log is closed, or if it has failed and
    /// `even_if_failed` is false.
    pub(crate) fn push(&self, item: QueueItem, even_if_failed: bool) -> Result<(), Box<Returned>> {
        let mut state = self.state();
        if state.closed || (state.failed.is_some() && !even_if_failed) {
            let error = state.failed.clone().filter(|_| !state.closed);
            return Err(Box::new((item, error)));
        }
        state.items.push_back(item);
        self.wake(state);
        Ok(())
    }

    /// Queues a file check, unless one is already queued.
    pub(crate) fn push_check(&self) {
        let mut state = self.state();
        if !state.closed && !state.items.iter().any(|it| matches!(it, QueueItem::Check)) {
            state.items.push_back(QueueItem::Check);
            self.wake(state);
        }
    }

    /// Wakes the log's thread if it is waiting and the newest item cannot be left for later.
    fn wake(&self, state: MutexGuard<'_, State<C>>) {
        // Only the first item has to wake an idle thread.
        let is_first = state.items.len() == 1 && state.idle_committer.is_some();
        let is_urgent = state.items.back().is_some_and(QueueItem::is_urgent);
        let ends_delay = state.is_delaying && (is_urgent || self.is_full(&state, 0));
        drop(state);
        if is_first || ends_delay {
            self.notify();
        }
    }

    fn notify(&self) {
        match self.wake_scheduler.get() {
            Some(wake) => wake(),
            None => self.work.notify_one(),
        }
    }

    /// Hands the committer over to a scheduler, which is notified by `wake`.
    pub(crate) fn schedule(&self, committer: Box<C>, wake: WakeCallback) {
        self.state().idle_committer = Some(committer);
        // A log is started only once, so the callback is not set yet.
        let _ = self.wake_scheduler.set(wake);
    }

    /// Returns how long a scheduler may wait for work before the next round, or `None` for no
    /// limit.
    pub(crate) fn idle_timeout(&self) -> Option<Duration> {
        self.state().idle_committer.as_ref()?.idle_timeout()
    }

    /// Takes the committer and all items for one round of a scheduler, without waiting. The flag is
    /// false if the log is closed and the queue is empty. Returns `None` if another thread has the
    /// committer.
    pub(crate) fn take_scheduled(&self, into: &mut VecDeque<QueueItem>) -> Option<(Box<C>, bool)> {
        let mut state = self.state();
        let committer = state.idle_committer.take()?;
        let is_open = !(state.closed && state.items.is_empty());
        std::mem::swap(&mut state.items, into);
        self.on_emptied(state);
        Some((committer, is_open))
    }

    pub(crate) fn on_space(&self, size: usize, waker: Box<dyn FnOnce() + Send>) {
        let mut state = self.state();
        if self.is_full(&state, size) && !state.closed && state.failed.is_none() {
            state.waiting_for_space.push(waker);
        } else {
            drop(state);
            waker();
        }
    }

    /// Waits for work, at most for the committer's idle timeout, and takes all items. Meanwhile
    /// other threads can borrow the committer with a permit. The returned flag is false if the log
    /// is closed and the queue is empty.
    pub(crate) fn take(
        &self,
        mut committer: Box<C>,
        into: &mut VecDeque<QueueItem>,
    ) -> (Box<C>, bool) {
        let mut state = self.state();
        while state.items.is_empty() && !state.closed {
            let idle_timeout = committer.idle_timeout();
            state.idle_committer = Some(committer);
            state.has_timeout = idle_timeout.is_some();
            let timed_out;
            (state, timed_out) = self.wait(state, idle_timeout);
            committer = loop {
                match state.idle_committer.take() {
                    Some(committer) => break committer,
                    None => state.is_committer_wanted = true,
                }
                state = self.wait(state, None).0;
            };
            if timed_out {
                break;
            }
        }
        match state.items.len() {
            0 => {}
            1 => state.lone_rounds = state.lone_rounds.saturating_add(1),
            _ => state.lone_rounds = 0,
        }
        if !self.batching_delay.is_zero()
            && !state.closed
            && !state.items.is_empty()
            && !state.items.iter().any(QueueItem::is_urgent)
        {
            state.is_delaying = true;
            state = self.wait(state, Some(self.batching_delay)).0;
            state.is_delaying = false;
        }
        let is_open = !(state.closed && state.items.is_empty());
        std::mem::swap(&mut state.items, into);
        self.on_emptied(state);
        (committer, is_open)
    }

    /// Waits for a notification. Returns true if the timeout has passed.
    fn wait<'a>(
        &self,
        state: MutexGuard<'a, State<C>>,
        timeout: Option<Duration>,
    ) -> (MutexGuard<'a, State<C>>, bool) {
        let Some(timeout) = timeout else {
            let state = self.work.wait(state);
            return (state.unwrap_or_else(PoisonError::into_inner), false);
        };
        let waited = self.work.wait_timeout(state, timeout);
        let (state, result) = waited.unwrap_or_else(PoisonError::into_inner);
        (state, result.timed_out())
    }

    /// Takes all items for a permit. Returns false and takes none if one of them is not a
    /// batch.
    pub(crate) fn take_for_permit(&self, into: &mut VecDeque<QueueItem>) -> bool {
        let mut state = self.state();
        if !state.items.iter().all(|i| matches!(i, QueueItem::Batch(_))) {
            return false;
        }
        if state.items.len() > 1 {
            state.lone_rounds = 0;
        }
        state.permit_thread = Some(std::thread::current().id());
        std::mem::swap(&mut state.items, into);
        self.on_emptied(state);
        true
    }

    /// Puts the committer back after a permit holder or a scheduler has used it.
    pub(crate) fn give_back(&self, committer: Box<C>) {
        let mut state = self.state();
        state.permit_thread = None;
        let has_items = !state.items.is_empty();
        if has_items {
            state.lone_rounds = 0;
        }
        let is_committer_wanted = std::mem::take(&mut state.is_committer_wanted);
        // A timeout that is running ends in time for later writes too. Waking the thread for each would only cost time.
        let needs_timer = committer
            .idle_timeout()
            .is_some_and(|left| left.is_zero() || !state.has_timeout);
        let wake = is_committer_wanted || has_items || state.closed || needs_timer;
        state.idle_committer = Some(committer);
        drop(state);
        if wake {
            self.notify();
        }
    }

    pub(crate) fn is_committing_on_this_thread(&self) -> bool {
        self.state().permit_thread == Some(std::thread::current().id())
    }

    /// Resets the size of the queue after all items were taken, and calls the callbacks that wait
    /// for space.
    fn on_emptied(&self, mut state: MutexGuard<'_, State<C>>) {
        debug_assert!(
            state.items.is_empty(),
            "no item of an earlier round returns to the queue"
        );
        state.bytes = 0;
        let wakers = std::mem::take(&mut state.waiting_for_space);
        drop(state);
        wakers.into_iter().for_each(|waker| waker());
    }

    /// Rejects batches from now on, and returns the queued ones. Both happen under one lock:
    /// batches that are submitted after a `resume` must not fail with the queued ones.
    pub(crate) fn fail(&self, error: Arc<LogError>) -> VecDeque<QueueItem> {
        let mut state = self.state();
        state.failed = Some(error);
        let waiting = std::mem::take(&mut state.items);
        self.on_emptied(state);
        waiting
    }

    pub(crate) fn resume(&self) {
        self.state().failed = None;
    }

    pub(crate) fn failed(&self) -> Option<Arc<LogError>> {
        self.state().failed.clone()
    }

    pub(crate) fn close(&self) {
        self.state().closed = true;
        self.notify();
    }

    /// Returns whether a scheduler runs the log in place of its thread.
    pub(crate) fn is_scheduled(&self) -> bool {
        self.wake_scheduler.get().is_some()
    }
}
