//! Finds the rows that keep a database from being converted to an older schema. It performs no I/O.
//!
//! If that conversion fails, `ovn-ctl` replaces a standalone database by an empty one.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use ovsdb::{Atom, Datum, Schema, TableSchema, Uuid};
use ovsdb_engine::convert::{convert, convert_value};
use ovsdb_engine::{Row, Version};
use ovsdb_util::text;

/// The columns by which an operator knows a row.
const NAMES: [&str; 6] = [
    "name",
    "logical_port",
    "transit_switch",
    "ip_prefix",
    "nexthop",
    "ip",
];

/// Returns a line for each row that violates `schema`, or none if the conversion succeeds. Tables and columns that
/// `schema` lacks are merely dropped.
pub fn find(version: &Version, schema: &Arc<Schema>) -> Vec<String> {
    let Err(error) = convert(version, Arc::clone(schema), &mut Uuid::new_v4) else {
        return Vec::new();
    };
    let mut lines = BTreeSet::new();
    for (id, table) in version.schema().all_tables() {
        let Some(target) = schema.find(&table.name).map(|it| schema.table(it)) else {
            continue;
        };
        let rows = Vec::from_iter(version.table(id).rows().map(|it| &**it));
        let misfits = invalid_values(&rows, table, target).into_iter();
        for (row, reason) in misfits.chain(shared_keys(&rows, table, target)) {
            lines.insert(format!("{}: {reason}", describe(version, table, row)));
        }
    }
    // Other constraints, such as the number of rows, are not the fault of one row.
    if lines.is_empty() {
        lines.insert(error.summary());
    }
    lines.iter().map(|it| text::line(it).to_string()).collect()
}

fn invalid_values<'a>(
    rows: &[&'a Row],
    table: &TableSchema,
    target: &TableSchema,
) -> Vec<(&'a Row, String)> {
    let mut found = Vec::new();
    for (id, column) in table.own_columns() {
        let Some(other) = target.find(&column.name).map(|it| target.column(it)) else {
            continue;
        };
        for row in rows {
            if convert_value(row.get(id), column, other).is_err() {
                let value = row.get(id).to_text(&column.column_type);
                found.push((*row, format!("{} cannot be {value}", column.name)));
            }
        }
    }
    found
}

/// Returns the rows that are equal to another one in the columns of one of the target's indexes.
fn shared_keys<'a>(
    rows: &[&'a Row],
    table: &TableSchema,
    target: &TableSchema,
) -> Vec<(&'a Row, String)> {
    let mut found = Vec::new();
    for index in &target.indexes {
        let names = Vec::from_iter(index.iter().map(|it| &*target.column(*it).name));
        let columns = Vec::from_iter(names.iter().filter_map(|it| table.find(it)));
        let mut groups: HashMap<Vec<&Datum>, Vec<&Row>> = HashMap::new();
        for row in rows {
            let key = columns.iter().map(|it| row.get(*it)).collect();
            groups.entry(key).or_default().push(row);
        }
        let reason = format!("another row has the same {}", names.join(", "));
        let shared = groups.into_values().filter(|it| it.len() > 1).flatten();
        found.extend(shared.map(|row| (row, reason.clone())));
    }
    found
}

/// Returns a row's table and UUID, with its names and its zone.
fn describe(version: &Version, table: &TableSchema, row: &Row) -> String {
    let mut names = Vec::new();
    for name in NAMES {
        if let Some(value) = string(table, row, name).filter(|it| !it.is_empty()) {
            names.push(format!("{name} {value}"));
        }
    }
    names.extend(zone(version, table, row).map(|it| format!("zone {it}")));
    format!("{} {} ({})", table.name, row.uuid(), names.join(", "))
}

fn string<'a>(table: &TableSchema, row: &'a Row, column: &str) -> Option<&'a str> {
    row.get(table.find(column)?).keys().find_map(Atom::as_str)
}

fn zone<'a>(version: &'a Version, table: &TableSchema, row: &Row) -> Option<&'a str> {
    let mut references = row.get(table.find("availability_zone")?).keys();
    let uuid = references.find_map(Atom::as_uuid)?;
    let zones = version.schema().find("Availability_Zone")?;
    let zone = version.table(zones).get(&uuid)?;
    string(version.schema().table(zones), zone, "name")
}
