//! Failing writes and syncs. No partial write remains, all callbacks report the failure, and the
//! log continues afterwards.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};

use ovsdb_file::testing::{FailingDisk, Switches};
use ovsdb_file::{Appender, Batch, Disk, Lock, Log, LogError, Magic, Options};
use ovsdb_file::{Reader, RecordBuffer, SubmitError, SyncPolicy};
use ovsdb_testkit::wait::{DEADLINE, wait_until};

fn put(buffer: &mut RecordBuffer, n: u32) {
    buffer.record(|text| text.extend_from_slice(format!("{{\"n\":{n}}}").as_bytes()));
}

fn batch(n: u32, sender: &mpsc::Sender<(u32, bool)>) -> Batch {
    let sender = sender.clone();
    Batch {
        encode: Box::new(move |buffer| put(buffer, n)),
        size_hint: 100,
        durable: true,
        done: Box::new(move |result| sender.send((n, result.is_ok())).unwrap()),
    }
}

fn create(fs: &FailingDisk, path: &Path) -> Appender {
    Switches::set(&fs.0.short_writes, true);
    Appender::create(
        Arc::new(fs.clone()),
        Lock::acquire(path).unwrap(),
        Magic::Json,
        |writer| writer.record(|text| text.extend_from_slice(b"{\"n\":0}")),
    )
    .unwrap()
}

fn read(path: &Path) -> Vec<String> {
    let mut reader = Reader::open(&Disk, path, None).unwrap();
    let mut all = Vec::new();
    while let Some(record) = reader.next_record().unwrap() {
        all.push(String::from_utf8_lossy(&record.json).into_owned());
    }
    assert_eq!(reader.finish().unwrap().torn, None);
    all
}

fn check_recovery(policy: SyncPolicy, failures: u64, inject: impl Fn(&Switches)) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let fs = FailingDisk::default();
    let log = Log::start(
        create(&fs, &path),
        Options {
            sync: policy,
            ..Options::default()
        },
    )
    .unwrap();
    let (sender, receiver) = mpsc::channel();
    log.try_submit(batch(1, &sender)).unwrap();
    assert_eq!(receiver.recv_timeout(DEADLINE).unwrap(), (1, true));
    inject(&fs.0);
    log.try_submit(batch(2, &sender)).unwrap();
    assert_eq!(receiver.recv_timeout(DEADLINE).unwrap(), (2, false));
    assert!(
        matches!(
            log.try_submit(batch(3, &sender)),
            Err(SubmitError::Failed(..))
        ),
        "until resumed"
    );
    // The caller's state may still include the failed batch, so it must not become a snapshot.
    let refused = log.begin_compaction(|_| Ok(()), |_| {}).unwrap_err();
    assert!(Arc::ptr_eq(&refused, &log.failure().unwrap()));
    assert_eq!(read(&path).last().map(String::as_str), Some("{\"n\":1}"));
    Switches::set(&fs.0.full, false);
    log.resume();
    log.try_submit(batch(4, &sender)).unwrap();
    assert_eq!(receiver.recv_timeout(DEADLINE).unwrap(), (4, true));
    log.close().unwrap();
    assert_eq!(read(&path), ["{\"n\":0}", "{\"n\":1}", "{\"n\":4}"]);
    assert_eq!(log.counters().failures.get(), failures);
    let refused = log.begin_compaction(|_| Ok(()), |_| {}).unwrap_err();
    assert!(matches!(*refused, LogError::Closed { .. }), "{refused}");
}

#[test]
fn log_recovers_from_a_full_disk() {
    for policy in [
        SyncPolicy::Always,
        SyncPolicy::OnRequest,
        SyncPolicy::DurableOnly,
    ] {
        check_recovery(policy, 1, |faults| Switches::set(&faults.full, true));
    }
}

#[test]
fn log_recovers_from_a_failed_sync() {
    for policy in [
        SyncPolicy::Always,
        SyncPolicy::OnRequest,
        SyncPolicy::DurableOnly,
    ] {
        check_recovery(policy, 1, |faults| {
            faults.failing_syncs.store(1, Ordering::SeqCst)
        });
    }
}

#[test]
fn failed_repair_is_retried_before_the_next_append() {
    check_recovery(SyncPolicy::Always, 2, |faults| {
        faults.failing_syncs.store(2, Ordering::SeqCst)
    });
}

#[test]
fn old_file_stays_in_use_if_compaction_cannot_rename() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let fs = FailingDisk::default();
    let log = Log::start(create(&fs, &path), Options::default()).unwrap();
    Switches::set(&fs.0.rename_fails, true);
    let (sender, receiver) = mpsc::channel();
    let compact = || {
        let sender = sender.clone();
        let snapshot = |writer: &mut ovsdb_file::RecordWriter| {
            writer.record(|text| text.extend_from_slice(b"{}"))
        };
        log.begin_compaction(snapshot, move |result| sender.send(result).unwrap())
            .unwrap();
        receiver.recv_timeout(DEADLINE).unwrap()
    };
    let error = compact().unwrap_err();
    assert!(matches!(*error, LogError::Io { .. }), "{error}");
    assert!(!dir.path().join("a.db.tmp").exists());
    assert_eq!(read(&path), ["{\"n\":0}"]);
    Switches::set(&fs.0.rename_fails, false);
    std::fs::write(dir.path().join("a.db.tmp"), "a leftover").unwrap();
    compact().unwrap();
    assert_eq!(read(&path), ["{}"]);
    let counters = log.counters();
    assert_eq!(counters.failed_rewritings.get(), 1);
    assert_eq!(counters.rewritings.values().count, 1);
}

#[test]
fn repair_keeps_the_snapshot_if_a_read_failed_after_compaction() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let fs = FailingDisk::default();
    let log = Log::start(create(&fs, &path), Options::default()).unwrap();
    fs.0.failing_reads.store(1, Ordering::SeqCst);
    let (sender, compacted) = mpsc::channel();
    log.begin_compaction(
        |writer| writer.record(|text| text.extend_from_slice(b"{}")),
        move |result| sender.send(result).unwrap(),
    )
    .unwrap();
    compacted.recv_timeout(DEADLINE).unwrap().unwrap();
    assert_eq!(fs.0.failing_reads.load(Ordering::SeqCst), 0);

    let (sender, results) = mpsc::channel();
    log.try_submit(batch(1, &sender)).unwrap();
    assert_eq!(results.recv_timeout(DEADLINE).unwrap(), (1, true));
    Switches::set(&fs.0.full, true);
    log.try_submit(batch(2, &sender)).unwrap();
    assert_eq!(results.recv_timeout(DEADLINE).unwrap(), (2, false));
    assert_eq!(read(&path), ["{}", "{\"n\":1}"]);
}

#[test]
fn full_queue_is_committed_with_one_sync() {
    let dir = tempfile::tempdir().unwrap();
    let fs = FailingDisk::default();
    let options = Options {
        max_batches: 500,
        ..Options::default()
    };
    let log = Log::start(create(&fs, &dir.path().join("a.db")), options).unwrap();
    let (sender, receiver) = mpsc::channel();
    // Blocks the log's thread until the queue is full.
    let (go, gate) = mpsc::channel::<()>();
    let mut first = batch(0, &sender);
    let (entered, inside) = mpsc::channel();
    first.encode = Box::new(move |_| {
        entered.send(()).unwrap();
        gate.recv().unwrap();
    });
    log.try_submit(first).unwrap();
    inside.recv_timeout(DEADLINE).unwrap();
    let before = fs.0.syncs.load(Ordering::SeqCst);
    for n in 1..=500 {
        log.try_submit(batch(n, &sender)).unwrap();
    }
    assert!(matches!(
        log.try_submit(batch(501, &sender)),
        Err(SubmitError::Full(_))
    ));
    let (space, has_space) = mpsc::channel();
    log.on_space(100, Box::new(move || space.send(()).unwrap()));
    go.send(()).unwrap();
    has_space.recv_timeout(DEADLINE).unwrap();
    for n in 0..=500 {
        assert_eq!(receiver.recv_timeout(DEADLINE).unwrap(), (n, true));
    }
    assert_eq!(fs.0.syncs.load(Ordering::SeqCst) - before, 1);
    assert_eq!(log.counters().syncs.values().count, 1);
}

/// The bytes that a repair writes are those that the appender keeps in memory.
#[test]
fn repair_writes_only_the_last_block_of_the_synced_bytes() {
    for is_reopened in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let fs = FailingDisk::default();
        let mut appender = create(&fs, &path);
        let mut buffer = RecordBuffer::new(Magic::Json);
        (1..=200).for_each(|n| put(&mut buffer, n));
        appender.append(&buffer).unwrap();
        appender.sync().unwrap();
        if is_reopened {
            let (lock, end) = appender.into_parts();
            appender = Appender::open(Arc::new(fs.clone()), lock, &end).unwrap();
        }
        let mut expected = std::fs::read(&path).unwrap();
        std::fs::write(&path, vec![0; expected.len()]).unwrap();
        Switches::set(&fs.0.full, true);
        appender.append(&buffer).unwrap_err();
        let last_block = expected.len() / 4096 * 4096;
        expected[..last_block].fill(0);
        assert!(std::fs::read(&path).unwrap() == expected, "{is_reopened}");
    }
}

#[test]
fn checks_do_not_pile_up_while_the_disk_hangs() {
    let dir = tempfile::tempdir().unwrap();
    let fs = FailingDisk::default();
    let options = Options {
        max_batches: 2,
        ..Options::default()
    };
    let log = Log::start(create(&fs, &dir.path().join("a.db")), options).unwrap();
    let (sender, _receiver) = mpsc::channel();
    fs.0.hold();
    log.try_submit(batch(1, &sender)).unwrap();
    wait_until("the write hangs", || fs.0.is_holding());
    (0..10).for_each(|_| log.check());
    let submitted = log.try_submit(batch(2, &sender));
    fs.0.release();
    log.close().unwrap();
    submitted.unwrap();
}
