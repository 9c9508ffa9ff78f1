//! The rows of the nodes' clients: transit switches with a number in their names.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use ic_bootstrap::lineage;
use ic_files::inspection::inspect_on;
use ovsdb::{Schema, Uuid};
use ovsdb_engine::Version;
use ovsdb_file::{Appender, FileSystem, Magic};
use ovsdb_raft::file::{ClusterFile, NewClusterSpec, NewLogFile, Position};

use super::DATABASE;

const TABLE: &str = "Transit_Switch";
const PREFIX: &str = "row-";

/// What a clustered file contains.
pub struct FileContents {
    pub server: Uuid,
    /// The cluster, or `None` if the server has yet to join.
    pub cluster: Option<Uuid>,
    /// The clients' rows after the last entry, committed or not.
    pub rows: BTreeSet<i64>,
}

/// Returns the parameters of the transaction that inserts a row.
pub fn insert(number: i64) -> String {
    let database = DATABASE.database();
    format!(
        r#"["{database}",{{"op":"insert","table":"{TABLE}","row":{{"name":"{PREFIX}{number}"}}}}]"#
    )
}

pub fn rows(version: &Version) -> BTreeSet<i64> {
    let schema = version.schema();
    let table = schema.find(TABLE).expect("the northbound schema");
    let name = schema.table(table).find("name").expect("a column");
    let rows = version.table(table).rows();
    rows.filter_map(|row| {
        let name = row.get(name).atoms().first()?.as_str()?;
        name.strip_prefix(PREFIX)?.parse().ok()
    })
    .collect()
}

/// Returns `None` if the file is missing or cannot be read.
pub fn read_file(fs: &dyn FileSystem, path: &Path) -> Option<FileContents> {
    let inspected = inspect_on(fs, path, &|_| {}).ok()?;
    let identity = inspected.member?.header.identity;
    Some(FileContents {
        server: identity.server_id,
        cluster: identity.cluster_id.filter(|_| inspected.version.is_some()),
        rows: inspected.version.as_ref().map(rows).unwrap_or_default(),
    })
}

/// Creates a standalone database with a transit switch that counts as data.
pub fn create_standalone(fs: Arc<dyn FileSystem>, path: &Path) {
    let schema = Schema::from_text(DATABASE.schema().as_bytes()).expect("a schema");
    let record = serde_json::json!({TABLE: {Uuid::new_v4().to_string(): {"name": "leftover"}}});
    let lock = fs.lock(path).expect("no process");
    let created = Appender::create(fs, lock, Magic::Json, |writer| {
        writer.record(|out| schema.write_json(out))?;
        writer.record(|out| out.extend_from_slice(record.to_string().as_bytes()))
    });
    created.expect("a new file");
}

/// Replaces a member's file by that of a new cluster with its rows. Returns that cluster, or `None` if there is no such file.
pub fn recover(fs: Arc<dyn FileSystem>, path: &Path) -> Option<Uuid> {
    let file = inspect_on(&*fs, path, &|_| {}).ok()?;
    let (member, version) = file.member.zip(file.version)?;
    let cluster_id: Uuid = lineage::successor(member.header.identity.cluster_id?, Uuid::new_v4());
    let spec: NewClusterSpec = NewClusterSpec {
        server_id: Uuid::new_v4(),
        cluster_id,
        eid: Uuid::new_v4(),
        election_timer: Some(member.election_timer()),
        local_address: member.header.identity.local_address,
        date: 0,
        comment: None,
        start_after: Position::default(),
    };
    let contents: NewLogFile = NewLogFile::new_cluster(spec, &version).expect("an address");
    let lock = fs.lock(path).expect("no process");
    ClusterFile::replace(Arc::clone(&fs), lock, &contents).expect("a new file");
    fs.sync_dir(path.parent()?).expect("a directory");
    Some(cluster_id)
}
