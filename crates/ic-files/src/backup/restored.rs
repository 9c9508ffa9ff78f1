//! Tells the hold which zones have seen nothing newer than a restored backup.

use ovsdb::Uuid;
use ovsdb_engine::Version;
use serde_json::json;

use crate::hold_mark::{self, PLACEHOLDER, RESTORED_KEY, TABLE};
use crate::json_record;

/// Returns the marked contents of a backup with its last transaction in [`RESTORED_KEY`].
///
/// A global row that exists only for the mark stays as it is, as a client could not replace it with a second key. The
/// backup then either is one of this database, or has no global row, which a zone of OVN 26.03 would have created.
pub fn with_transaction(marked: Version, transaction: Option<Uuid>) -> anyhow::Result<Version> {
    let Some((row, value)) = row_and_value(&marked, transaction) else {
        return Ok(marked);
    };
    let added = json!({PLACEHOLDER.column: ["map", [[RESTORED_KEY, value]]]});
    let record = json!({"_is_diff": true, TABLE: {row.to_string(): added}});
    json_record::apply(marked, &record)
}

fn row_and_value(marked: &Version, transaction: Option<Uuid>) -> Option<(Uuid, String)> {
    let mark = hold_mark::value(marked)?;
    let table = marked.schema().find(TABLE)?;
    let row = marked.table(table).rows().next()?;
    let mut columns = marked.schema().table(table).own_columns();
    let has_only_mark = columns.all(|(id, column)| match &*column.name {
        name if name == PLACEHOLDER.column => row.get(id).len() == 1,
        _ => *row.get(id) == column.column_type.default_datum(),
    });
    let is_placeholder = has_only_mark && mark.ends_with(&row.uuid().to_string());
    let value = hold_mark::restored_value(mark, transaction?);
    (!is_placeholder).then_some((row.uuid(), value))
}
