//! A backup whose file is being converted, or cannot be written. The tests take the part of the active server.

use std::path::Path;
use std::sync::{Arc, mpsc};

use ovsdb::json::Document;
use ovsdb::{Schema, Uuid};
use ovsdb_compat::replication::standby::{ExcludedTables, Phase, Replication};
use ovsdb_compat::replication::upstream::testing::{Disconnect, ProtocolHarness};
use ovsdb_engine::Version;
use ovsdb_file::SyncPolicy;
use ovsdb_file::testing::{FailingDisk, Switches};
use ovsdb_fixtures::replication::local_server::settings;
use ovsdb_fixtures::replication::{SCHEMA, newer_schema};
use ovsdb_server::database::Database;
use ovsdb_server::standalone::DatabaseFile;
use ovsdb_testkit::wait::wait_until;
use serde_json::{Value, json};

const ROW: &str = "11111111-1111-4111-8111-111111111111";
const OTHER_ROW: &str = "22222222-2222-4222-8222-222222222222";

fn parse(schema: &str) -> Arc<Schema> {
    Arc::new(Schema::from_text(schema.as_bytes()).expect("schema"))
}

fn open(dir: &Path, disk: &FailingDisk) -> Arc<Database> {
    let file = DatabaseFile::create_on(Arc::new(disk.clone()), &dir.join("a.db"), parse(SCHEMA));
    let (version, log) = file
        .expect("created")
        .start(SyncPolicy::Always)
        .expect("started");
    Database::new(version, Box::new(log), Box::new(|| {}))
}

struct Backup {
    replication: Replication,
    protocol: ProtocolHarness,
}

impl Backup {
    fn of(database: &Arc<Database>) -> Backup {
        let (settings, excluded) = (settings(Path::new("/none")), ExcludedTables::parse("", "D"));
        let (replication, protocol) =
            Replication::with_test_source(database, Uuid::nil(), settings, excluded);
        Backup {
            replication,
            protocol,
        }
    }

    fn receive(&mut self, message: &Value) -> Result<(), Disconnect> {
        let document = Document::parse(message.to_string()).expect("JSON");
        self.protocol.receive(document.root())
    }

    /// Answers the requests of a new connection, as a server with this schema and these rows.
    fn connect(&mut self, schema: &str, rows: Value) -> Result<(), Disconnect> {
        self.protocol.connect();
        let schema = serde_json::from_str(schema).expect("JSON");
        for result in [json!(ROW), json!(["D"]), schema, rows] {
            let request: Value = serde_json::from_slice(&self.protocol.take_sent()).expect("JSON");
            self.receive(&json!({"id": request["id"], "result": result, "error": null}))?;
        }
        Ok(())
    }

    fn update(&mut self, change: &Value) -> Result<(), Disconnect> {
        self.receive(
            &json!({"id": null, "method": "update", "params": ["D", {"T": {ROW: change}}]}),
        )
    }
}

#[test]
fn backup_waits_for_its_conversion_whether_or_not_the_old_schema_fits() {
    for active in [SCHEMA.to_owned(), newer_schema()] {
        let (dir, disk) = (
            tempfile::tempdir().expect("a directory"),
            FailingDisk::default(),
        );
        let database = open(dir.path(), &disk);
        disk.0.hold();
        let (sender, converted) = mpsc::channel();
        let done = Box::new(move |result| sender.send(result).expect("sent"));
        database.convert(parse(&newer_schema()), done);
        let mut backup = Backup::of(&database);
        let rows = json!({"T": {ROW: {"new": {"n": 1}}}});
        let early = backup.connect(&active, rows.clone());
        disk.0.release();
        assert!(early.is_err_and(|it| it.reconnects));
        assert_eq!(backup.replication.phase(), Phase::Connecting);

        converted.recv().expect("an answer").expect("converted");
        assert_eq!(backup.connect(&active, rows), Ok(()));
        wait_until("the row", || database.committed().version.row_count() == 1);
        assert!(database.is_read_only());
    }
}

#[test]
fn data_that_does_not_fit_ends_the_replication() {
    let invalid = json!({"T": {ROW: {"new": {"n": 1}}, OTHER_ROW: {"new": {"n": "text"}}}});
    for (active, rows) in [(newer_schema(), json!({})), (SCHEMA.to_owned(), invalid)] {
        let dir = tempfile::tempdir().expect("a directory");
        let database = open(dir.path(), &FailingDisk::default());
        let mut backup = Backup::of(&database);
        assert!(
            backup
                .connect(&active, rows)
                .is_err_and(|it| !it.reconnects)
        );
        assert_eq!(backup.replication.phase(), Phase::Failed);
    }
}

#[test]
fn update_of_a_row_whose_write_has_failed_makes_the_backup_reconnect() {
    let (dir, disk) = (
        tempfile::tempdir().expect("a directory"),
        FailingDisk::default(),
    );
    let database = open(dir.path(), &disk);
    let mut backup = Backup::of(&database);
    assert_eq!(backup.connect(SCHEMA, json!({})), Ok(()));
    Switches::set(&disk.0.full, true);
    assert_eq!(backup.update(&json!({"new": {"n": 1}})), Ok(()));
    // The log reports in order, so the answer to a later change shows that the backup knows of the failure.
    wait_until("the rollback", || {
        let (sender, answer) = mpsc::channel();
        let done = Box::new(move |result| sender.send(result).expect("sent"));
        let no_change = |it: &Version| Ok((it.clone(), it.changes_to(it)));
        database.replicate(no_change, done).expect("a backup");
        answer.recv().expect("an answer").is_ok()
    });
    let result = backup.update(&json!({"old": {"n": 1}, "new": {"n": 2}}));
    assert!(result.is_err_and(|it| it.reconnects));
    assert_eq!(backup.replication.phase(), Phase::Replicating);
}
