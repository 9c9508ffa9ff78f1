//! Versions: the data of a database at one point in time.

use std::sync::Arc;

use ovsdb::{Schema, TableId, Uuid};

use crate::changes::{Changes, TableChanges};
use crate::row::Row;
use crate::table::Table;

/// The data of a database at one point in time.
#[derive(Debug, Clone)]
pub struct Version {
    schema: Arc<Schema>,
    tables: Arc<[Arc<Table>]>,
    /// Sum of the sizes of the tables in bytes.
    size: usize,
    sequence: u64,
    id: Uuid,
}

impl Version {
    /// Creates a database without rows.
    pub fn empty(schema: Arc<Schema>) -> Version {
        let tables = schema
            .tables
            .iter()
            .map(|table| Arc::new(Table::new(table)))
            .collect();
        Version {
            schema,
            tables,
            size: 0,
            sequence: 0,
            id: Uuid::nil(),
        }
    }

    pub fn schema(&self) -> &Arc<Schema> {
        &self.schema
    }

    /// Returns the number of committed transactions that led to this version; 0 for an empty database.
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Returns the id of the transaction that created this version (`eid` in a clustered log). It is nil in a database
    /// without transaction ids.
    pub fn id(&self) -> Uuid {
        self.id
    }

    /// Returns the version with another transaction id.
    pub fn with_id(mut self, id: Uuid) -> Version {
        self.id = id;
        self
    }

    /// Returns the version with another sequence number. A conversion uses it to continue the sequence of the old
    /// schema.
    pub fn with_sequence(mut self, sequence: u64) -> Version {
        self.sequence = sequence;
        self
    }

    /// Returns the version with another copy of its schema, which must be equal.
    ///
    /// Requests that were parsed with that copy can then be executed on the version.
    pub fn with_schema(mut self, schema: Arc<Schema>) -> Version {
        debug_assert_eq!(schema, self.schema);
        self.schema = schema;
        self
    }

    pub fn table(&self, id: TableId) -> &Table {
        &self.tables[id.index()]
    }

    pub fn tables(&self) -> impl Iterator<Item = (TableId, &Table)> {
        self.tables
            .iter()
            .enumerate()
            .map(|(i, table)| (TableId(i as u32), &**table))
    }

    /// Returns the row with a UUID, or `None` if there is none.
    pub fn row(&self, table: TableId, uuid: &Uuid) -> Option<&Arc<Row>> {
        self.table(table).get(uuid)
    }

    /// Returns the number of rows in all tables.
    pub fn row_count(&self) -> usize {
        self.tables.iter().map(|table| table.len()).sum()
    }

    /// Returns the approximate size of all rows in memory in bytes, as if they shared no values.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Returns the changes from this version to a later one of the same schema.
    ///
    /// The time depends on the number of changed rows, not on the size of the tables, as versions share unchanged data.
    pub fn changes_to(&self, later: &Version) -> Changes {
        self.changes_in(self.tables().map(|(table, _)| table), later)
    }

    /// Like [`changes_to`](Self::changes_to), for some tables.
    pub fn changes_in(&self, ids: impl Iterator<Item = TableId>, later: &Version) -> Changes {
        let mut tables = Vec::new();
        for table in ids {
            let rows = self.table(table).changes_to(later.table(table));
            if !rows.is_empty() {
                tables.push(TableChanges { table, rows });
            }
        }
        tables.sort_by_key(|changes| changes.table);
        Changes {
            schema: later.schema.clone(),
            tables,
        }
    }

    pub(crate) fn table_mut(&mut self, id: TableId) -> &mut Table {
        Arc::make_mut(&mut Arc::make_mut(&mut self.tables)[id.index()])
    }

    /// Inserts, replaces or, for `None`, deletes a row. Returns the previous one.
    pub(crate) fn set_row(
        &mut self,
        table: TableId,
        uuid: Uuid,
        row: Option<&Arc<Row>>,
    ) -> Option<Arc<Row>> {
        let schema = self.schema.table(table);
        let table = Arc::make_mut(&mut Arc::make_mut(&mut self.tables)[table.index()]);
        self.size -= table.size();
        let old = table.set(schema, uuid, row);
        self.size += table.size();
        old
    }

    /// Increments the sequence number.
    pub(crate) fn advance(&mut self) {
        self.sequence += 1;
    }
}
