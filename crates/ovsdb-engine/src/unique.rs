//! Unique indexes (RFC 7047 section 3.2, `indexes`).
//!
//! They are checked only when a transaction commits, so that its operations can swap the values of rows.

use std::cmp::Ordering;
use std::sync::Arc;

use ovsdb::{AtomicType, ColumnId, Error, TableId, TableSchema};

use crate::changes::RowChange;
use crate::draft::Draft;
use crate::index::index_hash;
use crate::row::Row;

/// Checks the unique indexes for the modified rows of a draft.
pub(crate) fn check_indexes(draft: &Draft) -> Result<(), Error> {
    for (&(table, _), RowChange { uuid, old, new }) in &draft.touched {
        let Some(new) = new else { continue };
        let (rows, schema) = (
            draft.version.table(table),
            draft.version.schema().table(table),
        );
        for (hashes, index) in rows.indexes.iter().zip(&schema.indexes) {
            // A conflict with unchanged values is found at the other row, which must have changed.
            if !hashes.has_equal_hashes()
                || old.as_ref().is_some_and(|old| old.is_equal_in(index, new))
            {
                continue;
            }
            let is_modified = |row: &&Arc<Row>| draft.touched.contains_key(&(table, row.uuid()));
            // As in `ovsdb-server`, the error prefers a row that the transaction has not modified.
            let conflict = hashes
                .find(index_hash(new.values(index)))
                .filter(|other| other != uuid)
                .filter_map(|other| rows.get(&other))
                .filter(|other| other.is_equal_in(index, new))
                .min_by_key(is_modified);
            if let Some(conflict) = conflict {
                let mut pair = [new, conflict];
                pair.sort_by_key(is_modified);
                return Err(duplicate_error(draft, table, index, pair[0], pair[1]));
            }
        }
    }
    Ok(())
}

/// Returns the error for two rows with the same indexed values.
fn duplicate_error(
    draft: &Draft,
    table: TableId,
    index: &[ColumnId],
    a: &Arc<Row>,
    b: &Arc<Row>,
) -> Error {
    let schema = draft.version.schema();
    let table_schema = schema.table(table);
    let (first, second) = match compare_for_report(a, b, table_schema) {
        Ordering::Less => (b, a),
        _ => (a, b),
    };
    let names: Vec<String> = index
        .iter()
        .map(|column| format!("\"{}\"", table_schema.column(*column).name))
        .collect();
    Error::constraint(format!(
        "Transaction causes multiple rows in \"{}\" table to have identical values ({}) for \
         index on column{} {}.  {}  {}",
        table_schema.name,
        values(first, index, table_schema),
        if index.len() > 1 { "s" } else { "" },
        english_list(&names),
        describe_origin(draft, table, index, first, "First"),
        describe_origin(draft, table, index, second, "Second"),
    ))
}

/// Compares two rows by the columns that do not contain UUIDs. The order in error texts is then independent of random
/// UUIDs.
fn compare_for_report(a: &Row, b: &Row, table: &TableSchema) -> Ordering {
    table
        .all_columns()
        .filter(|(_, column)| {
            column
                .column_type
                .bases()
                .all(|base| base.atomic != AtomicType::Uuid)
        })
        .map(|(id, _)| a.get(id).compare_order(b.get(id)))
        .find(|order| order.is_ne())
        .unwrap_or(Ordering::Equal)
}

fn values(row: &Row, index: &[ColumnId], table: &TableSchema) -> String {
    let texts: Vec<String> = index
        .iter()
        .map(|id| row.get(*id).to_text(&table.column(*id).column_type))
        .collect();
    english_list(&texts)
}

fn english_list(items: &[String]) -> String {
    match items {
        [] => String::new(),
        [one] => one.clone(),
        [one, other] => format!("{one} and {other}"),
        [others @ .., last] => format!("{}, and {last}", others.join(", ")),
    }
}

/// Returns a sentence that describes where a row's indexed values come from.
fn describe_origin(
    draft: &Draft,
    table: TableId,
    index: &[ColumnId],
    row: &Arc<Row>,
    which: &str,
) -> String {
    let uuid = row.uuid();
    let table_schema = draft.version.schema().table(table);
    let origin = match draft.touched.get(&(table, uuid)).map(|change| &change.old) {
        None => "existed in the database before this transaction and was not modified by the \
                 transaction."
            .to_owned(),
        Some(None) => "was inserted by this transaction.".to_owned(),
        Some(Some(old)) if old.is_equal_in(index, row) => {
            "existed in the database before this transaction, which modified some of the row's \
             columns but not any columns in this index."
                .to_owned()
        }
        Some(Some(old)) => format!(
            "had the following index values before the transaction: {}.",
            values(old, index, table_schema)
        ),
    };
    format!("{which} row, with UUID {uuid}, {origin}")
}
