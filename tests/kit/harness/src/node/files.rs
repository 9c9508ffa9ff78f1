//! Database files that a node finds at its start.

use std::ffi::OsStr;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use sha1::{Digest, Sha1};
use uuid::Uuid;

use super::rows::database_name;
use crate::node::Node;
use crate::programs::{Program, tool};
use crate::server::{Options, Server, Source, create_database};

/// The directory of OVN's schemas in Debian, which are older than those of this project.
pub const OLD_SCHEMAS: &str = "/usr/share/ovn";

impl Node {
    /// Creates a northbound file of the newest schema with many transit switches, all in one record.
    pub fn large_file(&self, rows: usize) -> Result<()> {
        let schema = crate::repository().join("schemas/ovn-ic-nb.ovsschema");
        let path = self.database("nb")?;
        create_database(&path, &schema)?;
        let row = |row| format!(r#""{row:08x}-0000-4000-8000-000000000000":{{"name":"s{row}"}}"#);
        let rows = (0..rows).map(row).collect::<Vec<_>>().join(",");
        let mut file = fs::File::options().append(true).open(path)?;
        file.write_all(record("JSON", &format!(r#"{{"Transit_Switch":{{{rows}}}}}"#)).as_bytes())?;
        Ok(())
    }
}

/// Creates a database with Debian's schema by `ovsdb-tool`, and executes operations on it.
pub fn debian_database(file: &Path, db: &str, operations: &str) -> Result<()> {
    let schema = format!("{OLD_SCHEMAS}/ovn-ic-{db}.ovsschema");
    tool(
        "ovsdb-tool",
        [OsStr::new("create"), file.as_os_str(), OsStr::new(&schema)],
    )?;
    let name = database_name(db);
    let transaction = format!("[\"{name}\",{operations}]");
    let arguments = [
        OsStr::new("transact"),
        file.as_os_str(),
        OsStr::new(&transaction),
    ];
    let reply = tool("ovsdb-tool", arguments)?;
    ensure!(!reply.contains("\"error\""), "{reply}");
    Ok(())
}

/// Returns a record in the format of database files.
pub fn record(kind: &str, json: &str) -> String {
    let data = format!("{json}\n");
    let hash = Sha1::digest(&data)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect::<Vec<_>>()
        .concat();
    format!("OVSDB {kind} {} {hash}\n{data}", data.len())
}

/// Returns the repository's copy of a schema of OVN 23.03.
pub fn old_schema(db: &str) -> PathBuf {
    // The northbound schema did not change in 23.03.
    let release = if db == "nb" { "22.09" } else { "23.03" };
    crate::repository().join(format!("schemas/ovn-{release}/ovn-ic-{db}.ovsschema"))
}

/// Works like [`debian_database`], but needs no other program.
pub fn old_database(file: &Path, db: &str, operations: &str) -> Result<()> {
    create_database(file, &old_schema(db))?;
    let mut server = Server::start(
        Program::OvnIcDb,
        &Source::File(file.to_owned()),
        &Options::default(),
    )?;
    let operations: Vec<Value> = serde_json::from_str(&format!("[{operations}]"))?;
    let results = server.client()?.transact(database_name(db), &operations)?;
    ensure!(
        results.iter().all(|result| result["error"].is_null()),
        "{results:?}"
    );
    server.terminate().map(drop)
}

/// Writes the file of a cluster's first member with [`old_schema`], as `ovsdb-tool create-cluster` does.
pub fn clustered_database(file: &Path, db: &str, address: &str) -> Result<()> {
    // Clusters have no ephemeral columns.
    let schema = fs::read_to_string(old_schema(db))?
        .replace(r#""ephemeral": true"#, r#""ephemeral": false"#);
    let schema: Value = serde_json::from_str(&schema)?;
    let [cluster, server, entry] = [(); 3].map(|()| Uuid::new_v4().to_string());
    let header = json!({
        "name": database_name(db), "cluster_id": cluster, "server_id": server, "local_address": address,
        "prev_term": 1, "prev_index": 1, "prev_eid": entry, "prev_data": [schema, {}],
        "prev_servers": {&server: address},
    });
    Ok(fs::write(file, record("CLUSTER", &header.to_string()))?)
}
