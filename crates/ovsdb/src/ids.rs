//! Indexes of tables and columns in a schema.

/// The index of a table in its schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TableId(pub u32);

impl TableId {
    /// Returns the index for [`Schema::tables`](crate::Schema::tables).
    pub fn index(self) -> usize {
        self.0 as usize
    }
}

/// The index of a column in its table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ColumnId(pub u32);

impl ColumnId {
    /// The column `_uuid`, which every table has.
    pub const UUID: ColumnId = ColumnId(0);
    /// The column `_version`, which every table has.
    pub const VERSION: ColumnId = ColumnId(1);
    /// Number of columns that every table has in addition to those in the schema.
    pub const STANDARD_COUNT: usize = 2;

    /// Returns the index for [`TableSchema::columns`](crate::TableSchema::columns).
    pub fn index(self) -> usize {
        self.0 as usize
    }
}
