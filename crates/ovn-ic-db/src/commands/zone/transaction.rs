//! The transaction that removes all rows of a zone.

use ovsdb::Schema;
use serde_json::{Value, json};

/// The column of a table that refers to the row's zone.
const ZONE_REFERENCE: &str = "availability_zone";
/// The table whose rows name their zone instead of referring to it, and the column. `ovn-ic` deletes those of its own
/// zone only.
const NAMED_ROWS: (&str, &str) = (HEALTH_CHECKS, "source_availability_zone");
/// The table of the health checks that one zone asks another one for.
pub const HEALTH_CHECKS: &str = "Service_Monitor";
/// Its column with the zone that has the backend, and writes the status.
const BACKEND_ZONE: &str = "target_availability_zone";
/// The table of zones.
const ZONES: &str = "Availability_Zone";

/// Rows of a zone: a table and a condition.
#[derive(Debug, Clone, PartialEq)]
pub struct RowSelection {
    pub table: String,
    pub condition: Value,
}

/// Returns the operation that finds a zone's row.
pub fn find_zone(name: &str) -> Value {
    json!({"op": "select", "table": ZONES, "where": [["name", "==", name]], "columns": ["_uuid"]})
}

/// Returns all rows of a zone. Newer schemas have more tables with such rows. `zone` is the UUID of the zone's row as
/// JSON.
pub fn rows_of_zone(schema: &Schema, name: &str, zone: &Value) -> Vec<RowSelection> {
    let select = |table: &str, column: &str, value: &Value| RowSelection {
        table: table.to_owned(),
        condition: json!([[column, "==", value]]),
    };
    let mut rows: Vec<RowSelection> = Vec::new();
    for table in &schema.tables {
        if table.find(ZONE_REFERENCE).is_some() {
            rows.push(select(&table.name, ZONE_REFERENCE, zone));
        }
        if *table.name == *NAMED_ROWS.0 && table.find(NAMED_ROWS.1).is_some() {
            rows.push(select(&table.name, NAMED_ROWS.1, &json!(name)));
        }
    }
    rows.push(select(ZONES, "_uuid", zone));
    rows
}

/// Returns the health checks of other zones on a zone's backends. `None` if the schema has no health checks.
pub fn checks_of_backends(schema: &Schema, name: &str) -> Option<RowSelection> {
    schema
        .table(schema.find(HEALTH_CHECKS)?)
        .find(BACKEND_ZONE)?;
    Some(RowSelection {
        table: HEALTH_CHECKS.to_owned(),
        condition: json!([[BACKEND_ZONE, "==", name], [NAMED_ROWS.1, "!=", name]]),
    })
}

/// Returns the operations that fetch the rows' versions.
pub fn selects(rows: &[RowSelection]) -> Vec<Value> {
    let select = |RowSelection { table, condition }: &RowSelection| {
        json!({
            "op": "select", "table": table, "where": condition, "columns": ["_uuid", "_version"]
        })
    };
    rows.iter().map(select).collect()
}

/// Returns the operations that delete the rows. They fail if a row was inserted, changed or deleted since the versions
/// in `results` were fetched. There is a `wait` operation for each element of `rows` at the beginning.
///
/// The `transfers` take rows away from the zone before its rows are deleted.
///
/// The `checks` are set to `offline`: nobody writes their status any more, and load balancers would keep using the
/// backends. Deleting them would not do, as the `ovn-ic` that asks for them creates them again.
pub fn deletes(
    rows: &[RowSelection],
    results: &[Value],
    transfers: Vec<Value>,
    checks: Option<RowSelection>,
) -> Vec<Value> {
    let waits = rows
        .iter()
        .zip(results)
        .map(|(RowSelection { table, condition }, result)| {
            json!({
                "op": "wait", "timeout": 0, "table": table, "where": condition,
                "columns": ["_uuid", "_version"], "until": "==", "rows": result["rows"]
            })
        });
    let deletes = rows.iter().map(
        |RowSelection { table, condition }| json!({"op": "delete", "table": table, "where": condition}),
    );
    let offline = checks.map(|RowSelection { table, condition }| {
        json!({"op": "update", "table": table, "where": condition, "row": {"status": "offline"}})
    });
    let end = [
        json!({"op": "comment", "comment": "ovn-ic-db zone remove"}),
        json!({"op": "commit", "durable": true}),
    ];
    waits
        .chain(transfers)
        .chain(deletes)
        .chain(offline)
        .chain(end)
        .collect()
}

#[cfg(test)]
mod tests {
    use ic_schemas::{IcDatabase, SchemaPolicy};

    use super::*;

    #[test]
    fn rows_of_all_tables_are_selected() {
        let tables = |policy: SchemaPolicy| {
            let schema = policy.of_new_database(IcDatabase::Southbound);
            let schema = Schema::from_text(schema.as_bytes()).expect("a schema");
            let rows = rows_of_zone(&schema, "az1", &json!(["uuid", "z"]));
            let rows = rows.into_iter().map(|row| row.table);
            rows.collect::<Vec<String>>().join(" ")
        };
        assert_eq!(
            tables(SchemaPolicy::Newest),
            "Address_Set Gateway Port_Binding Route Service_Monitor Availability_Zone"
        );
        assert_eq!(
            tables(SchemaPolicy::Unconverted),
            "Gateway Port_Binding Route Availability_Zone"
        );
    }

    #[test]
    fn each_deletion_waits_for_the_fetched_rows() {
        let rows = [RowSelection {
            table: "T".to_owned(),
            condition: json!([["z", "==", 1]]),
        }];
        let operations = deletes(&rows, &[json!({"rows": [{"_uuid": 7}]})], Vec::new(), None);
        assert_eq!(operations[0]["rows"], json!([{"_uuid": 7}]));
        assert_eq!(operations[0]["where"], operations[1]["where"]);
        let names = operations
            .iter()
            .filter_map(|operation| operation["op"].as_str());
        assert_eq!(
            names.collect::<Vec<_>>(),
            ["wait", "delete", "comment", "commit"]
        );
    }
}
