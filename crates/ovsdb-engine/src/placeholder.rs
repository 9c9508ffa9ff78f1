//! A placeholder row that the server inserts into a table whose `maxRows` is 1. A row that a client inserts replaces
//! it.

use ovsdb::{ColumnId, Datum};

use crate::draft::Draft;
use crate::row::Row;

/// Describes a row that has nothing but one key in a map of strings, whose value ends with the row's own UUID.
///
/// Clients expect a new database to be empty, so they may insert a row without looking. That row inherits the key.
#[derive(Debug, Clone, Copy)]
pub struct Placeholder {
    pub table: &'static str,
    pub column: &'static str,
    pub key: &'static str,
}

impl Placeholder {
    /// Deletes the placeholder if the draft has a second row in its table. Returns `None` if nothing has changed.
    pub(crate) fn replace_in(&self, draft: &mut Draft) -> Option<()> {
        let schema = draft.version.schema();
        let id = schema.find(self.table)?;
        let (table, rows) = (schema.table(id), draft.version.table(id));
        if rows.len() != 2 {
            return None;
        }
        let column = table.find(self.column)?;
        let is_touched = |row: &Row| draft.touched.contains_key(&(id, row.uuid()));
        let old = rows.rows().find(|row| !is_touched(row))?;
        let mut new = Row::clone(rows.rows().find(|row| is_touched(row))?);
        let (uuid, keys) = (old.uuid(), old.get(column));
        let mut bare = Row::with_defaults(table, uuid);
        bare.set(ColumnId::VERSION, old.get(ColumnId::VERSION).clone());
        bare.set(column, keys.clone());
        let names_row = keys.map_value(self.key)?.ends_with(&uuid.to_string());
        if bare != **old || keys.len() != 1 || !names_row {
            return None;
        }
        let pairs = new.get(column).pairs().iter().chain(keys.pairs());
        new.set(column, Datum::map(pairs.cloned()));
        draft.delete(id, &uuid);
        draft.put(id, new.into());
        Some(())
    }
}
