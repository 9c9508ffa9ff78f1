//! Changes a database version in memory.

use ic_files::json_record;
use ovsdb::Uuid;
use ovsdb_engine::Version;
use serde_json::{Map, Value, json};

use crate::commands::named_rows::NamedRow;

/// A record that sets columns and deletes rows.
#[derive(Default)]
pub struct Edits(Map<String, Value>);

impl Edits {
    fn row(&mut self, table: &str, row: Uuid) -> &mut Value {
        let rows = self.0.entry(table).or_insert_with(|| json!({}));
        &mut rows[row.to_string()]
    }

    /// Sets a column. The row is inserted if it does not exist.
    pub fn set(&mut self, table: &str, row: Uuid, column: &str, value: impl Into<Value>) {
        self.row(table, row)[column] = value.into();
    }

    /// Sets a column to a set of UUIDs.
    pub fn set_references(
        &mut self,
        table: &str,
        row: Uuid,
        column: &str,
        targets: impl IntoIterator<Item = Uuid>,
    ) {
        let targets = targets
            .into_iter()
            .map(|it| json!(["uuid", it.to_string()]));
        self.set(table, row, column, json!(["set", Vec::from_iter(targets)]));
    }

    /// Inserts or overwrites the row `uuid` with a copy of `row`, which must be of the same schema.
    pub fn put(&mut self, uuid: Uuid, row: NamedRow<'_>) -> anyhow::Result<()> {
        *self.row(row.table_name(), uuid) = row.to_json()?;
        Ok(())
    }

    pub fn delete(&mut self, row: NamedRow<'_>) {
        *self.row(row.table_name(), row.uuid()) = Value::Null;
    }

    /// Applies the edits with the checks of a transaction. Rows that nothing refers to any longer are deleted, unless
    /// their table is a root.
    pub fn apply(self, version: Version) -> anyhow::Result<Version> {
        json_record::apply(version, &Value::Object(self.0))
    }
}
