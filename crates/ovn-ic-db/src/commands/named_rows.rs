//! Reads the rows of a database by the names of tables and columns, whichever schema it has.

use std::collections::{BTreeMap, HashMap};

use ovsdb::datum_print::RealFormat;
use ovsdb::{Atom, Uuid};
use ovsdb_engine::{Row, Version};
use serde_json::Value;

/// A row whose columns are read by name.
#[derive(Clone, Copy)]
pub struct NamedRow<'a> {
    table: &'a ovsdb::TableSchema,
    row: &'a Row,
}

/// Returns the rows of a table, or none if the schema lacks it.
pub fn rows<'a>(version: &'a Version, table: &str) -> impl Iterator<Item = NamedRow<'a>> + use<'a> {
    let schema = version.schema();
    schema.find(table).into_iter().flat_map(move |id| {
        let table = schema.table(id);
        version
            .table(id)
            .rows()
            .map(move |row| NamedRow { table, row })
    })
}

/// Returns each transit switch or router in a table, with its ports.
pub fn rows_with_ports<'a>(
    version: &'a Version,
    table: &str,
) -> Vec<(NamedRow<'a>, Vec<NamedRow<'a>>)> {
    let ports = rows(version, &format!("{table}_Port"));
    let ports: HashMap<Uuid, _> = ports.map(|it| (it.uuid(), it)).collect();
    let all = rows(version, table).map(|row| {
        let own = row.references("ports").filter_map(|it| ports.get(&it));
        (row, own.copied().collect())
    });
    all.collect()
}

impl NamedRow<'_> {
    pub fn uuid(&self) -> Uuid {
        self.row.uuid()
    }

    pub fn table_name(&self) -> &str {
        &self.table.name
    }

    /// Returns an object with the values of all columns, in the notation of RFC 7047.
    pub fn to_json(self) -> serde_json::Result<Value> {
        let columns = self.table.own_columns().map(|(id, column)| {
            let mut text = Vec::new();
            let value = self.row.get(id);
            value.write_json(&mut text, &column.column_type, RealFormat::Exact);
            Ok((
                column.name.to_string(),
                serde_json::from_slice::<Value>(&text)?,
            ))
        });
        columns.collect()
    }

    /// Returns a map of strings, which is empty if the column is missing.
    pub fn pairs(&self, column: &str) -> BTreeMap<String, String> {
        let column = self.table.find(column).into_iter();
        let pairs = column.flat_map(|column| self.row.get(column).pairs());
        let texts = pairs.filter_map(|(key, value)| key.as_str().zip(value.as_str()));
        texts
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect()
    }

    /// Returns the UUIDs in a set, or none if the column is missing.
    pub fn references(&self, column: &str) -> impl Iterator<Item = Uuid> {
        let column = self.table.find(column).into_iter();
        let atoms = column.flat_map(|column| self.row.get(column).keys());
        atoms.filter_map(Atom::as_uuid)
    }

    fn atom(&self, column: &str) -> Option<&Atom> {
        self.row.get(self.table.find(column)?).atoms().first()
    }

    pub fn integer(&self, column: &str) -> Option<i64> {
        match self.atom(column)? {
            Atom::Integer(value) => Some(*value),
            _ => None,
        }
    }

    /// Returns a string or a UUID as text, which is empty if the column is missing or empty.
    pub fn text(&self, column: &str) -> String {
        match self.atom(column) {
            Some(Atom::String(text)) => text.to_string(),
            Some(Atom::Uuid(uuid)) => uuid.to_string(),
            _ => String::new(),
        }
    }
}
