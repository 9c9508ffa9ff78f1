//! Reads and writes a node's rows with the raw client, so that tests need no program of OVN to prepare data.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::Node;

/// Returns the name of the database `nb` or `sb`.
pub(super) fn database_name(db: &str) -> &'static str {
    match db {
        "nb" => "OVN_IC_Northbound",
        _ => "OVN_IC_Southbound",
    }
}

impl Node {
    /// Executes a transaction that must succeed. Returns its results.
    pub fn transact(&self, db: &str, operations: &[Value]) -> Result<Vec<Value>> {
        let results = self.client(db)?.transact(database_name(db), operations)?;
        ensure!(
            results.iter().all(|result| result["error"].is_null()),
            "{results:?}"
        );
        Ok(results)
    }

    /// Inserts a row.
    pub fn insert(&self, db: &str, table: &str, row: &Value) -> Result<()> {
        self.transact(db, &[json!({"op": "insert", "table": table, "row": row})])
            .map(drop)
    }

    /// Returns all rows of a table.
    pub fn rows(&self, db: &str, table: &str) -> Result<Vec<Value>> {
        let select = json!({"op": "select", "table": table, "where": []});
        Ok(serde_json::from_value(
            self.transact(db, &[select])?[0]["rows"].take(),
        )?)
    }

    /// Returns the sorted rows of a table, separated by spaces. Commas separate the columns, also in `columns`.
    pub fn list(&self, db: &str, table: &str, columns: &str) -> Result<String> {
        let cell = |value: &Value| {
            value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned)
        };
        let line = |row: &Value| {
            columns
                .split(',')
                .map(|name| cell(&row[name]))
                .collect::<Vec<_>>()
                .join(",")
        };
        let mut lines: Vec<_> = self.rows(db, table)?.iter().map(line).collect();
        lines.sort();
        Ok(lines.join(" "))
    }

    /// Returns the sorted names of the transit switches, separated by spaces.
    pub fn switches(&self) -> Result<String> {
        self.list("nb", "Transit_Switch", "name")
    }

    /// Returns the sorted names of the zones, separated by spaces.
    pub fn zones(&self) -> Result<String> {
        self.list("sb", "Availability_Zone", "name")
    }

    /// Adds a transit switch.
    pub fn add_switch(&self, name: &str) -> Result<()> {
        self.add_switch_with(name, &[])
    }

    /// Adds a transit switch with `external_ids`.
    pub fn add_switch_with(&self, name: &str, ids: &[(&str, &str)]) -> Result<()> {
        self.insert(
            "nb",
            "Transit_Switch",
            &json!({"name": name, "external_ids": ["map", ids]}),
        )
    }

    /// Deletes a transit switch.
    pub fn delete_switch(&self, name: &str) -> Result<()> {
        let delete =
            json!({"op": "delete", "table": "Transit_Switch", "where": [["name", "==", name]]});
        ensure!(
            self.transact("nb", &[delete])?[0]["count"] == 1,
            "no switch {name}"
        );
        Ok(())
    }

    /// Creates the global row of a database, with a row of `Connection`.
    pub fn init_with_connection(&self, db: &str, target: &str) -> Result<()> {
        let global = format!("IC_{}_Global", db.to_uppercase());
        let operations = [
            json!({"op": "insert", "table": "Connection", "uuid-name": "c", "row": {"target": target}}),
            json!({"op": "insert", "table": global, "row": {"connections": ["named-uuid", "c"]}}),
        ];
        self.transact(db, &operations).map(drop)
    }
}
