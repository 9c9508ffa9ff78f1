//! Determines whether a database contains data that this program would not generate again.

use ic_bootstrap::{ClusterData, StandaloneData};
use ic_files::hold_mark;
use ic_schemas::IcDatabase;
use ic_settings::switches::DesiredSwitches;
use ovsdb_engine::{Row, Version};

use crate::transit_switches::reconciler::read_switches;

/// Tables whose only row clients create automatically.
const GLOBAL_TABLES: [&str; 2] = ["IC_NB_Global", "IC_SB_Global"];
const SWITCH_TABLE: &str = "Transit_Switch";
pub(super) const ZONE_TABLE: &str = "Availability_Zone";

/// Classifies the data of a database.
///
/// Two kinds of rows count as generated: transit switches that match `wanted` or any `TS_NUM` on another node, and
/// global rows that contain only default values or the [`hold_mark`]. Everything else is [`ClusterData::Other`].
pub fn cluster_data(version: &Version, wanted: &DesiredSwitches) -> ClusterData {
    let Ok(version) = &hold_mark::removed_from(version) else {
        return ClusterData::Other;
    };
    let schema = version.schema();
    let only_defaults = version.tables().all(|(id, table)| {
        let table_schema = schema.table(id);
        let defaults_but = |row: &Row, names: &[&str]| {
            table_schema.own_columns().all(|(column, column_schema)| {
                names.contains(&&*column_schema.name)
                    || *row.get(column) == column_schema.column_type.default_datum()
            })
        };
        match &*table_schema.name {
            name if GLOBAL_TABLES.contains(&name) => table.rows().all(|row| defaults_but(row, &[])),
            SWITCH_TABLE if *schema.name == *IcDatabase::Northbound.database() => table
                .rows()
                .all(|row| defaults_but(row, &["name", "external_ids"])),
            _ => table.is_empty(),
        }
    });
    let are_generated = || match read_switches(version) {
        Ok(switches) => switches.iter().all(|switch| switch.is_generated_by(wanted)),
        // The schema has no such table.
        Err(_) => true,
    };
    if only_defaults && are_generated() {
        ClusterData::GeneratedSwitches
    } else {
        ClusterData::Other
    }
}

/// Classifies a node's standalone databases. Each is `None` if its file is missing or of another kind.
pub fn standalone_data(
    [northbound, southbound]: [Option<&Version>; 2],
    wanted: &DesiredSwitches,
) -> StandaloneData {
    let has_data = |version: &Version| cluster_data(version, wanted) == ClusterData::Other;
    let has_zones = |version: &Version| {
        let table = version.schema().find(ZONE_TABLE);
        table.is_some_and(|table| !version.table(table).is_empty())
    };
    StandaloneData::new(
        northbound.is_some_and(has_data),
        southbound.is_some_and(has_zones),
    )
}

/// Maximum number of transit switches that [`describe`] lists by name. The rest are omitted.
const MAX_LISTED_SWITCHES: usize = 5;

/// Returns a short list of the tables and their row counts, for the administrator who decides about the database.
pub fn describe(version: &Version) -> String {
    let schema = version.schema();
    let tables = version.tables().filter(|(_, table)| !table.is_empty());
    let tables = tables.map(|(id, table)| {
        let (name, count) = (&schema.table(id).name, table.rows().count());
        let switches = match &**name {
            SWITCH_TABLE => read_switches(version).unwrap_or_default(),
            _ => Vec::new(),
        };
        let mut names: Vec<&str> = switches.iter().map(|switch| &*switch.name).collect();
        names.sort_unstable();
        let more = if names.len() > MAX_LISTED_SWITCHES {
            ", ..."
        } else {
            ""
        };
        names.truncate(MAX_LISTED_SWITCHES);
        if names.is_empty() {
            format!("{name} {count}")
        } else {
            format!("{name} {count} ({}{more})", names.join(", "))
        }
    });
    let tables: Vec<String> = tables.collect();
    if tables.is_empty() {
        "no rows".to_owned()
    } else {
        format!("rows: {}", tables.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ic_settings::switches::Families;
    use ovsdb::json::Document;
    use ovsdb::{Schema, Uuid};
    use ovsdb_engine::{ExecutionContext, Outcome, Transaction};

    use super::*;
    use crate::transit_switches::plan::plan;

    fn after(version: &Version, params: String) -> Version {
        let document = Document::parse(params.into_bytes()).expect("JSON");
        let transaction = Transaction::parse(document.root(), version.schema(), Uuid::new_v4);
        match transaction.execute(version, &mut ExecutionContext::new(&mut Uuid::new_v4)) {
            Outcome::Done { version, .. } => version,
            other => panic!("{other:?}"),
        }
    }

    fn with(database: IcDatabase, operations: &[&str]) -> Version {
        let schema = Schema::from_text(database.schema().as_bytes()).expect("a schema");
        let empty = Version::empty(Arc::new(schema));
        if operations.is_empty() {
            return empty;
        }
        let made = after(
            &empty,
            format!("[\"{}\",{}]", database.database(), operations.join(",")),
        );
        assert_eq!(made.row_count(), operations.len());
        made
    }

    fn one() -> DesiredSwitches {
        DesiredSwitches::One {
            name: "mine".into(),
            subnet: "10.9.0.0/24".into(),
            explicit: true,
        }
    }

    #[test]
    fn generated_switches_are_not_data() {
        let number = |count, families| DesiredSwitches::Number { count, families };
        let default = DesiredSwitches::One {
            name: "ts".into(),
            subnet: Families::V4.subnet(0),
            explicit: false,
        };
        for wanted in [
            DesiredSwitches::Nothing,
            default.clone(),
            one(),
            number(3, Families::Dual),
        ] {
            let plan = plan(&wanted, &[], 0);
            let schema = Arc::clone(with(IcDatabase::Northbound, &[]).schema());
            let empty = hold_mark::new_database(schema, true).expect("a database");
            let version = if plan.operations.is_empty() {
                empty
            } else {
                after(&empty, plan.params())
            };
            assert_eq!(version.row_count(), plan.log_lines.len() + 1);
            assert_eq!(
                cluster_data(&version, &wanted),
                ClusterData::GeneratedSwitches
            );
            // Numbered switches are recognized with any `TS_NUM`, but a configured name is only known where it is set.
            let others = cluster_data(&version, &number(9, Families::V6));
            let expected = if wanted == one() {
                ClusterData::Other
            } else {
                ClusterData::GeneratedSwitches
            };
            assert_eq!(others, expected, "{wanted:?}");
        }
    }

    #[test]
    fn description_counts_rows_by_table() {
        let database = IcDatabase::Northbound;
        assert_eq!(describe(&with(database, &[])), "no rows");
        let rows = [
            r#"{"op":"insert","table":"Transit_Switch","row":{"name":"ts"}}"#,
            r#"{"op":"insert","table":"Transit_Switch","row":{"name":"mine"}}"#,
            r#"{"op":"insert","table":"IC_NB_Global","row":{}}"#,
        ];
        let expected = "rows: IC_NB_Global 1, Transit_Switch 2 (mine, ts)";
        assert_eq!(describe(&with(database, &rows)), expected);
    }

    #[test]
    fn other_rows_are_data() {
        let (nb, sb) = (IcDatabase::Northbound, IcDatabase::Southbound);
        let generated_ids = r#"["map",[["subnet","169.254.100.0/24"],["vendor","kube-ovn"]]]"#;
        for (database, operation, expected) in [
            (
                nb,
                r#"{"op":"insert","table":"IC_NB_Global","row":{}}"#.to_owned(),
                ClusterData::GeneratedSwitches,
            ),
            (
                sb,
                r#"{"op":"insert","table":"IC_SB_Global","row":{}}"#.to_owned(),
                ClusterData::GeneratedSwitches,
            ),
            (
                nb,
                r#"{"op":"insert","table":"IC_NB_Global","row":{"nb_ic_cfg":1}}"#.to_owned(),
                ClusterData::Other,
            ),
            (
                sb,
                r#"{"op":"insert","table":"Availability_Zone","row":{"name":"az1"}}"#.to_owned(),
                ClusterData::Other,
            ),
            (
                nb,
                r#"{"op":"insert","table":"Transit_Switch","row":{"name":"ts"}}"#.to_owned(),
                ClusterData::Other,
            ),
            (
                nb,
                format!(
                    r#"{{"op":"insert","table":"Transit_Switch","row":{{"name":"ts","external_ids":{generated_ids}}}}}"#
                ),
                ClusterData::GeneratedSwitches,
            ),
            (
                nb,
                format!(
                    r#"{{"op":"insert","table":"Transit_Switch","row":{{"name":"ts2","external_ids":{generated_ids}}}}}"#
                ),
                ClusterData::Other,
            ),
            (
                nb,
                format!(
                    r#"{{"op":"insert","table":"Transit_Switch","row":{{"name":"ts","other_config":["map",[["a","b"]]],"external_ids":{generated_ids}}}}}"#
                ),
                ClusterData::Other,
            ),
        ] {
            let version = with(database, &[&operation]);
            assert_eq!(
                cluster_data(&version, &DesiredSwitches::Nothing),
                expected,
                "{operation}"
            );
        }
    }
}
