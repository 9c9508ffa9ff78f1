//! `ovsdb-tool` reads the clustered files that a node creates, and a node reads those of the tool.

use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, Result};
use ic_bootstrap::LocalFileState;
use ic_files::local_file::{self, LocalFile};
use ic_node::member::file::{self, FileBuilder};
use ic_node::schemas::Schemas;
use ic_schemas::{IcDatabase, SchemaPolicy};
use ic_settings::{Environment, RunFlags, Settings};
use ovsdb::Uuid;
use ovsdb_file::Disk;
use ovsdb_net::address::Host;
use test_harness::node::old_database;
use test_harness::programs::tool;
use test_harness::server::join_cluster;

const DATABASE: IcDatabase = IcDatabase::Northbound;

/// Opens a file as the first of three nodes.
fn open(path: &Path) -> Result<(FileBuilder, LocalFile)> {
    let variable = |name: &str| match name {
        "LOCAL_IP" => Some("10.0.0.1".into()),
        "NODE_IPS" => Some("10.0.0.1,10.0.0.2,10.0.0.3".into()),
        "OVN_IC_DB_ELECTION_TIMER" => Some("2000".into()),
        _ => None,
    };
    let settings = Settings::resolve(&RunFlags::default(), &Environment::new(&variable));
    let builder = FileBuilder {
        protects_zones: true,
        fs: Arc::new(Disk),
        database: DATABASE,
        cluster: settings.expect("settings").cluster.context("a cluster")?,
        schemas: Schemas::new(SchemaPolicy::Newest).into(),
        now: SystemTime::now(),
    };
    let found = local_file::open(Arc::new(Disk), DATABASE, path, Some(&builder.cluster))?;
    Ok((builder, found))
}

fn ask(command: &str, path: &Path) -> Result<String> {
    Ok(tool("ovsdb-tool", [command.as_ref(), path])?
        .trim()
        .to_owned())
}

#[test]
fn ovsdb_tool_reads_the_file_of_a_new_cluster() -> Result<()> {
    for was_standalone in [false, true] {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("ovn_ic_nb_db.db");
        if was_standalone {
            let insert = r#"{"op":"insert","table":"Transit_Switch","row":{"name":"kept"}}"#;
            old_database(&path, "nb", insert)?;
        }
        let (builder, found) = open(&path)?;
        let created = file::create_cluster(&builder, found, Uuid::new_v4())?;
        let cluster = created.replayed().header.identity.cluster_id;
        drop(created);
        assert_eq!(ask("check-cluster", &path)?, "");
        assert_eq!(ask("db-cid", &path)?, cluster.context("an ID")?.to_string());
        assert_eq!(ask("db-local-address", &path)?, "tcp:10.0.0.1:6647");
    }
    Ok(())
}

#[test]
fn ovsdb_tool_reads_the_file_of_a_joining_server() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("ovn_ic_nb_db.db");
    let (builder, found) = open(&path)?;
    let id = found.candidate_id();
    drop(file::join_cluster(&builder, found, id)?);
    assert_eq!(ask("db-sid", &path)?, id.to_string());
    Ok(())
}

#[test]
fn address_in_file_of_ovsdb_server_may_have_brackets() -> Result<()> {
    for address in ["tcp:10.0.0.1:6647", "tcp:[10.0.0.1]:6647"] {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("ovn_ic_nb_db.db");
        let remotes = ["tcp:[10.0.0.2]:6647".to_owned()];
        join_cluster(&path, DATABASE.database(), address, &remotes)?;
        let (_, found) = open(&path)?;
        assert_eq!(found.state(), LocalFileState::Joining);
        assert_eq!(found.remotes(), [Host::V4([10, 0, 0, 2].into())]);
    }
    Ok(())
}
