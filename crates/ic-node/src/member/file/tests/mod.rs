//! Tests with existing files of all kinds.

mod opening;

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use ic_bootstrap::LocalFileState;
use ic_files::local_file::{LocalFile, is_clustered, open};
use ic_schemas::{IcDatabase, SchemaPolicy};
use ic_settings::{ClusterSettings, Environment, RunFlags, Settings};
use ovsdb::json::Document;
use ovsdb::{Schema, Uuid};
use ovsdb_file::{Disk, Options};
use ovsdb_raft::file::record::LEFT;
use ovsdb_raft::file::{FileMembership, LogStart, Snapshot};

use super::*;
use crate::hints::with_file_hint;
use crate::member::give_way::{BackupReason, replace_with_joining};

const DATABASE: IcDatabase = IcDatabase::Northbound;
const STAMP: &str = "20260726T101112Z";

fn now() -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(1_785_060_672)
}

/// Returns the settings of the node `own` of a cluster on `nodes`.
fn cluster(own: &str, nodes: &str) -> ClusterSettings {
    let variables = [
        ("LOCAL_IP", own),
        ("NODE_IPS", nodes),
        ("OVN_IC_DB_ELECTION_TIMER", "2000"),
    ];
    let environment = |name: &str| {
        let found = variables.iter().find(|(known, _)| *known == name);
        found.map(|(_, value)| value.into())
    };
    let settings =
        Settings::resolve(&RunFlags::default(), &Environment::new(&environment)).expect("settings");
    settings.cluster.expect("a cluster")
}

/// The database directory and settings of one node.
struct Node {
    directory: tempfile::TempDir,
    cluster: ClusterSettings,
}

impl Node {
    fn new() -> Result<Node> {
        Ok(Node {
            directory: tempfile::tempdir()?,
            cluster: cluster("10.0.0.1", "10.0.0.1,10.0.0.2,10.0.0.3"),
        })
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join("ovn_ic_nb_db.db")
    }

    fn open(&self) -> Result<LocalFile> {
        open(Arc::new(Disk), DATABASE, &self.path(), Some(&self.cluster))
    }

    fn builder(&self) -> FileBuilder {
        FileBuilder {
            protects_zones: true,
            fs: Arc::new(Disk),
            database: DATABASE,
            cluster: self.cluster.clone(),
            schemas: crate::schemas::Schemas::new(SchemaPolicy::Newest).into(),
            now: now(),
        }
    }

    fn create_cluster(&self) -> Result<ovsdb_raft::file::ClusterFile> {
        let local_file = self.open()?;
        let id = local_file.candidate_id();
        let file = create_cluster(&self.builder(), local_file, id)?;
        assert_eq!(file.replayed().header.identity.server_id, id);
        Ok(file)
    }

    fn join(&self) -> Result<ovsdb_raft::file::ClusterFile> {
        let local_file = self.open()?;
        let id = local_file.candidate_id();
        let file = join_cluster(&self.builder(), local_file, id)?;
        assert_eq!(file.replayed().header.identity.server_id, id);
        Ok(file)
    }

    /// Returns the names of all files except the lock file.
    fn files(&self) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(self.directory.path())? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if !name.starts_with('.') {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }

    /// Creates a standalone database with an old schema and one row.
    fn make_standalone(&self) -> Result<()> {
        let schema = r#"{"name":"OVN_IC_Northbound","version":"1.0.0","cksum":"45589876 3383","tables":{"Transit_Switch":{"columns":{"name":{"type":"string"},"gone":{"type":"integer"}},"isRoot":true}}}"#;
        let row = r#"{"Transit_Switch":{"6f6ce6a8-2f9c-4a4a-a4f8-8d3a4b3f0d10":{"name":"kept"}},"_date":1}"#;
        let mut text = Vec::new();
        for record in [schema, row] {
            text.extend(framed(record));
        }
        Ok(fs::write(self.path(), text)?)
    }
}

fn framed(record: &str) -> Vec<u8> {
    let mut buffer = ovsdb_file::RecordBuffer::new(ovsdb_file::Magic::Json);
    buffer.record(|out| out.extend_from_slice(record.as_bytes()));
    buffer.as_bytes().to_vec()
}

fn text(result: Result<impl std::fmt::Debug>) -> String {
    format!("{:#}", result.expect_err("an error"))
}

#[test]
fn missing_file_becomes_a_new_cluster() -> Result<()> {
    let node = Node::new()?;
    let local_file = node.open()?;
    assert_eq!(local_file.state(), LocalFileState::Missing);
    // Each call generates a new ID, unless the file stores one.
    assert_ne!(local_file.candidate_id(), local_file.candidate_id());
    assert_eq!(node.files()?, Vec::<String>::new());
    let file = create_cluster(&node.builder(), local_file, Uuid::new_v4())?;
    let replayed = file.replayed();
    assert_eq!(replayed.membership(), FileMembership::Member);
    assert_eq!(replayed.header.identity.local_address, "tcp:10.0.0.1:6647");
    // Clients of an earlier cluster know a higher index, and do not accept the empty database.
    assert_eq!(replayed.entries.last().index, 2);
    // No entry is committed yet, so the limit must not be the commit index.
    assert_eq!(replayed.entries.election_timer_at(u64::MAX), Some(2000));
    assert!(replayed.header.identity.cluster_id.is_some());
    drop(file);
    assert_eq!(node.files()?, ["ovn_ic_nb_db.db"]);
    assert_eq!(node.open()?.state(), LocalFileState::Member);
    Ok(())
}

#[test]
fn standalone_database_becomes_a_cluster_with_backup() -> Result<()> {
    let node = Node::new()?;
    node.make_standalone()?;
    let before = fs::read(node.path())?;
    let local_file = node.open()?;
    assert_eq!(local_file.state(), LocalFileState::Standalone);
    let file = create_cluster(&node.builder(), local_file, Uuid::new_v4())?;
    let backup_file = "ovn_ic_nb_db.db.backup1.0.0-45589876";
    assert_eq!(node.files()?, ["ovn_ic_nb_db.db", backup_file]);
    assert_eq!(fs::read(node.directory.path().join(backup_file))?, before);
    let LogStart::Snapshot(Snapshot { data, meta }) = &file.replayed().header.origin else {
        anyhow::bail!("no contents");
    };
    // The index is higher than that of any cluster of which the database may be a backup.
    assert_eq!((meta.term, meta.index), (1, 1_785_060_672_000_001));
    let document = Document::parse(data.clone())?;
    let schema = Schema::parse(document.root().element(0).context("a schema")?)?;
    let newest = Schema::from_text(DATABASE.schema().as_bytes())?;
    assert_eq!(schema.version, newest.version);
    assert!(String::from_utf8_lossy(data).contains(r#""name":"kept""#));
    Ok(())
}

#[test]
fn missing_file_and_standalone_database_become_a_joining_server() -> Result<()> {
    let node = Node::new()?;
    let file = node.join()?;
    let LogStart::Joining { remote_addresses } = &file.replayed().header.origin else {
        anyhow::bail!("not joining");
    };
    let others = ["tcp:10.0.0.2:6647", "tcp:10.0.0.3:6647"];
    assert_eq!(*remote_addresses, others);
    assert_eq!(file.replayed().header.identity.cluster_id, None);
    let id = file.replayed().header.identity.server_id;
    drop(file);
    // After a restart, it joins with the same ID.
    assert_eq!(node.open()?.state(), LocalFileState::Joining);
    let again = node.join()?;
    assert_eq!(again.replayed().header.identity.server_id, id);
    drop(again);
    assert_eq!(node.files()?, ["ovn_ic_nb_db.db"]);

    let node = Node::new()?;
    node.make_standalone()?;
    let before = fs::read(node.path())?;
    drop(node.join()?);
    let backup_file = format!("ovn_ic_nb_db.db.standalone-{STAMP}");
    assert_eq!(node.files()?, ["ovn_ic_nb_db.db", &backup_file]);
    assert_eq!(fs::read(node.directory.path().join(&backup_file))?, before);
    assert_eq!(node.open()?.state(), LocalFileState::Joining);
    Ok(())
}

#[test]
fn joining_server_can_create_a_cluster() -> Result<()> {
    let node = Node::new()?;
    let before = node.join()?.replayed().header.identity.server_id;
    let file = node.create_cluster()?;
    assert_eq!(file.replayed().membership(), FileMembership::Member);
    // Connected servers know it by that id.
    assert_eq!(file.replayed().header.identity.server_id, before);
    Ok(())
}

#[test]
fn damaged_file_is_only_replaced_to_join_a_cluster() -> Result<()> {
    let node = Node::new()?;
    let old = node.create_cluster()?.replayed().header.identity.server_id;
    let mut bytes = fs::read(node.path())?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(node.path(), &bytes)?;
    let local_file = node.open()?;
    assert_eq!(local_file.state(), LocalFileState::Damaged);
    let refused = text(create_cluster(&node.builder(), local_file, Uuid::new_v4()));
    assert!(refused.contains("damaged at offset 0"), "{refused}");
    assert_eq!(fs::read(node.path())?, bytes);
    let file = node.join()?;
    // The old ID may have voted in the current term.
    assert_ne!(file.replayed().header.identity.server_id, old);
    let backup_file = format!("ovn_ic_nb_db.db.damaged-{STAMP}");
    assert_eq!(node.files()?, ["ovn_ic_nb_db.db", &backup_file]);
    assert_eq!(fs::read(node.directory.path().join(&backup_file))?, bytes);
    drop(file);
    assert_eq!(node.open()?.state(), LocalFileState::Joining);
    Ok(())
}

#[test]
fn member_is_not_replaced_until_it_has_left() -> Result<()> {
    let node = Node::new()?;
    let old = node.create_cluster()?.replayed().header.identity.server_id;
    let error = text(node.join_again());
    assert!(error.contains("is a member already"), "{error}");
    let error = text(node.create_cluster());
    assert!(error.contains("belongs to a cluster"), "{error}");

    let LocalFile::Clustered(file) = node.open()? else {
        anyhow::bail!("no cluster's file");
    };
    let (store, _) = file.start(Options::default())?;
    let (sender, done) = std::sync::mpsc::channel();
    let noted = store.note(
        LEFT,
        None,
        Box::new(move |result| {
            let _ = sender.send(result.is_ok());
        }),
    );
    assert!(noted.is_ok() && done.recv()?);
    store.close()?;
    drop(store);
    assert_eq!(node.open()?.state(), LocalFileState::Left);
    let error = text(node.create_cluster());
    assert!(error.contains("belongs to a cluster"), "{error}");
    let file = node.join()?;
    assert_ne!(file.replayed().header.identity.server_id, old);
    let backup_file = format!("ovn_ic_nb_db.db.left-{STAMP}");
    assert_eq!(node.files()?, ["ovn_ic_nb_db.db", &backup_file]);
    Ok(())
}

impl Node {
    fn join_again(&self) -> Result<ovsdb_raft::file::ClusterFile> {
        join_cluster(&self.builder(), self.open()?, Uuid::new_v4())
    }
}

#[test]
fn discarded_cluster_is_backed_up() -> Result<()> {
    let node = Node::new()?;
    let lock = node.create_cluster()?.into_lock();
    let before = fs::read(node.path())?;
    let id = Uuid::new_v4();
    let (file, backup) = replace_with_joining(&node.builder(), lock, BackupReason::Discarded, id)?;
    assert_eq!(file.replayed().header.identity.server_id, id);
    let backup_file = format!("ovn_ic_nb_db.db.gave-way-{STAMP}");
    assert_eq!(node.files()?, ["ovn_ic_nb_db.db", &backup_file]);
    assert_eq!(backup, node.directory.path().join(&backup_file));
    assert_eq!(fs::read(backup)?, before);
    Ok(())
}

/// Otherwise, each start on a full disk would leave another backup.
#[test]
fn failed_replacement_leaves_no_backup() -> Result<()> {
    let node = Node::new()?;
    node.make_standalone()?;
    let before = fs::read(node.path())?;
    let in_the_way = node.path().with_extension("db.tmp");
    fs::create_dir(&in_the_way)?;
    let error = node.join().expect_err("not made");
    let message = with_file_hint(error, &node.path()).to_string();
    let advice = "; rename that directory, ";
    assert!(
        message.contains("db.tmp") && message.contains(advice),
        "{message}"
    );
    assert_eq!(node.files()?, ["ovn_ic_nb_db.db", "ovn_ic_nb_db.db.tmp"]);
    assert_eq!(fs::read(node.path())?, before);
    fs::remove_dir(in_the_way)?;
    drop(node.join()?);
    Ok(())
}
