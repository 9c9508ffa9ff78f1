//! Writes, compactions, conversions and disk failures of one database, none of which waits for another.
//!
//! The work of the server's other threads is done only when an action says so. Every order of events thus has a list of
//! actions, and repeats exactly.

use std::path::Path;
use std::sync::{Arc, mpsc};

use ovsdb::{Error, Uuid};
use ovsdb_engine::{History, Version};
use ovsdb_file::testing::{Faults, SimulatedDisk, Writeback};
use ovsdb_file::{LogScheduler, ScheduledLog, SyncPolicy, WakeCallback};
use ovsdb_fixtures::standalone::persistent_data;
use ovsdb_server::commit_log::{CommitCallback, CommitLog, Proposal};
use ovsdb_server::database::Database;
use ovsdb_server::standalone::{BadRecordPolicy, DatabaseFile, StandaloneLog, TransactionIds};
use parking_lot::Mutex;
use tokio::runtime::Runtime;

use super::resume_steps::{Action, Stop, numbered_schema};
use crate::jobs::{Callbacks, job};

const PATH: &str = "/a.db";
/// Maximum number of times that all waiting work is done at the end. An operation without an answer by then has none.
const MAX_ROUNDS: usize = 100;

type Task = Box<dyn FnOnce() + Send>;
type Answer = Arc<Mutex<Option<Result<(), Error>>>>;

/// The work that waits for an action.
#[derive(Default)]
struct Waiting {
    log: Mutex<Option<Box<dyn ScheduledLog>>>,
    snapshot: Mutex<Option<Task>>,
    conversion: Mutex<Option<Task>>,
}

impl std::fmt::Debug for Waiting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Waiting").finish_non_exhaustive()
    }
}

impl LogScheduler for Waiting {
    fn start(&self, log: Box<dyn ScheduledLog>) -> WakeCallback {
        *self.log.lock() = Some(log);
        Box::new(|| {})
    }

    fn spawn(&self, task: Task) {
        assert!(self.snapshot.lock().replace(task).is_none());
    }
}

fn run_task(slot: &Mutex<Option<Task>>) {
    let task = slot.lock().take();
    task.into_iter().for_each(|task| task());
}

/// The file's log, as it is reached by a converting thread that stalls after it has released the writer's lock.
struct StallingLog(Arc<StandaloneLog>, Arc<Waiting>);

impl CommitLog for StallingLog {
    fn propose(&self, proposal: Proposal) {
        self.0.propose(proposal);
    }

    fn resume(&self) {
        self.0.resume();
    }

    fn compact(&self, version: Version, done: CommitCallback) {
        self.0.compact(version, done);
    }

    fn convert(&self, term: u64, version: Version, done: CommitCallback) {
        let log = self.0.clone();
        let submit = Box::new(move || log.convert(term, version, done));
        assert!(self.1.conversion.lock().replace(submit).is_none());
    }

    fn history(&self) -> History {
        self.0.history()
    }
}

/// A runtime whose only blocking thread is kept busy, so that the database's tasks wait in their order.
struct PausedRuntime {
    /// Dropping it frees the thread. It is the first field, as dropping the runtime waits for that thread.
    gate: mpsc::Sender<()>,
    runtime: Runtime,
}

impl PausedRuntime {
    fn new() -> PausedRuntime {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.max_blocking_threads(1).build().unwrap();
        let gate = PausedRuntime::occupy(&runtime);
        PausedRuntime { gate, runtime }
    }

    fn occupy(runtime: &Runtime) -> mpsc::Sender<()> {
        let (gate, closed) = mpsc::channel();
        runtime.spawn_blocking(move || closed.recv());
        gate
    }

    fn run_waiting_tasks(&mut self) {
        let last = self.runtime.spawn_blocking(|| {});
        self.gate = PausedRuntime::occupy(&self.runtime);
        self.runtime.block_on(last).unwrap();
    }
}

/// The file after the actions, and whether each operation has succeeded, in the order of the actions.
pub struct Outcome {
    pub file: Vec<u8>,
    pub writes: Vec<bool>,
    pub compactions: Vec<bool>,
    pub conversions: Vec<bool>,
}

struct Overlap {
    disk: SimulatedDisk,
    waiting: Arc<Waiting>,
    runtime: PausedRuntime,
    database: Arc<Database>,
    log: Arc<StandaloneLog>,
    /// The text that each write inserts, and its reply.
    writes: Vec<(String, Arc<Callbacks>)>,
    compactions: Vec<Answer>,
    conversions: Vec<Answer>,
    /// The schema's version after the last successful conversion.
    schema_version: Arc<Mutex<String>>,
}

fn open(file: &[u8]) -> (SimulatedDisk, DatabaseFile) {
    let disk = SimulatedDisk::new(0, Writeback::InOrder);
    disk.put(Path::new(PATH), file);
    let (policy, ids) = (BadRecordPolicy::None, TransactionIds::Derived);
    let file = DatabaseFile::open_with(disk.mount(), Path::new(PATH), policy, ids);
    (disk, file.unwrap())
}

/// Adds an answer to the list, and returns the callback that sets it.
fn expect_answer(answers: &mut Vec<Answer>) -> CommitCallback {
    let answer = Answer::default();
    answers.push(answer.clone());
    Box::new(move |result| *answer.lock() = Some(result))
}

/// Returns whether each operation has succeeded, or `None` if one has no answer yet.
fn successes(answers: &[Answer]) -> Option<Vec<bool>> {
    let is_ok = |answer: &Answer| answer.lock().as_ref().map(Result::is_ok);
    answers.iter().map(is_ok).collect()
}

/// Returns whether a write was acknowledged, or `None` if it has no reply yet.
fn is_acknowledged(write: &Callbacks) -> Option<bool> {
    let is_success = |reply: &String| reply != "canceled" && !reply.contains("\"error\"");
    write.done.lock().first().map(is_success)
}

impl Overlap {
    fn start(file: &[u8], policy: SyncPolicy) -> Overlap {
        let (disk, file) = open(file);
        let (waiting, runtime) = (Arc::<Waiting>::default(), PausedRuntime::new());
        disk.set_scheduler(waiting.clone());
        let (version, log) = file.start(policy).unwrap();
        let schema_version = Arc::new(Mutex::new(version.schema().version.to_string()));
        let stalling = Box::new(StallingLog(log.clone(), waiting.clone()));
        let entered = runtime.runtime.enter();
        let database = Database::new(version, stalling, Box::new(|| {}));
        drop(entered);
        Overlap {
            disk,
            waiting,
            runtime,
            database,
            log,
            writes: Vec::new(),
            compactions: Vec::new(),
            conversions: Vec::new(),
            schema_version,
        }
    }

    fn run(&mut self, action: Action) {
        match action {
            Action::Write => {
                let (text, reply) = (Uuid::new_v4().to_string(), Arc::<Callbacks>::default());
                let operations = format!(
                    r#"{{"op":"insert","table":"t","row":{{"set":"{text}"}}}},{{"op":"commit","durable":true}}"#
                );
                self.writes.push((text, reply.clone()));
                self.database
                    .submit(job(&self.database, &operations, reply));
            }
            Action::Compact => self.database.compact(expect_answer(&mut self.compactions)),
            Action::Convert(number) => {
                let (schema, done) = (
                    numbered_schema(number),
                    expect_answer(&mut self.conversions),
                );
                let (new, current) = (schema.version.to_string(), self.schema_version.clone());
                let done = move |result: Result<(), Error>| {
                    if result.is_ok() {
                        *current.lock() = new;
                    }
                    done(result);
                };
                self.database.convert(schema, Box::new(done));
            }
            Action::SetFaults(faults) => self.disk.set_faults(faults),
            Action::SubmitConversion => run_task(&self.waiting.conversion),
            Action::WriteSnapshot => run_task(&self.waiting.snapshot),
            Action::RunLog => assert!(self.waiting.log.lock().as_ref().unwrap().step()),
            Action::RollBack => self.runtime.run_waiting_tasks(),
        }
    }

    /// Checks that the data has every acknowledged write, and no write that was refused.
    fn check_writes(&self, version: &Version) {
        let data = persistent_data(version);
        for (number, (text, reply)) in self.writes.iter().enumerate() {
            match is_acknowledged(reply) {
                Some(true) => assert!(data.contains(text), "write {number} is lost"),
                Some(false) => assert!(!data.contains(text), "refused write {number} is stored"),
                None => {}
            }
        }
    }

    fn file(&self) -> Vec<u8> {
        self.disk.read(Path::new(PATH)).unwrap()
    }

    /// Returns `None` if an operation has no answer yet.
    fn outcome(&self) -> Option<Outcome> {
        let writes = self.writes.iter().map(|(_, reply)| is_acknowledged(reply));
        Some(Outcome {
            writes: writes.collect::<Option<_>>()?,
            compactions: successes(&self.compactions)?,
            conversions: successes(&self.conversions)?,
            file: self.file(),
        })
    }

    /// Repairs the disk, and lets all operations end.
    fn finish(&mut self) -> Outcome {
        self.disk.set_faults(Faults::default());
        let round = |_| {
            Action::WORK.into_iter().for_each(|it| self.run(it));
            self.outcome()
        };
        let outcome = (0..MAX_ROUNDS).find_map(round);
        outcome.expect("an operation has no answer")
    }

    /// Checks that a server that starts on the file has the schema and the rows that this one serves.
    fn check_file(&self, file: &[u8]) {
        let (served, (_, file)) = (self.database.committed(), open(file));
        let (served, stored) = (&served.version, file.version());
        assert_eq!(served.schema().version, *self.schema_version.lock());
        assert_eq!(stored.schema().version, served.schema().version);
        self.check_writes(stored);
        assert_eq!(persistent_data(stored), persistent_data(served));
        assert_eq!(stored.id(), served.id());
    }
}

/// Serves a file for these actions, and checks what a restart finds after each of them and after `stop`.
pub fn run(file: &[u8], policy: SyncPolicy, actions: &[Action], stop: Stop) -> Outcome {
    let mut test = Overlap::start(file, policy);
    for action in actions {
        test.run(*action);
        test.check_writes(&test.database.committed().version);
        test.check_writes(open(&test.file()).1.version());
    }
    let outcome = test.finish();
    test.check_file(&outcome.file);
    test.run(Action::Write);
    assert_eq!(test.finish().writes.last(), Some(&true), "the next write");
    match stop {
        Stop::Close => test.log.close().unwrap(),
        Stop::Kill => test.disk.kill(),
        Stop::CutPower => test.disk.cut_power(),
    }
    let _ = test.log.close();
    let file = test.file();
    test.check_file(&file);
    Outcome { file, ..outcome }
}
