//! Schemas: databases, tables and columns (RFC 7047 section 3.2).

use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::column_type::{BaseType, ColumnType};
use crate::error::{Error, Tag};
use crate::ids::{ColumnId, TableId};
use crate::json::Json;

#[derive(Debug, Clone, PartialEq)]
pub struct Column {
    pub name: Arc<str>,
    /// Whether the value can change after the row's insert.
    pub mutable: bool,
    /// Whether the value must survive a restart; false for `ephemeral` columns.
    pub persistent: bool,
    /// The type of its values.
    pub column_type: ColumnType,
}

#[derive(Debug, Clone, PartialEq)]
pub struct TableSchema {
    pub name: Arc<str>,
    /// The columns, indexed by [`ColumnId`]: `_uuid` and `_version`, then the others sorted by name.
    pub columns: Vec<Column>,
    /// The schema's `mutable` member, which has no effect.
    pub mutable: bool,
    /// The maximum number of rows; `u32::MAX` if there is no limit.
    pub max_rows: u32,
    /// Whether the table is in the root set. In other tables, rows without references are deleted.
    pub is_root: bool,
    /// The unique indexes, each a list of columns.
    pub indexes: Vec<Vec<ColumnId>>,
    /// The columns whose keys or values are strong references.
    pub strong_columns: Vec<ColumnId>,
    /// The columns whose keys or values are weak references.
    pub weak_columns: Vec<ColumnId>,
    pub(crate) by_name: FxHashMap<Box<[u8]>, ColumnId>,
}

impl TableSchema {
    /// Returns the column with a name, which can be `_uuid` or `_version`.
    pub fn find(&self, name: &str) -> Option<ColumnId> {
        self.by_name.get(name.as_bytes()).copied()
    }

    /// Like [`find`](Self::find), for a name in JSON.
    #[inline]
    pub fn find_json(&self, name: Json<'_>) -> Option<ColumnId> {
        self.by_name.get(&*name.string_bytes()?).copied()
    }

    /// Returns the error for a member of `row` that is not a column.
    pub fn unknown_column(&self, row: Json<'_>, name: Json<'_>) -> Error {
        let name = name.string().unwrap_or_default();
        let details = format!("No column {name} in table {}.", self.name);
        Error::about(row, Tag::UnknownColumn, details)
    }

    pub fn column(&self, id: ColumnId) -> &Column {
        &self.columns[id.index()]
    }

    pub fn all_columns(&self) -> impl Iterator<Item = (ColumnId, &Column)> {
        self.columns
            .iter()
            .enumerate()
            .map(|(i, column)| (ColumnId(i as u32), column))
    }

    /// Returns the columns that the schema declares, that is, all but `_uuid` and `_version`.
    pub fn own_columns(&self) -> impl Iterator<Item = (ColumnId, &Column)> {
        self.all_columns().skip(ColumnId::STANDARD_COUNT)
    }

    /// Returns the columns with a kind of reference.
    pub(crate) fn columns_with(&self, kind: fn(&BaseType) -> Option<TableId>) -> Vec<ColumnId> {
        let refers = |column: &Column| column.column_type.bases().any(|base| kind(base).is_some());
        let columns = self.own_columns().filter(|(_, column)| refers(column));
        columns.map(|(id, _)| id).collect()
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct Schema {
    pub name: Arc<str>,
    /// The version `x.y.z`; empty in very old files.
    pub version: String,
    /// The `cksum` member; empty if there is none.
    pub cksum: String,
    /// The tables, indexed by [`TableId`] and sorted by name.
    pub tables: Vec<TableSchema>,
    pub(crate) by_name: FxHashMap<Arc<str>, TableId>,
}

impl Schema {
    pub fn find(&self, name: &str) -> Option<TableId> {
        self.by_name.get(name).copied()
    }

    pub fn table(&self, id: TableId) -> &TableSchema {
        &self.tables[id.index()]
    }

    pub fn all_tables(&self) -> impl Iterator<Item = (TableId, &TableSchema)> {
        self.tables
            .iter()
            .enumerate()
            .map(|(i, table)| (TableId(i as u32), table))
    }
}
