//! Random transactions, compactions and conversions on a disk that fails and loses power.
//!
//! Afterwards, the file must have the data after one of the transactions, and no durable transaction may be missing.
//! If only the process is killed, no acknowledged transaction may be missing.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ovsdb::{Schema, Uuid};
use ovsdb_engine::convert::convert;
use ovsdb_file::testing::{Faults, SimulatedDisk, Writeback};
use ovsdb_file::{LogError, SyncPolicy};
use ovsdb_fixtures::standalone::{SCHEMA, Writer, execute, options, persistent_data, schema};
use ovsdb_server::commit_log::{CommitLog, Proposal};
use ovsdb_server::standalone::{DatabaseFile, OpenError};
use ovsdb_testkit::wait::wait_until;
use parking_lot::Mutex;
use proptest::array::uniform5;
use proptest::prelude::*;

#[derive(Clone, Debug)]
enum Step {
    /// Operations, the number that replaces `N` in them, and whether the commit is durable.
    Propose(&'static str, u32, bool),
    Read,
    /// Waits for all outcomes.
    Wait,
    Tick,
    Compact,
    Convert,
    Faults(Faults),
    /// Sleeps for this number of microseconds.
    Pause(u64),
    CutPower,
    Kill,
    Close,
}

const OPERATIONS: [&str; 5] = [
    r#"{"op":"insert","table":"t","row":{"n":N,"set":["set",["a","N"]]}}"#,
    r#"{"op":"insert","table":"u","row":{"n":N},"uuid-name":"u"},
       {"op":"insert","table":"t","row":{"n":N,"seen":1,"refs":["named-uuid","u"]}}"#,
    r#"{"op":"mutate","table":"t","where":[],"mutations":[["set","insert","N"]]}"#,
    r#"{"op":"update","table":"t","where":[["n",">=",5]],"row":{"n":N,"seen":N}}"#,
    r#"{"op":"delete","table":"t","where":[["n","==",N]]}"#,
];

fn step() -> impl Strategy<Value = Step> {
    let percent = prop_oneof![3 => Just(0_u8), 1 => 1..60_u8];
    let faults = (uniform5(percent), any::<bool>())
        .prop_map(|(percent, limited)| Step::Faults(Faults::new(percent, limited.then_some(3000))));
    prop_oneof![
        24 => (prop::sample::select(OPERATIONS.to_vec()), 0..10_u32, 0..4_u8)
            .prop_map(|(text, n, durable)| Step::Propose(text, n, durable == 0)),
        3 => Just(Step::Read),
        4 => Just(Step::Wait),
        2 => Just(Step::Tick),
        3 => Just(Step::Compact),
        2 => Just(Step::Convert),
        2 => faults,
        3 => Just(Step::Faults(Faults::default())),
        2 => (0..2000_u64).prop_map(Step::Pause),
        2 => Just(Step::CutPower),
        1 => Just(Step::Kill),
        1 => Just(Step::Close),
    ]
}

struct Attempt {
    /// The data after the proposal.
    data: String,
    changes: bool,
    /// Whether the proposal is synced before it is acknowledged.
    durable: bool,
}

/// A database on a simulated disk, and what its file may contain.
struct PowerCutTest {
    _dir: tempfile::TempDir,
    path: PathBuf,
    disk: SimulatedDisk,
    policy: SyncPolicy,
    writer: Writer,
    /// The proposals since the start, indexed by their numbers.
    attempts: Vec<Attempt>,
    /// The data when the file was last opened.
    initial_data: String,
    /// Number of outcomes that were checked for failures.
    checked: usize,
    schemas: [Arc<Schema>; 2],
    sync_has_failed: bool,
    /// Whether the disk writes sectors in any order.
    any_order: bool,
}

impl PowerCutTest {
    fn new(seed: u64, policy: SyncPolicy, any_order: bool) -> PowerCutTest {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let writeback = if any_order {
            Writeback::AnyOrder
        } else {
            Writeback::InOrder
        };
        let disk = SimulatedDisk::new(seed, writeback);
        let file = DatabaseFile::create_on(disk.mount(), &path, schema()).unwrap();
        let newer = SCHEMA
            .replace("1.0.0", "2.0.0")
            .replace("\"map\"", "\"plan\"");
        PowerCutTest {
            _dir: dir,
            path,
            disk,
            policy,
            initial_data: persistent_data(file.version()),
            writer: Writer::start(file, options(policy)),
            attempts: Vec::new(),
            checked: 0,
            schemas: [
                schema(),
                Arc::new(Schema::from_text(newer.as_bytes()).unwrap()),
            ],
            sync_has_failed: false,
            any_order,
        }
    }

    fn add_attempt(&mut self, number: u32, changes: bool, durable: bool) {
        assert_eq!(self.attempts.len(), number as usize);
        self.attempts.push(Attempt {
            data: persistent_data(&self.writer.head),
            changes,
            durable,
        });
    }

    fn run(&mut self, step: &Step) {
        match step {
            Step::Propose(operations, n, durable) => {
                let mut operations = operations.replace('N', &n.to_string());
                if *durable {
                    operations += r#",{"op":"commit","durable":true}"#;
                }
                let before = self.writer.head.sequence();
                let number = self.writer.propose_inline(&operations);
                // A transaction without changes guarantees nothing about earlier ones. A failed write before it can
                // still be in the file if the power is cut before the write was undone.
                let changes = self.writer.head.sequence() > before;
                self.add_attempt(
                    number,
                    changes,
                    *durable || self.policy == SyncPolicy::Always,
                );
            }
            Step::Read => {
                let number = self.writer.read();
                self.add_attempt(number, false, false);
            }
            Step::Wait => self.wait_for_outcomes(),
            Step::Tick => self.writer.log.tick(),
            Step::Compact => self
                .writer
                .log
                .compact(self.writer.head.clone(), Box::new(|_| {})),
            Step::Convert => self.convert(),
            Step::Faults(faults) => {
                self.sync_has_failed |= faults.sync > 0;
                self.disk.set_faults(*faults);
            }
            Step::Pause(micros) => std::thread::sleep(Duration::from_micros(*micros)),
            // After a failed sync, the page cache can hold data that is marked as clean but is not on the disk. Only
            // the running process knows this, so the test cuts the power instead.
            Step::Kill if !self.sync_has_failed => {
                self.disk.kill();
                self.restart(|_| true);
            }
            Step::CutPower | Step::Kill => {
                self.disk.cut_power();
                self.restart(|attempt| attempt.durable);
            }
            Step::Close => {
                self.disk.set_faults(Faults::default());
                self.wait_for_outcomes();
                self.writer.log.close().unwrap();
                self.disk.cut_power();
                let expected = persistent_data(&self.writer.written.lock());
                self.restart(|_| true);
                assert_eq!(self.initial_data, expected, "a closed file has all data");
            }
        }
    }

    fn convert(&mut self) {
        self.wait_for_outcomes();
        let other = usize::from(self.writer.head.schema().version == "1.0.0");
        let schema = self.schemas[other].clone();
        self.writer.head = convert(&self.writer.head, schema, &mut Uuid::new_v4).unwrap();
        let (done, number) = self.writer.next_callback();
        self.writer.log.convert(0, self.writer.head.clone(), done);
        self.add_attempt(number, true, true);
        // Every other time, a write follows without waiting for the conversion.
        if number.is_multiple_of(2) {
            self.run(&Step::Propose(OPERATIONS[0], number, false));
        }
        self.wait_for_outcomes();
    }

    /// Waits for all outcomes, and rolls the writer back after a failure.
    fn wait_for_outcomes(&mut self) {
        let outcomes = self.writer.wait_for(self.attempts.len());
        for (i, (number, _)) in outcomes.iter().enumerate() {
            assert_eq!(i, *number as usize, "completed in order");
        }
        if outcomes[self.checked..].iter().any(|(_, good)| !good) {
            self.writer.roll_back();
        }
        self.checked = outcomes.len();
    }

    /// Opens the file again and checks its data. `must_survive` selects among the acknowledged changes.
    fn restart(&mut self, must_survive: fn(&Attempt) -> bool) {
        self.disk.set_faults(Faults::default());
        // Fails if the old mount is invalid, but gives every proposal an outcome.
        let _ = self.writer.log.close();
        let outcomes = self.writer.wait_for(self.attempts.len());
        wait_until("the log is dropped", || {
            Arc::strong_count(&self.writer.log) == 1
        });
        let before = self.disk.read(&self.path);
        let file = match DatabaseFile::open_on(self.disk.mount(), &self.path) {
            // Later sectors were written before earlier ones, or a failed sync has written only the later ones. The
            // records after the gap were not acknowledged as durable. The program leaves it to the operator to cut the
            // file there.
            Err(OpenError::Log(LogError::Damaged { offset, .. }))
                if self.any_order || self.sync_has_failed =>
            {
                assert_eq!(self.disk.read(&self.path), before);
                let intact = usize::try_from(offset).unwrap();
                self.disk.put(&self.path, &before.unwrap()[..intact]);
                DatabaseFile::open_on(self.disk.mount(), &self.path).unwrap()
            }
            other => {
                assert_eq!(self.disk.read(&self.path), before);
                other.unwrap()
            }
        };
        self.sync_has_failed = false;
        let found = persistent_data(file.version());

        let last_kept = outcomes
            .iter()
            .zip(&self.attempts)
            .rposition(|((_, good), attempt)| *good && attempt.changes && must_survive(attempt));
        let mut candidates: Vec<&str> = Vec::new();
        match last_kept {
            Some(last) => candidates.extend(self.attempts[last..].iter().map(|a| &*a.data)),
            None => {
                candidates.push(&self.initial_data);
                candidates.extend(self.attempts.iter().map(|a| &*a.data));
            }
        }
        assert!(
            candidates.contains(&&*found),
            "{found} is none of {candidates:#?}"
        );
        self.initial_data = found;
        self.attempts.clear();
        self.checked = 0;
        self.writer = Writer::start(file, options(self.policy));
    }
}

fn config() -> ProptestConfig {
    let mut config = ProptestConfig::default();
    if std::env::var_os("PROPTEST_CASES").is_none() {
        config.cases = 200;
    }
    config
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn durable_transactions_survive_power_cuts(
        steps in prop::collection::vec(step(), 1..60),
        seed in any::<u64>(),
        always in any::<bool>(),
        any_order in any::<bool>(),
    ) {
        let policy = if always { SyncPolicy::Always } else { SyncPolicy::OnRequest };
        let mut test = PowerCutTest::new(seed, policy, any_order);
        steps.iter().for_each(|step| test.run(step));
        test.run(&Step::Close);
        test.run(&Step::Propose(OPERATIONS[0], 1, true));
        test.wait_for_outcomes();
        assert!(test.writer.outcomes()[0].1, "the next transaction succeeds");
        test.run(&Step::CutPower);
    }
}

/// Returns a file with one record of each kind. The list has the end of each record and the data after it.
fn small_file() -> (Vec<u8>, Vec<(usize, String)>) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let disk = SimulatedDisk::new(0, Writeback::InOrder);
    let file = DatabaseFile::create_on(disk.mount(), &path, schema()).unwrap();
    let (mut head, log) = file.start(SyncPolicy::Always).unwrap();
    let length = || disk.read(&path).unwrap().len();
    let mut ends = vec![(length(), persistent_data(&head))];
    for (n, operations) in OPERATIONS[..4].iter().enumerate() {
        let operations = operations.replace('N', &(n + 5).to_string());
        let (version, commit, durable, comment) = execute(&head, &operations);
        let outcome = Arc::new(Mutex::new(None));
        let sender = outcome.clone();
        log.propose(Proposal {
            term: 0,
            lost: None,
            commit,
            comment,
            durable,
            done: Box::new(move |result| *sender.lock() = Some(result)),
        });
        wait_until("the record is written", || outcome.lock().is_some());
        head = version;
        ends.push((length(), persistent_data(&head)));
    }
    log.close().unwrap();
    (disk.read(&path).unwrap(), ends)
}

/// Opens a file with these bytes, and returns whether that succeeds. The file must not be changed. If it opens, it must
/// have the data after one of the records, and the rest must be reported as incomplete.
fn opens_consistently(dir: &tempfile::TempDir, bytes: &[u8], ends: &[(usize, String)]) -> bool {
    let path = dir.path().join("a.db");
    let disk = SimulatedDisk::new(0, Writeback::InOrder);
    disk.put(&path, bytes);
    let result = DatabaseFile::open_on(disk.mount(), &path);
    assert_eq!(disk.read(&path).unwrap(), bytes, "unchanged");
    assert_eq!(disk.read(&dir.path().join("a.db.tmp")), None);
    let Ok(file) = result else {
        return false;
    };
    let found = persistent_data(file.version());
    match file.torn() {
        Some(torn) => {
            let offset = usize::try_from(torn.offset).unwrap();
            assert!(ends.contains(&(offset, found)), "torn at {offset}");
        }
        None => {
            let end = (bytes.len(), found);
            assert!(ends.contains(&end), "opened as complete");
        }
    }
    true
}

#[test]
fn file_truncated_at_any_byte_opens_consistently_or_fails() {
    let dir = tempfile::tempdir().unwrap();
    let (good, ends) = small_file();
    for cut in 0..good.len() {
        let opens = opens_consistently(&dir, &good[..cut], &ends);
        assert_eq!(opens, cut >= ends[0].0, "cut at {cut}");
    }
}

#[test]
fn file_with_any_wrong_byte_opens_consistently_or_fails() {
    let dir = tempfile::tempdir().unwrap();
    let (good, ends) = small_file();
    let last = ends[ends.len() - 2].0;
    for at in 0..good.len() {
        for flip in [0x01, 0x20, 0x80, 0xff] {
            let mut bad = good.clone();
            bad[at] ^= flip;
            let opens = opens_consistently(&dir, &bad, &ends);
            // The hexadecimal digits of a checksum may be upper or lower case.
            let is_same_hash = flip == 0x20 && bad[at].is_ascii_hexdigit();
            assert!(!opens || at >= last || is_same_hash, "wrong byte at {at}");
        }
    }
}
