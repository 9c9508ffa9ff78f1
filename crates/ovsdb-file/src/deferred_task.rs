//! A task that runs once: when a scheduler chooses to, or when its result is needed.

use std::sync::{Arc, Mutex, PoisonError};

type Task = Box<dyn FnOnce() + Send>;

/// A shared task that the first call to [`run`](Self::run) executes. Later calls do nothing.
#[derive(Clone)]
pub(crate) struct DeferredTask(Arc<Mutex<Option<Task>>>);

impl DeferredTask {
    pub(crate) fn new(task: Task) -> DeferredTask {
        DeferredTask(Arc::new(Mutex::new(Some(task))))
    }

    pub(crate) fn run(&self) {
        let task = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(task) = task {
            task();
        }
    }
}
