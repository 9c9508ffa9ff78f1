//! Lists the rows that removing a zone deletes or changes, beyond the gateways, ports and subnets that the view shows.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use ic_terminal::OtherRows;
use ovsdb::Schema;
use serde_json::{Value, json};

use super::transaction::{self, HEALTH_CHECKS, RowSelection};

/// The table of tunnels. Its rows are deleted with the gateways that refer to them.
const TUNNELS: &str = "Encap";

/// The rows that a removal takes or changes.
#[derive(Debug, Default, PartialEq)]
pub struct Inventory {
    /// The number of deleted rows, by table.
    pub rows: BTreeMap<String, usize>,
    /// What the view does not have.
    pub others: OtherRows,
}

/// Returns the operations whose results [`Inventory::read`] takes.
pub fn selects(schema: &Schema, name: &str, rows: &[RowSelection]) -> Vec<Value> {
    let select = |table: &str, condition: &Value| json!({"op": "select", "table": table, "where": condition});
    let mut selects = vec![select(TUNNELS, &json!([]))];
    let all = rows.iter().cloned();
    let all = all.chain(transaction::checks_of_backends(schema, name));
    selects.extend(all.map(|rows| select(&rows.table, &rows.condition)));
    selects
}

impl Inventory {
    /// Reads the results of [`selects`]. The `shared_ports` are not deleted.
    pub fn read(
        rows: &[RowSelection],
        results: &[Value],
        shared_ports: BTreeSet<String>,
    ) -> Inventory {
        let mut results = results.iter().map(|result| {
            let rows = result["rows"].as_array();
            rows.into_iter().flatten().collect::<Vec<&Value>>()
        });
        let mut tunnels = results.next().unwrap_or_default();
        let mut tables: Vec<(&str, Vec<&Value>)> = Vec::new();
        for selection in rows {
            tables.push((&selection.table, results.next().unwrap_or_default()));
        }
        for (_, ports) in tables
            .iter_mut()
            .filter(|(table, _)| *table == "Port_Binding")
        {
            ports.retain(|row| {
                row["logical_port"]
                    .as_str()
                    .is_none_or(|it| !shared_ports.contains(it))
            });
        }
        let all = tables.iter().flat_map(|(_, rows)| rows);
        let used: HashSet<&Value> = all.flat_map(|row| elements(&row["encaps"])).collect();
        tunnels.retain(|tunnel| used.contains(&tunnel["_uuid"]));
        tables.insert(0, (TUNNELS, tunnels));
        tables.retain(|(_, rows)| !rows.is_empty());
        let counts = tables.iter();
        let counts = counts.map(|(table, rows)| ((*table).to_owned(), rows.len()));
        Inventory {
            rows: counts.collect(),
            others: OtherRows {
                removed: tables.iter().filter_map(describe).collect(),
                offline_checks: results.next().map_or(0, |checks| checks.len()),
                shared_ports,
            },
        }
    }
}

/// Returns the noun for the rows of a table, and a text for each one. `None` for the tables of the view.
fn describe((table, rows): &(&str, Vec<&Value>)) -> Option<(String, Vec<String>)> {
    let (noun, columns): (String, &[&str]) = match *table {
        "Availability_Zone" | "Gateway" | "Port_Binding" | "Route" => return None,
        TUNNELS => ("tunnel".to_owned(), &["type", "ip"]),
        "Address_Set" => ("address set".to_owned(), &["name"]),
        HEALTH_CHECKS => ("health check".to_owned(), &["ip", "protocol", "port"]),
        later => (format!("{later} row"), &["_uuid"]),
    };
    let text = |row: &&Value| {
        let values = columns.iter().flat_map(|column| elements(&row[column]));
        values.map(atom_text).collect::<Vec<_>>().join(" ")
    };
    let mut texts: Vec<String> = rows.iter().map(text).collect();
    texts.sort();
    Some((noun, texts))
}

/// Returns the elements of a column's value, which is a set or a single atom.
fn elements(value: &Value) -> &[Value] {
    match (value[0] == "set", value[1].as_array()) {
        (true, Some(elements)) => elements,
        _ if value.is_null() => &[],
        _ => std::slice::from_ref(value),
    }
}

fn atom_text(atom: &Value) -> String {
    let text = atom.as_str().or_else(|| atom[1].as_str());
    text.map_or_else(|| atom.to_string(), str::to_owned)
}
