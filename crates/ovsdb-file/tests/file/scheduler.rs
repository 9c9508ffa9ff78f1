//! A log that is run by a scheduler.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ovsdb_file::testing::{Faults, SimulatedDisk, Writeback};
use ovsdb_file::{
    Appender, Batch, FileSystem, Log, LogError, LogScheduler, Magic, Options, ScheduledLog,
    SyncPolicy, WakeCallback,
};

/// A scheduler that keeps all tasks until the test runs them.
#[derive(Debug, Default)]
struct ManualScheduler {
    logs: Mutex<Vec<Box<dyn ScheduledLog>>>,
    tasks: Mutex<Vec<Task>>,
    woken: Arc<Mutex<u32>>,
}

struct Task(Box<dyn FnOnce() + Send>);

impl std::fmt::Debug for Task {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Task")
    }
}

impl LogScheduler for ManualScheduler {
    fn start(&self, steps: Box<dyn ScheduledLog>) -> WakeCallback {
        self.logs.lock().unwrap().push(steps);
        let woken = self.woken.clone();
        Box::new(move || *woken.lock().unwrap() += 1)
    }

    fn spawn(&self, work: Box<dyn FnOnce() + Send>) {
        self.tasks.lock().unwrap().push(Task(work));
    }
}

struct SteppedLog {
    disk: SimulatedDisk,
    scheduler: Arc<ManualScheduler>,
    log: Log,
    /// Whether each batch succeeded, in order.
    done: Arc<Mutex<Vec<bool>>>,
}

const PATH: &str = "/simulated/a.db";

impl SteppedLog {
    fn new() -> SteppedLog {
        SteppedLog::with(SyncPolicy::Always)
    }

    fn with(sync: SyncPolicy) -> SteppedLog {
        let disk = SimulatedDisk::new(1, Writeback::InOrder);
        let scheduler = Arc::new(ManualScheduler::default());
        disk.set_scheduler(scheduler.clone());
        let fs = disk.mount();
        let lock = fs.lock(Path::new(PATH)).unwrap();
        let appender = Appender::create(fs, lock, Magic::Json, |records| {
            records.record(|text| text.extend_from_slice(b"{}"))
        });
        let options = Options {
            sync,
            ..Options::default()
        };
        let log = Log::start(appender.unwrap(), options).unwrap();
        SteppedLog {
            disk,
            scheduler,
            log,
            done: Arc::default(),
        }
    }

    fn submit(&self, text: &str) {
        let (done, text) = (self.done.clone(), text.to_owned());
        let batch = Batch {
            size_hint: text.len(),
            encode: Box::new(move |out| {
                out.record(|record| record.extend_from_slice(text.as_bytes()))
            }),
            durable: false,
            done: Box::new(move |result| done.lock().unwrap().push(result.is_ok())),
        };
        self.log.try_submit(batch).unwrap();
    }

    fn step(&self) -> bool {
        self.scheduler.logs.lock().unwrap()[0].step()
    }

    fn idle_timeout(&self) -> Option<Duration> {
        self.scheduler.logs.lock().unwrap()[0].idle_timeout()
    }

    fn done(&self) -> Vec<bool> {
        self.done.lock().unwrap().clone()
    }

    fn has(&self, text: &str) -> bool {
        let has = |_, bytes: &[u8]| String::from_utf8_lossy(bytes).contains(text);
        self.disk.read_synced(Path::new(PATH), has).unwrap()
    }
}

#[test]
fn batches_are_only_written_in_a_step() {
    let stepped = SteppedLog::new();
    stepped.submit(r#"{"a":1}"#);
    stepped.submit(r#"{"a":2}"#);
    assert_eq!(*stepped.scheduler.woken.lock().unwrap(), 1);
    assert!(!stepped.has(r#"{"a":1}"#));
    assert!(stepped.step());
    assert_eq!(stepped.done(), [true, true]);
    assert!(stepped.has(r#"{"a":2}"#));
}

#[test]
fn acknowledged_write_is_synced_within_a_second_even_after_a_failed_sync() {
    let stepped = SteppedLog::with(SyncPolicy::OnRequest);
    stepped.submit(r#"{"a":1}"#);
    stepped.step();
    assert_eq!(stepped.done(), [true]);
    assert!(!stepped.has(r#"{"a":1}"#));
    for sync in [100, 100, 0] {
        assert!(stepped.idle_timeout().unwrap() <= Duration::from_secs(1));
        stepped.disk.set_faults(Faults {
            sync,
            ..Faults::default()
        });
        stepped.step();
    }
    assert!(stepped.has(r#"{"a":1}"#));
    assert_eq!(stepped.idle_timeout(), None);
}

#[test]
fn unsynced_bytes_are_bounded_without_an_idle_step() {
    let stepped = SteppedLog::with(SyncPolicy::OnRequest);
    let record = format!(r#"{{"a":"{}"}}"#, "x".repeat(300_000));
    for _ in 0..10 {
        stepped.submit(&record);
        stepped.step();
        let synced = stepped.disk.read_synced(Path::new(PATH), |_, it| it.len());
        assert!(stepped.log.status().size - (synced.unwrap() as u64) < 1 << 20);
    }
}

#[test]
fn close_commits_queued_batches_and_releases_the_lock() {
    let stepped = SteppedLog::new();
    stepped.submit(r#"{"a":1}"#);
    let lock = || stepped.disk.mount().lock(Path::new(PATH));
    assert!(matches!(lock(), Err(LogError::Locked { .. })));
    stepped.log.close().unwrap();
    assert_eq!(stepped.done(), [true]);
    assert!(stepped.has(r#"{"a":1}"#));
    assert!(!stepped.step());
    lock().unwrap();
}

#[test]
fn batch_submitted_during_compaction_is_kept() {
    let stepped = SteppedLog::new();
    stepped.submit(r#"{"old":1}"#);
    let compacted = Arc::new(Mutex::new(None));
    let result = compacted.clone();
    let snapshot = |out: &mut ovsdb_file::RecordWriter| {
        out.record(|text| text.extend_from_slice(br#"{"short":1}"#))
    };
    let done = move |ended: Result<_, _>| *result.lock().unwrap() = Some(ended.is_ok());
    stepped.log.begin_compaction(snapshot, done).unwrap();
    stepped.step();
    stepped.submit(r#"{"new":1}"#);
    stepped.step();
    let Task(work) = stepped.scheduler.tasks.lock().unwrap().pop().unwrap();
    work();
    stepped.step();
    assert_eq!(*compacted.lock().unwrap(), Some(true));
    assert!(stepped.has("short") && stepped.has("new") && !stepped.has("old"));
}

#[test]
fn planned_crash_fails_the_sync_after_a_write() {
    let stepped = SteppedLog::new();
    let crashed = Arc::new(Mutex::new(false));
    let flag = crashed.clone();
    // The write succeeds, but not its sync.
    let crash = move || *flag.lock().unwrap() = true;
    stepped.disk.crash_after(1, false, crash);
    stepped.submit(r#"{"a":1}"#);
    stepped.step();
    assert_eq!(stepped.done(), [false]);
    assert!(*crashed.lock().unwrap());
    assert!(!stepped.has(r#"{"a":1}"#));
    assert!(stepped.disk.read(Path::new(PATH)).is_some());
}
