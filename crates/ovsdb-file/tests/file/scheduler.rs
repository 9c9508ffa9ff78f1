//! A log that is run by a scheduler.

use std::path::Path;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use ovsdb_file::testing::{Faults, SimulatedDisk, Writeback};
use ovsdb_file::{
    Appender, Batch, CompactionStats, FileSystem, Log, LogError, LogScheduler, Magic, Options,
    ScheduledLog, SubmitError, SyncPolicy, WakeCallback,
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
        SteppedLog::with_options(Options {
            sync,
            ..Options::default()
        })
    }

    fn with_options(options: Options) -> SteppedLog {
        let disk = SimulatedDisk::new(1, Writeback::InOrder);
        let scheduler = Arc::new(ManualScheduler::default());
        disk.set_scheduler(scheduler.clone());
        let fs = disk.mount();
        let lock = fs.lock(Path::new(PATH)).unwrap();
        let appender = Appender::create(fs, lock, Magic::Json, |records| {
            records.record(|text| text.extend_from_slice(b"{}"))
        });
        let log = Log::start(appender.unwrap(), options).unwrap();
        SteppedLog {
            disk,
            scheduler,
            log,
            done: Arc::default(),
        }
    }

    fn submit(&self, text: &str) {
        self.try_submit(text).unwrap();
    }

    fn try_submit(&self, text: &str) -> Result<(), SubmitError> {
        let (done, text) = (self.done.clone(), text.to_owned());
        let batch = Batch {
            size_hint: text.len(),
            encode: Box::new(move |out| {
                out.record(|record| record.extend_from_slice(text.as_bytes()))
            }),
            durable: false,
            done: Box::new(move |result| done.lock().unwrap().push(result.is_ok())),
        };
        self.log.try_submit(batch)
    }

    /// Begins a compaction into one record, and runs the step that starts its task.
    fn begin_compaction(&self) -> mpsc::Receiver<Result<CompactionStats, Arc<LogError>>> {
        let (sender, compacted) = mpsc::channel();
        let snapshot = |out: &mut ovsdb_file::RecordWriter| {
            out.record(|text| text.extend_from_slice(br#"{"short":1}"#))
        };
        let done = move |result| sender.send(result).unwrap();
        self.log.begin_compaction(snapshot, done).unwrap();
        self.step();
        compacted
    }

    /// Runs the task of a compaction, and the step that switches to its file.
    fn finish_compaction(&self) {
        let Task(work) = self.scheduler.tasks.lock().unwrap().pop().unwrap();
        work();
        self.step();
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
    let compacted = stepped.begin_compaction();
    let before = stepped.log.status().size;
    stepped.submit(r#"{"new":1}"#);
    stepped.step();
    let meanwhile = stepped.log.status().size - before;
    stepped.finish_compaction();
    assert_eq!(compacted.try_recv().unwrap().unwrap().copied, meanwhile);
    // These decide when the next compaction is due.
    let status = stepped.log.status();
    assert_eq!((status.base, status.records), (status.size - meanwhile, 3));
    assert!(stepped.has("short") && stepped.has("new") && !stepped.has("old"));
}

#[test]
fn compaction_is_done_only_when_its_directory_is_synced() {
    let stepped = SteppedLog::new();
    let compacted = stepped.begin_compaction();
    stepped.disk.set_faults(Faults {
        dir_sync: 100,
        ..Faults::default()
    });
    stepped.finish_compaction();
    stepped.step();
    assert!(compacted.try_recv().is_err() && !stepped.has("short"));
    assert!(stepped.idle_timeout().is_some(), "an idle log tries again");
    stepped.disk.set_faults(Faults::default());
    stepped.step();
    compacted.try_recv().unwrap().unwrap();
    assert!(stepped.has("short") && !stepped.log.status().compacting);
}

/// A later end of the task would remove the temporary file of the next server that has the lock.
#[test]
fn close_waits_for_the_task_of_a_compaction() {
    let stepped = SteppedLog::new();
    let compacted = stepped.begin_compaction();
    stepped.log.close().unwrap();
    let error = compacted.try_recv().unwrap().unwrap_err();
    assert!(matches!(*error, LogError::CompactionCancelled { .. }));
    assert_eq!(stepped.disk.read(Path::new("/simulated/a.db.tmp")), None);
}

#[test]
fn queue_is_limited_in_bytes_and_reports_space() {
    let record = r#"{"a":1}"#;
    let stepped = SteppedLog::with_options(Options {
        max_bytes: 3 * record.len(),
        ..Options::default()
    });
    let on_space = || {
        let (sender, has_space) = mpsc::channel();
        let waker = Box::new(move || sender.send(()).unwrap());
        stepped.log.on_space(record.len(), waker);
        has_space
    };
    for _ in 0..3 {
        on_space().try_recv().unwrap();
        stepped.submit(record);
    }
    let rejected = stepped.try_submit(record);
    assert!(matches!(rejected, Err(SubmitError::Full(_))));
    let has_space = on_space();
    has_space.try_recv().unwrap_err();
    stepped.step();
    has_space.try_recv().unwrap();
}

#[test]
fn probe_succeeds_only_if_all_its_bytes_fit() {
    for (room, fits) in [(199_999, false), (200_000, true)] {
        let stepped = SteppedLog::new();
        let leftover = Path::new("/simulated/a.db.probe");
        stepped.disk.put(leftover, b"");
        stepped.disk.set_faults(Faults {
            space: Some(stepped.log.status().size + room),
            ..Faults::default()
        });
        assert_eq!(stepped.log.probe(1000..200_000).is_ok(), fits);
        assert_eq!(stepped.disk.read(leftover), None);
    }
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
