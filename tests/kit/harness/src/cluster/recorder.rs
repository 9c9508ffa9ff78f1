//! Records the history of a workload's clients, with timestamps from a single clock.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::check::Violation;
use super::history::{Action, Operation, Outcome};

/// The common record of all clients.
#[derive(Debug)]
pub struct Recorder {
    begun: Instant,
    open: AtomicBool,
    operations: Mutex<Vec<Operation>>,
    violations: Mutex<Vec<Violation>>,
    done: AtomicU64,
    /// A writer, and the time from which the other writers pause for it.
    priority: Mutex<Option<(String, Duration)>>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self {
            begun: Instant::now(),
            open: AtomicBool::new(true),
            operations: Mutex::default(),
            violations: Mutex::default(),
            done: AtomicU64::new(0),
            priority: Mutex::default(),
        }
    }
}

impl Recorder {
    /// Returns the time since the start of the history.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.begun.elapsed()
    }

    /// Returns whether the clients should continue.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.open.load(Ordering::Relaxed)
    }

    /// Makes the clients stop.
    pub fn close(&self) {
        self.open.store(false, Ordering::Relaxed);
    }

    /// Makes all writers but the named one pause from the given time on. `None` ends the pause.
    pub fn set_priority(&self, priority: Option<(String, Duration)>) {
        *lock(&self.priority) = priority;
    }

    /// Returns whether a writer must pause for another one.
    #[must_use]
    pub fn must_pause(&self, client: &str) -> bool {
        let priority = lock(&self.priority);
        priority
            .as_ref()
            .is_some_and(|(name, from)| name != client && self.now() >= *from)
    }

    /// Records an operation whose outcome has just become known.
    pub fn note(&self, client: &str, action: Action, sent: Duration, outcome: Outcome) {
        if outcome == Outcome::Done {
            self.done.fetch_add(1, Ordering::Relaxed);
        }
        lock(&self.operations).push(Operation {
            client: client.to_owned(),
            action,
            sent,
            known: self.now(),
            outcome,
        });
    }

    /// Records an error that a client has found.
    pub fn complain(&self, violation: Violation) {
        lock(&self.violations).push(violation);
    }

    /// Returns the number of acknowledged operations.
    #[must_use]
    pub fn done(&self) -> u64 {
        self.done.load(Ordering::Relaxed)
    }

    /// Returns all operations until now.
    #[must_use]
    pub fn operations(&self) -> Vec<Operation> {
        lock(&self.operations).clone()
    }

    /// Returns all errors that the clients have found until now.
    #[must_use]
    pub fn complaints(&self) -> Vec<Violation> {
        lock(&self.violations).clone()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
