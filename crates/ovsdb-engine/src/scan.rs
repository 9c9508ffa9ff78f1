//! Table scans, which compare every row with a condition.
//!
//! Rows are scattered in memory, so cache misses dominate the time of a scan. The processor can overlap independent
//! loads. Therefore, a scan first loads the compared column of many rows, and then compares these rows.

use std::hint::black_box;
use std::sync::Arc;

use ovsdb::{Clause, ColumnId, Condition, Datum, TableSchema};
use smallvec::SmallVec;

use crate::row::Row;

/// Number of rows that are loaded before they are compared. It exceeds the number of loads that a processor can
/// overlap.
const BATCH_SIZE: usize = 64;

/// Returns the rows that satisfy every clause, in the order of `rows`.
pub(crate) fn scan<'a>(
    mut rows: impl Iterator<Item = &'a Arc<Row>>,
    condition: &Condition,
    table: &TableSchema,
) -> Vec<Arc<Row>> {
    let first_column = condition.clauses.iter().find_map(|clause| match clause {
        Clause::Compare { column, .. } => Some(*column),
        Clause::Constant(_) => None,
    });
    let mut found = Vec::new();
    let mut batch: SmallVec<[(&Arc<Row>, &[Datum]); BATCH_SIZE]> = SmallVec::new();
    loop {
        batch.clear();
        batch.extend(rows.by_ref().take(BATCH_SIZE).map(|row| (row, &[][..])));
        if batch.is_empty() {
            return found;
        }
        for (row, columns) in &mut batch {
            *columns = row.columns();
        }
        if let Some(column) = first_column {
            preload_column(&batch, column);
        }
        for (row, columns) in &batch {
            if condition.matches_all(columns, table) {
                found.push(Arc::clone(row));
            }
        }
    }
}

/// Loads a column of all rows into the cache. There is no branch that depends on a loaded value, as it would delay the
/// following loads.
fn preload_column(rows: &[(&Arc<Row>, &[Datum])], column: ColumnId) {
    let empty = rows
        .iter()
        .filter(|(_, columns)| columns[column.index()].is_empty());
    black_box(empty.count());
}

#[cfg(test)]
mod tests {
    use super::*;
    use ovsdb::{Atom, Function, Schema, TableId, Uuid};

    #[test]
    fn scan_returns_matching_rows_of_all_batches() {
        let schema = br#"{"name":"D","tables":{"T":{"columns":{"n":{"type":"integer"}}}}}"#;
        let schema = Schema::from_text(schema).expect("schema");
        let table = schema.table(TableId(0));
        let n = table.find("n").expect("column");
        let count = 2 * BATCH_SIZE as i64 + 1;
        let row = |value| {
            let mut row = Row::with_defaults(table, Uuid::nil());
            row.set(n, Datum::One(Atom::Integer(value)));
            Arc::new(row)
        };
        let rows: Vec<_> = (0..count).map(row).collect();
        let numbers = |clauses| {
            let found = scan(rows.iter(), &Condition { clauses }, table);
            let atoms = found.iter().flat_map(|row| row.get(n).atoms().to_vec());
            atoms.collect::<Vec<_>>()
        };
        let at_least = |value| Clause::Compare {
            column: n,
            function: Function::GreaterOrEqual,
            value: Datum::One(Atom::Integer(value)),
        };
        let expected = |from| (from..count).map(Atom::Integer).collect::<Vec<_>>();
        assert_eq!(numbers(Vec::new()), expected(0));
        assert_eq!(numbers(vec![at_least(60)]), expected(60));
        assert_eq!(numbers(vec![at_least(60), at_least(128)]), expected(128));
        assert_eq!(numbers(vec![Clause::Constant(false), at_least(1)]), []);
    }
}
