//! The mark of a northbound database that was created empty and has not been filled.
//!
//! It is a key in the global row, so that all members agree on it and it outlasts restarts. Its value is random, and
//! tells this database from an earlier one in the same directory.

use std::sync::Arc;

use ovsdb::json::Document;
use ovsdb::{Datum, Schema, Uuid};
use ovsdb_engine::record::{self, Strictness};
use ovsdb_engine::{Placeholder, Version};
use serde_json::json;

pub const TABLE: &str = "IC_NB_Global";
const COLUMN: &str = "external_ids";
pub const KEY: &str = "ovn-ic-db-created-empty";
/// The row of [`new_database`].
pub const PLACEHOLDER: Placeholder = Placeholder {
    table: TABLE,
    column: COLUMN,
    key: KEY,
};

/// Returns the contents of a new database. A northbound one has the mark if `protects_zones` is set.
pub fn new_database(schema: Arc<Schema>, protects_zones: bool) -> anyhow::Result<Version> {
    let empty = Version::empty(schema);
    if !protects_zones || empty.schema().find(TABLE).is_none() {
        return Ok(empty);
    }
    let row = Uuid::new_v4();
    with_pairs(empty, row, &[(KEY, &row.to_string())])
}

/// Returns the value of the mark, or `None` if the database has none.
pub fn value(version: &Version) -> Option<&str> {
    global_row(version)?.1.map_value(KEY)
}

/// Returns the same contents without the mark.
pub fn removed_from(version: &Version) -> anyhow::Result<Version> {
    let Some((row, ids)) = global_row(version).filter(|_| value(version).is_some()) else {
        return Ok(version.clone());
    };
    let pairs = ids.pairs().iter();
    let pairs = pairs.filter_map(|(key, value)| key.as_str().zip(value.as_str()));
    let others = Vec::from_iter(pairs.filter(|(key, _)| *key != KEY));
    with_pairs(version.clone(), row, &others)
}

fn global_row(version: &Version) -> Option<(Uuid, &Datum)> {
    let table = version.schema().find(TABLE)?;
    let column = version.schema().table(table).find(COLUMN)?;
    let row = version.table(table).rows().next()?;
    Some((row.uuid(), row.get(column)))
}

fn with_pairs(version: Version, row: Uuid, pairs: &[(&str, &str)]) -> anyhow::Result<Version> {
    let record = json!({TABLE: {row.to_string(): {COLUMN: ["map", pairs]}}});
    let record = Document::parse(record.to_string())?;
    Ok(record::replay(version, record.root(), Strictness::Exact, &mut Uuid::new_v4)?.0)
}
