//! What clients see while a write or a sync does not return.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ovsdb_file::SyncPolicy;
use ovsdb_file::testing::FailingDisk;
use ovsdb_fixtures::standalone::{POLICIES, schema};
use ovsdb_server::standalone::DatabaseFile;
use ovsdb_testkit::client::Client;
use ovsdb_testkit::environment::short_temp_dir;
use ovsdb_testkit::wait::wait_until;
use serde_json::{Value, json};

use super::served_file::ServedFile;

/// Enough writes for the log to let a lone writer commit on its own thread.
const FIRST_ROWS: usize = 20;

fn insert() -> Value {
    json!(["d", {"op": "insert", "table": "t", "row": {}}])
}

fn rows(client: &mut Client) -> usize {
    let select = json!({"op": "select", "table": "t", "where": [], "columns": ["_uuid"]});
    let results = client.transact("d", &[select]).unwrap();
    results[0]["rows"].as_array().unwrap().len()
}

/// Returns the number of rows that a server would find if this one were killed now.
fn rows_after_a_kill(path: &Path) -> usize {
    let copy = path.with_extension("copy");
    std::fs::copy(path, &copy).unwrap();
    DatabaseFile::open(&copy).unwrap().version().row_count()
}

struct HangTest {
    disk: FailingDisk,
    path: PathBuf,
    writer: Client,
    /// A client with a monitor.
    watcher: Client,
    _server: ServedFile,
    _dir: tempfile::TempDir,
}

impl HangTest {
    fn new(policy: SyncPolicy) -> HangTest {
        let dir = tempfile::tempdir_in(short_temp_dir()).unwrap();
        let (path, socket) = (dir.path().join("a.db"), dir.path().join("socket"));
        let disk = FailingDisk::default();
        let file = DatabaseFile::create_on(Arc::new(disk.clone()), &path, schema()).unwrap();
        let server = ServedFile::start(file, policy, socket.clone());
        let [mut writer, mut watcher] = [(); 2].map(|()| Client::unix(&socket).unwrap());
        // These are durable, so that no sync is pending afterwards.
        let durable = [
            insert()[1].clone(),
            json!({"op": "commit", "durable": true}),
        ];
        for _ in 0..FIRST_ROWS {
            writer.transact("d", &durable).unwrap();
        }
        let monitor = json!(["d", "m", {"t": {}}]);
        watcher.call("monitor", monitor).unwrap();
        HangTest {
            disk,
            path,
            writer,
            watcher,
            _server: server,
            _dir: dir,
        }
    }

    /// Checks that the watcher is served, and that it sees just the rows in the file. Returns its number of new updates.
    fn watch(&mut self) -> usize {
        self.watcher.call("echo", json!([])).unwrap();
        assert_eq!(rows(&mut self.watcher), rows_after_a_kill(&self.path));
        self.watcher.notifications().len()
    }
}

impl Drop for HangTest {
    /// Lets the server end after a failed check, too.
    fn drop(&mut self) {
        self.disk.0.release();
    }
}

#[test]
fn hanging_write_is_not_shown_and_stops_no_probe_or_read() {
    for policy in POLICIES {
        let mut test = HangTest::new(policy);
        test.disk.0.hold();
        let id = test.writer.request("transact", insert()).unwrap();
        wait_until("the write", || test.disk.0.is_holding());
        assert_eq!(test.watch(), 0);
        test.disk.0.release();
        test.writer.reply(&id).unwrap();
        assert_eq!(test.watch(), 1);
    }
}

#[test]
fn kill_during_a_hanging_sync_loses_nothing_that_was_shown() {
    let mut test = HangTest::new(SyncPolicy::OnRequest);
    test.disk.0.hold_syncs();
    test.writer.call("transact", insert()).unwrap();
    wait_until("the sync", || test.disk.0.is_holding());
    assert_eq!(rows(&mut test.writer), FIRST_ROWS + 1);
    assert_eq!(test.watch(), 1);
    let id = test.writer.request("transact", insert()).unwrap();
    assert_eq!(test.watch(), 0);
    test.disk.0.release();
    test.writer.reply(&id).unwrap();
    assert_eq!(rows_after_a_kill(&test.path), FIRST_ROWS + 2);
}
