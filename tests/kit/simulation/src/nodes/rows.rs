//! The rows of the nodes' clients: transit switches with a number in their names.

use std::collections::BTreeSet;
use std::path::Path;

use ic_files::inspection::inspect_on;
use ovsdb::Uuid;
use ovsdb_engine::Version;
use ovsdb_file::FileSystem;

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
