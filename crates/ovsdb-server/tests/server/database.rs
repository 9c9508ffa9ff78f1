//! Transactions of a database, from submission to commit.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering as AtomicOrdering};
use std::time::Duration;

use ovsdb::{Error, Schema, Tag, Uuid};
use ovsdb_engine::Version;
use ovsdb_server::commit_log::{CommitCallback, CommitLog, ForwardTarget, InMemoryLog, Proposal};
use ovsdb_server::database::{Database, ExecutedTransaction};
use ovsdb_server::job::Job;
use ovsdb_testkit::wait::wait_until;
use parking_lot::Mutex;
use proptest::prelude::*;

use crate::jobs::{Callbacks, job};

const SCHEMA: &str = r#"{"name":"D","version":"1.0.0","tables":{
    "T":{"columns":{"n":{"type":"integer"}}},
    "U":{"columns":{"n":{"type":"integer"}}}}}"#;

/// Opens an empty database, and returns it with a counter of its commits.
pub fn open(log: Box<dyn CommitLog>) -> (Arc<Database>, Arc<AtomicUsize>) {
    let schema = Schema::from_text(SCHEMA.as_bytes()).expect("schema");
    let commits = Arc::new(AtomicUsize::new(0));
    let counter = commits.clone();
    let on_commit = Box::new(move || {
        counter.fetch_add(1, AtomicOrdering::SeqCst);
    });
    let version = Version::empty(Arc::new(schema));
    (Database::new(version, log, on_commit), commits)
}

fn submit(database: &Database, operations: &str) -> Arc<Callbacks> {
    submit_with_permissions(database, operations, false)
}

fn submit_with_permissions(
    database: &Database,
    operations: &str,
    read_only: bool,
) -> Arc<Callbacks> {
    let callbacks = Arc::new(Callbacks::default());
    database.submit(Job {
        read_only,
        ..job(database, operations, callbacks.clone())
    });
    callbacks
}

pub fn insert(table: &str, n: i64) -> String {
    format!(r#"{{"op":"insert","table":"{table}","row":{{"n":{n}}}}}"#)
}

const WAIT: &str = r#"{"op":"wait","table":"T","where":[],"columns":["n"],"until":"==","rows":[{"n":2}]},
    {"op":"insert","table":"U","row":{"n":9}}"#;

#[test]
fn transaction_is_committed_and_visible() {
    let (database, commits) = open(Box::new(InMemoryLog));
    let callbacks = submit(&database, &insert("T", 1));
    assert!(callbacks.done.lock()[0].starts_with(r#"[{"uuid":["uuid","#));
    assert_eq!(database.committed().version.row_count(), 1);
    assert_eq!(commits.load(AtomicOrdering::SeqCst), 1);
    let callbacks = submit(
        &database,
        r#"{"op":"select","table":"T","where":[],"columns":["n"]}"#,
    );
    assert_eq!(callbacks.done.lock()[0], r#"[{"rows":[{"n":1}]}]"#);
    assert_eq!(
        commits.load(AtomicOrdering::SeqCst),
        1,
        "a read commits nothing"
    );
}

#[test]
fn blocked_wait_is_retried_when_its_table_changes() {
    let (database, _) = open(Box::new(InMemoryLog));
    let waiting = submit(&database, WAIT);
    assert_eq!(waiting.blocked.load(AtomicOrdering::SeqCst), 1);
    submit(&database, &insert("U", 1));
    assert_eq!(
        waiting.blocked.load(AtomicOrdering::SeqCst),
        1,
        "a change of another table does not retry it"
    );
    submit(&database, &insert("T", 2));
    assert!(waiting.done.lock()[0].starts_with(r#"[{},{"uuid":"#));
    assert_eq!(database.committed().version.row_count(), 3);
}

#[test]
fn transaction_of_legacy_follower_unblocks_wait() {
    let (database, _) = open(Box::new(InMemoryLog));
    let waiting = submit(&database, WAIT);
    let id = Uuid::new_v4();
    let executed = ExecutedTransaction {
        prerequisite: Uuid::nil(),
        id,
        data: format!(r#"[null,{{"T":{{"{id}":{{"n":2}}}}}}]"#).into(),
    };
    database.commit_executed(executed, |_| {});
    assert_eq!(waiting.done.lock().len(), 1);
}

#[test]
fn rollback_unblocks_wait() {
    let held = HeldLog::default();
    let (database, _) = open(Box::new(held.clone()));
    submit(&database, &insert("T", 1));
    let empty = r#"{"op":"wait","table":"T","where":[],"columns":["n"],"until":"==","rows":[]}"#;
    let waiting = submit(&database, empty);
    held.complete(&Err(Error::new(Tag::IoError, "no space")));
    assert_eq!(held.commit_until_reply(&waiting), "[{}]");
}

/// Generates operations on a few values, so that they often affect the same rows.
fn operation() -> impl Strategy<Value = String> {
    (0..7, "[TU]", "==|==|!=|<", 0..3, 0..3_i64, "==|!=").prop_map(|(kind, table, function, selected, n, until)| {
        let rows = format!(r#""table":"{table}","where":[["n","{function}",{selected}]]"#);
        match kind {
            0 | 1 => insert(&table, n),
            2 => format!(r#"{{"op":"update",{rows},"row":{{"n":{n}}}}}"#),
            3 => format!(r#"{{"op":"delete",{rows}}}"#),
            4 => format!(r#"{{"op":"wait",{rows},"columns":["n"],"until":"{until}","rows":[]}}"#),
            _ => format!(r#"{{"op":"wait",{rows},"columns":["n"],"until":"{until}","rows":[{{"n":{n}}}]}}"#),
        }
    })
}

proptest! {
    #[test]
    fn no_transaction_stays_blocked_that_could_finish(
        transactions in prop::collection::vec(prop::collection::vec(operation(), 1..4), 1..30),
    ) {
        let (database, _) = open(Box::new(InMemoryLog));
        let mut all = Vec::new();
        for operations in transactions {
            all.push(submit(&database, &operations.join(",")));
            let finished = || all.iter().filter(|it| !it.done.lock().is_empty()).count();
            let before = finished();
            // This executes every blocked transaction again.
            database.become_leader(0, None);
            prop_assert_eq!(finished(), before);
        }
    }
}

/// A log whose proposals wait until the test completes them.
#[derive(Clone, Default)]
struct HeldLog {
    pending: Arc<Mutex<Vec<CommitCallback>>>,
    resumed: Arc<AtomicUsize>,
}

impl CommitLog for HeldLog {
    fn propose(&self, proposal: Proposal) {
        self.pending.lock().push(proposal.done);
    }

    fn resume(&self) {
        self.resumed.fetch_add(1, AtomicOrdering::SeqCst);
        // Lets the test's next transaction arrive while the rollback still has the writer's lock.
        std::thread::sleep(Duration::from_millis(20));
    }

    fn convert(&self, _: u64, _: Version, done: CommitCallback) {
        done(Ok(()));
    }
}

impl HeldLog {
    /// Completes all pending proposals with this result.
    fn complete(&self, result: &Result<(), Error>) {
        let pending = std::mem::take(&mut *self.pending.lock());
        pending.into_iter().for_each(|done| done(result.clone()));
    }

    /// Commits proposals until `transaction`, which another thread executes, has its reply. Returns the reply.
    fn commit_until_reply(&self, transaction: &Callbacks) -> String {
        wait_until("the transaction has a reply", || {
            self.complete(&Ok(()));
            !transaction.done.lock().is_empty()
        });
        transaction.done.lock()[0].clone()
    }
}

#[test]
fn transaction_has_no_reply_and_is_invisible_before_commit() {
    let held = HeldLog::default();
    let (database, commits) = open(Box::new(held.clone()));
    let first = submit(&database, &insert("T", 1));
    let read = submit(
        &database,
        r#"{"op":"select","table":"T","where":[],"columns":["n"]}"#,
    );
    assert!(first.done.lock().is_empty() && read.done.lock().is_empty());
    assert_eq!(database.committed().version.row_count(), 0);
    held.complete(&Ok(()));
    assert_eq!(read.done.lock()[0], r#"[{"rows":[{"n":1}]}]"#);
    assert_eq!(commits.load(AtomicOrdering::SeqCst), 1);
}

#[test]
fn failed_write_rolls_back_later_transactions() {
    let held = HeldLog::default();
    let (database, commits) = open(Box::new(held.clone()));
    let first = submit(&database, &insert("T", 1));
    let second = submit(&database, &insert("T", 2));
    held.complete(&Err(Error::new(Tag::IoError, "no space")));
    for callbacks in [first, second] {
        let text = callbacks.done.lock()[0].clone();
        assert!(
            text.ends_with(r#"{"details":"no space","error":"I/O error"}]"#),
            "{text}"
        );
    }
    wait_until("the database resumes the log", || {
        held.resumed.load(AtomicOrdering::SeqCst) > 0
    });
    let third = submit(&database, &insert("T", 3));
    assert!(held.commit_until_reply(&third).starts_with(r#"[{"uuid":"#));
    assert_eq!(database.committed().version.row_count(), 1);
    assert_eq!(commits.load(AtomicOrdering::SeqCst), 1);
    assert_eq!(
        held.resumed.load(AtomicOrdering::SeqCst),
        1,
        "once for both failures"
    );
}

/// A log that forwards transactions to a relay source. The source does not know the permissions of the clients.
#[derive(Clone, Default)]
struct ForwardingLog {
    forwarded: Arc<AtomicUsize>,
}

impl CommitLog for ForwardingLog {
    fn propose(&self, proposal: Proposal) {
        (proposal.done)(Ok(()));
    }

    fn resume(&self) {}

    fn convert(&self, _: u64, _: Version, done: CommitCallback) {
        done(Ok(()));
    }

    fn is_replicated(&self) -> bool {
        true
    }

    fn forward_target(&self) -> ForwardTarget {
        ForwardTarget::Source { reached: true }
    }

    /// Returns true, as if the local data could lag behind the source.
    fn has_forwarded_before(&self, _: &Job) -> bool {
        true
    }

    fn forward(&self, _: Job) {
        self.forwarded.fetch_add(1, AtomicOrdering::SeqCst);
    }
}

#[test]
fn permissions_are_checked_before_forwarding() {
    let source = ForwardingLog::default();
    let forwarded = || source.forwarded.load(AtomicOrdering::SeqCst);
    let (database, _) = open(Box::new(source.clone()));
    database.become_follower();
    let rejected = submit_with_permissions(&database, &insert("T", 1), true);
    assert!(rejected.done.lock()[0].contains("read only mode"));
    assert_eq!(forwarded(), 0);
    // The `wait` fails here. The source might have executed the insert after it.
    let wait = r#"{"op":"wait","table":"T","where":[],"columns":["n"],"until":"!=","rows":[],
        "timeout":0}"#;
    let rejected = submit_with_permissions(&database, &format!("{wait},{}", insert("T", 1)), true);
    assert!(rejected.done.lock()[0].contains("timed out"));
    assert_eq!(forwarded(), 0);
    submit_with_permissions(&database, &insert("T", 1), false);
    assert_eq!(forwarded(), 1);
}
