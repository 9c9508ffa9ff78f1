//! Disks that are full or fail temporarily.

use std::sync::Arc;

use ovsdb::Tag;
use ovsdb_file::testing::{FailingDisk, Switches};
use ovsdb_fixtures::standalone::{
    POLICIES, Writer, data_in_file, insert, options, persistent_data, schema,
};
use ovsdb_server::database::Database;
use ovsdb_server::standalone::DatabaseFile;
use ovsdb_testkit::wait::wait_until;

use crate::jobs::{Callbacks, job};

#[test]
fn full_disk_fails_writes_but_loses_no_acknowledged_transaction() {
    for policy in POLICIES {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let disk = FailingDisk::default();
        let mut writer = Writer::create(&disk, &path, options(policy));
        writer.insert(0);
        wait_until("written", || writer.log.status().records == 2);
        Switches::set(&disk.0.full, true);
        disk.0.hold();
        writer.insert(1);
        writer.insert_durable(2);
        writer.insert(3);
        writer.read();
        disk.0.release();
        let outcomes = writer.wait_for(5);
        assert_eq!(
            outcomes,
            [(0, true), (1, false), (2, false), (3, false), (4, false)]
        );
        let error = writer.outcomes.lock()[2].1.clone().unwrap_err();
        assert_eq!(error.tag, Tag::IoError);
        assert_eq!(error.io_error.as_deref(), Some("No space left on device"));
        // Everything fails until the writer has rolled back.
        writer.insert(5);
        writer.read();
        assert_eq!(writer.wait_for(7)[5..], [(5, false), (6, false)]);
        writer.roll_back();
        // Then reads succeed, and writes fail while the disk is full.
        writer.read();
        assert_eq!(writer.wait_for(8)[7], (7, true));
        writer.log.tick();
        writer.insert(8);
        assert_eq!(writer.wait_for(9)[8], (8, false));
        writer.roll_back();
        Switches::set(&disk.0.full, false);
        writer.insert(9);
        writer.read();
        assert_eq!(writer.wait_for(11)[9..], [(9, true), (10, true)]);
        let expected = persistent_data(&writer.written.lock());
        assert_eq!(persistent_data(&writer.head), expected);
        assert_eq!(writer.head.row_count(), 2);
        writer.log.close().unwrap();
        drop(writer);
        assert_eq!(data_in_file(&path), expected);
    }
}

#[test]
fn close_on_a_full_disk_keeps_exactly_the_acknowledged_transactions() {
    for policy in POLICIES {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let disk = FailingDisk::default();
        let mut writer = Writer::create(&disk, &path, options(policy));
        writer.insert(0);
        writer.wait_for(1);
        let expected = persistent_data(&writer.head);
        Switches::set(&disk.0.full, true);
        writer.insert(1);
        writer.insert(2);
        writer.log.close().unwrap();
        assert_eq!(writer.wait_for(3), [(0, true), (1, false), (2, false)]);
        drop(writer);
        assert_eq!(data_in_file(&path), expected);
    }
}

#[test]
fn failed_sync_fails_durable_transaction() {
    for policy in POLICIES {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let disk = FailingDisk::default();
        let mut writer = Writer::create(&disk, &path, options(policy));
        Switches::set(&disk.0.sync_fails, true);
        writer.insert_durable(0);
        assert_eq!(writer.wait_for(1), [(0, false)]);
        let error = writer.outcomes.lock()[0].1.clone().unwrap_err();
        assert_eq!(error.io_error.as_deref(), Some("Input/output error"));
        writer.roll_back();
        Switches::set(&disk.0.sync_fails, false);
        writer.insert_durable(1);
        assert_eq!(writer.wait_for(2)[1..], [(1, true)]);
        let expected = persistent_data(&writer.head);
        writer.log.close().unwrap();
        drop(writer);
        assert_eq!(data_in_file(&path), expected);
    }
}

/// The disk is full repeatedly while clients write. Each transaction with a successful reply must be in the file.
#[test]
fn successful_transactions_survive_full_disks() {
    for policy in POLICIES {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let disk = FailingDisk::default();
        let file = DatabaseFile::create_on(Arc::new(disk.clone()), &path, schema()).unwrap();
        let (version, log) = file.start(policy).unwrap();
        let database = Database::new(version, Box::new(log.clone()), Box::new(|| {}));
        let clients: Vec<_> = (0..4)
            .map(|client| {
                let database = database.clone();
                std::thread::spawn(move || {
                    let replies = Arc::new(Callbacks::default());
                    for n in 0..300 {
                        database.submit(job(&database, &insert(client * 300 + n), replies.clone()));
                        if n % 20 == 0 {
                            std::thread::sleep(std::time::Duration::from_millis(2));
                        }
                    }
                    wait_until("replies", || replies.done.lock().len() == 300);
                    let replies = replies.done.lock();
                    replies
                        .iter()
                        .filter(|text| !text.contains("error"))
                        .count()
                })
            })
            .collect();
        while !clients.iter().all(|client| client.is_finished()) {
            Switches::set(&disk.0.full, true);
            std::thread::sleep(std::time::Duration::from_millis(3));
            Switches::set(&disk.0.full, false);
            log.tick();
            std::thread::sleep(std::time::Duration::from_millis(3));
        }
        let successful: usize = clients
            .into_iter()
            .map(|client| client.join().unwrap())
            .sum();
        let committed = database.committed().version.clone();
        assert_eq!(committed.row_count(), successful);
        log.close().unwrap();
        drop((database, log));
        assert_eq!(data_in_file(&path), persistent_data(&committed));
    }
}
