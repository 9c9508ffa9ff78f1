//! Search for the rows that satisfy an operation's `where`.

use std::sync::Arc;

use ovsdb::{Atom, ColumnId, Condition, Datum, TableId, TableSchema};

use crate::draft::Draft;
use crate::index::index_hash;
use crate::row::Row;

/// Returns the rows of a table that satisfy every clause. Uses the UUID or a unique index if the condition specifies
/// them, and otherwise scans the table.
pub(crate) fn find_rows(draft: &Draft, table: TableId, condition: &Condition) -> Vec<Arc<Row>> {
    let table_schema = draft.version.schema().table(table);
    let matches = |row: &&Arc<Row>| condition.matches_all(row.columns(), table_schema);
    if let Some(uuid) = condition.equal_to(ColumnId::UUID) {
        let Datum::One(Atom::Uuid(uuid)) = uuid else {
            return Vec::new();
        };
        return draft
            .row(table, uuid)
            .filter(matches)
            .cloned()
            .into_iter()
            .collect();
    }
    if let Some((number, index)) = matching_index(table_schema, condition) {
        let values = index
            .iter()
            .filter_map(|column| condition.equal_to(*column));
        let candidates = draft.version.table(table).indexes[number].find(index_hash(values));
        let rows = candidates.filter_map(|uuid| draft.row(table, &uuid));
        return rows.filter(matches).cloned().collect();
    }
    let rows = draft.version.table(table).rows();
    rows.filter(matches).cloned().collect()
}

/// Returns whether [`find_rows`] needs no table scan.
pub(crate) fn is_indexed(schema: &TableSchema, condition: &Condition) -> bool {
    condition.equal_to(ColumnId::UUID).is_some() || matching_index(schema, condition).is_some()
}

/// Returns the first unique index for which the condition specifies the value of every column.
fn matching_index<'a>(
    schema: &'a TableSchema,
    condition: &Condition,
) -> Option<(usize, &'a [ColumnId])> {
    let indexes = schema.indexes.iter().map(|index| &index[..]).enumerate();
    indexes.into_iter().find(|(_, index)| {
        index
            .iter()
            .all(|column| condition.equal_to(*column).is_some())
    })
}
