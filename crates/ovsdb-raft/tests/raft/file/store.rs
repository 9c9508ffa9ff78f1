//! Individual scenarios for a `Store`.

use std::sync::{Arc, mpsc};

use ovsdb_file::testing::{Faults, SimulatedDisk, Writeback};
use ovsdb_file::{Disk, Lock, Options};
use ovsdb_fixtures::raft::files::{done, entry, header, read_all, replay, servers, uuid};
use ovsdb_raft::entry::{Entry, Payload};
use ovsdb_raft::file::entries::size;
use ovsdb_raft::file::record::{LEFT, TRANSFER_LEADERSHIP};
use ovsdb_raft::file::{
    ClusterFile, FileMembership, Identity, NewLogFile, RecordBody, StoreError, TermRecord,
};
use ovsdb_testkit::wait::DEADLINE;

use super::in_use::{DelayedSnapshot, append, meta, rows, save, start};
use super::ovsdb_tool::{check_cluster, check_output};

#[test]
fn reopened_file_contains_all_changes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let store = start(&path);
    save(
        &store,
        TermRecord::Vote {
            term: 3,
            server: uuid(1),
        },
    );
    save(
        &store,
        TermRecord::Leader {
            term: 3,
            server: uuid(1),
        },
    );
    append(&store, &[entry(3, 8, Payload::Empty)]);
    append(&store, &rows(3, 9..=12));
    append(
        &store,
        &[
            entry(3, 13, Payload::Servers(servers(&[1, 2]))),
            entry(3, 14, Payload::ElectionTimer(3000)),
        ],
    );
    store.commit(14).unwrap();
    let (note_done, receiver) = done();
    store
        .note(
            TRANSFER_LEADERSHIP,
            Some("to another".to_owned()),
            note_done,
        )
        .unwrap();
    receiver.recv_timeout(DEADLINE).unwrap().unwrap();
    assert_eq!(store.election_timer(), 3000);
    assert_eq!(store.servers_at(12), Some(servers(&[1])));
    assert_eq!(store.servers_at(13), Some(servers(&[1, 2])));
    assert_eq!(
        (store.eid_at(7), store.eid_at(8), store.eid_at(u64::MAX)),
        (Some(uuid(1007)), Some(uuid(1007)), Some(uuid(1012)))
    );
    assert_eq!(
        (
            store.term_at(6),
            store.term_at(7),
            store.term_at(8),
            store.term_at(15)
        ),
        (None, Some(2), Some(3), None)
    );
    store.close().unwrap();
    check_cluster(&path);
    let note = "comment: \"to another\"\n note: \"transfer leadership\"";
    check_output("show-log", &path, note);

    let state = replay(&path).unwrap();
    assert_eq!(
        (state.term, state.vote, state.leader, state.commit_index),
        (3, Some(uuid(1)), Some(uuid(1)), 14)
    );
    assert_eq!(state.entries.len(), 7);
    assert_eq!(state.membership(), FileMembership::Member);
    assert_eq!(state.election_timer(), 3000);
}

#[test]
fn contradicting_changes_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let store = start(&dir.path().join("a.db"));
    append(&store, &rows(3, 8..=10));
    store.commit(9).unwrap();
    let rejected =
        |result: Result<(), ovsdb_raft::file::RejectedWrite>| match result.unwrap_err().reason {
            StoreError::Invalid(why) => why,
            other => panic!("{other:?}"),
        };
    let add = |entries: &[Arc<Entry>]| rejected(store.append(entries, done().0));
    assert_eq!(
        add(&rows(3, 10..=10)),
        "an entry with index 10 does not follow index 10"
    );
    assert_eq!(
        add(&rows(3, 12..=12)),
        "an entry with index 12 does not follow index 10"
    );
    assert!(
        add(&rows(2, 11..=11)).contains("has term 2, which precedes the previous entry's term 3")
    );
    assert!(matches!(
        store.truncate_after(8),
        Err(StoreError::Invalid(_))
    ));
    assert!(matches!(store.commit(11), Err(StoreError::Invalid(_))));
    let save_error = |record| rejected(store.save(record, done().0));
    assert_eq!(
        save_error(TermRecord::Term(2)),
        "term 2 is in the past, the current term is 3"
    );
    save(
        &store,
        TermRecord::Vote {
            term: 3,
            server: uuid(1),
        },
    );
    save(
        &store,
        TermRecord::Vote {
            term: 3,
            server: uuid(1),
        },
    );
    assert!(
        save_error(TermRecord::Vote {
            term: 3,
            server: uuid(2)
        })
        .contains("contradicts")
    );
    for index in [7, 10, 11] {
        let (_snapshot_write, data, replaced) = DelayedSnapshot::new();
        assert!(
            matches!(
                store.compact(index, data, replaced),
                Err(StoreError::Invalid(_))
            ),
            "{index}"
        );
    }
    assert_eq!(store.ends().1.index, 10);
    store.close().unwrap();
    let result = store.append(&rows(3, 11..=11), done().0);
    assert!(matches!(result.unwrap_err().reason, StoreError::Closed));
}

#[test]
fn leader_does_not_replace_entries_in_its_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let store = start(&path);
    append(&store, &rows(3, 8..=12));
    store.commit(9).unwrap();
    store.truncate_after(9).unwrap();
    save(
        &store,
        TermRecord::Vote {
            term: 4,
            server: uuid(1),
        },
    );
    save(
        &store,
        TermRecord::Leader {
            term: 4,
            server: uuid(1),
        },
    );
    // The server leads in the next term too, before anything was appended.
    save(
        &store,
        TermRecord::Leader {
            term: 5,
            server: uuid(1),
        },
    );
    append(&store, &[entry(5, 10, Payload::Empty)]);
    store.close().unwrap();
    check_cluster(&path);
    assert_eq!(replay(&path).unwrap().entries.last().index, 10);

    // All entries after the snapshot are removed, so there is none to write again.
    let path = dir.path().join("b.db");
    let store = start(&path);
    append(&store, &rows(3, 8..=12));
    store.truncate_after(7).unwrap();
    save(
        &store,
        TermRecord::Leader {
            term: 4,
            server: uuid(1),
        },
    );
    assert_eq!(store.leader(), Some(uuid(1)));
    append(&store, &[entry(4, 8, Payload::Empty)]);
    store.close().unwrap();
    check_cluster(&path);
    let state = replay(&path).unwrap();
    assert_eq!(
        (state.term, state.leader, state.entries.len()),
        (4, None, 1)
    );

    // The last entry is part of a snapshot that is still being written.
    let path = dir.path().join("c.db");
    let store = start(&path);
    append(&store, &rows(3, 8..=12));
    store.commit(9).unwrap();
    let (snapshot_write, data, replaced) = DelayedSnapshot::new();
    store.compact(9, data, replaced).unwrap();
    store.truncate_after(9).unwrap();
    save(
        &store,
        TermRecord::Leader {
            term: 4,
            server: uuid(1),
        },
    );
    append(&store, &[entry(4, 10, Payload::Empty)]);
    snapshot_write.finish().unwrap();
    store.close().unwrap();
    check_cluster(&path);
    let state = replay(&path).unwrap();
    assert_eq!(
        (state.snapshot().unwrap().index, state.entries.len()),
        (9, 1)
    );
}

#[test]
fn joining_server_keeps_its_term_and_becomes_member() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let identity = Identity {
        server_id: uuid(2),
        cluster_id: None,
        name: "d".to_owned(),
        local_address: "tcp:127.0.0.2:6647".to_owned(),
    };
    let new_file = NewLogFile::joining(identity, vec!["tcp:127.0.0.1:6647".to_owned()]).unwrap();
    let lock = Lock::acquire(&path).unwrap();
    let file = ClusterFile::create(Arc::new(Disk), lock, &new_file).unwrap();
    let (store, snapshot) = file.start(Options::default()).unwrap();
    assert!(snapshot.is_none() && store.snapshot().is_none());
    let rejected = store.append(&rows(1, 1..=1), done().0).unwrap_err();
    assert!(matches!(rejected.reason, StoreError::Invalid(_)));
    save(&store, TermRecord::Term(6));
    append(&store, &[]);
    drop(store);

    let file = ClusterFile::open(Arc::new(Disk), Lock::acquire(&path).unwrap()).unwrap();
    assert_eq!(
        (file.replayed().membership(), file.replayed().term),
        (FileMembership::Joining, 6)
    );
    let (store, _) = file.start(Options::default()).unwrap();
    let (_snapshot_write, data, replaced) = DelayedSnapshot::new();
    let result = store.install(meta(50, 4), data, replaced);
    assert!(
        matches!(result, Err(StoreError::Invalid(_))),
        "the cluster ID is not known"
    );
    assert!(store.set_cluster_id(uuid(99)) && !store.set_cluster_id(uuid(98)));
    let (snapshot_write, data, replaced) = DelayedSnapshot::new();
    store.install_first(7, meta(50, 4), data, replaced).unwrap();
    snapshot_write.finish().unwrap();
    assert_eq!(replay(&path).unwrap().term, 7);
    append(&store, &rows(7, 51..=52));
    drop(store);
    check_output("db-cid", &path, &uuid(99).to_string());
    check_output("db-sid", &path, &uuid(2).to_string());
    check_cluster(&path);
    let state = replay(&path).unwrap();
    assert_eq!(
        (state.membership(), state.term, state.entries.len()),
        (FileMembership::Member, 7, 2)
    );
}

#[test]
fn left_server_stays_left() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let store = start(&path);
    let (done, receiver) = done();
    store.note(LEFT, None, done).unwrap();
    receiver.recv_timeout(DEADLINE).unwrap().unwrap();
    assert!(store.left());
    drop(store);
    assert_eq!(replay(&path).unwrap().membership(), FileMembership::Left);
    let (_, records) = read_all(&path);
    assert_eq!(
        records.last().unwrap().body,
        RecordBody::Note(LEFT.to_owned())
    );
}

#[test]
fn dropped_store_writes_its_commit_index_and_a_torn_end_is_saved() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let store = start(&path);
    append(&store, &rows(3, 8..=9));
    store.commit(9).unwrap();
    drop(store);
    let intact = std::fs::read(&path).unwrap();
    std::fs::write(&path, [&intact, &b"OVSDB CLU"[..]].concat()).unwrap();
    let file = ClusterFile::open(Arc::new(Disk), Lock::acquire(&path).unwrap()).unwrap();
    assert_eq!(file.replayed().commit_index, 9);
    file.save_torn().unwrap();
    let copy = dir.path().join(format!("a.db.torn-{}", intact.len()));
    assert_eq!(std::fs::read(copy).unwrap(), b"OVSDB CLU");
}

#[test]
fn check_writes_a_deleted_file_again() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let store = start(&path);
    std::fs::remove_file(&path).unwrap();
    store.check();
    append(&store, &rows(3, 8..=9));
    assert_eq!(replay(&path).unwrap().entries.last().index, 9);
}

/// A follower that is slow must not keep entries in memory without end.
#[test]
fn entries_before_the_last_bytes_can_be_retired() {
    let dir = tempfile::tempdir().unwrap();
    let store = start(&dir.path().join("a.db"));
    let entries = rows(3, 10..=12);
    append(&store, &rows(3, 8..=9));
    append(&store, &entries);
    let bytes = entries.iter().map(|entry| size(entry)).sum();
    store.retire_through(store.start_of_last_bytes(12, bytes));
    assert!(store.is_retired(9) && !store.is_retired(10));
}

#[test]
fn full_disk_rejects_all_changes_until_file_is_reopened() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let disk = SimulatedDisk::new(1, Writeback::InOrder);
    let new_file = NewLogFile {
        header: header(7, &[1]),
        records: Vec::new(),
    };
    let lock = Lock::acquire(&path).unwrap();
    let file = ClusterFile::create(disk.mount(), lock, &new_file).unwrap();
    let (store, _) = file.start(Options::default()).unwrap();
    append(&store, &rows(3, 8..=9));
    let size = store.status().size;
    disk.set_faults(Faults {
        space: Some(size + 300),
        ..Faults::default()
    });
    let (append_done, appended) = done();
    store.append(&rows(3, 10..=15), append_done).unwrap();
    appended.recv_timeout(DEADLINE).unwrap().unwrap_err();
    let rejected = store.save(TermRecord::Term(9), done().0).unwrap_err();
    assert!(
        matches!(rejected.reason, StoreError::Failed(_)),
        "{rejected:?}"
    );
    assert!(store.status().failed.is_some());
    drop(store);

    disk.set_faults(Faults::default());
    let file = ClusterFile::open(disk.mount(), Lock::acquire(&path).unwrap()).unwrap();
    assert_eq!(file.replayed().entries.last().index, 9);
    let (store, _) = file.start(Options::default()).unwrap();
    append(&store, &rows(3, 10..=10));

    // A leader's snapshot does not fit on the disk: the changes that wait for it fail too, and the old log stays.
    disk.set_faults(Faults {
        space: Some(store.status().size + 300),
        ..Faults::default()
    });
    let (snapshot_write, data, replaced) = DelayedSnapshot::new();
    store.install(meta(50, 4), data, replaced).unwrap();
    let (append_done, appended) = done();
    store.append(&rows(4, 51..=51), append_done).unwrap();
    snapshot_write.finish().unwrap_err();
    appended.recv_timeout(DEADLINE).unwrap().unwrap_err();
    let rejected = store.append(&rows(4, 52..=52), done().0).unwrap_err();
    assert!(
        matches!(rejected.reason, StoreError::Failed(_)),
        "{rejected:?}"
    );
    assert!(store.status().failed.is_some());
    drop(store);
    disk.set_faults(Faults::default());
    let file = ClusterFile::open(disk.mount(), Lock::acquire(&path).unwrap()).unwrap();
    assert_eq!(file.replayed().entries.last().index, 10);
}

/// Many transactions at once cause many small appends.
#[test]
fn appends_complete_in_order() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let store = start(&path);
    let (sender, receiver) = mpsc::channel();
    for index in 8..3008 {
        let sender = sender.clone();
        let done = Box::new(move |result: Result<(), _>| {
            sender.send((index, result.is_ok())).unwrap();
        });
        store.append(&rows(3, index..=index), done).unwrap();
        assert_eq!(store.get(index).unwrap().index, index, "visible at once");
        if index % 7 == 0 {
            store.commit(index - 3).unwrap();
        }
    }
    for index in 8..3008 {
        assert_eq!(receiver.recv_timeout(DEADLINE).unwrap(), (index, true));
    }
    assert_eq!(store.range(100..200, usize::MAX).len(), 100);
    assert!((1..10).contains(&store.range(100..200, 1000).len()));
    store.close().unwrap();
    let state = replay(&path).unwrap();
    assert_eq!((state.entries.len(), state.commit_index), (3000, 3000));
}
