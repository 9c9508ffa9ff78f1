//! Reads the results of `select` operations. Older schemas lack some of the tables and columns.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

/// The northbound tables and columns to fetch, if the schema has them.
pub const NORTHBOUND: &[(&str, &[&str])] = &[
    ("Transit_Switch", &["name"]),
    ("Transit_Switch_Port", &["name", "chassis"]),
    ("Transit_Router", &["name"]),
    ("Transit_Router_Port", &["name", "chassis"]),
];
/// The southbound tables and columns to fetch, if the schema has them.
pub const SOUTHBOUND: &[(&str, &[&str])] = &[
    ("Availability_Zone", &["_uuid", "name"]),
    (
        "Gateway",
        &["name", "availability_zone", "hostname", "encaps"],
    ),
    ("Encap", &["_uuid", "type", "ip"]),
    (
        "Datapath_Binding",
        &["transit_switch", "type", "tunnel_key"],
    ),
    (
        "Port_Binding",
        &[
            "logical_port",
            "transit_switch",
            "availability_zone",
            "tunnel_key",
            "gateway",
            "address",
            "type",
        ],
    ),
    (
        "Route",
        &[
            "transit_switch",
            "availability_zone",
            "route_table",
            "ip_prefix",
            "nexthop",
            "origin",
        ],
    ),
];

/// The rows of one database, with their source.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct FetchedTables {
    /// The address of the server that the rows were fetched from.
    pub remote: String,
    /// The rows.
    pub tables: Tables,
}

/// Rows by table. Tables that the schema lacks are empty.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Tables(BTreeMap<&'static str, Vec<Row>>);

/// A row. Columns that the schema lacks are missing.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Row(Map<String, Value>);

/// Returns a `select` operation for each wanted table that the schema has, with the wanted columns that it has.
/// `schema` is the result of `get_schema`.
pub fn selects(
    wanted: &'static [(&'static str, &'static [&'static str])],
    schema: &Value,
) -> Vec<(&'static str, Value)> {
    let mut selects = Vec::new();
    for (table, columns) in wanted {
        let known = &schema["tables"][table]["columns"];
        if known.is_object() {
            // Schemas do not list `_uuid`, but every row has it.
            let columns: Vec<&&str> = columns
                .iter()
                .filter(|column| **column == "_uuid" || known.get(column).is_some())
                .collect();
            let select = json!({"op": "select", "table": table, "where": [], "columns": columns});
            selects.push((*table, select));
        }
    }
    selects
}

impl Tables {
    /// Reads the results of the `select` operations for `tables`.
    ///
    /// # Errors
    /// If a result is not a list of rows. The text contains the result.
    pub fn read(tables: &[&'static str], results: Vec<Value>) -> Result<Tables, String> {
        let mut read = BTreeMap::new();
        let mut results = results.into_iter();
        for table in tables {
            let mut result = results.next().unwrap_or_default();
            let Value::Array(rows) = result["rows"].take() else {
                return Err(format!("{table}: {result}"));
            };
            let rows = rows.into_iter().filter_map(|row| match row {
                Value::Object(columns) => Some(Row(columns)),
                _ => None,
            });
            read.insert(*table, rows.collect());
        }
        Ok(Tables(read))
    }

    /// Returns the rows of a table.
    pub fn rows(&self, table: &str) -> &[Row] {
        self.0.get(table).map(Vec::as_slice).unwrap_or_default()
    }
}

impl Row {
    /// Returns the text in a column. `None` if it is missing or empty.
    pub fn optional(&self, column: &str) -> Option<&str> {
        match elements(self.0.get(column)?).first()? {
            Value::String(text) if !text.is_empty() => Some(text),
            _ => None,
        }
    }

    /// Returns the text in a column. Empty if it is missing.
    pub fn text(&self, column: &str) -> &str {
        self.optional(column).unwrap_or_default()
    }

    /// Returns the integer in a column. `None` if it is missing.
    pub fn integer(&self, column: &str) -> Option<i64> {
        elements(self.0.get(column)?).first()?.as_i64()
    }

    /// Returns the UUIDs in a column.
    pub fn ids(&self, column: &str) -> impl Iterator<Item = &str> {
        let values = self.0.get(column).map(elements).unwrap_or_default();
        values.iter().filter_map(|value| match value {
            Value::Array(pair) if pair.first()?.as_str()? == "uuid" => pair.get(1)?.as_str(),
            _ => None,
        })
    }
}

/// Returns the values in a column. Other numbers of values than one are encoded as `["set", [...]]` (RFC 7047, section
/// 5.1).
fn elements(value: &Value) -> &[Value] {
    match value {
        Value::Array(pair) if pair.first().is_some_and(|tag| tag == "set") => pair
            .get(1)
            .and_then(Value::as_array)
            .map_or(&[], Vec::as_slice),
        one => std::slice::from_ref(one),
    }
}
