//! Clients of a database with transaction IDs, through restarts, power cuts, compactions, conversions, older files and
//! other writers.
//!
//! A client's copy must always equal the database. The client must resume if its last transaction is in the database's
//! lineage, and download everything otherwise. Where operations overlap, [`overlap`] also checks the file.

use std::path::PathBuf;
use std::sync::mpsc;

use ovsdb::Uuid;
use ovsdb_file::SyncPolicy;
use ovsdb_file::testing::{Faults, SimulatedDisk, Writeback};
use ovsdb_fixtures::standalone::{POLICIES, Writer, options, schema};
use ovsdb_server::commit_log::{CommitCallback, CommitLog};
use ovsdb_server::standalone::{BadRecordPolicy, DatabaseFile, TransactionIds};
use ovsdb_testkit::environment::short_temp_dir;
use ovsdb_testkit::wait::wait_until;
use proptest::prelude::*;

use super::overlap;
use super::resume_steps::{Action, CLIENTS, Meanwhile, Step, Stop, numbered_schema, step};
use super::resuming_client::ResumingClient;
use super::served_file::ServedFile;

const DURABLE: &str = r#"{"op":"insert","table":"t","row":{}},{"op":"commit","durable":true}"#;

/// The IDs of the transactions that led to the database's current state.
#[derive(Clone, Default)]
struct Lineage {
    ids: Vec<Uuid>,
    /// Index of the oldest ID from which a client must resume.
    oldest: usize,
    /// The value of `oldest` after the next compaction, which drops the history before another program's commit or a
    /// failed conversion.
    oldest_to_keep: usize,
}

impl Lineage {
    fn of(id: Uuid) -> Lineage {
        Lineage {
            ids: vec![id],
            ..Lineage::default()
        }
    }

    fn push(&mut self, id: Uuid) {
        if self.ids.last() != Some(&id) {
            self.ids.push(id);
        }
    }

    fn position(&self, id: Uuid) -> Option<usize> {
        self.ids.iter().position(|it| *it == id)
    }
}

/// Starts an operation, waits for its callback, and returns whether it succeeded.
fn succeeds(start: impl FnOnce(CommitCallback)) -> bool {
    let (sender, receiver) = mpsc::channel();
    start(Box::new(move |result| sender.send(result).unwrap()));
    receiver.recv().unwrap().is_ok()
}

struct ResumeTest {
    dir: tempfile::TempDir,
    path: PathBuf,
    disk: SimulatedDisk,
    policy: SyncPolicy,
    server: Option<ServedFile>,
    clients: [ResumingClient; CLIENTS],
    lineage: Lineage,
    saved: Option<(Vec<u8>, Lineage)>,
    /// Signals the end of the last compaction.
    compacted: Option<mpsc::Receiver<()>>,
}

impl ResumeTest {
    fn new(seed: u64, policy: SyncPolicy) -> ResumeTest {
        let dir = tempfile::tempdir_in(short_temp_dir()).unwrap();
        let path = dir.path().join("a.db");
        let disk = SimulatedDisk::new(seed, Writeback::InOrder);
        let file =
            DatabaseFile::create_with(disk.mount(), &path, schema(), TransactionIds::Derived);
        let file = file.unwrap();
        ResumeTest {
            lineage: Lineage::of(file.version().id()),
            server: Some(ServedFile::start(file, policy, dir.path().join("socket"))),
            dir,
            path,
            disk,
            policy,
            clients: Default::default(),
            saved: None,
            compacted: None,
        }
    }

    fn server(&self) -> &ServedFile {
        self.server.as_ref().unwrap()
    }

    fn run(&mut self, step: &Step) {
        match step {
            Step::Commit(operations) => assert!(self.server().transact(operations)),
            Step::FailedCommit => {
                self.on_failing_disk(|server| assert!(!server.transact(DURABLE)));
            }
            Step::Connect(client) => drop(self.connect(*client)),
            Step::Disconnect(client) => self.clients[*client].disconnect(),
            Step::Compact(waits) => {
                self.finish_compaction();
                let (sender, receiver) = mpsc::channel();
                let done = Box::new(move |_| drop(sender));
                self.server().database.compact(done);
                self.compacted = Some(receiver);
                self.lineage.oldest = self.lineage.oldest_to_keep;
                if *waits {
                    self.finish_compaction();
                }
            }
            Step::Convert(number) => {
                self.clients.iter_mut().for_each(ResumingClient::disconnect);
                assert!(convert(self.server(), *number));
                self.lineage = Lineage::of(self.server().version().id());
            }
            Step::FailedConversion => {
                self.on_failing_disk(|server| assert!(!convert(server, 3)));
                self.lineage.push(self.server().version().id());
                self.lineage.oldest_to_keep = self.lineage.ids.len() - 1;
            }
            Step::Restart(stop, meanwhile) => self.restart(*stop, meanwhile),
            Step::Overlap(actions, stop) => self.overlap(actions, *stop),
            Step::SaveFile => {
                self.saved = Some((self.disk.read(&self.path).unwrap(), self.lineage.clone()));
            }
        }
        let version = self.server().version();
        self.lineage.push(version.id());
        for client in &mut self.clients {
            client.catch_up(&version);
        }
    }

    fn finish_compaction(&mut self) {
        if let Some(receiver) = self.compacted.take() {
            receiver.recv().unwrap_err();
        }
    }

    fn on_failing_disk(&mut self, attempt: impl FnOnce(&ServedFile)) {
        self.finish_compaction();
        self.disk.set_faults(Faults::new([100, 0, 0, 0, 0], None));
        attempt(self.server());
        self.disk.set_faults(Faults::default());
        wait_until("the writer has rolled back", || {
            self.server().transact(DURABLE)
        });
    }

    fn connect(&mut self, client: usize) -> bool {
        let version = self.server().version();
        let client = &mut self.clients[client];
        let (position, had_rows) = (self.lineage.position(client.last_id()), client.has_rows());
        let found = client.connect(&self.dir.path().join("socket"), &version);
        match position {
            Some(position) => assert!(found || position < self.lineage.oldest, "did not resume"),
            // Any file without a history begins with an empty database.
            None => assert!(!found || !had_rows, "resumed from a foreign transaction"),
        }
        found
    }

    fn stop(&mut self, stop: Stop) {
        self.clients.iter_mut().for_each(ResumingClient::disconnect);
        let server = self.server.take().unwrap();
        match stop {
            Stop::Close => server.log.close().unwrap(),
            Stop::Kill => self.disk.kill(),
            Stop::CutPower => self.disk.cut_power(),
        }
        let _ = server.log.close();
        self.compacted = None;
    }

    fn open(&self, ids: TransactionIds) -> DatabaseFile {
        DatabaseFile::open_with(self.disk.mount(), &self.path, BadRecordPolicy::None, ids).unwrap()
    }

    fn restart(&mut self, stop: Stop, meanwhile: &Meanwhile) {
        self.stop(stop);
        let mut may_lose = stop == Stop::CutPower && self.policy == SyncPolicy::OnRequest;
        if let (Meanwhile::SavedFileReturns, Some((bytes, lineage))) = (meanwhile, &self.saved) {
            self.disk.put(&self.path, bytes);
            (self.lineage, may_lose) = (lineage.clone(), false);
        }
        let id = self.open(TransactionIds::Derived).version().id();
        let count = self.lineage.position(id).expect("a known ID") + 1;
        assert!(may_lose || count == self.lineage.ids.len());
        self.lineage.ids.truncate(count);

        if let Meanwhile::Appended(_) | Meanwhile::Compacted = meanwhile {
            let mut other = Writer::start(self.open(TransactionIds::Zero), options(self.policy));
            match meanwhile {
                Meanwhile::Appended(operations) => drop(other.propose(operations)),
                _ => assert!(succeeds(|done| other.log.compact(other.head.clone(), done))),
            }
            other.log.close().unwrap();
        }
        let file = self.open(TransactionIds::Derived);
        match meanwhile {
            Meanwhile::Compacted => self.lineage = Lineage::of(file.version().id()),
            _ if file.version().id() != id => self.lineage.oldest_to_keep = count,
            _ => {}
        }
        self.serve(file);
    }

    fn overlap(&mut self, actions: &[Action], stop: Stop) {
        self.stop(Stop::Close);
        let before = self.disk.read(&self.path).unwrap();
        let outcome = overlap::run(&before, self.policy, actions, stop);
        self.disk.put(&self.path, &outcome.file);
        let file = self.open(TransactionIds::Derived);
        if outcome.conversions.contains(&true) {
            self.lineage = Lineage::of(file.version().id());
        }
        self.lineage.push(file.version().id());
        if outcome.compactions.contains(&true) {
            if outcome.conversions.contains(&false) {
                self.lineage.oldest_to_keep = self.lineage.ids.len() - 1;
            }
            self.lineage.oldest = self.lineage.oldest_to_keep;
        }
        self.serve(file);
    }

    fn serve(&mut self, file: DatabaseFile) {
        let socket = self.dir.path().join("socket");
        self.server = Some(ServedFile::start(file, self.policy, socket));
    }
}

fn convert(server: &ServedFile, number: u8) -> bool {
    succeeds(|done| server.database.convert(numbered_schema(number), done))
}

impl Drop for ResumeTest {
    fn drop(&mut self) {
        if let Some(server) = &self.server {
            let _ = server.log.close();
        }
    }
}

fn config() -> ProptestConfig {
    let mut config = ProptestConfig::default();
    if std::env::var_os("PROPTEST_CASES").is_none() {
        config.cases = 100;
    }
    config
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn id_names_one_content_and_clients_resume_from_it(
        steps in prop::collection::vec(step(), 1..60),
        seed in any::<u64>(),
        policy in prop::sample::select(POLICIES.to_vec()),
    ) {
        let mut test = ResumeTest::new(seed, policy);
        steps.iter().for_each(|step| test.run(step));
        test.run(&Step::Restart(Stop::Kill, Meanwhile::Nothing));
        (0..CLIENTS).for_each(|client| test.run(&Step::Connect(client)));
    }
}

fn insert(text: &str) -> Step {
    let row = format!(r#"{{"set":"{text}"}}"#);
    Step::Commit(format!(r#"{{"op":"insert","table":"t","row":{row}}}"#))
}

#[test]
fn edited_snapshot_has_another_id() {
    let mut test = ResumeTest::new(0, SyncPolicy::Always);
    for step in [insert("before"), Step::Connect(0), Step::Compact(true)] {
        test.run(&step);
    }
    let text = String::from_utf8(test.disk.read(&test.path).unwrap()).unwrap();
    let mut edited = ovsdb_file::RecordBuffer::new(ovsdb_file::Magic::Json);
    for json in text.lines().skip(1).step_by(2) {
        edited.record(|out| out.extend(json.replace("before", "after").bytes()));
    }
    test.stop(Stop::Close);
    test.disk.put(&test.path, edited.as_bytes());
    let file = test.open(TransactionIds::Derived);
    test.lineage = Lineage::of(file.version().id());
    test.serve(file);
    assert!(!test.connect(0));
}

#[test]
fn compaction_frees_large_deleted_rows_and_keeps_later_commits() {
    let mut test = ResumeTest::new(0, SyncPolicy::Always);
    let steps = [
        insert(&"x".repeat(100_000)),
        Step::Connect(0),
        Step::Disconnect(0),
        Step::Commit(r#"{"op":"delete","table":"t","where":[]}"#.to_owned()),
        Step::Connect(1),
        Step::Disconnect(1),
        insert("small"),
        Step::Compact(true),
        Step::Restart(Stop::Kill, Meanwhile::Nothing),
    ];
    steps.iter().for_each(|step| test.run(step));
    assert!(test.disk.read(&test.path).unwrap().len() < 2000);
    test.lineage.oldest = 2;
    assert_eq!([test.connect(0), test.connect(1)], [false, true]);
}

#[test]
fn id_of_failed_conversion_is_not_kept_for_the_old_rows() {
    let mut test = ResumeTest::new(0, SyncPolicy::Always);
    for step in [Step::FailedConversion, insert("later"), Step::Compact(true)] {
        test.run(&step);
    }
    let text = String::from_utf8(test.disk.read(&test.path).unwrap()).unwrap();
    let snapshot: serde_json::Value = serde_json::from_str(text.lines().last().unwrap()).unwrap();
    let undo = snapshot["_comment"]["history"]["undo"].as_array().unwrap();
    let ids: Vec<_> = undo.iter().map(|entry| entry[0].as_str()).collect();
    assert_eq!(ids, [Some(test.lineage.ids[1].to_string().as_str())]);
}
