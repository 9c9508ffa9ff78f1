//! Random changes on a disk that fails and loses power. Afterwards, the file must contain a state that the store had at
//! or after the last acknowledged change.

use std::path::PathBuf;
use std::sync::mpsc;
use std::sync::{Arc, Mutex};

use ovsdb_file::testing::{Faults, SimulatedDisk, Writeback};
use ovsdb_file::{Lock, LogError, Options, WriteCallback};
use ovsdb_fixtures::raft::files::{data, entry, header, servers, uuid};
use ovsdb_raft::file::store::{DataWriter, ReplaceCallback};
use ovsdb_raft::file::{ClusterFile, NewLogFile, SnapshotMeta, Store, StoreError, TermRecord};
use ovsdb_testkit::wait::DEADLINE;
use proptest::prelude::*;

use super::observed_state::ObservedState;
use super::ovsdb_tool::check_cluster_except;
use super::power_steps::{Step, step};

/// The number of a change, and the state after it.
type HistoryEntry = (u64, ObservedState);

struct StoreHistory {
    dir: tempfile::TempDir,
    path: PathBuf,
    disk: SimulatedDisk,
    writeback: Writeback,
    store: Option<Store>,
    /// States of the store after each change.
    history: Vec<HistoryEntry>,
    /// The states that the file can have if the snapshot that is being installed is lost.
    history_without_install: Vec<HistoryEntry>,
    installing: Option<bool>,
    changes: u64,
    acknowledged: Arc<Mutex<u64>>,
    snapshot_done: Option<mpsc::Receiver<bool>>,
}

impl StoreHistory {
    fn new(seed: u64, writeback: Writeback) -> StoreHistory {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let disk = SimulatedDisk::new(seed, writeback);
        let new_file = NewLogFile {
            header: header(7, &[1, 2]),
            records: Vec::new(),
        };
        let lock = Lock::acquire(&path).unwrap();
        drop(ClusterFile::create(disk.mount(), lock, &new_file).unwrap());
        let mut history = StoreHistory {
            dir,
            path,
            disk,
            writeback,
            store: None,
            history: Vec::new(),
            history_without_install: Vec::new(),
            installing: None,
            changes: 0,
            acknowledged: Arc::default(),
            snapshot_done: None,
        };
        history.open();
        history
    }

    /// Opens the file and checks that it contains one of the expected states.
    fn open(&mut self) {
        self.disk.set_faults(Faults::default());
        let file = self.open_file();
        let found = ObservedState::of(file.replayed());
        for entry in file.replayed().entries.iter() {
            assert_eq!(entry.payload, data(entry.index * 100 + entry.term));
        }
        let acknowledged = *self.acknowledged.lock().unwrap();
        let known = self
            .history
            .iter()
            .chain(&self.history_without_install)
            .any(|(change, then)| *change >= acknowledged && found.can_result_from(then));
        assert!(
            known || self.history.is_empty(),
            "acknowledged {acknowledged}\n{found:?}\nbut it was\n{:#?}\n{:#?}",
            self.history,
            self.history_without_install
        );
        let (store, _) = file.start(Options::default()).unwrap();
        self.store = Some(store);
        self.history = vec![(self.changes, found)];
        self.history_without_install.clear();
        self.installing = None;
        self.snapshot_done = None;
        *self.acknowledged.lock().unwrap() = 0;
        self.check_cluster();
    }

    fn open_file(&self) -> ClusterFile {
        let open = || ClusterFile::open(self.disk.mount(), Lock::acquire(&self.path).unwrap());
        match open() {
            // Later sectors reached the disk before earlier ones. The records after the gap were not acknowledged, but
            // only an administrator can know that.
            Err(LogError::Damaged { offset, .. }) if self.writeback == Writeback::AnyOrder => {
                let mut bytes = self.disk.read(&self.path).unwrap();
                bytes.truncate(usize::try_from(offset).unwrap());
                self.disk.put(&self.path, &bytes);
                open().unwrap()
            }
            result => result.unwrap(),
        }
    }

    fn check_cluster(&self) {
        let copy = self.dir.path().join("copy.db");
        std::fs::write(&copy, self.disk.read(&self.path).unwrap()).unwrap();
        let nothing = ["all logs are empty", "committed in a previous term"];
        check_cluster_except(&copy, &nothing);
    }

    fn now(&self) -> ObservedState {
        self.history.last().unwrap().1.clone()
    }

    fn done(&self) -> WriteCallback {
        let (change, acknowledged) = (self.changes + 1, self.acknowledged.clone());
        Box::new(move |result| {
            if result.is_ok() {
                let mut last = acknowledged.lock().unwrap();
                *last = change.max(*last);
            }
        })
    }

    fn push(&mut self, state: ObservedState) {
        self.changes += 1;
        self.history.push((self.changes, state));
        let (store, now) = (self.store.as_ref().unwrap(), self.now());
        let (_, last) = store.ends();
        assert_eq!((last.index, last.term), now.last());
        assert_eq!(
            (store.term(), store.vote(), store.leader()),
            (now.term, now.vote, now.leader)
        );
        assert_eq!(store.commit_index(), now.commit);
    }

    fn save(&mut self, record: TermRecord) {
        if self.installing == Some(true) {
            return;
        }
        let store = self.store.as_ref().unwrap();
        let mut now = self.now();
        let set = |state: &mut ObservedState| match record {
            TermRecord::Term(term) => state.note_term(term),
            TermRecord::Vote { term, server } => {
                state.note_term(term);
                state.vote = Some(server);
            }
            TermRecord::Leader { term, server } => {
                state.note_term(term);
                state.leader = Some(server);
            }
        };
        match store.save(record, self.done()) {
            Ok(()) => {
                set(&mut now);
                self.push(now);
                if let Some((_, last)) = self.history_without_install.last() {
                    let mut old = last.clone();
                    set(&mut old);
                    self.history_without_install.push((self.changes, old));
                }
            }
            Err(rejected) => match rejected.reason {
                StoreError::Invalid(why) => {
                    let known = match record {
                        TermRecord::Vote { .. } => now.vote,
                        TermRecord::Leader { .. } => now.leader,
                        TermRecord::Term(_) => None,
                    };
                    assert!(known.is_some(), "{why}");
                }
                StoreError::Failed(_) => {}
                other => panic!("{other:?}"),
            },
        }
    }

    fn snapshot_callbacks(&mut self) -> (DataWriter, ReplaceCallback) {
        let (sender, receiver) = mpsc::channel();
        let change = self.changes + 1;
        let (acknowledged, install) = (self.acknowledged.clone(), self.installing.is_some());
        self.snapshot_done = Some(receiver);
        let done: ReplaceCallback = Box::new(move |result| {
            if result.is_ok() && install {
                let mut last = acknowledged.lock().unwrap();
                *last = change.max(*last);
            }
            let _ = sender.send(result.is_ok());
        });
        (Box::new(|out| out.extend_from_slice(b"[null,null]")), done)
    }

    fn run(&mut self, step: Step) {
        let mut now = self.now();
        let store = self.store.as_ref().unwrap();
        match step {
            Step::Append { count, new_term } => {
                if self.installing == Some(false) {
                    return;
                }
                let (last, term) = now.last();
                let term = if new_term { now.term } else { term };
                let new: Vec<_> = (last + 1..=last + count)
                    .map(|index| entry(term, index, data(index * 100 + term)))
                    .collect();
                match store.append(&new, self.done()) {
                    Ok(()) => {
                        now.log.extend(new.iter().map(|e| (e.index, e.term)));
                        self.push(now);
                    }
                    Err(rejected) => {
                        assert!(
                            matches!(rejected.reason, StoreError::Failed(_)),
                            "{rejected:?}"
                        )
                    }
                }
            }
            Step::Truncate(back) => {
                // A leader never removes entries.
                if now.leader == Some(uuid(1)) || self.installing.is_some() {
                    return;
                }
                let to = now.last().0.saturating_sub(back);
                let result = store.truncate_after(to);
                assert_eq!(result.is_ok(), to >= now.commit, "{result:?}");
                if result.is_ok() {
                    now.log.retain(|index, _| *index <= to);
                    self.push(now);
                    // Entries of a new term differ from the removed ones.
                    let term = self.now().term + 1;
                    self.save(TermRecord::Term(term));
                }
            }
            Step::Term => self.save(TermRecord::Term(now.term + 1)),
            Step::Vote(n) => {
                let server = uuid(n);
                self.save(TermRecord::Vote {
                    term: now.term,
                    server,
                });
            }
            Step::Leader(n) => {
                let term = now.term + u64::from(n == 1);
                self.save(TermRecord::Leader {
                    term,
                    server: uuid(n),
                });
            }
            Step::Commit(back) => {
                let to = now.last().0.saturating_sub(back);
                if self.installing.is_some() || to <= now.commit {
                    return;
                }
                match store.commit(to) {
                    Ok(()) => {
                        now.commit = to;
                        self.push(now);
                    }
                    Err(reason) => assert!(matches!(reason, StoreError::Failed(_)), "{reason:?}"),
                }
            }
            Step::Compact(back) => {
                let to = now.commit.saturating_sub(back);
                let (write, done) = self.snapshot_callbacks();
                let store = self.store.as_ref().unwrap();
                let before = store.snapshot().unwrap().index;
                match store.compact(to, write, done) {
                    Ok(()) => assert!(to > before),
                    Err(StoreError::Invalid(_)) => assert!(to <= before),
                    Err(StoreError::Busy | StoreError::Failed(_)) => {}
                    Err(other) => panic!("{other:?}"),
                }
            }
            Step::Install { gap, appends } => {
                self.settle();
                let (last, _) = self.now().last();
                let meta = SnapshotMeta {
                    index: last + 1 + gap,
                    term: self.now().term,
                    eid: uuid(5),
                    servers: servers(&[1, 2]),
                    election_timer: None,
                };
                self.installing = Some(appends);
                let (write, done) = self.snapshot_callbacks();
                let store = self.store.as_ref().unwrap();
                match store.install(meta.clone(), write, done) {
                    Ok(()) => {
                        self.history_without_install = vec![(self.changes + 1, self.now())];
                        let mut now = self.now();
                        now.log.clear();
                        now.start = (meta.index, meta.term);
                        now.commit = meta.index;
                        self.push(now);
                    }
                    Err(StoreError::Failed(_) | StoreError::Busy) => self.installing = None,
                    Err(other) => panic!("{other:?}"),
                }
            }
            Step::Purge => {
                let before = store.purge(u64::MAX);
                assert!(before.index <= now.last().0);
            }
            Step::Settle => self.settle(),
            Step::Faults(faults) => self.disk.set_faults(faults),
            Step::CutPower => {
                self.disk.cut_power();
                self.reopen();
            }
            Step::Kill => {
                self.disk.kill();
                self.reopen();
            }
            Step::Close => {
                self.settle();
                self.disk.set_faults(Faults::default());
                self.store.as_ref().unwrap().close().unwrap();
                // After closing, the file contains all changes, not only the acknowledged ones.
                *self.acknowledged.lock().unwrap() = self.changes;
                let committed = self.now().commit;
                self.reopen();
                let now = self.now();
                assert_eq!(now.commit.max(now.start.0), committed);
            }
        }
    }

    fn reopen(&mut self) {
        drop(self.store.take());
        self.open();
    }

    /// Waits for all changes and for the snapshot. Opens the file again if anything failed.
    fn settle(&mut self) {
        let store = self.store.as_ref().unwrap();
        let mut replaced = true;
        if let Some(receiver) = self.snapshot_done.take()
            && let Ok(result) = receiver.recv_timeout(DEADLINE)
        {
            replaced = result;
        }
        let (sender, receiver) = mpsc::channel();
        let barrier: WriteCallback = Box::new(move |result| sender.send(result.is_ok()).unwrap());
        let good = match store.append(&[], barrier) {
            Ok(()) => receiver.recv_timeout(DEADLINE).unwrap(),
            Err(rejected) => {
                assert!(
                    matches!(rejected.reason, StoreError::Failed(_)),
                    "{rejected:?}"
                );
                false
            }
        };
        if !good {
            self.reopen();
        } else if self.installing.take().is_some() {
            assert!(replaced);
            self.history_without_install.clear();
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, ..ProptestConfig::default() })]
    #[test]
    fn acknowledged_changes_survive_power_loss(
        seed: u64,
        any_order: bool,
        steps in proptest::collection::vec(step(), 1..60),
    ) {
        let writeback = if any_order { Writeback::AnyOrder } else { Writeback::InOrder };
        let mut history = StoreHistory::new(seed, writeback);
        for step in steps {
            history.run(step);
        }
        history.disk.cut_power();
        history.reopen();
    }
}
