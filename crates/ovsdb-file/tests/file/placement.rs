//! Files that other programs delete or replace while a log uses them.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};

use ovsdb_file::{
    Appender, Batch, CompactionStats, Disk, Lock, Log, LogError, Magic, Options, Reader, reclaim,
};
use ovsdb_testkit::wait::DEADLINE;

const FOREIGN: &str = "a file of somebody else";

/// A log whose file has the records 0 and 1.
struct OpenLog {
    log: Log,
    path: PathBuf,
    displaced: PathBuf,
    dir: tempfile::TempDir,
}

impl OpenLog {
    fn new() -> OpenLog {
        OpenLog::opened_as("db/a.db")
    }

    /// Opens `db/a.db` under `name`, which is either that path or `link`, a symbolic link to it.
    fn opened_as(name: &str) -> OpenLog {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("db/a.db");
        fs::create_dir(dir.path().join("db")).unwrap();
        std::os::unix::fs::symlink(&path, dir.path().join("link")).unwrap();
        let lock = Lock::acquire(&dir.path().join(name)).unwrap();
        let appender = Appender::create(Arc::new(Disk), lock, Magic::Json, |writer| {
            writer.record(|text| text.extend_from_slice(b"[0]"))
        });
        let open = OpenLog {
            log: Log::start(appender.unwrap(), Options::default()).unwrap(),
            displaced: path.with_extension("db.displaced-1"),
            path,
            dir,
        };
        open.append(1).unwrap();
        open
    }

    fn append(&self, number: u8) -> Result<(), Arc<LogError>> {
        let (sender, receiver) = mpsc::channel();
        let text = format!("[{number}]");
        let batch = Batch {
            encode: Box::new(move |out| out.record(|it| it.extend_from_slice(text.as_bytes()))),
            size_hint: 100,
            durable: true,
            done: Box::new(move |result| sender.send(result).unwrap()),
        };
        self.log.resume();
        self.log.try_submit(batch).unwrap();
        receiver.recv_timeout(DEADLINE).unwrap()
    }

    /// Checks the file, and appends a record after that.
    fn check_and_append(&self, number: u8) -> Result<(), Arc<LogError>> {
        self.log.check();
        self.append(number)
    }

    /// Compacts the file into the single record `[9]`. Calls `meanwhile` while the new file is being written.
    fn compact(&self, meanwhile: impl FnOnce() + Send + 'static) {
        let compacted = self.begin_compaction(meanwhile);
        compacted.recv_timeout(DEADLINE).unwrap().unwrap();
    }

    fn begin_compaction(
        &self,
        meanwhile: impl FnOnce() + Send + 'static,
    ) -> mpsc::Receiver<Result<CompactionStats, Arc<LogError>>> {
        let (sender, receiver) = mpsc::channel();
        self.log.resume();
        let begun = self.log.begin_compaction(
            |writer| {
                meanwhile();
                writer.record(|text| text.extend_from_slice(b"[9]"))
            },
            move |result| sender.send(result).unwrap(),
        );
        begun.unwrap();
        receiver
    }
}

fn replace(path: &Path) {
    let new = path.with_extension("new");
    fs::write(&new, FOREIGN).unwrap();
    fs::rename(new, path).unwrap();
}

fn records(path: &Path) -> String {
    let mut reader = Reader::open(&Disk, path, None).unwrap();
    let mut all = String::new();
    while let Some(record) = reader.next_record().unwrap() {
        all += String::from_utf8_lossy(&record.json).trim();
    }
    all
}

#[test]
fn deleted_directory_is_written_again_with_lock_link_and_mode() {
    let open = OpenLog::opened_as("link");
    let link = open.dir.path().join("link");
    fs::set_permissions(&open.path, fs::Permissions::from_mode(0o600)).unwrap();
    fs::remove_dir_all(open.dir.path().join("db")).unwrap();
    fs::remove_file(&link).unwrap();
    open.append(2).unwrap();
    open.check_and_append(3).unwrap();
    assert_eq!(records(&link), "[0][1][2][3]");
    let mode = fs::metadata(&open.path).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let locked = Lock::acquire(&open.path);
    assert!(matches!(locked, Err(LogError::Locked { .. })), "{locked:?}");
    assert_eq!(open.log.counters().restorations.get(), 2);
}

#[test]
fn file_is_written_again_at_close_and_before_it_is_reopened() {
    let open = OpenLog::new();
    fs::remove_file(&open.path).unwrap();
    open.log.close().unwrap();
    assert_eq!(records(&open.path), "[0][1]");
    fs::remove_dir_all(open.dir.path().join("db")).unwrap();
    drop(reclaim(&Disk, &open.path, open.log.counters()).unwrap());
    assert_eq!(records(&open.path), "[0][1]");
    replace(&open.path);
    let refused = reclaim(&Disk, &open.path, open.log.counters());
    assert!(matches!(refused, Err(LogError::Displaced { .. })));
    assert_eq!(records(&open.displaced), "[0][1]");
}

#[test]
fn other_file_is_left_alone_until_it_is_removed() {
    let open = OpenLog::new();
    replace(&open.path);
    open.check_and_append(2).unwrap();
    assert_eq!(records(&open.displaced), "[0][1][2]");
    open.compact(|| {});
    open.check_and_append(3).unwrap();
    assert_eq!(fs::read_to_string(&open.path).unwrap(), FOREIGN);
    let status = open.log.status();
    assert!(status.displaced.is_some() && status.failed.is_none());
    fs::remove_file(&open.path).unwrap();
    open.check_and_append(4).unwrap();
    assert_eq!(records(&open.path), "[9][3][4]");
    assert!(!open.displaced.exists() && open.log.status().displaced.is_none());
}

#[test]
fn compaction_does_not_replace_a_file_that_has_appeared_meanwhile() {
    let open = OpenLog::new();
    let path = open.path.clone();
    open.compact(move || replace(&path));
    open.append(2).unwrap();
    assert_eq!(fs::read_to_string(&open.path).unwrap(), FOREIGN);
    assert_eq!(records(&open.displaced), "[9][2]");
}

#[test]
fn overwritten_file_takes_no_writes_until_a_compaction_has_saved_the_data() {
    for same_length in [false, true] {
        let open = OpenLog::new();
        let length = open.log.status().size as usize + usize::from(!same_length);
        let foreign = "x".repeat(length);
        fs::write(&open.path, &foreign).unwrap();
        if same_length {
            open.log.check();
        }
        let error = open.append(2).unwrap_err();
        assert!(matches!(*error, LogError::Overwritten { .. }), "{error}");
        open.compact(|| {});
        open.append(3).unwrap();
        open.log.close().unwrap();
        assert_eq!(fs::read_to_string(&open.path).unwrap(), foreign);
        assert_eq!(records(&open.displaced), "[9][3]");
    }
}

#[test]
fn writes_fail_while_the_file_cannot_be_written_again() {
    let open = OpenLog::new();
    let dir = open.dir.path().join("db");
    fs::remove_dir_all(&dir).unwrap();
    fs::write(&dir, "in the way").unwrap();
    open.check_and_append(2).unwrap_err();
    open.log.resume();
    assert!(open.log.status().failed.is_some());
    fs::remove_file(&dir).unwrap();
    open.append(3).unwrap();
    assert_eq!(records(&open.path), "[0][1][3]");
    assert!(open.log.status().failed.is_none());
}

#[test]
fn displaced_file_can_be_displaced_again() {
    let open = OpenLog::new();
    replace(&open.path);
    open.check_and_append(2).unwrap();
    replace(&open.displaced);
    open.check_and_append(3).unwrap();
    let second = open.path.with_extension("db.displaced-2");
    assert_eq!(records(&second), "[0][1][2][3]");
    for foreign in [&open.path, &open.displaced] {
        assert_eq!(fs::read_to_string(foreign).unwrap(), FOREIGN);
    }
}

#[test]
fn unused_path_is_left_to_the_server_that_has_taken_the_lock() {
    let open = OpenLog::new();
    let dir = open.dir.path().join("db");
    fs::remove_dir_all(&dir).unwrap();
    fs::create_dir(&dir).unwrap();
    let other = Lock::acquire(&open.path).unwrap();
    open.check_and_append(2).unwrap();
    assert!(!open.path.exists());
    assert_eq!(records(&open.displaced), "[0][1][2]");
    drop(other);
    open.check_and_append(3).unwrap();
    assert_eq!(records(&open.path), "[0][1][2][3]");
}

#[test]
fn file_stays_in_use_while_its_directory_cannot_be_searched() {
    let open = OpenLog::new();
    let [dir, moved] = ["db", "moved"].map(|name| open.dir.path().join(name));
    fs::rename(&dir, &moved).unwrap();
    // Unlike a missing permission, a circular link also stops root.
    std::os::unix::fs::symlink(&dir, &dir).unwrap();
    open.check_and_append(2).unwrap();
    assert_eq!(records(&moved.join("a.db")), "[0][1][2]");
}

#[test]
fn compaction_copies_no_records_from_an_overwritten_file() {
    let open = OpenLog::new();
    let (go, gate) = mpsc::channel();
    let compacted = open.begin_compaction(move || gate.recv().unwrap());
    open.append(2).unwrap();
    fs::write(&open.path, "x".repeat(open.log.status().size as usize)).unwrap();
    go.send(()).unwrap();
    let error = compacted.recv_timeout(DEADLINE).unwrap().unwrap_err();
    assert!(matches!(*error, LogError::Overwritten { .. }), "{error}");
    assert!(!open.displaced.exists());
}
