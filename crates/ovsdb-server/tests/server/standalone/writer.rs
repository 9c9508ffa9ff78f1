//! A writer that executes transactions, proposes them to the log of a file, and records their outcomes.
//!
//! The tests with `ovsdb-server` in `tests/system` use it, too.

use std::path::Path;
use std::sync::Arc;

use ovsdb::json::Document;
use ovsdb::{Error, Schema, Uuid};
use ovsdb_engine::record::write_contents;
use ovsdb_engine::{Commit, ExecutionContext, Outcome, Transaction, Version};
use ovsdb_file::{FileSystem, Options, SyncPolicy};
use ovsdb_server::commit_log::{CommitCallback, CommitLog, Proposal};
use ovsdb_server::standalone::{DatabaseFile, StandaloneLog};
use ovsdb_testkit::wait::wait_until;
use parking_lot::Mutex;

pub const SCHEMA: &str = r#"{"name":"d","version":"1.0.0","tables":{
    "t":{"isRoot":true,"columns":{
        "n":{"type":"integer"},
        "set":{"type":{"key":"string","min":0,"max":"unlimited"}},
        "map":{"type":{"key":"string","value":"string","min":0,"max":"unlimited"}},
        "seen":{"type":"integer","ephemeral":true},
        "refs":{"type":{"key":{"type":"uuid","refTable":"u"},"min":0,"max":"unlimited"}}}},
    "u":{"columns":{"n":{"type":"integer"}}}}}"#;

pub fn schema() -> Arc<Schema> {
    Arc::new(Schema::from_text(SCHEMA.as_bytes()).unwrap())
}

/// The outcomes of completed proposals, in the order of completion, with the proposals' numbers.
pub type Outcomes = Arc<Mutex<Vec<(u32, Result<(), Error>)>>>;

pub struct Writer {
    /// The version after the last executed transaction.
    pub head: Version,
    pub log: Arc<StandaloneLog>,
    pub outcomes: Outcomes,
    /// The version after the last successful proposal.
    pub written: Arc<Mutex<Version>>,
    next: u32,
}

impl Writer {
    pub fn create(
        disk: &(impl FileSystem + Clone + 'static),
        path: &Path,
        options: Options,
    ) -> Writer {
        let file = DatabaseFile::create_on(Arc::new(disk.clone()), path, schema()).unwrap();
        Writer::start(file, options)
    }

    pub fn start(file: DatabaseFile, options: Options) -> Writer {
        let (head, log) = file.start_with(options).unwrap();
        Writer {
            written: Arc::new(Mutex::new(head.clone())),
            head,
            log,
            outcomes: Outcomes::default(),
            next: 0,
        }
    }

    /// Executes operations and proposes their changes. Returns the proposal's number.
    pub fn propose(&mut self, operations: &str) -> u32 {
        let (proposal, number) = self.proposal(operations);
        self.log.propose(proposal);
        number
    }

    /// Does the same as [`propose`](Writer::propose), but commits on this thread if the log allows it.
    pub fn propose_inline(&mut self, operations: &str) -> u32 {
        let (proposal, number) = self.proposal(operations);
        if let Some(work) = self.log.propose_inline(proposal) {
            work();
        }
        number
    }

    /// Executes operations, and returns the proposal of their changes with its number.
    pub fn proposal(&mut self, operations: &str) -> (Proposal, u32) {
        let (version, commit, durable, comment) = execute(&self.head, operations);
        self.head = version;
        let (done, number) = self.next_callback();
        let proposal = Proposal {
            term: 0,
            lost: None,
            commit,
            comment,
            durable,
            done,
        };
        (proposal, number)
    }

    /// Returns the callback that records the outcome of the next proposal, and its number.
    pub fn next_callback(&mut self) -> (CommitCallback, u32) {
        let (outcomes, written, number) = (self.outcomes.clone(), self.written.clone(), self.next);
        let version = self.head.clone();
        self.next += 1;
        let done = move |result: Result<(), Error>| {
            if result.is_ok() {
                *written.lock() = version;
            }
            outcomes.lock().push((number, result));
        };
        (Box::new(done), number)
    }

    pub fn insert(&mut self, n: u32) -> u32 {
        self.propose(&insert(n))
    }

    pub fn insert_durable(&mut self, n: u32) -> u32 {
        self.propose(&format!(
            r#"{},{{"op":"commit","durable":true}}"#,
            insert(n)
        ))
    }

    /// Proposes a transaction without changes.
    pub fn read(&mut self) -> u32 {
        self.propose(r#"{"op":"select","table":"u","where":[]}"#)
    }

    /// Returns to the last version that was written, as a database does after a failure.
    pub fn roll_back(&mut self) {
        self.head = self.written.lock().clone();
        self.log.resume();
    }

    /// Returns the numbers of completed proposals, and whether they were successful.
    pub fn outcomes(&self) -> Vec<(u32, bool)> {
        let outcomes = self.outcomes.lock();
        outcomes
            .iter()
            .map(|(n, result)| (*n, result.is_ok()))
            .collect()
    }

    /// Waits until `count` proposals are complete, and returns all outcomes.
    pub fn wait_for(&self, count: usize) -> Vec<(u32, bool)> {
        wait_until("proposals complete", || self.outcomes.lock().len() >= count);
        self.outcomes()
    }
}

pub fn insert(n: u32) -> String {
    format!(r#"{{"op":"insert","table":"t","row":{{"n":{n}}}}}"#)
}

/// The new version, its changes, whether durability was requested, and the comment.
type Executed = (Version, Option<Arc<Commit>>, bool, Option<String>);

/// Executes operations that must succeed.
pub fn execute(head: &Version, operations: &str) -> Executed {
    let (version, changes, durable, comment, reply) = run(head, operations);
    assert!(!reply.contains("\"error\""), "{reply}");
    let commit = (!changes.is_empty()).then(|| {
        Arc::new(Commit {
            version: version.clone(),
            changes: changes.into(),
        })
    });
    (version, commit, durable, comment)
}

/// Executes operations. The last element of the result is the reply.
pub fn run(
    head: &Version,
    operations: &str,
) -> (Version, ovsdb_engine::Changes, bool, Option<String>, String) {
    let document = Document::parse(format!(r#"["d",{operations}]"#)).unwrap();
    let transaction = Transaction::parse(document.root(), head.schema(), Uuid::new_v4);
    match transaction.execute(head, &mut ExecutionContext::new(&mut Uuid::new_v4)) {
        Outcome::Done {
            version,
            changes,
            reply,
            durable,
            comment,
            ..
        } => {
            let reply = String::from_utf8(reply.finish()).unwrap();
            (version, changes, durable, comment, reply)
        }
        Outcome::Blocked { .. } => panic!("blocked: {operations}"),
    }
}

/// Returns the schema and all persistent columns as text.
pub fn persistent_data(version: &Version) -> String {
    let mut out = Vec::new();
    write_contents(&mut out, version, 0, None);
    format!(
        "{} {}",
        version.schema().to_json(),
        String::from_utf8(out).unwrap()
    )
}

/// Returns the [`persistent_data`] of a file.
pub fn data_in_file(path: &Path) -> String {
    let file = DatabaseFile::open(path).unwrap();
    assert_eq!(file.torn(), None);
    persistent_data(file.version())
}

pub fn options(sync: SyncPolicy) -> Options {
    Options {
        sync,
        ..Options::default()
    }
}

pub const POLICIES: [SyncPolicy; 2] = [SyncPolicy::Always, SyncPolicy::OnRequest];
