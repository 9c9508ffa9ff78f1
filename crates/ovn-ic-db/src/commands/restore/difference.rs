//! Compares a server's rows with those of a backup.

use std::fmt::Write as _;
use std::sync::Arc;

use ovsdb::{ColumnId, TableId, TableSchema, Uuid};
use ovsdb_engine::{Row, Version};

/// The change that makes a server's row equal to the backup's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Inserts a row that exists only in the backup.
    Insert(Arc<Row>),
    /// Deletes a row that exists only on the server.
    Delete(Arc<Row>),
    /// Updates a row that exists in both.
    Update {
        /// The server's row.
        old: Arc<Row>,
        /// The backup's row.
        new: Arc<Row>,
        /// The columns that differ.
        columns: Vec<ColumnId>,
    },
}

/// All changes that make a server's data equal to a backup's.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Difference {
    /// The changes, each with the table and the UUID of its row.
    pub changes: Vec<(TableId, Uuid, Change)>,
}

impl Difference {
    /// Compares the server's data with the wanted data, which must have the same schema. Ephemeral columns are ignored,
    /// as backups do not contain them.
    pub fn between(present: &Version, wanted: &Version) -> Difference {
        let schema = present.schema();
        let mut changes = Vec::new();
        for (table, rows) in present.tables() {
            let table_schema = schema.table(table);
            for old in rows.rows() {
                let uuid = old.uuid();
                let change = match wanted.row(table, &uuid) {
                    None => Some(Change::Delete(Arc::clone(old))),
                    Some(new) => update(table_schema, old, new),
                };
                changes.extend(change.map(|change| (table, uuid, change)));
            }
            for new in wanted.table(table).rows() {
                let uuid = new.uuid();
                if rows.get(&uuid).is_none() {
                    changes.push((table, uuid, Change::Insert(Arc::clone(new))));
                }
            }
        }
        Difference { changes }
    }

    /// Whether the server's data is identical to the backup's.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Returns a text with the number of changes, and a line for each changed row. `done` selects between "inserted"
    /// and "would be inserted".
    pub fn describe(&self, version: &Version, done: bool) -> String {
        let schema = version.schema();
        let count = |matches: fn(&Change) -> bool| {
            let changes = self.changes.iter();
            changes.filter(|(_, _, change)| matches(change)).count()
        };
        let mut text = if self.is_empty() {
            format!("{}: already identical to the backup\n", schema.name)
        } else {
            format!(
                "{}: {} rows {}inserted, {} deleted, {} changed\n",
                schema.name,
                count(|change| matches!(change, Change::Insert(_))),
                if done { "" } else { "would be " },
                count(|change| matches!(change, Change::Delete(_))),
                count(|change| matches!(change, Change::Update { .. })),
            )
        };
        for (table, uuid, change) in &self.changes {
            let table = schema.table(*table);
            let sign = match change {
                Change::Insert(_) => '+',
                Change::Delete(_) => '-',
                Change::Update { .. } => '~',
            };
            let _ = write!(text, "  {sign} {} {uuid}", table.name);
            match change {
                Change::Insert(row) | Change::Delete(row) => write_row(&mut text, table, row),
                Change::Update { old, new, columns } => {
                    for id in columns {
                        let column = table.column(*id);
                        let value = |row: &Row| row.get(*id).to_text(&column.column_type);
                        let (old, new) = (value(old), value(new));
                        let _ = write!(text, "  {}: {old} -> {new}", column.name);
                    }
                }
            }
            text.push('\n');
        }
        text
    }
}

/// Appends the columns that do not have their default value.
fn write_row(text: &mut String, table: &TableSchema, row: &Row) {
    for (id, column) in table.own_columns() {
        let value = row.get(id);
        if column.persistent && *value != column.column_type.default_datum() {
            let value = value.to_text(&column.column_type);
            let _ = write!(text, "  {}={value}", column.name);
        }
    }
}

/// Returns the update of a row, or `None` if no persistent column differs.
fn update(table: &TableSchema, old: &Arc<Row>, new: &Arc<Row>) -> Option<Change> {
    let differs = |(id, column): (ColumnId, &ovsdb::Column)| {
        (column.persistent && old.get(id) != new.get(id)).then_some(id)
    };
    let columns: Vec<ColumnId> = table.own_columns().filter_map(differs).collect();
    (!columns.is_empty()).then(|| Change::Update {
        old: Arc::clone(old),
        new: Arc::clone(new),
        columns,
    })
}
