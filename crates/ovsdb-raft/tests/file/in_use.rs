//! Helpers for tests of a file in use.

use std::path::Path;
use std::sync::{Arc, mpsc};

use ovsdb_file::{Disk, Lock, Options};
use ovsdb_raft::entry::Entry;
use ovsdb_raft::file::store::{DataWriter, ReplaceCallback};
use ovsdb_raft::file::{ClusterFile, NewLogFile, SnapshotMeta, Store, TermRecord};

use super::support::{WAIT, data, done, entry, header, run, servers, text, uuid};

pub const SNAPSHOT: &[u8] = br#"[{"name":"d","tables":{"t":{"columns":{"n":{"type":"integer"},"s":{"type":"string"}},"isRoot":true}},"version":"1.0.0"},{"_is_diff":true}]"#;

pub fn start_with(path: &Path, options: Options) -> Store {
    let new_file = NewLogFile {
        header: header(7, &[1]),
        records: Vec::new(),
    };
    let lock = Lock::acquire(path).unwrap();
    let file = ClusterFile::create(Arc::new(Disk), lock, &new_file).unwrap();
    file.start(options).unwrap().0
}

pub fn start(path: &Path) -> Store {
    start_with(path, Options::default())
}

pub fn rows(term: u64, indexes: std::ops::RangeInclusive<u64>) -> Vec<Arc<Entry>> {
    indexes.map(|i| entry(term, i, data(i))).collect()
}

pub fn append(store: &Store, new: &[Arc<Entry>]) {
    let (done, receiver) = done();
    store.append(new, done).unwrap();
    receiver.recv_timeout(WAIT).unwrap().unwrap();
}

pub fn save(store: &Store, record: TermRecord) {
    let (done, receiver) = done();
    store.save(record, done).unwrap();
    receiver.recv_timeout(WAIT).unwrap().unwrap();
}

/// A snapshot whose data is written only on request, and the receiver of the result.
pub struct DelayedSnapshot {
    pub go: mpsc::Sender<()>,
    pub done: mpsc::Receiver<Result<(), String>>,
}

impl DelayedSnapshot {
    pub fn new() -> (DelayedSnapshot, DataWriter, ReplaceCallback) {
        let (go, wait) = mpsc::channel();
        let (sender, done) = mpsc::channel();
        let data: DataWriter = Box::new(move |out| {
            let _ = wait.recv();
            out.extend_from_slice(SNAPSHOT);
        });
        let replaced: ReplaceCallback = Box::new(move |result| {
            let _ = sender.send(result.map(|_| ()).map_err(|e| e.to_string()));
        });
        (DelayedSnapshot { go, done }, data, replaced)
    }

    pub fn finish(self) -> Result<(), String> {
        let _ = self.go.send(());
        self.done.recv_timeout(WAIT).unwrap()
    }
}

pub fn check_cluster(path: &Path) {
    let (fine, why) = run("ovsdb-tool", &["check-cluster", text(path)]);
    assert!(fine, "{why}");
}

pub fn meta(index: u64, term: u64) -> SnapshotMeta {
    SnapshotMeta {
        index,
        term,
        eid: uuid(5),
        servers: servers(&[1, 2]),
        election_timer: Some(2000),
    }
}
