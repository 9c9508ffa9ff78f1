//! The order in which proposals complete, and what each of them waits for.

use ovsdb_file::testing::FailingDisk;
use ovsdb_file::{Options, SyncPolicy};
use ovsdb_fixtures::standalone::{
    POLICIES, Writer, data_in_file, insert, options, persistent_data,
};
use ovsdb_server::commit_log::CommitLog;
use ovsdb_server::locks::NO_SESSION;
use ovsdb_testkit::wait::wait_until;

/// Returns successful outcomes for these proposals.
fn successes(range: std::ops::Range<u32>) -> Vec<(u32, bool)> {
    range.map(|n| (n, true)).collect()
}

#[test]
fn nothing_completes_before_the_earlier_writes() {
    for policy in POLICIES {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let disk = FailingDisk::default();
        let mut writer = Writer::create(&disk, &path, options(policy));
        writer.read();
        assert_eq!(
            writer.outcomes(),
            successes(0..1),
            "a read has nothing to wait for"
        );
        disk.0.hold();
        writer.insert(1);
        writer.insert_durable(2);
        writer.read();
        wait_until("the write", || disk.0.is_holding());
        assert_eq!(writer.outcomes(), successes(0..1));
        disk.0.release();
        assert_eq!(writer.wait_for(4), successes(0..4));
    }
}

#[test]
fn on_request_waits_for_the_sync_only_from_a_durable_commit_on() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let disk = FailingDisk::default();
    let mut writer = Writer::create(&disk, &path, options(SyncPolicy::OnRequest));
    disk.0.hold_syncs();
    writer.insert(0);
    writer.read();
    assert_eq!(writer.wait_for(2), successes(0..2));
    writer.insert_durable(2);
    writer.insert(3);
    writer.read();
    wait_until("the sync", || disk.0.is_holding());
    assert_eq!(writer.outcomes(), successes(0..2));
    disk.0.release();
    assert_eq!(writer.wait_for(5), successes(0..5));
}

#[test]
fn single_writer_commits_on_its_thread_and_later_proposals_wait() {
    let dir = tempfile::tempdir().unwrap();
    let disk = FailingDisk::default();
    let path = dir.path().join("a.db");
    let mut writer = Writer::create(&disk, &path, options(SyncPolicy::Always));
    let mut count = 0;
    let work = loop {
        let (proposal, _) = writer.proposal(&insert(count));
        count += 1;
        if let Some(work) = writer.log.propose_inline(proposal, NO_SESSION) {
            break work;
        }
        writer.wait_for(count as usize);
        assert!(count < 10_000, "the log never lets this thread commit");
    };
    writer.read();
    writer.insert(count);
    assert_eq!(writer.outcomes(), successes(0..count - 1));
    work();
    assert_eq!(writer.outcomes(), successes(0..count + 2));
    // If the work is dropped, the log does it.
    let (proposal, _) = writer.proposal(&insert(count + 1));
    drop(writer.log.propose_inline(proposal, NO_SESSION));
    writer.wait_for(count as usize + 3);
}

#[test]
fn mixed_proposals_complete_in_order() {
    for (policy, max_batches) in [
        (SyncPolicy::Always, 8192),
        (SyncPolicy::Always, 3),
        (SyncPolicy::OnRequest, 8192),
        (SyncPolicy::OnRequest, 3),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let options = Options {
            max_batches,
            ..options(policy)
        };
        let mut writer = Writer::create(&FailingDisk::default(), &path, options);
        for n in 0..3000_u32 {
            match n.wrapping_mul(2_654_435_761) >> 29 {
                0 => writer.insert_durable(n),
                1 | 2 => writer.read(),
                _ => writer.insert(n),
            };
        }
        assert_eq!(writer.wait_for(3000), successes(0..3000), "{policy:?}");
        let expected = persistent_data(&writer.head);
        writer.log.close().unwrap();
        drop(writer);
        assert_eq!(data_in_file(&path), expected);
    }
}

#[test]
fn proposals_wait_while_log_queue_is_full() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let disk = FailingDisk::default();
    let options = Options {
        max_batches: 4,
        max_bytes: 2000,
        ..options(SyncPolicy::OnRequest)
    };
    let mut writer = Writer::create(&disk, &path, options);
    disk.0.hold();
    for n in 0..50 {
        writer.insert(n);
    }
    // This record is larger than the whole queue.
    let large = "x".repeat(10_000);
    writer.propose(&format!(
        r#"{{"op":"insert","table":"t","row":{{"set":"{large}"}}}}"#
    ));
    writer.insert(51);
    assert_eq!(writer.outcomes(), []);
    let close = std::thread::spawn({
        let log = writer.log.clone();
        move || log.close()
    });
    disk.0.release();
    assert_eq!(writer.wait_for(52), successes(0..52));
    close.join().unwrap().unwrap();
    assert_eq!(writer.insert(52), 52);
    assert_eq!(writer.wait_for(53).last(), Some(&(52, false)), "closed");
    let expected = persistent_data(&writer.written.lock());
    drop(writer);
    assert_eq!(data_in_file(&path), expected);
}
