//! Incoming connections that are not accepted yet, for example during their TLS handshake. Each has
//! its own task. Their number is limited: a new one replaces the oldest, so that slow peers do not
//! block others.

use std::collections::VecDeque;

use ovsdb_util::panics;
use tokio::runtime::Handle;
use tokio::task::{AbortHandle, JoinSet};

/// The tasks of incoming connections. Dropping it aborts them.
#[derive(Debug)]
pub struct PendingConnections<T> {
    tasks: JoinSet<Option<T>>,
    /// The tasks in the order of their start. Some may have finished already.
    by_age: VecDeque<AbortHandle>,
    limit: usize,
    /// The runtime of the tasks; `None` for the current one.
    runtime: Option<Handle>,
}

impl<T: Send + 'static> PendingConnections<T> {
    /// Creates a set of at most `limit` tasks.
    pub fn new(limit: usize) -> PendingConnections<T> {
        PendingConnections {
            tasks: JoinSet::new(),
            by_age: VecDeque::new(),
            limit,
            runtime: None,
        }
    }

    /// Runs the tasks on another runtime, as handshakes need processor time. `None` selects the
    /// current one.
    pub fn on(mut self, runtime: Option<Handle>) -> PendingConnections<T> {
        self.runtime = runtime;
        self
    }

    /// Starts the task of a connection, which returns `None` if the connection is rejected. Must be
    /// called in a runtime.
    pub fn add(&mut self, admit: impl Future<Output = Option<T>> + Send + 'static) {
        while self.by_age.len() >= self.limit.max(1) {
            // This has no effect if the task has finished.
            if let Some(oldest) = self.by_age.pop_front() {
                oldest.abort();
            }
        }
        let admit = panics::contain(admit);
        self.by_age.push_back(match &self.runtime {
            Some(runtime) => self.tasks.spawn_on(admit, runtime),
            None => self.tasks.spawn(admit),
        });
    }

    /// Returns the next accepted connection. Waits indefinitely while there is no task. This method
    /// is cancel safe.
    pub async fn next(&mut self) -> T {
        loop {
            match self.tasks.join_next().await {
                None => std::future::pending().await,
                Some(result) => {
                    self.by_age.retain(|one| !one.is_finished());
                    if let Ok(Some(one)) = result {
                        return one;
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn new_connection_replaces_the_oldest_pending_one() {
        let mut connections = PendingConnections::new(2);
        let (guard, aborted) = tokio::sync::oneshot::channel::<()>();
        connections.add(async move {
            let _guard = guard;
            std::future::pending().await
        });
        connections.add(std::future::pending());
        connections.add(async { Some(3) });
        assert_eq!(connections.next().await, 3);
        assert!(aborted.await.is_err());
        connections.add(async { None });
        connections.add(async { Some(4) });
        assert_eq!(connections.next().await, 4);
    }
}
