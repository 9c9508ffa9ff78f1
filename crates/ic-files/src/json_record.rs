//! Changes a database version in memory with a record in the format of a database file.

use ovsdb::Uuid;
use ovsdb::json::Document;
use ovsdb_engine::Version;
use ovsdb_engine::record::{Strictness, replay};
use serde_json::Value;

/// Applies a record with the checks of a transaction.
///
/// # Errors
/// If the record does not fit the schema or the rows, or violates a constraint.
pub fn apply(version: Version, record: &Value) -> anyhow::Result<Version> {
    let record = Document::parse(record.to_string())?;
    Ok(replay(version, record.root(), Strictness::Exact, &mut Uuid::new_v4)?.0)
}
