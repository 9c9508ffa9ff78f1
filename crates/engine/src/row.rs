//! Rows of tables.

use ovsdb::{ColumnId, Datum, TableSchema, Uuid};

/// A row: one value for each column of its table, `_uuid` and `_version` included.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    columns: Box<[Datum]>,
}

impl Row {
    /// Creates a row with default values.
    pub fn with_defaults(table: &TableSchema, uuid: Uuid) -> Row {
        let mut columns: Box<[Datum]> = table
            .columns
            .iter()
            .map(|column| column.column_type.default_datum())
            .collect();
        columns[ColumnId::UUID.index()] = Datum::One(ovsdb::Atom::Uuid(uuid));
        Row { columns }
    }

    /// Returns the row with other values in some columns.
    pub(crate) fn with_values(mut self, values: &[(ColumnId, Datum)]) -> Row {
        for (column, value) in values {
            self.set(*column, value.clone());
        }
        self
    }

    /// Returns the row's UUID.
    pub fn uuid(&self) -> Uuid {
        match &self.columns[ColumnId::UUID.index()] {
            Datum::One(ovsdb::Atom::Uuid(uuid)) => *uuid,
            _ => Uuid::nil(),
        }
    }

    /// Returns all values, indexed by [`ColumnId`].
    pub fn columns(&self) -> &[Datum] {
        &self.columns
    }

    /// Returns the value of a column.
    pub fn get(&self, column: ColumnId) -> &Datum {
        &self.columns[column.index()]
    }

    /// Returns the values of some columns.
    pub(crate) fn values(&self, columns: &[ColumnId]) -> impl Iterator<Item = &Datum> {
        columns.iter().map(|column| self.get(*column))
    }

    /// Returns whether another row has the same values in some columns.
    pub(crate) fn is_equal_in(&self, columns: &[ColumnId], other: &Row) -> bool {
        self.values(columns).eq(other.values(columns))
    }

    /// Replaces the value of a column.
    pub fn set(&mut self, column: ColumnId, value: Datum) {
        self.columns[column.index()] = value;
    }

    /// Sets the column `_uuid`.
    pub fn set_uuid(&mut self, uuid: Uuid) {
        self.set(ColumnId::UUID, Datum::One(ovsdb::Atom::Uuid(uuid)));
    }

    /// Sets the column `_version`.
    pub fn set_version(&mut self, version: Uuid) {
        self.set(ColumnId::VERSION, Datum::One(ovsdb::Atom::Uuid(version)));
    }
}
