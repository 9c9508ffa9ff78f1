//! The difference between two versions of a database.

use std::collections::BTreeMap;
use std::sync::Arc;

use ovsdb::{Schema, TableId, Uuid};

use crate::row::Row;

/// A row before and after a change. At least one of `old` and `new` is present.
#[derive(Debug, Clone)]
pub struct RowChange {
    pub uuid: Uuid,
    /// The row before the change; `None` if it was inserted.
    pub old: Option<Arc<Row>>,
    /// The row after the change; `None` if it was deleted.
    pub new: Option<Arc<Row>>,
}

/// The changed rows of one table.
#[derive(Debug, Clone)]
pub struct TableChanges {
    pub table: TableId,
    /// The changed rows, sorted by UUID.
    pub rows: Vec<RowChange>,
}

/// The changed rows of a database.
#[derive(Debug, Clone)]
pub struct Changes {
    /// The schema of the rows.
    pub schema: Arc<Schema>,
    /// The changed tables, sorted by id.
    pub tables: Vec<TableChanges>,
}

impl Changes {
    /// Creates an empty set of changes.
    pub fn none(schema: Arc<Schema>) -> Changes {
        Changes {
            schema,
            tables: Vec::new(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    pub fn row_count(&self) -> usize {
        self.tables.iter().map(|table| table.rows.len()).sum()
    }

    /// Returns the approximate number of values, which a history uses to limit its size.
    pub fn weight(&self) -> usize {
        let row = |row: &Option<Arc<Row>>| row.as_ref().map_or(0, |row| row.columns().len());
        self.tables
            .iter()
            .flat_map(|table| &table.rows)
            .map(|change| row(&change.old) + row(&change.new))
            .sum()
    }

    /// Returns the size of the old rows and values in bytes. They stay in memory as long as the changes or an older
    /// version do.
    pub fn replaced_size(&self) -> usize {
        let mut size = 0;
        for change in self.tables.iter().flat_map(|table| &table.rows) {
            if let Some(old) = &change.old {
                size += old.size_beside(change.new.as_deref());
            }
        }
        size
    }

    /// Returns the changes of one table, or `None` if it has not changed.
    pub fn table(&self, id: TableId) -> Option<&TableChanges> {
        self.tables
            .binary_search_by_key(&id, |table| table.table)
            .ok()
            .map(|index| &self.tables[index])
    }

    /// Returns the changes that undo these.
    pub fn inverted(&self) -> Changes {
        let mut inverted = self.clone();
        for change in inverted.tables.iter_mut().flat_map(|table| &mut table.rows) {
            std::mem::swap(&mut change.old, &mut change.new);
        }
        inverted
    }

    /// Merges successive changes into one: each row has its first `old` and its last `new`. Rows that are the same
    /// before and after are omitted.
    pub fn merge<'a>(schema: Arc<Schema>, all: impl IntoIterator<Item = &'a Changes>) -> Changes {
        let mut rows: BTreeMap<(TableId, Uuid), RowChange> = BTreeMap::new();
        for changes in all {
            for table in &changes.tables {
                for change in &table.rows {
                    rows.entry((table.table, change.uuid))
                        .and_modify(|merged| merged.new = change.new.clone())
                        .or_insert_with(|| change.clone());
                }
            }
        }
        Changes::from_sorted(
            schema,
            rows.into_iter().map(|((table, _), row)| (table, row)),
        )
    }

    /// Creates changes from rows that are sorted by table and UUID. Unchanged rows are omitted.
    pub(crate) fn from_sorted(
        schema: Arc<Schema>,
        rows: impl IntoIterator<Item = (TableId, RowChange)>,
    ) -> Changes {
        let mut tables: Vec<TableChanges> = Vec::new();
        for (table, row) in rows {
            if row.old == row.new {
                continue;
            }
            match tables.last_mut() {
                Some(last) if last.table == table => last.rows.push(row),
                _ => tables.push(TableChanges {
                    table,
                    rows: vec![row],
                }),
            }
        }
        Changes { schema, tables }
    }
}
