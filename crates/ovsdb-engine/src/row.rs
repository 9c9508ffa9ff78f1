//! Rows of tables.

use std::sync::Arc;

use ovsdb::{ColumnId, Datum, TableSchema, Uuid};

/// Memory of a row besides its values, in bytes: its reference counts and its entries in the table and an index.
const ROW_OVERHEAD: usize = 96;

/// A row: one value for each column of its table, `_uuid` and `_version` included.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    columns: Box<[Datum]>,
}

impl Row {
    pub fn with_defaults(table: &TableSchema, uuid: Uuid) -> Row {
        let mut columns: Box<[Datum]> = table
            .columns
            .iter()
            .map(|column| column.column_type.default_datum())
            .collect();
        columns[ColumnId::UUID.index()] = Datum::One(ovsdb::Atom::Uuid(uuid));
        Row { columns }
    }

    /// Returns the size of a row with this number of columns in bytes, without the allocations of its values.
    pub(crate) fn base_size(columns: usize) -> usize {
        ROW_OVERHEAD + columns * size_of::<Datum>()
    }

    /// Returns the approximate size in memory in bytes, as if no other row shared its values.
    pub(crate) fn size(&self) -> usize {
        let values = self.columns.iter().map(Datum::heap_size);
        Row::base_size(self.columns.len()) + values.sum::<usize>()
    }

    /// Returns the size like [`Row::size`], without the values that another state of the row has as well.
    pub(crate) fn size_beside(&self, other: Option<&Row>) -> usize {
        let Some(other) = other else {
            return self.size();
        };
        let mut size = Row::base_size(self.columns.len());
        for (own, other) in self.columns.iter().zip(&other.columns) {
            if !is_same(own, other) {
                size += own.heap_size();
            }
        }
        size
    }

    /// Returns the row with other values in some columns.
    pub(crate) fn with_values(mut self, values: &[(ColumnId, Datum)]) -> Row {
        for (column, value) in values {
            self.set(*column, value.clone());
        }
        self
    }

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

/// Returns whether two values are known to be equal without a look at the elements of a set or a map.
#[inline]
fn is_same(a: &Datum, b: &Datum) -> bool {
    match (a, b) {
        (Datum::Set(a), Datum::Set(b)) => Arc::ptr_eq(a, b),
        (Datum::Map(a), Datum::Map(b)) => Arc::ptr_eq(a, b),
        (Datum::One(a), Datum::One(b)) => a == b,
        _ => false,
    }
}
