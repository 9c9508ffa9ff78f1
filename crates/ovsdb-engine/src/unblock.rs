//! Determines which changes can unblock a transaction, either by satisfying a `wait` or by making an earlier operation
//! fail.

use std::sync::Arc;

use ovsdb::condition::Function;
use ovsdb::{Atom, Clause, ColumnId, Datum, TableId};

use crate::operation::Operation;
use crate::{Row, RowChange, Transaction};

impl Transaction {
    fn operations_to_last_wait(&self) -> &[Operation] {
        let last = self
            .operations
            .iter()
            .rposition(|operation| matches!(operation, Operation::Wait { .. }));
        &self.operations[..last.map_or(0, |last| last + 1)]
    }

    /// Returns the rows whose change can unblock the transaction: in each table those that have a value in a column,
    /// before or after the change. `None` stands for all rows.
    pub fn awaited_rows(&self) -> Vec<(TableId, Option<(ColumnId, Datum)>)> {
        let mut rows = Vec::new();
        for operation in self.operations_to_last_wait() {
            if let Some((table, condition)) = operation.condition() {
                let equal = condition.clauses.iter().find_map(|clause| match clause {
                    Clause::Compare {
                        column,
                        function: Function::Equal,
                        value,
                    } => Some((*column, value.clone())),
                    _ => None,
                });
                rows.push((table, equal));
            } else if let Operation::Insert { table, uuid, .. } = operation {
                rows.push((
                    *table,
                    Some((ColumnId::UUID, Datum::One(Atom::Uuid(*uuid)))),
                ));
            }
        }
        // The loss of a lock is detected at the next change of any table.
        if self.asserted_locks().next().is_some() {
            rows.extend(self.schema.all_tables().map(|(table, _)| (table, None)));
        }
        rows
    }

    /// Returns an upper bound of the number of [`awaited_rows`](Self::awaited_rows) that a blocked execution needs.
    pub fn awaited_count(&self) -> usize {
        if self.may_block() {
            self.operations_to_last_wait().len() + self.schema.tables.len()
        } else {
            0
        }
    }

    /// Returns whether the change of a row can unblock the transaction.
    pub fn may_unblock_after(&self, changed: TableId, row: &RowChange) -> bool {
        self.operations_to_last_wait().iter().any(|operation| {
            let is_selected = |row: &&Arc<Row>| {
                operation.condition().is_some_and(|(table, condition)| {
                    table == changed
                        && condition.matches_all(row.columns(), self.schema.table(table))
                })
            };
            let old = row.old.as_ref().filter(is_selected);
            match (operation, old, row.new.as_ref().filter(is_selected)) {
                (Operation::Assert { .. }, ..) => true,
                (Operation::Insert { uuid, .. }, ..) => *uuid == row.uuid,
                (Operation::Select { .. }, ..) | (_, None, None) => false,
                (Operation::Wait { columns, .. }, Some(old), Some(new)) => {
                    !old.is_equal_in(columns, new)
                }
                _ => true,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use ovsdb::json::Document;
    use ovsdb::{Schema, Uuid};

    use super::*;

    #[test]
    fn only_awaited_rows_and_columns_unblock() {
        let schema = br#"{"name":"D","tables":{"T":{"columns":{"a":{"type":"integer"},"b":{"type":"integer"},"c":{"type":"integer"}}}}}"#;
        let schema = Arc::new(Schema::from_text(schema).expect("a schema"));
        let wait = r#"["D",{"op":"wait","table":"T","where":[["a","==",1]],"columns":["b"],"until":"==","rows":[]}]"#;
        let wait = Document::parse(wait).expect("JSON");
        let wait = Transaction::parse(wait.root(), &schema, Uuid::nil);
        let (uuid, table) = (Uuid::nil(), schema.table(TableId(0)));
        let row = |values: [i64; 3]| {
            let mut row = Row::with_defaults(table, uuid);
            for (name, value) in ["a", "b", "c"].into_iter().zip(values) {
                row.set(table.find(name)?, Datum::One(Atom::Integer(value)));
            }
            Some(Arc::new(row))
        };
        let unblocks = |old, new| wait.may_unblock_after(TableId(0), &RowChange { uuid, old, new });
        assert!(unblocks(row([1, 0, 0]), row([1, 5, 0])));
        assert!(unblocks(row([1, 0, 0]), row([2, 0, 0])));
        assert!(unblocks(None, row([1, 0, 0])));
        assert!(!unblocks(row([1, 0, 0]), row([1, 0, 5])));
        assert!(!unblocks(row([2, 0, 0]), row([2, 5, 0])));
    }
}
