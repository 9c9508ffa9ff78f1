//! New snapshots in a file in use.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};

use ovsdb_file::testing::{SimulatedDisk, Writeback};
use ovsdb_file::{FileSystem, LogScheduler, Options, ScheduledLog, WakeCallback};
use ovsdb_fixtures::raft::files::{done, entry, header, replay, servers, uuid};
use ovsdb_fixtures::raft::replay::dump_data;
use ovsdb_raft::entry::Payload;
use ovsdb_raft::file::{ClusterFile, NewLogFile, StoreError, TermRecord};
use ovsdb_testkit::wait::DEADLINE;

use super::in_use::{DelayedSnapshot, SNAPSHOT, append, meta, rows, save, start, start_with};
use super::ovsdb_tool::check_cluster;

#[test]
fn compaction_runs_during_other_changes() {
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
    append(&store, &rows(3, 8..=20));
    append(
        &store,
        &[entry(3, 21, Payload::Servers(servers(&[1, 2, 3])))],
    );
    append(&store, &rows(3, 22..=25));
    store.commit(24).unwrap();
    let (snapshot_write, data, replaced) = DelayedSnapshot::new();
    store.compact(22, data, replaced).unwrap();
    let (second, data, replaced) = DelayedSnapshot::new();
    assert!(matches!(
        store.compact(23, data, replaced),
        Err(StoreError::Busy)
    ));
    drop(second);
    // Other changes continue meanwhile.
    append(&store, &rows(3, 26..=30));
    store.commit(28).unwrap();
    save(
        &store,
        TermRecord::Leader {
            term: 3,
            server: uuid(1),
        },
    );
    assert_eq!(store.purge(22).index, 7, "the file still starts there");
    snapshot_write.finish().unwrap();
    let meta = store.snapshot().unwrap();
    assert_eq!((meta.index, meta.term, meta.eid), (22, 3, uuid(1022)));
    assert_eq!(
        (meta.servers, meta.election_timer),
        (servers(&[1, 2, 3]), Some(1000))
    );
    assert_eq!(store.range(8..31, usize::MAX).len(), 23);
    assert_eq!(store.purge(15).index, 15);
    assert_eq!(store.range(0..u64::MAX, usize::MAX).len(), 15);
    assert_eq!(store.purge(100).index, 22);
    assert_eq!(
        (store.term_at(22), store.term_at(21), store.eid_at(22)),
        (Some(3), None, Some(uuid(1022)))
    );
    // The snapshot provides what is no longer in memory.
    assert_eq!(store.servers_at(u64::MAX), Some(servers(&[1, 2, 3])));
    store.commit(30).unwrap();
    store.close().unwrap();
    check_cluster(&path);
    let state = replay(&path).unwrap();
    assert_eq!(
        state.entries.iter().map(|e| e.index).collect::<Vec<_>>(),
        (23..=30).collect::<Vec<_>>()
    );
    assert_eq!(
        (state.term, state.vote, state.leader, state.commit_index),
        (3, Some(uuid(1)), Some(uuid(1)), 30)
    );
    assert_eq!(dump_data(&state).matches("\"n\":").count(), 8 + 1);
}

#[test]
fn snapshot_beyond_log_replaces_all_entries() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let store = start(&path);
    append(&store, &rows(3, 8..=12));
    store.commit(9).unwrap();
    for (index, term) in [(7, 2), (9, 9)] {
        let (_snapshot_write, data, replaced) = DelayedSnapshot::new();
        let result = store.install(meta(index, term), data, replaced);
        assert!(matches!(result, Err(StoreError::Invalid(_))), "{result:?}");
    }
    let (snapshot_write, data, replaced) = DelayedSnapshot::new();
    store.install(meta(50, 4), data, replaced).unwrap();
    assert_eq!(
        (
            store.ends().0.index,
            store.ends().1.term,
            store.commit_index(),
            store.term()
        ),
        (50, 4, 50, 4)
    );
    // Entries after the snapshot wait for it; a vote does not.
    let (append_done, appended) = done();
    store.append(&rows(4, 51..=53), append_done).unwrap();
    store.commit(52).unwrap();
    save(
        &store,
        TermRecord::Vote {
            term: 5,
            server: uuid(2),
        },
    );
    assert!(appended.try_recv().is_err());
    assert_eq!(replay(&path).unwrap().entries.last().index, 12);
    assert_eq!(replay(&path).unwrap().vote, Some(uuid(2)));
    snapshot_write.finish().unwrap();
    appended.recv_timeout(DEADLINE).unwrap().unwrap();
    append(&store, &rows(5, 54..=55));
    store.close().unwrap();
    check_cluster(&path);
    let state = replay(&path).unwrap();
    assert_eq!(state.snapshot(), Some(&meta(50, 4)));
    assert_eq!(
        (
            state.entries.len(),
            state.commit_index,
            state.term,
            state.vote
        ),
        (5, 52, 5, Some(uuid(2)))
    );
}

#[test]
fn snapshot_within_log_keeps_later_entries_and_the_vote() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let store = start(&path);
    append(&store, &rows(3, 8..=12));
    let (term, server) = (4, uuid(2));
    save(&store, TermRecord::Vote { term, server });
    let (snapshot_write, data, replaced) = DelayedSnapshot::new();
    store.install(meta(10, 3), data, replaced).unwrap();
    append(&store, &rows(3, 13..=13));
    snapshot_write.finish().unwrap();
    store.close().unwrap();
    let state = replay(&path).unwrap();
    assert_eq!(
        state.entries.iter().map(|e| e.index).collect::<Vec<_>>(),
        [11, 12, 13]
    );
    assert_eq!(state.commit_index, 10);
    assert_eq!((state.term, state.vote), (term, Some(server)));
    check_cluster(&path);
}

#[test]
fn changes_waiting_for_snapshot_are_limited() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let options = Options {
        max_bytes: 1500,
        ..Options::default()
    };
    let store = start_with(&path, options);
    let (snapshot_write, data, replaced) = DelayedSnapshot::new();
    store.install(meta(50, 4), data, replaced).unwrap();
    let (sender, has_space) = mpsc::channel();
    store.on_space(400, Box::new(move || sender.send(()).unwrap()));
    has_space.try_recv().unwrap();
    let mut waiting = Vec::new();
    let mut next = 51;
    let full = loop {
        let (done, receiver) = done();
        match store.append(&rows(4, next..=next), done) {
            Ok(()) => waiting.push(receiver),
            Err(rejected) => break rejected.reason,
        }
        next += 1;
    };
    assert!(matches!(full, StoreError::Full), "{full:?}");
    assert!((2..20).contains(&waiting.len()));
    assert_eq!(
        store.ends().1.index,
        next - 1,
        "a rejected entry is not in the log"
    );
    let room = Arc::new(AtomicBool::new(false));
    let (sender, receiver) = mpsc::channel();
    let flag = room.clone();
    store.on_space(
        400,
        Box::new(move || {
            flag.store(true, Ordering::SeqCst);
            sender.send(()).unwrap();
        }),
    );
    assert!(!room.load(Ordering::SeqCst));
    snapshot_write.finish().unwrap();
    receiver.recv_timeout(DEADLINE).unwrap();
    for receiver in waiting {
        receiver.recv_timeout(DEADLINE).unwrap().unwrap();
    }
    store.close().unwrap();
    assert_eq!(replay(&path).unwrap().entries.last().index, next - 1);
}

/// Runs a log, and the task that writes a snapshot, only when the test says so.
#[derive(Default)]
struct Steps {
    log: Mutex<Option<Box<dyn ScheduledLog>>>,
    task: Mutex<Option<Box<dyn FnOnce() + Send>>>,
}

impl std::fmt::Debug for Steps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Steps")
    }
}

impl LogScheduler for Steps {
    fn start(&self, log: Box<dyn ScheduledLog>) -> WakeCallback {
        *self.log.lock().unwrap() = Some(log);
        Box::new(|| {})
    }

    fn spawn(&self, task: Box<dyn FnOnce() + Send>) {
        *self.task.lock().unwrap() = Some(task);
    }
}

#[test]
fn changes_keep_waiting_if_the_queue_is_full_after_the_snapshot() {
    let (disk, steps) = (
        SimulatedDisk::new(1, Writeback::InOrder),
        Arc::new(Steps::default()),
    );
    disk.set_scheduler(steps.clone());
    let step = || steps.log.lock().unwrap().as_ref().unwrap().step();
    let lock = || disk.mount().lock(Path::new("/a.db")).unwrap();
    let new_file = NewLogFile {
        header: header(7, &[1]),
        records: Vec::new(),
    };
    let options = Options {
        max_batches: 1,
        ..Options::default()
    };
    let file = ClusterFile::create(disk.mount(), lock(), &new_file).unwrap();
    let store = Arc::new(file.start(options).unwrap().0);
    let install = |index| {
        let data = Box::new(|out: &mut Vec<u8>| out.extend_from_slice(SNAPSHOT));
        store.install(meta(index, 4), data, Box::new(|_| {}))
    };
    install(50).unwrap();
    step();
    let (append_done, appended) = done();
    store.append(&rows(4, 51..=51), append_done).unwrap();
    // This callback fills the queue in the step that switches to the new file.
    let same = store.clone();
    let fill = move |_| same.save(TermRecord::Term(6), done().0).unwrap();
    store.save(TermRecord::Term(5), Box::new(fill)).unwrap();
    steps.task.lock().unwrap().take().unwrap()();
    step();
    assert!(!store.status().compacting);
    assert!(matches!(install(60), Err(StoreError::Busy)));
    step();
    step();
    appended.try_recv().unwrap().unwrap();
    store.close().unwrap();
    let file = ClusterFile::open(disk.mount(), lock()).unwrap();
    assert_eq!(file.replayed().entries.last().index, 51);
}

#[test]
fn close_resolves_changes_waiting_for_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.db");
    let store = start(&path);
    append(&store, &rows(3, 8..=9));
    let (snapshot_write, data, replaced) = DelayedSnapshot::new();
    store.install(meta(50, 4), data, replaced).unwrap();
    let (append_done, appended) = done();
    store.append(&rows(4, 51..=51), append_done).unwrap();
    let closing = std::thread::spawn(move || store.close());
    let DelayedSnapshot {
        go,
        done: installed,
    } = snapshot_write;
    go.send(()).unwrap();
    closing.join().unwrap().unwrap();
    // The snapshot and the entry after it either both reach the file in time, or neither does.
    let result = installed.recv_timeout(DEADLINE).unwrap();
    let appended = appended.recv_timeout(DEADLINE).unwrap();
    let state = replay(&path).unwrap();
    match result {
        Ok(()) => assert_eq!(state.snapshot().unwrap().index, 50),
        Err(_) => assert_eq!(state.entries.last().index, 9),
    }
    assert_eq!(appended.is_ok(), state.entries.last().index == 51);
}
