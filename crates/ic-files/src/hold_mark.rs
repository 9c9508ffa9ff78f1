//! Marks a northbound database that was created empty, from a backup, or by a recovery or repair, or whose file has
//! lost its tail, or in which a server has found a loss. It may lack transit switches that the zones have.
//!
//! The mark is a key in the global row, so that all members agree on it and it survives restarts. Its value is unique,
//! and distinguishes this database from an earlier one in the same directory.

use std::sync::Arc;

use ovsdb::{Datum, Schema, Uuid};
use ovsdb_engine::{Placeholder, Version};
use serde_json::{Value, json};

use crate::json_record;

pub const TABLE: &str = "IC_NB_Global";
const COLUMN: &str = "external_ids";
pub const KEY: &str = "ovn-ic-db-created-empty";
/// The key with the last transaction of a backup that was restored under the mark. See [`restored_value`].
pub const RESTORED_KEY: &str = "ovn-ic-db-restored";
/// All keys that end with the hold.
pub const KEYS: [&str; 2] = [KEY, RESTORED_KEY];
/// How the value begins if the database was created from a backup.
const BACKUP_PREFIX: &str = "backup-";
/// How the value begins if a node has founded a cluster without any file. To 0.11.0, the database was created empty.
const FOUNDED_PREFIX: &str = "founded-";
/// The global row of a database that had none when it got the mark.
pub const PLACEHOLDER: Placeholder = Placeholder {
    table: TABLE,
    column: COLUMN,
    key: KEY,
};

/// Returns the contents of a new database. A northbound one has the mark if `protects_zones` is set.
pub fn new_database(schema: Arc<Schema>, protects_zones: bool) -> anyhow::Result<Version> {
    let empty = Version::empty(schema);
    if protects_zones {
        renewed(&empty)
    } else {
        Ok(empty)
    }
}

/// Returns the empty database of a new cluster with its mark. A southbound database gets none.
pub fn founded(empty: &Version) -> anyhow::Result<Version> {
    added_to(empty, &format!("{FOUNDED_PREFIX}{}", Uuid::new_v4()))
}

/// Returns whether the database still has the mark with which its cluster was [`founded`].
pub fn was_founded(version: &Version) -> bool {
    value(version).is_some_and(|value| value.starts_with(FOUNDED_PREFIX))
}

/// Returns a new value for the mark of `version`. An old one is never kept, because servers remember transactions under
/// it that these contents may lack.
///
/// The database counts as a backup unless it has yet to be filled, because the hold of a backup would end by itself.
pub(crate) fn new_value(version: &Version) -> String {
    value_with(version, Uuid::new_v4())
}

/// Returns the value of a mark that a running server adds to an unmarked `version`. It names the last transaction, from
/// which the other members see that the contents are the ones that they know.
pub fn continuing_value(version: &Version) -> String {
    value_with(version, version.id())
}

/// Returns the UUID with which the mark ends. That of a [`continuing_value`] is a transaction's.
pub fn named_transaction(version: &Version) -> Option<Uuid> {
    named_row(value(version)?)
}

fn value_with(version: &Version, id: Uuid) -> String {
    let is_unfilled = was_created_empty(version) || version.row_count() == 0;
    let prefix = if is_unfilled { "" } else { BACKUP_PREFIX };
    match global_row(version).zip(value(version)) {
        // The row remains a placeholder as long as the value ends with its UUID.
        Some(((row, _), old)) if named_row(old) == Some(row) => format!("{prefix}{id}-{row}"),
        _ => format!("{prefix}{id}"),
    }
}

/// Returns the same contents with a new mark. A southbound database gets none.
pub fn renewed(version: &Version) -> anyhow::Result<Version> {
    added_to(version, &new_value(version))
}

/// Returns the same contents with a mark that has `value`. A southbound database gets none.
pub fn added_to(version: &Version, value: &str) -> anyhow::Result<Version> {
    match record_with(version, value) {
        Some(record) => json_record::apply(version.clone(), &record),
        None => Ok(version.clone()),
    }
}

/// Returns the record of a standalone file that sets the mark to `value`, or `None` if the database is not a northbound
/// one.
pub(crate) fn record_with(version: &Version, value: &str) -> Option<Value> {
    let schema = version.schema();
    schema.table(schema.find(TABLE)?).find(COLUMN)?;
    let (row, mut pairs) = other_pairs(version).unwrap_or_else(|| (new_row(value), Vec::new()));
    pairs.push((KEY, value));
    Some(record_of(row, &pairs))
}

/// Returns the operations of a transaction that gives a served database a new mark.
pub fn operations(version: &Version) -> Vec<Value> {
    operations_with(version, &new_value(version))
}

/// Like [`operations`], but for a mark that has `value`.
pub fn operations_with(version: &Version, value: &str) -> Vec<Value> {
    let pair = json!(["map", [[KEY, value]]]);
    if global_row(version).is_some() {
        let mutations = json!([[COLUMN, "delete", ["set", [KEY]]], [COLUMN, "insert", pair]]);
        return vec![json!({"op": "mutate", "table": TABLE, "where": [], "mutations": mutations})];
    }
    vec![
        json!({"op": "wait", "table": TABLE, "where": [], "columns": ["_uuid"], "until": "==", "rows": [], "timeout": 0}),
        json!({"op": "insert", "table": TABLE, "uuid": new_row(value).to_string(), "row": {COLUMN: pair}}),
    ]
}

/// Returns whether the database has no row but the one that was created for the mark.
pub fn is_only_row(version: &Version) -> bool {
    let row = global_row(version).map(|(row, _)| row);
    version.row_count() == 1 && value(version).is_some_and(|value| named_row(value) == row)
}

/// Returns the value of the mark, or `None` if the database has none.
pub fn value(version: &Version) -> Option<&str> {
    global_row(version)?.1.map_value(KEY)
}

/// Returns whether a marked database was created from a backup.
pub fn is_of_backup(version: &Version) -> bool {
    value(version).is_some_and(|value| value.starts_with(BACKUP_PREFIX))
}

/// Returns whether the database was created empty, and still has its mark.
pub fn was_created_empty(version: &Version) -> bool {
    value(version).is_some() && !is_of_backup(version)
}

/// Returns the value of [`RESTORED_KEY`]. It names the mark, because an earlier release ends a hold without removing
/// this key, and a later mark stands for other contents.
pub fn restored_value(mark: &str, transaction: Uuid) -> String {
    format!("{transaction} {mark}")
}

/// Returns the last transaction of the backup that was restored under the present mark, or `None` if there is none.
pub fn restored_transaction(version: &Version) -> Option<Uuid> {
    let restored = global_row(version)?.1.map_value(RESTORED_KEY)?;
    let (transaction, mark) = restored.split_once(' ')?;
    Uuid::try_parse(transaction)
        .ok()
        .filter(|_| value(version) == Some(mark))
}

/// Returns the same contents without the [`KEYS`].
pub fn removed_from(version: &Version) -> anyhow::Result<Version> {
    let ids = global_row(version).map(|(_, ids)| ids);
    let has_key = ids.is_some_and(|ids| KEYS.iter().any(|key| ids.map_value(key).is_some()));
    match other_pairs(version).filter(|_| has_key) {
        Some((row, others)) => json_record::apply(version.clone(), &record_of(row, &others)),
        None => Ok(version.clone()),
    }
}

/// Returns the global row, and its keys without the [`KEYS`].
fn other_pairs(version: &Version) -> Option<(Uuid, Vec<(&str, &str)>)> {
    let (row, ids) = global_row(version)?;
    let pairs = ids.pairs().iter();
    let pairs = pairs.filter_map(|(key, value)| key.as_str().zip(value.as_str()));
    Some((row, pairs.filter(|(key, _)| !KEYS.contains(key)).collect()))
}

fn global_row(version: &Version) -> Option<(Uuid, &Datum)> {
    let table = version.schema().find(TABLE)?;
    let column = version.schema().table(table).find(COLUMN)?;
    let row = version.table(table).rows().next()?;
    Some((row.uuid(), row.get(column)))
}

/// Returns the UUID with which a value ends.
fn named_row(value: &str) -> Option<Uuid> {
    const UUID_LENGTH: usize = 36;
    Uuid::try_parse(value.get(value.len().checked_sub(UUID_LENGTH)?..)?).ok()
}

/// Returns the UUID that makes a new global row with this value a placeholder.
fn new_row(value: &str) -> Uuid {
    named_row(value).unwrap_or_else(Uuid::new_v4)
}

fn record_of(row: Uuid, pairs: &[(&str, &str)]) -> Value {
    json!({TABLE: {row.to_string(): {COLUMN: ["map", pairs]}}})
}

#[cfg(test)]
mod tests {
    use ic_schemas::IcDatabase;
    use ovsdb::json::Document;
    use ovsdb_engine::{ExecutionContext, Outcome, Transaction};

    use super::*;

    fn empty(database: IcDatabase) -> anyhow::Result<Version> {
        let schema = Schema::from_text(database.schema().as_bytes())?;
        Ok(Version::empty(Arc::new(schema)))
    }

    fn after_operations(version: &Version) -> anyhow::Result<Version> {
        let mut params = vec![json!(IcDatabase::Northbound.database())];
        params.extend(operations(version));
        let params = Document::parse(Value::from(params).to_string())?;
        let transaction = Transaction::parse(params.root(), version.schema(), Uuid::new_v4);
        match transaction.execute(version, &mut ExecutionContext::new(&mut Uuid::new_v4)) {
            Outcome::Done { version, .. } => Ok(version),
            other => anyhow::bail!("{other:?}"),
        }
    }

    #[test]
    fn each_mark_is_new_and_keeps_its_kind_and_the_placeholder() -> anyhow::Result<()> {
        let no_rows = empty(IcDatabase::Northbound)?;
        let unfilled = new_database(no_rows.schema().clone(), true)?;
        let backup = added_to(&no_rows, &format!("{BACKUP_PREFIX}{}", Uuid::new_v4()))?;
        let of_client = removed_from(&unfilled)?;
        let of_cluster = founded(&no_rows)?;
        assert!(
            was_founded(&of_cluster) && was_created_empty(&of_cluster) && is_only_row(&of_cluster)
        );
        for mark in [renewed, after_operations] {
            for (old, is_backup, is_placeholder) in [
                (&of_cluster, false, true),
                (&no_rows, false, true),
                (&unfilled, false, true),
                (&backup, true, true),
                (&of_client, true, false),
            ] {
                let first = mark(old)?;
                let second = mark(&first)?;
                assert!(value(old) != value(&first) && value(&first) != value(&second));
                for new in [&first, &second] {
                    assert!(!was_founded(new));
                    assert_eq!(is_of_backup(new), is_backup);
                    assert_eq!(is_only_row(new), is_placeholder);
                }
            }
        }
        assert_eq!(renewed(&empty(IcDatabase::Southbound)?)?.row_count(), 0);
        Ok(())
    }
}
