//! Marks a northbound database that was created empty, from a backup or by a recovery, and may therefore lack transit
//! switches that the zones have.
//!
//! The mark is a key in the global row, so that all members agree on it and it survives restarts. Its value is random,
//! and distinguishes this database from an earlier one in the same directory.

use std::sync::Arc;

use ovsdb::json::Document;
use ovsdb::{Datum, Schema, Uuid};
use ovsdb_engine::record::{self, Strictness};
use ovsdb_engine::{Placeholder, Version};
use serde_json::json;

pub const TABLE: &str = "IC_NB_Global";
const COLUMN: &str = "external_ids";
pub const KEY: &str = "ovn-ic-db-created-empty";
/// How the value begins if the database was created from a backup.
const BACKUP_PREFIX: &str = "backup-";
/// The row of [`new_database`].
pub const PLACEHOLDER: Placeholder = Placeholder {
    table: TABLE,
    column: COLUMN,
    key: KEY,
};

/// Returns the contents of a new database. A northbound one has the mark if `protects_zones` is set.
pub fn new_database(schema: Arc<Schema>, protects_zones: bool) -> anyhow::Result<Version> {
    let empty = Version::empty(schema);
    if protects_zones {
        added_to(&empty, None)
    } else {
        Ok(empty)
    }
}

/// Returns the same contents with a mark that has `value`, or else a new one. A southbound database gets none.
pub fn added_to(version: &Version, value: Option<&str>) -> anyhow::Result<Version> {
    if version.schema().find(TABLE).is_none() {
        return Ok(version.clone());
    }
    let id: Uuid = Uuid::new_v4();
    // A new row is a placeholder, whose value must be its UUID.
    let (new, (row, mut pairs)) = match other_pairs(version) {
        Some(existing) => (format!("{BACKUP_PREFIX}{id}"), existing),
        None => (id.to_string(), (id, Vec::new())),
    };
    pairs.push((KEY, value.unwrap_or(&new)));
    with_pairs(version.clone(), row, &pairs)
}

/// Returns the contents for a recovered cluster, which counts as created from a backup.
///
/// The value is always new, as the old cluster's members know transactions that these contents lack. A database that
/// has yet to be filled stays one, because the hold of a backup would end by itself.
pub fn added_after_recovery(version: &Version) -> anyhow::Result<Version> {
    let was_created_empty = value(version).is_some() && !is_of_backup(version);
    let value = was_created_empty.then(|| Uuid::new_v4().to_string());
    added_to(version, value.as_deref())
}

/// Returns the value of the mark, or `None` if the database has none.
pub fn value(version: &Version) -> Option<&str> {
    global_row(version)?.1.map_value(KEY)
}

/// Returns whether a marked database was created from a backup.
pub fn is_of_backup(version: &Version) -> bool {
    value(version).is_some_and(|value| value.starts_with(BACKUP_PREFIX))
}

/// Returns the same contents without the mark.
pub fn removed_from(version: &Version) -> anyhow::Result<Version> {
    match other_pairs(version).filter(|_| value(version).is_some()) {
        Some((row, others)) => with_pairs(version.clone(), row, &others),
        None => Ok(version.clone()),
    }
}

/// Returns the global row, and its keys without the mark.
fn other_pairs(version: &Version) -> Option<(Uuid, Vec<(&str, &str)>)> {
    let (row, ids) = global_row(version)?;
    let pairs = ids.pairs().iter();
    let pairs = pairs.filter_map(|(key, value)| key.as_str().zip(value.as_str()));
    Some((row, pairs.filter(|(key, _)| *key != KEY).collect()))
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
