//! A database whose queue of transactions is never empty.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering as AtomicOrdering};

use ovsdb_server::commit_log::InMemoryLog;
use ovsdb_server::database::Database;
use ovsdb_server::job::JobCallbacks;
use ovsdb_testkit::wait::{wait_until, wait_until_async};

use crate::database::{insert, open};
use crate::jobs::job;

thread_local! {
    /// Unlike the total, this count does not grow while the submitting thread waits for a CPU.
    static REPLIES_ON_THIS_THREAD: Cell<usize> = const { Cell::new(0) };
}

/// A client that submits the next transaction as soon as it has a reply, so that the queue is never empty.
struct BusyClient {
    database: Arc<Database>,
    replies: AtomicUsize,
    max_replies: AtomicUsize,
}

impl BusyClient {
    fn submit(self: &Arc<Self>) {
        let answer = Arc::new(SubmitNext(self.clone()));
        self.database
            .submit(job(&self.database, &insert("T", 1), answer));
    }

    fn replies(&self) -> usize {
        self.replies.load(AtomicOrdering::SeqCst)
    }
}

struct SubmitNext(Arc<BusyClient>);

impl JobCallbacks for SubmitNext {
    fn done(&self, _: Vec<u8>) {
        REPLIES_ON_THIS_THREAD.set(REPLIES_ON_THIS_THREAD.get() + 1);
        let replies = self.0.replies.fetch_add(1, AtomicOrdering::SeqCst);
        if replies < self.0.max_replies.load(AtomicOrdering::SeqCst) {
            self.0.submit();
        }
    }

    fn blocked(&self, _: Option<u64>) {}

    fn canceled(&self) {}

    fn unknown(&self) {}
}

/// Submits a transaction to an idle database whose queue is refilled all the time, and returns when `submit` returns.
/// The thread that submits to an idle database also executes queued transactions, but only for one time slice.
fn submit_with_busy_client() -> Arc<BusyClient> {
    const MAX_REPLIES: usize = 200_000;
    let (database, _) = open(Box::new(InMemoryLog));
    let client = Arc::new(BusyClient {
        database,
        replies: AtomicUsize::new(0),
        max_replies: AtomicUsize::new(MAX_REPLIES),
    });
    client.submit();
    assert!(
        REPLIES_ON_THIS_THREAD.get() < MAX_REPLIES,
        "the thread has executed all transactions"
    );
    client
}

impl BusyClient {
    /// Returns whether another thread continues with the queue. If so, stops the client.
    fn is_served(&self, before: usize) -> bool {
        let is_served = self.replies() > before;
        if is_served {
            self.max_replies.store(0, AtomicOrdering::SeqCst);
        }
        is_served
    }
}

#[test]
fn busy_queue_does_not_trap_the_submitter() {
    let client = submit_with_busy_client();
    let before = REPLIES_ON_THIS_THREAD.get();
    wait_until("a thread continues with the queue", || {
        client.is_served(before)
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn submitting_task_returns_although_queue_stays_full() {
    let session = tokio::spawn(async {
        let client = submit_with_busy_client();
        let before = REPLIES_ON_THIS_THREAD.get();
        wait_until_async("another task continues with the queue", || {
            client.is_served(before)
        })
        .await;
    });
    session.await.expect("no panic");
}
