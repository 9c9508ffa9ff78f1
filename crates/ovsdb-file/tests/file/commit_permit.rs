//! Commits on the submitting thread: which writer gets the permit, and how other batches are
//! handled meanwhile.

use std::sync::{Arc, Mutex, mpsc};
use std::thread::ThreadId;

use ovsdb_file::testing::{Faults, SimulatedDisk, Writeback};
use ovsdb_file::{
    Appender, Batch, CommitPermit, Lock, Log, LogError, Magic, Options, Reader, SubmitError,
    SyncPolicy,
};
use ovsdb_testkit::wait::{DEADLINE, wait_for, wait_until};

/// The number of a batch, whether it succeeded, and the thread that called its callback.
type Report = (u32, bool, ThreadId);

struct Submitter {
    _dir: tempfile::TempDir,
    path: std::path::PathBuf,
    disk: SimulatedDisk,
    log: Arc<Log>,
    sender: mpsc::Sender<Report>,
    reports: mpsc::Receiver<Report>,
    next: u32,
}

impl Submitter {
    fn new(sync: SyncPolicy) -> Submitter {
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
        Submitter {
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
        self.reports.recv_timeout(DEADLINE).unwrap()
    }

    fn get_permit(&mut self) -> CommitPermit {
        self.get_permit_for(true)
    }

    /// Submits single batches and waits for each, until it gets a permit.
    fn get_permit_for(&mut self, durable: bool) -> CommitPermit {
        let permit = wait_for("a permit for a single writer", || {
            let batch = self.batch(durable);
            let permit = self.log.submit_inline(batch).unwrap();
            if permit.is_none() {
                assert_eq!(self.report().0, self.next);
            }
            Ok(permit)
        });
        permit.unwrap()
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
        let mut submitter = Submitter::new(policy);
        let permit = submitter.get_permit();
        let first = submitter.next;
        for _ in 0..2 {
            let batch = submitter.batch(true);
            submitter.log.try_submit(batch).unwrap();
        }
        let batch = submitter.batch(true);
        assert!(
            submitter.log.submit_inline(batch).unwrap().is_none(),
            "the permit is in use"
        );
        assert!(
            submitter.reports.try_recv().is_err(),
            "no other thread commits"
        );
        permit.commit();
        for n in first..=submitter.next {
            assert_eq!(
                submitter.reports.try_recv().unwrap(),
                (n, true, this_thread())
            );
        }
        submitter.disk.cut_power();
        assert_eq!(submitter.records(), 1 + submitter.next as usize);
        // There were several batches, so the log's thread commits the next one.
        let batch = submitter.batch(true);
        assert!(submitter.log.submit_inline(batch).unwrap().is_none());
        assert_ne!(submitter.report().2, this_thread());
    }
}

#[test]
fn log_thread_syncs_what_a_permit_holder_has_only_written() {
    for earlier_are_durable in [false, true] {
        let mut submitter = Submitter::new(SyncPolicy::OnRequest);
        // After a durable batch, the log's thread sleeps without a timer.
        submitter.get_permit_for(earlier_are_durable).commit();
        assert!(submitter.report().1);
        submitter.get_permit_for(false).commit();
        assert_eq!(submitter.report(), (submitter.next, true, this_thread()));
        let length = submitter.disk.read(&submitter.path).unwrap().len();
        wait_until("the sync", || {
            let synced = submitter
                .disk
                .read_synced(&submitter.path, |_, it| it.len());
            synced == Some(length)
        });
    }
}

#[test]
fn log_thread_commits_if_permit_is_dropped() {
    let mut submitter = Submitter::new(SyncPolicy::Always);
    drop(submitter.get_permit());
    let (n, succeeded, thread) = submitter.report();
    assert_eq!((n, succeeded), (submitter.next, true));
    assert_ne!(thread, this_thread());
}

#[test]
fn log_thread_runs_compaction_in_place_of_permit_holder() {
    let mut submitter = Submitter::new(SyncPolicy::Always);
    let permit = submitter.get_permit();
    let (sender, compacted) = mpsc::channel();
    let snapshot =
        |writer: &mut ovsdb_file::RecordWriter| writer.record(|t| t.extend_from_slice(b"{}"));
    let done = move |result: Result<_, Arc<LogError>>| sender.send(result.is_ok()).unwrap();
    submitter.log.begin_compaction(snapshot, done).unwrap();
    permit.commit();
    assert_ne!(submitter.report().2, this_thread());
    assert!(compacted.recv_timeout(DEADLINE).unwrap());
    assert_eq!(submitter.records(), 1);
}

#[test]
fn failure_with_permit_fails_all_batches_until_resumed() {
    let mut submitter = Submitter::new(SyncPolicy::Always);
    let permit = submitter.get_permit();
    let first = submitter.next;
    let batch = submitter.batch(true);
    submitter.log.try_submit(batch).unwrap();
    let before = submitter.records();
    submitter.disk.set_faults(Faults {
        sync: 100,
        ..Faults::default()
    });
    permit.commit();
    for n in first..=submitter.next {
        assert_eq!(
            submitter.reports.try_recv().unwrap(),
            (n, false, this_thread())
        );
    }
    let batch = submitter.batch(true);
    assert!(matches!(
        submitter.log.submit_inline(batch),
        Err(SubmitError::Failed(..))
    ));
    submitter.disk.set_faults(Faults::default());
    assert_eq!(submitter.records(), before);
    submitter.log.resume();
    submitter.get_permit().commit();
    assert!(submitter.report().1);
}

/// The last reference to a log may be dropped by one of its callbacks.
#[test]
fn log_can_be_dropped_during_commit_with_permit() {
    let mut submitter = Submitter::new(SyncPolicy::Always);
    let permit = submitter.get_permit();
    let log = Arc::new(Mutex::new(Some(submitter.log.clone())));
    let mut batch = submitter.batch(true);
    let (for_done, report) = (log.clone(), batch.done);
    batch.done = Box::new(move |result| {
        for_done.lock().unwrap().take();
        report(result);
    });
    submitter.log.try_submit(batch).unwrap();
    let Submitter {
        log: first_log,
        reports,
        path,
        ..
    } = submitter;
    drop(first_log);
    permit.commit();
    let results: Vec<_> = reports
        .try_iter()
        .map(|(_, succeeded, _)| succeeded)
        .collect();
    assert_eq!(results, [true, true]);
    wait_until("the log's thread releases the lock", || {
        Lock::acquire(&path).is_ok()
    });
}

#[test]
fn log_can_be_closed_by_a_callback_on_its_own_thread() {
    let mut submitter = Submitter::new(SyncPolicy::Always);
    let mut batch = submitter.batch(true);
    let (log, report) = (submitter.log.clone(), batch.done);
    batch.done = Box::new(move |result| report(result.and(log.close().map_err(Arc::new))));
    submitter.log.try_submit(batch).unwrap();
    assert!(submitter.report().1);
    wait_until("the log's thread releases the lock", || {
        Lock::acquire(&submitter.path).is_ok()
    });
}
