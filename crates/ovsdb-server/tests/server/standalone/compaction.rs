//! Compactions and conversions while transactions are written.

use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use ovsdb::{Error, Schema, Uuid};
use ovsdb_engine::convert::convert;
use ovsdb_file::testing::{FailingDisk, Faults, SimulatedDisk, Switches, Writeback};
use ovsdb_file::{Options, SyncPolicy};
use ovsdb_fixtures::standalone::{
    POLICIES, SCHEMA, Writer, data_in_file, options, persistent_data, schema,
};
use ovsdb_server::commit_log::{CommitCallback, CommitLog};
use ovsdb_server::standalone::DatabaseFile;
use ovsdb_testkit::wait::{DEADLINE, wait_until};

type Answer = mpsc::Receiver<Result<(), Error>>;

fn answer_of(start: impl FnOnce(CommitCallback)) -> Answer {
    let (sender, receiver) = mpsc::channel();
    start(Box::new(move |result| sender.send(result).unwrap()));
    receiver
}

fn compact(writer: &Writer) -> Answer {
    answer_of(|done| writer.log.compact(writer.head.clone(), done))
}

fn convert_to_newer(writer: &mut Writer) -> Answer {
    writer.head = convert(&writer.head, newer_schema(), &mut Uuid::new_v4).unwrap();
    answer_of(|done| writer.log.convert(0, writer.head.clone(), done))
}

#[test]
fn compacted_file_has_each_transaction_exactly_once() {
    for policy in POLICIES {
        for max_batches in [8192, 5] {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join("a.db");
            let options = Options {
                max_batches,
                ..options(policy)
            };
            let mut writer = Writer::create(&FailingDisk::default(), &path, options);
            let mut compactions = Vec::new();
            for n in 0..2000 {
                if n % 97 == 0 {
                    writer.insert_durable(n);
                } else {
                    writer.insert(n);
                }
                if n % 300 == 150 {
                    compactions.push(compact(&writer));
                }
            }
            assert!(writer.wait_for(2000).iter().all(|(_, good)| *good));
            let results: Vec<_> = compactions
                .iter()
                .map(|done| done.recv_timeout(DEADLINE).unwrap())
                .collect();
            assert!(results[0].is_ok(), "{results:?}");
            assert!(!dir.path().join("a.db.tmp").exists());
            let expected = persistent_data(&writer.head);
            writer.log.close().unwrap();
            drop(writer);
            assert_eq!(data_in_file(&path), expected);
        }
    }
}

#[test]
fn compaction_fails_on_a_full_disk_and_succeeds_afterwards() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let disk = FailingDisk::default();
    let mut writer = Writer::create(&disk, &path, options(SyncPolicy::OnRequest));
    writer.insert(0);
    writer.wait_for(1);
    Switches::set(&disk.0.full, true);
    writer.insert(1);
    assert_eq!(writer.wait_for(2), [(0, true), (1, false)]);
    writer.roll_back();
    let error = compact(&writer)
        .recv_timeout(DEADLINE)
        .unwrap()
        .unwrap_err();
    assert_eq!(error.io_error.as_deref(), Some("No space left on device"));
    Switches::set(&disk.0.full, false);
    compact(&writer).recv_timeout(DEADLINE).unwrap().unwrap();
    writer.insert(2);
    let expected = persistent_data(&writer.head);
    writer.log.close().unwrap();
    drop(writer);
    assert_eq!(data_in_file(&path), expected);
}

#[test]
fn compaction_of_failed_write_fails() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let disk = FailingDisk::default();
    let mut writer = Writer::create(&disk, &path, options(SyncPolicy::Always));
    writer.insert(0);
    writer.wait_for(1);
    Switches::set(&disk.0.full, true);
    disk.0.hold();
    writer.insert(1);
    let done = compact(&writer);
    disk.0.release();
    assert!(done.recv_timeout(DEADLINE).unwrap().is_err());
    assert!(
        compact(&writer).recv_timeout(DEADLINE).unwrap().is_err(),
        "the writer has not rolled back yet"
    );
    Switches::set(&disk.0.full, false);
    writer.roll_back();
    compact(&writer).recv_timeout(DEADLINE).unwrap().unwrap();
    assert_eq!(writer.head.row_count(), 1);
    let expected = persistent_data(&writer.head);
    writer.log.close().unwrap();
    drop(writer);
    assert_eq!(data_in_file(&path), expected);
}

/// Returns version 2.0.0 of the schema, without the column `map`.
fn newer_schema() -> Arc<Schema> {
    let text = SCHEMA
        .replace("1.0.0", "2.0.0")
        .replace("\"map\"", "\"plan\"");
    Arc::new(Schema::from_text(text.as_bytes()).unwrap())
}

#[test]
fn conversion_completes_in_order_and_delays_later_proposals() {
    for policy in POLICIES {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let disk = FailingDisk::default();
        let mut writer = Writer::create(&disk, &path, options(policy));
        for n in 0..100 {
            writer.insert(n);
        }
        // The conversion has to wait for this compaction.
        let compacted = compact(&writer);
        disk.0.hold();
        let converted = convert_to_newer(&mut writer);
        writer.insert(100);
        let read = writer.read();
        assert!(!writer.outcomes().iter().any(|(n, _)| *n >= 100));
        disk.0.release();
        assert_eq!(writer.wait_for(102).last(), Some(&(read, true)));
        converted.try_recv().unwrap().unwrap();
        compacted.recv_timeout(DEADLINE).unwrap().unwrap();
        let expected = persistent_data(&writer.head);
        writer.log.close().unwrap();
        drop(writer);
        assert_eq!(data_in_file(&path), expected);
        assert!(expected.contains("\"plan\"") && expected.contains("2.0.0"));
    }
}

#[test]
fn failed_conversion_keeps_data_and_fails_later_writes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let disk = FailingDisk::default();
    let mut writer = Writer::create(&disk, &path, options(SyncPolicy::OnRequest));
    writer.insert(0);
    let old = writer.head.clone();
    Switches::set(&disk.0.rename_fails, true);
    let converted = convert_to_newer(&mut writer);
    assert!(converted.recv_timeout(DEADLINE).unwrap().is_err());
    // No rollback is needed, as no proposal depends on the conversion.
    writer.head = old.clone();
    writer.insert(1);
    assert_eq!(writer.wait_for(2), [(0, true), (1, true)]);
    disk.0.hold();
    let converted = convert_to_newer(&mut writer);
    writer.insert(2);
    disk.0.release();
    assert!(converted.recv_timeout(DEADLINE).unwrap().is_err());
    assert_eq!(writer.wait_for(3)[2..], [(2, false)]);
    writer.insert(3);
    assert_eq!(writer.wait_for(4)[3..], [(3, false)]);
    writer.roll_back();
    writer.insert(4);
    assert_eq!(writer.wait_for(5)[4..], [(4, true)]);
    assert_eq!(writer.head.row_count(), 3);
    let expected = persistent_data(&writer.head);
    writer.log.close().unwrap();
    drop(writer);
    assert_eq!(data_in_file(&path), expected);
}

#[test]
fn conversion_completes_when_rename_is_durable() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    for recovers in [true, false] {
        let disk = SimulatedDisk::new(1, Writeback::InOrder);
        let file = DatabaseFile::create_on(disk.mount(), &path, schema()).unwrap();
        let mut writer = Writer::start(file, options(SyncPolicy::Always));
        writer.insert(0);
        writer.wait_for(1);
        disk.set_faults(Faults {
            dir_sync: 100,
            ..Faults::default()
        });
        let old = disk.read(&path);
        let converted = convert_to_newer(&mut writer);
        writer.insert(1);
        wait_until("renamed", || disk.read(&path) != old);
        assert!(converted.recv_timeout(Duration::from_millis(20)).is_err());
        if recovers {
            disk.set_faults(Faults::default());
            converted.recv_timeout(DEADLINE).unwrap().unwrap();
            assert_eq!(writer.wait_for(2)[1..], [(1, true)]);
            writer.log.close().unwrap();
        } else {
            assert!(writer.log.close().is_err());
            assert!(converted.recv_timeout(DEADLINE).unwrap().is_err());
            assert_eq!(writer.wait_for(2)[1..], [(1, false)]);
        }
    }
}

#[test]
fn conversion_fails_while_a_compaction_blocks_writes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let disk = SimulatedDisk::new(1, Writeback::InOrder);
    let file = DatabaseFile::create_on(disk.mount(), &path, schema()).unwrap();
    let mut writer = Writer::start(file, options(SyncPolicy::OnRequest));
    disk.set_faults(Faults {
        dir_sync: 100,
        ..Faults::default()
    });
    // The compaction cannot finish, and blocks all writes.
    let old = disk.read(&path);
    let compacted = compact(&writer);
    wait_until("renamed", || disk.read(&path) != old);
    let before = writer.head.clone();
    writer.insert(0);
    let converted = convert_to_newer(&mut writer);
    assert!(converted.recv_timeout(DEADLINE).unwrap().is_err());
    writer.insert(1);
    assert_eq!(writer.wait_for(2), [(0, false), (1, false)]);
    writer.roll_back();
    assert_eq!(persistent_data(&writer.head), persistent_data(&before));
    disk.set_faults(Faults::default());
    writer.insert(2);
    assert_eq!(writer.wait_for(3)[2..], [(2, true)]);
    compacted.recv_timeout(DEADLINE).unwrap().unwrap();
    writer.log.close().unwrap();
    let expected = persistent_data(&writer.head);
    drop(writer);
    let file = DatabaseFile::open_on(disk.mount(), &path).unwrap();
    assert_eq!(persistent_data(file.version()), expected);
}

#[test]
fn compaction_never_changes_the_schema() {
    for is_converted in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let disk = FailingDisk::default();
        let mut writer = Writer::create(&disk, &path, options(SyncPolicy::Always));
        let old = writer.head.clone();
        disk.0
            .failing_syncs
            .store(u32::from(!is_converted), Ordering::SeqCst);
        disk.0.hold();
        let converted = convert_to_newer(&mut writer);
        let of_old = answer_of(|done| writer.log.compact(old.clone(), done));
        let of_new = compact(&writer);
        disk.0.release();
        let results =
            [converted, of_old, of_new].map(|it| it.recv_timeout(DEADLINE).unwrap().is_ok());
        assert_eq!(results, [is_converted, false, is_converted]);
        let expected = persistent_data(if is_converted { &writer.head } else { &old });
        writer.log.close().unwrap();
        drop(writer);
        assert_eq!(data_in_file(&path), expected);
    }
}
