//! Commits on the submitting thread: which writer gets the permit, and how other batches are
//! handled meanwhile.

use std::path::Path;
use std::sync::{Arc, Mutex, mpsc};
use std::thread::ThreadId;
use std::time::{Duration, Instant};

use ovsdb_file::testing::{Faults, SimulatedDisk, Writeback};
use ovsdb_file::{
    Appender, Batch, CommitPermit, Lock, Log, LogError, Magic, Options, Reader, SubmitError,
    SyncPolicy,
};

const WAIT: Duration = Duration::from_secs(20);

/// The number of a batch, whether it succeeded, and the thread that called its callback.
type Report = (u32, bool, ThreadId);

struct World {
    _dir: tempfile::TempDir,
    path: std::path::PathBuf,
    disk: SimulatedDisk,
    log: Arc<Log>,
    sender: mpsc::Sender<Report>,
    reports: mpsc::Receiver<Report>,
    next: u32,
}

impl World {
    fn new(sync: SyncPolicy) -> World {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let disk = SimulatedDisk::new(1, Writeback::InOrder);
        let lock = Lock::acquire(&path).unwrap();
        let appender = Appender::create(disk.mount(), lock, Magic::Json, |writer| {
            writer.record(|text| text.extend_from_slice(b"{}"))
        });
        let options = Options {
            sync,
            ..Options::default()
        };
        let (sender, reports) = mpsc::channel();
        World {
            _dir: dir,
            path,
            disk,
            log: Arc::new(Log::start(appender.unwrap(), options).unwrap()),
            sender,
            reports,
            next: 0,
        }
    }

    fn batch(&mut self, durable: bool) -> Batch {
        self.next += 1;
        let (n, sender) = (self.next, self.sender.clone());
        Batch {
            encode: Box::new(move |buffer| buffer.record(|text| text.extend_from_slice(b"{}"))),
            size_hint: 10,
            durable,
            done: Box::new(move |result| {
                let this_thread = std::thread::current().id();
                sender.send((n, result.is_ok(), this_thread)).unwrap();
            }),
        }
    }

    fn report(&self) -> Report {
        self.reports.recv_timeout(WAIT).unwrap()
    }

    /// Submits single batches and waits for each, until it gets a permit.
    fn get_permit(&mut self) -> CommitPermit {
        let until = Instant::now() + WAIT;
        while Instant::now() < until {
            let batch = self.batch(true);
            if let Some(permit) = self.log.submit_inline(batch).unwrap() {
                return permit;
            }
            assert_eq!(self.report().0, self.next);
        }
        panic!("a single writer never gets a permit");
    }

    fn records(&self) -> usize {
        let mut reader = Reader::open(&*self.disk.mount(), &self.path, None).unwrap();
        let mut count = 0;
        while reader.next_record().unwrap().is_some() {
            count += 1;
        }
        assert_eq!(reader.finish().unwrap().torn, None);
        count
    }
}

fn this_thread() -> ThreadId {
    std::thread::current().id()
}

#[test]
fn permit_holder_also_commits_batches_of_others() {
    for policy in [SyncPolicy::Always, SyncPolicy::OnRequest] {
        let mut world = World::new(policy);
        let permit = world.get_permit();
        let first = world.next;
        for _ in 0..2 {
            let batch = world.batch(true);
            world.log.try_submit(batch).unwrap();
        }
        let batch = world.batch(true);
        assert!(
            world.log.submit_inline(batch).unwrap().is_none(),
            "the permit is in use"
        );
        assert!(world.reports.try_recv().is_err(), "no other thread commits");
        permit.commit();
        for n in first..=world.next {
            assert_eq!(world.reports.try_recv().unwrap(), (n, true, this_thread()));
        }
        world.disk.cut_power();
        assert_eq!(world.records(), 1 + world.next as usize);
        // There were several batches, so the log's thread commits the next one.
        let batch = world.batch(true);
        assert!(world.log.submit_inline(batch).unwrap().is_none());
        assert_ne!(world.report().2, this_thread());
    }
}

#[test]
fn batch_that_is_not_durable_gets_no_permit() {
    let mut world = World::new(SyncPolicy::OnRequest);
    world.get_permit().commit();
    let batch = world.batch(false);
    assert!(world.log.submit_inline(batch).unwrap().is_none());
}

#[test]
fn log_thread_commits_if_permit_is_dropped() {
    let mut world = World::new(SyncPolicy::Always);
    drop(world.get_permit());
    let (n, succeeded, thread) = world.report();
    assert_eq!((n, succeeded), (world.next, true));
    assert_ne!(thread, this_thread());
}

#[test]
fn log_thread_runs_compaction_in_place_of_permit_holder() {
    let mut world = World::new(SyncPolicy::Always);
    let permit = world.get_permit();
    let (sender, compacted) = mpsc::channel();
    let snapshot =
        |writer: &mut ovsdb_file::RecordWriter| writer.record(|t| t.extend_from_slice(b"{}"));
    let done = move |result: Result<_, Arc<LogError>>| sender.send(result.is_ok()).unwrap();
    world.log.begin_compaction(snapshot, done).unwrap();
    permit.commit();
    assert_ne!(world.report().2, this_thread());
    assert!(compacted.recv_timeout(WAIT).unwrap());
    assert_eq!(world.records(), 1);
}

#[test]
fn failure_with_permit_fails_all_batches_until_resumed() {
    let mut world = World::new(SyncPolicy::Always);
    let permit = world.get_permit();
    let first = world.next;
    let batch = world.batch(true);
    world.log.try_submit(batch).unwrap();
    let before = world.records();
    world.disk.set_faults(Faults {
        sync: 100,
        ..Faults::default()
    });
    permit.commit();
    for n in first..=world.next {
        assert_eq!(world.reports.try_recv().unwrap(), (n, false, this_thread()));
    }
    let batch = world.batch(true);
    assert!(matches!(
        world.log.submit_inline(batch),
        Err(SubmitError::Failed(..))
    ));
    world.disk.set_faults(Faults::default());
    assert_eq!(world.records(), before);
    world.log.resume();
    world.get_permit().commit();
    assert!(world.report().1);
}

/// The last reference to a log may be dropped by one of its callbacks.
#[test]
fn log_can_be_dropped_during_commit_with_permit() {
    let mut world = World::new(SyncPolicy::Always);
    let permit = world.get_permit();
    let log = Arc::new(Mutex::new(Some(world.log.clone())));
    let mut batch = world.batch(true);
    let (for_done, report) = (log.clone(), batch.done);
    batch.done = Box::new(move |result| {
        for_done.lock().unwrap().take();
        report(result);
    });
    world.log.try_submit(batch).unwrap();
    let World {
        log: first_log,
        reports,
        path,
        ..
    } = world;
    drop(first_log);
    permit.commit();
    let results: Vec<_> = reports
        .try_iter()
        .map(|(_, succeeded, _)| succeeded)
        .collect();
    assert_eq!(results, [true, true]);
    wait_for_lock(&path);
}

/// Waits until the log's thread has ended and released the lock.
fn wait_for_lock(path: &Path) {
    let until = Instant::now() + WAIT;
    while Lock::acquire(path).is_err() {
        assert!(Instant::now() < until, "the lock is never released");
        std::thread::yield_now();
    }
}
