//! Runs random operations on a disk that fails and loses power. Afterwards all records that were acknowledged as
//! durable must exist, in order, and the file must contain only records that were submitted.

mod steps;

use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use ovsdb_file::testing::{Faults, Random, SimulatedDisk, Writeback};
use ovsdb_file::{
    Appender, Batch, Lock, Log, LogEnd, LogError, Magic, Options, Reader, RecordWriter, SyncPolicy,
};
use ovsdb_testkit::wait::DEADLINE;
use proptest::prelude::*;

use self::steps::{Step, step};

/// The number of a batch, and the index of a record in it.
type Id = (u32, u32);

fn text((batch, index): Id, size: usize) -> String {
    // The padding must not contain patterns that look like a record.
    let mut random = Random::new(u64::from(batch));
    let padding: String = (0..size)
        .map(|_| char::from(b'a' + random.index(26) as u8))
        .collect();
    format!(r#"{{"batch":{batch},"index":{index},"padding":"{padding}"}}"#)
}

fn id(json: &[u8]) -> Id {
    let text = std::str::from_utf8(json).unwrap();
    let number = |name: &str| {
        let (_, rest) = text.split_once(name).unwrap();
        rest.split_once(',').unwrap().0.parse().unwrap()
    };
    (number("\"batch\":"), number("\"index\":"))
}

#[derive(Debug, Default)]
struct Reports {
    all: Mutex<Vec<(u32, bool)>>,
    more: Condvar,
}

impl Reports {
    fn add(&self, number: u32, succeeded: bool) {
        self.all.lock().unwrap().push((number, succeeded));
        self.more.notify_all();
    }

    fn wait_for(&self, count: usize) {
        let mut all = self.all.lock().unwrap();
        while all.len() < count {
            let (guard, waited) = self.more.wait_timeout(all, DEADLINE).unwrap();
            all = guard;
            assert!(!waited.timed_out(), "a callback was not called");
        }
    }
}

#[derive(Clone, Debug)]
struct Submitted {
    number: u32,
    records: u32,
    size: usize,
    durable: bool,
}

struct PowerCutTest {
    _dir: tempfile::TempDir,
    path: PathBuf,
    disk: SimulatedDisk,
    writeback: Writeback,
    policy: SyncPolicy,
    log: Option<Log>,
    /// The records in the file when it was last opened, with their sizes.
    base: Vec<(Id, usize)>,
    /// The batches submitted since. `reports` has their results in the same order.
    submitted: Vec<Submitted>,
    reports: Arc<Reports>,
    next: u32,
    sync_has_failed: bool,
}

impl PowerCutTest {
    fn new(seed: u64, writeback: Writeback, policy: SyncPolicy) -> PowerCutTest {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let disk = SimulatedDisk::new(seed, writeback);
        let lock = Lock::acquire(&path).unwrap();
        let appender = Appender::create(disk.mount(), lock, Magic::Json, |writer| {
            writer.record(|out| out.extend_from_slice(text((0, 0), 10).as_bytes()))
        })
        .unwrap();
        let options = Options {
            sync: policy,
            ..Options::default()
        };
        PowerCutTest {
            _dir: dir,
            path,
            disk,
            writeback,
            policy,
            log: Some(Log::start(appender, options).unwrap()),
            base: vec![((0, 0), 10)],
            submitted: Vec::new(),
            reports: Arc::default(),
            next: 1,
            sync_has_failed: false,
        }
    }

    fn log(&self) -> &Log {
        self.log.as_ref().unwrap()
    }

    fn run(&mut self, step: &Step) {
        match step {
            Step::Submit {
                durable,
                records,
                size,
            } => self.submit(*durable, *records, *size),
            Step::Settle => self.settle(),
            Step::Compact => self.compact(),
            Step::Faults(faults) => {
                self.sync_has_failed |= faults.sync > 0;
                self.disk.set_faults(*faults);
            }
            Step::Pause(micros) => std::thread::sleep(Duration::from_micros(*micros)),
            // After a failed sync, data that is only in the page cache is lost to the next process
            // as well.
            Step::Kill => {
                self.disk.kill();
                self.restart(self.sync_has_failed);
            }
            Step::Cut => {
                self.disk.cut_power();
                self.restart(true);
            }
            Step::Close => {
                self.disk.set_faults(Faults::default());
                self.settle();
                self.log().close().unwrap();
                // Everything is synced, so a power cut loses nothing.
                self.disk.cut_power();
                self.restart(false);
            }
        }
    }

    fn submit(&mut self, durable: bool, records: u32, size: usize) {
        let number = self.next;
        let reports = self.reports.clone();
        let batch = Batch {
            encode: Box::new(move |buffer| {
                for index in 0..records {
                    buffer.record(|out| {
                        out.extend_from_slice(text((number, index), size).as_bytes())
                    });
                }
            }),
            size_hint: size * records as usize,
            durable,
            done: Box::new(move |result| reports.add(number, result.is_ok())),
        };
        match self.log().submit_inline(batch) {
            Ok(Some(permit)) => permit.commit(),
            Ok(None) => {}
            Err(_) => return self.settle(),
        }
        self.next += 1;
        self.submitted.push(Submitted {
            number,
            records,
            size,
            durable,
        });
    }

    /// Waits for all results, and resumes the log after a failure.
    fn settle(&mut self) {
        self.reports.wait_for(self.submitted.len());
        if self.log().status().failed.is_some() {
            self.log().resume();
        }
    }

    /// Returns all records that have not failed, in order.
    fn state(&self) -> Vec<(Id, usize)> {
        let reports = self.reports.all.lock().unwrap();
        let mut state = self.base.clone();
        for (i, batch) in self.submitted.iter().enumerate() {
            if reports.get(i).is_none_or(|(_, succeeded)| *succeeded) {
                state.extend(batch.ids());
            }
        }
        state
    }

    fn compact(&mut self) {
        if self.log().status().failed.is_some() {
            self.settle();
        }
        let state = self.state();
        let snapshot = move |writer: &mut RecordWriter| {
            state.iter().try_for_each(|(id, size)| {
                writer.record(|out| out.extend_from_slice(text(*id, *size).as_bytes()))
            })
        };
        // The compaction is rejected if another one is running or the log has just failed. That is
        // fine here.
        let _ = self.log().begin_compaction(snapshot, |_| {});
    }

    /// Closes the old log after a crash, checks the records on the disk, and opens them again.
    fn restart(&mut self, power_was_cut: bool) {
        self.disk.set_faults(Faults::default());
        self.log = None;
        self.reports.wait_for(self.submitted.len());
        let lock = Lock::acquire(&self.path).unwrap();
        let (found, end) = self.read(&lock);
        self.sync_has_failed = false;
        self.check(&found, power_was_cut);
        let appender = Appender::open(self.disk.mount(), lock, &end).unwrap();
        // Opening the file makes its records durable, so another power cut must not change it.
        let file = self.disk.read(&self.path);
        self.disk.cut_power();
        assert_eq!(self.disk.read(&self.path), file);
        let (lock, end) = appender.into_parts();
        let appender = Appender::open(self.disk.mount(), lock, &end).unwrap();
        let options = Options {
            sync: self.policy,
            ..Options::default()
        };
        self.log = Some(Log::start(appender, options).unwrap());
        let known: Vec<(Id, usize)> = self.base.iter().copied().chain(self.ids()).collect();
        self.base = found
            .iter()
            .map(|id| *known.iter().find(|(other, _)| other == id).unwrap())
            .collect();
        self.submitted.clear();
        self.reports = Arc::default();
    }

    fn ids(&self) -> impl Iterator<Item = (Id, usize)> {
        self.submitted.iter().flat_map(Submitted::ids)
    }

    fn read(&self, lock: &Lock) -> (Vec<Id>, LogEnd) {
        let mut ids = Vec::new();
        let _ = self.try_read(lock, &mut ids);
        ids.clear();
        let before = self.disk.read(&self.path).expect("the file is there");
        let result = self.try_read(lock, &mut ids);
        assert_eq!(self.disk.read(&self.path).unwrap(), before, "unchanged");
        match result {
            Ok(end) => (ids, end),
            // Later sectors can reach the disk before earlier ones, also in a failed sync. Intact
            // records after such a gap were not acknowledged, but only the operator may decide to
            // drop them.
            Err(LogError::Damaged { offset, .. })
                if self.writeback == Writeback::AnyOrder || self.sync_has_failed =>
            {
                self.disk
                    .put(&self.path, &before[..usize::try_from(offset).unwrap()]);
                let mut again = Vec::new();
                let end = self.try_read(lock, &mut again).unwrap();
                assert_eq!(ids, again);
                (ids, end)
            }
            Err(error) => panic!("{error}"),
        }
    }

    fn try_read(&self, lock: &Lock, ids: &mut Vec<Id>) -> Result<LogEnd, LogError> {
        let mut reader = Reader::open_durable(&*self.disk.mount(), lock, Some(Magic::Json))?;
        while let Some(record) = reader.next_record()? {
            ids.push(id(&record.json));
        }
        reader.finish()
    }

    fn check(&self, found: &[Id], power_was_cut: bool) {
        let reports = self.reports.all.lock().unwrap();
        let numbers: Vec<u32> = reports.iter().map(|(number, _)| *number).collect();
        let in_order: Vec<u32> = self.submitted.iter().map(|batch| batch.number).collect();
        assert_eq!(numbers, in_order, "results in order");
        // The first `must` records in `kept` have to exist. The rest are optional.
        let mut kept: Vec<Id> = self.base.iter().map(|(id, _)| *id).collect();
        let mut must = kept.len();
        let mut failed = Vec::new();
        for (batch, (_, succeeded)) in self.submitted.iter().zip(reports.iter()) {
            if *succeeded {
                failed.clear();
                kept.extend(batch.ids().map(|(id, _)| id));
                if !power_was_cut || batch.durable || self.policy == SyncPolicy::Always {
                    must = kept.len();
                }
            } else {
                // A failed write that could not be rolled back before the crash may exist.
                failed.push(batch);
            }
        }
        let common = found.iter().zip(&kept).take_while(|(a, b)| a == b).count();
        assert!(
            common >= must,
            "lost: {:?} of {kept:?}, found {found:?}",
            &kept[common..must]
        );
        let rest = &found[common..];
        assert!(rest.is_empty() || common == kept.len(), "a gap: {found:?}");
        let mut attempts = failed.iter().flat_map(|batch| batch.ids());
        for id in rest {
            assert!(
                attempts.any(|(attempt, _)| attempt == *id),
                "{id:?} was not submitted at this position: {found:?}"
            );
        }
    }
}

impl Submitted {
    fn ids(&self) -> impl Iterator<Item = (Id, usize)> {
        let (number, size) = (self.number, self.size);
        (0..self.records).map(move |index| ((number, index), size))
    }
}

fn run(steps: &[Step], seed: u64, writeback: Writeback, policy: SyncPolicy) {
    let mut test = PowerCutTest::new(seed, writeback, policy);
    steps.iter().for_each(|step| test.run(step));
    test.run(&Step::Cut);
    test.run(&Step::Submit {
        durable: true,
        records: 1,
        size: 1,
    });
    test.settle();
    assert!(
        test.reports.all.lock().unwrap()[0].1,
        "the log still accepts batches"
    );
    test.run(&Step::Cut);
}

/// After a failed sync the kernel marks pages as clean that it could not write. The next process
/// can read them, but they are not durable.
#[test]
fn pages_left_by_a_failed_sync_are_not_durable() {
    for seed in 0..20 {
        let mut test = PowerCutTest::new(seed, Writeback::InOrder, SyncPolicy::Always);
        test.run(&Step::Faults(Faults {
            sync: 100,
            truncate: 100,
            ..Faults::default()
        }));
        test.submit(true, 1, 10);
        test.reports.wait_for(1);
        assert!(!test.reports.all.lock().unwrap()[0].1);
        test.run(&Step::Kill);
    }
}

/// Set `PROPTEST_CASES` for longer runs.
fn config() -> ProptestConfig {
    let mut config = ProptestConfig::default();
    if std::env::var_os("PROPTEST_CASES").is_none() {
        config.cases = 300;
    }
    config
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn durable_records_survive_crashes(
        steps in prop::collection::vec(step(), 1..60),
        seed in any::<u64>(),
        any_order in any::<bool>(),
        policy in prop::sample::select(vec![SyncPolicy::Always, SyncPolicy::OnRequest, SyncPolicy::DurableOnly]),
    ) {
        let writeback = if any_order { Writeback::AnyOrder } else { Writeback::InOrder };
        run(&steps, seed, writeback, policy);
    }
}
