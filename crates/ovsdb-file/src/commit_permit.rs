//! Commits on the thread of a caller that waits for the result.
//!
//! A single writer that waits for each commit would wake the log's thread every time, and be woken
//! by it: two thread switches per commit. So a writer that finds the log idle may commit itself. If
//! there are several writers, the batches that arrive during one commit are committed together by
//! the log's thread.
//!
//! This fast path is worth the extra code. Without it, a single client with durable commits gets only 0.7 times the
//! throughput of `ovsdb-server`, which syncs on its only thread.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::committer::Committer;
use crate::queue::Queue;

/// The exclusive right to commit a log's queued batches. Dropping it without
/// [`commit`](Self::commit) leaves them to the log's thread.
#[must_use = "the log is blocked until the permit is used or dropped"]
pub struct CommitPermit {
    queue: Arc<Queue<Committer>>,
    committer: Option<Box<Committer>>,
}

impl std::fmt::Debug for CommitPermit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CommitPermit")
    }
}

impl CommitPermit {
    pub(crate) fn new(queue: Arc<Queue<Committer>>, committer: Box<Committer>) -> CommitPermit {
        CommitPermit {
            queue,
            committer: Some(committer),
        }
    }

    /// Commits the queued batches with one write, and one sync if they wait for it. Blocks, and calls
    /// the batches' `done` callbacks: the caller must not hold a lock that these acquire.
    pub fn commit(mut self) {
        let mut items = VecDeque::new();
        // Compactions are left to the log's thread.
        if let Some(committer) = &mut self.committer
            && self.queue.take_for_permit(&mut items)
        {
            committer.run_writers_round(&mut items);
        }
    }
}

impl Drop for CommitPermit {
    fn drop(&mut self) {
        if let Some(committer) = self.committer.take() {
            self.queue.give_back(committer);
        }
    }
}
