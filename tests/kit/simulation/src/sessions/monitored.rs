//! The rows that a client received from its monitor, and the expected rows.

use std::collections::BTreeMap;

use ovsdb::Atom;
use ovsdb_engine::Version;
use serde_json::{Value, json};

/// The conditions of a client's monitor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Conditions {
    /// The upper limit (exclusive) for the number of a row in `Row`, or `None` for all rows.
    pub below: Option<i64>,
    /// The minimum value of an account, or `None` for all accounts.
    pub at_least: Option<i64>,
}

/// The columns of each row as one text, by the row's UUID.
type Rows = BTreeMap<String, String>;

/// A client's copy of the monitored rows.
#[derive(Debug, Default)]
pub struct MonitoredRows {
    /// Columns by table and row.
    tables: BTreeMap<String, BTreeMap<String, serde_json::Map<String, Value>>>,
}

impl Conditions {
    /// Returns the parameter of `monitor_cond_since`.
    pub fn monitor_requests(self) -> Value {
        let [rows, accounts] = self.clauses();
        json!({
            "Row": [{"columns": ["number"], "where": rows}],
            "Account": [{"columns": ["name", "value"], "where": accounts}],
        })
    }

    /// Returns the parameter of `monitor_cond_change`.
    pub fn change_requests(self) -> Value {
        let [rows, accounts] = self.clauses();
        json!({"Row": [{"where": rows}], "Account": [{"where": accounts}]})
    }

    fn clauses(self) -> [Value; 2] {
        let clause = |column: &str, function: &str, value: Option<i64>| match value {
            Some(value) => json!([[column, function, value]]),
            None => json!([true]),
        };
        [
            clause("number", "<", self.below),
            clause("value", ">=", self.at_least),
        ]
    }

    /// Returns the rows of a database version that match the conditions.
    pub fn select(self, version: &Version) -> Rows {
        let mut selected = Rows::new();
        for (id, table) in version.tables() {
            let schema = version.schema().table(id);
            let column = |name: &str| schema.find(name);
            for row in table.rows() {
                let atom = |name: &str| row.get(column(name)?).atoms().first();
                let integer = |name: &str| match atom(name) {
                    Some(Atom::Integer(value)) => *value,
                    _ => 0,
                };
                let text = match atom("name") {
                    Some(Atom::String(name)) => {
                        let value = integer("value");
                        let wanted = self.at_least.is_none_or(|least| value >= least);
                        wanted.then(|| format!("{name} {value}"))
                    }
                    _ => {
                        let number = integer("number");
                        let wanted = self.below.is_none_or(|below| number < below);
                        wanted.then(|| number.to_string())
                    }
                };
                selected.extend(text.map(|text| (row.uuid().to_string(), text)));
            }
        }
        selected
    }
}

impl MonitoredRows {
    /// Applies the changes of an `update3` notification or of a reply. Returns the numbers of new rows in `Row`.
    ///
    /// # Errors
    /// If a change does not apply to the present rows.
    pub fn apply(&mut self, updates: &Value) -> Result<Vec<i64>, String> {
        let mut new = Vec::new();
        let tables = updates.as_object().into_iter().flatten();
        for (table, changes) in tables {
            let rows = self.tables.entry(table.clone()).or_default();
            for (id, change) in changes.as_object().into_iter().flatten() {
                let Some((kind, columns)) = change.as_object().and_then(|it| it.iter().next())
                else {
                    return Err(format!("empty change of row {id}"));
                };
                let columns = columns.as_object().cloned().unwrap_or_default();
                let present = rows.contains_key(id);
                match (&**kind, present) {
                    ("initial" | "insert", false) => {
                        new.extend(columns.get("number").and_then(Value::as_i64));
                        rows.insert(id.clone(), columns);
                    }
                    ("delete", true) => drop(rows.remove(id)),
                    ("modify", true) => rows.entry(id.clone()).or_default().extend(columns),
                    _ => {
                        return Err(format!(
                            "invalid {kind} of row {id} (row exists: {present})"
                        ));
                    }
                }
            }
        }
        Ok(new)
    }

    /// Returns the rows as [`Conditions::select`] does.
    pub fn rows(&self) -> Rows {
        let rows = |(table, rows): (&String, &BTreeMap<String, serde_json::Map<String, Value>>)| {
            let text = |columns: &serde_json::Map<String, Value>| {
                // Columns with default values are not sent with a new row.
                let integer = |name: &str| columns.get(name).and_then(Value::as_i64).unwrap_or(0);
                if table == "Account" {
                    let name = columns.get("name").and_then(Value::as_str);
                    format!("{} {}", name.unwrap_or_default(), integer("value"))
                } else {
                    integer("number").to_string()
                }
            };
            let texts = rows.iter().map(|(id, columns)| (id.clone(), text(columns)));
            texts.collect::<Vec<_>>()
        };
        self.tables.iter().flat_map(rows).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn applied_changes_give_present_rows() {
        let mut monitored = MonitoredRows::default();
        let updates = json!({
            "Row": {"a": {"initial": {"number": 7}}, "b": {"initial": {"number": 8}}},
            "Account": {"c": {"insert": {"name": "count"}}},
        });
        assert_eq!(monitored.apply(&updates), Ok(vec![7, 8]));
        let updates =
            json!({"Row": {"b": {"delete": null}}, "Account": {"c": {"modify": {"value": 3}}}});
        assert_eq!(monitored.apply(&updates), Ok(vec![]));
        let expected = [("a", "7"), ("c", "count 3")].map(|(id, text)| (id.into(), text.into()));
        assert_eq!(monitored.rows(), Rows::from(expected));
        assert!(
            monitored
                .apply(&json!({"Row": {"b": {"delete": null}}}))
                .is_err()
        );
    }
}
