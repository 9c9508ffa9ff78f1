//! Turns rows of the databases into those that the view is made from. Columns are found by name, once per schema: older
//! schemas lack some of them.

use ic_guard::mark::MARK_KEY;
use ic_view::view::Platform;
use ic_view::{acceptance, input};
use ovsdb::{Atom, ColumnId, Schema, TableId, TableSchema, Uuid};
use ovsdb_engine::Row;

/// A column, or `None` if the schema lacks it.
type MaybeColumn = Option<ColumnId>;

/// The columns of a table.
#[derive(Debug, Clone, Copy)]
enum Columns {
    Switch {
        name: MaybeColumn,
        other_config: MaybeColumn,
        external_ids: MaybeColumn,
        is_router: bool,
    },
    PortRequest {
        name: MaybeColumn,
        chassis: MaybeColumn,
        networks: MaybeColumn,
    },
    Acceptances(MaybeColumn),
    Zone {
        name: MaybeColumn,
    },
    Gateway {
        zone: MaybeColumn,
        chassis: MaybeColumn,
        host: MaybeColumn,
        tunnels: MaybeColumn,
    },
    Tunnel {
        kind: MaybeColumn,
        address: MaybeColumn,
    },
    Datapath {
        switch: MaybeColumn,
        key: MaybeColumn,
        kind: MaybeColumn,
        owner: MaybeColumn,
    },
    Port {
        zone: MaybeColumn,
        name: MaybeColumn,
        switch: MaybeColumn,
        kind: MaybeColumn,
        gateway: MaybeColumn,
        address: MaybeColumn,
        key: MaybeColumn,
        external_ids: MaybeColumn,
    },
    Route {
        zone: MaybeColumn,
        switch: MaybeColumn,
        table: MaybeColumn,
        prefix: MaybeColumn,
        next_hop: MaybeColumn,
        origin: MaybeColumn,
        external_ids: MaybeColumn,
    },
}

/// Key of the subnets in `external_ids` and `other_config` of a transit switch.
const SUBNET: &str = "subnet";
/// `type` of the datapath of a transit router.
const ROUTER_DATAPATH: &str = "transit-router";

/// Reads the rows of one schema.
#[derive(Debug)]
pub struct RowReader {
    /// The columns by the table's index. `None` for tables that do not matter.
    tables: Vec<Option<Columns>>,
}

impl RowReader {
    /// Finds the columns of a schema.
    pub fn new(schema: &Schema) -> RowReader {
        let tables = schema.all_tables().map(|(_, table)| columns(table));
        RowReader {
            tables: tables.collect(),
        }
    }

    /// Returns whether the rows of a table matter.
    pub fn reads(&self, table: TableId) -> bool {
        matches!(self.tables.get(table.index()), Some(Some(_)))
    }

    /// Returns a row, or `None` if the rows of its table do not matter.
    pub fn read(&self, table: TableId, row: &Row) -> Option<input::Row> {
        let columns = (*self.tables.get(table.index())?)?;
        let read = match columns {
            Columns::Switch {
                name,
                other_config,
                external_ids,
                is_router,
            } => input::Row::Switch {
                name: text(row, name),
                is_router,
                subnets: map_value(row, external_ids, SUBNET)
                    .or_else(|| map_value(row, other_config, SUBNET))
                    .unwrap_or_else(|| incus_subnets(row, external_ids)),
                platform: platform(row, external_ids),
            },
            Columns::PortRequest {
                name,
                chassis,
                networks,
            } => input::Row::PortRequest {
                name: text(row, name),
                chassis: text(row, chassis),
                networks: words(row, networks),
            },
            Columns::Acceptances(column) => input::Row::Acceptances(acceptances(row, column)),
            Columns::Zone { name } => input::Row::Zone {
                name: text(row, name),
            },
            Columns::Gateway {
                zone,
                chassis,
                host,
                tunnels,
            } => input::Row::Gateway {
                zone: id(row, zone),
                chassis: text(row, chassis),
                host: text(row, host),
                tunnels: ids(row, tunnels).collect(),
            },
            Columns::Tunnel { kind, address } => input::Row::Tunnel {
                kind: text(row, kind),
                address: text(row, address),
            },
            Columns::Datapath {
                switch,
                key,
                kind,
                owner,
            } => input::Row::Datapath {
                switch: text(row, switch),
                key: integer(row, key),
                is_router: text(row, kind) == ROUTER_DATAPATH,
                owner: id(row, owner),
            },
            Columns::Port {
                zone,
                name,
                switch,
                kind,
                gateway,
                address,
                key,
                external_ids,
            } => input::Row::Port {
                zone: id(row, zone),
                name: text(row, name),
                switch: text(row, switch),
                kind: optional_text(row, kind),
                gateway: optional_text(row, gateway),
                address: text(row, address),
                key: integer(row, key),
                router: map_value(row, external_ids, "router-id").unwrap_or_default(),
            },
            Columns::Route {
                zone,
                switch,
                table,
                prefix,
                next_hop,
                origin,
                external_ids,
            } => input::Row::Route {
                zone: id(row, zone),
                switch: text(row, switch),
                table: text(row, table),
                prefix: text(row, prefix),
                next_hop: text(row, next_hop),
                origin: text(row, origin),
                names_router: names_router(row, external_ids),
            },
        };
        Some(match columns {
            Columns::Route { external_ids, .. }
                if map_value(row, external_ids, MARK_KEY).is_some() =>
            {
                input::Row::Withheld(Box::new(read))
            }
            _ => read,
        })
    }
}

fn columns(table: &TableSchema) -> Option<Columns> {
    let find = |name: &str| table.find(name);
    let switch = |is_router| Columns::Switch {
        name: find("name"),
        other_config: find("other_config"),
        external_ids: find("external_ids"),
        is_router,
    };
    Some(match &*table.name {
        "Transit_Switch" => switch(false),
        "Transit_Router" => switch(true),
        "Transit_Switch_Port" | "Transit_Router_Port" => Columns::PortRequest {
            name: find("name"),
            chassis: find("chassis"),
            networks: find("networks"),
        },
        "IC_SB_Global" => Columns::Acceptances(find("external_ids")),
        "Availability_Zone" => Columns::Zone { name: find("name") },
        "Gateway" => Columns::Gateway {
            zone: find("availability_zone"),
            chassis: find("name"),
            host: find("hostname"),
            tunnels: find("encaps"),
        },
        "Encap" => Columns::Tunnel {
            kind: find("type"),
            address: find("ip"),
        },
        "Datapath_Binding" => Columns::Datapath {
            switch: find("transit_switch"),
            key: find("tunnel_key"),
            kind: find("type"),
            owner: find("nb_ic_uuid"),
        },
        "Port_Binding" => Columns::Port {
            zone: find("availability_zone"),
            name: find("logical_port"),
            switch: find("transit_switch"),
            kind: find("type"),
            gateway: find("gateway"),
            address: find("address"),
            key: find("tunnel_key"),
            external_ids: find("external_ids"),
        },
        "Route" => Columns::Route {
            zone: find("availability_zone"),
            switch: find("transit_switch"),
            table: find("route_table"),
            prefix: find("ip_prefix"),
            next_hop: find("nexthop"),
            origin: find("origin"),
            external_ids: find("external_ids"),
        },
        _ => return None,
    })
}

fn atoms(row: &Row, column: MaybeColumn) -> &[Atom] {
    column.map_or(&[], |column| row.get(column).atoms())
}

fn text(row: &Row, column: MaybeColumn) -> String {
    let text = atoms(row, column).first().and_then(Atom::as_str);
    text.unwrap_or_default().to_owned()
}

/// Returns the texts of a set, separated by spaces.
fn words(row: &Row, column: MaybeColumn) -> String {
    let words: Vec<&str> = atoms(row, column).iter().filter_map(Atom::as_str).collect();
    words.join(" ")
}

/// Returns what has marked a transit switch as its own.
fn platform(row: &Row, external_ids: MaybeColumn) -> Platform {
    let value = |key| map_value(row, external_ids, key);
    match (value("incus-managed"), value("vendor").as_deref()) {
        (Some(_), _) => Platform::Incus,
        (None, Some("kube-ovn")) => Platform::KubeOvn,
        (None, _) => Platform::Unknown,
    }
}

fn incus_subnets(row: &Row, external_ids: MaybeColumn) -> String {
    let keys = ["incus-subnet-ipv4", "incus-subnet-ipv6"].into_iter();
    let subnets: Vec<String> = keys
        .filter_map(|key| map_value(row, external_ids, key))
        .collect();
    subnets.join(",")
}

fn optional_text(row: &Row, column: MaybeColumn) -> Option<String> {
    Some(text(row, column)).filter(|text| !text.is_empty())
}

fn integer(row: &Row, column: MaybeColumn) -> i64 {
    match atoms(row, column).first() {
        Some(Atom::Integer(number)) => *number,
        _ => 0,
    }
}

fn ids(row: &Row, column: MaybeColumn) -> impl Iterator<Item = input::RowId> + '_ {
    let ids = atoms(row, column).iter().filter_map(Atom::as_uuid);
    ids.map(|id: Uuid| id.as_u128())
}

fn id(row: &Row, column: MaybeColumn) -> Option<input::RowId> {
    ids(row, column).next()
}

/// Returns whether a route names its router, or `None` if no `ovn-ic` has written it: each one writes `nb-id`.
fn names_router(row: &Row, external_ids: MaybeColumn) -> Option<bool> {
    let ids = row.get(external_ids?);
    ids.map_value("nb-id")
        .map(|_| ids.map_value("lr-id").is_some())
}

/// Returns the keys of accepted findings in `external_ids`, each with its value.
fn acceptances(row: &Row, column: MaybeColumn) -> Vec<(String, String)> {
    let pairs = column.map_or(&[][..], |column| row.get(column).pairs());
    let pairs = pairs.iter().filter_map(|(key, value)| {
        let key = key.as_str()?.strip_prefix(acceptance::KEY_PREFIX)?;
        Some((key.to_owned(), value.as_str()?.to_owned()))
    });
    pairs.take(acceptance::MAX_ACCEPTANCES).collect()
}

fn map_value(row: &Row, column: MaybeColumn, key: &str) -> Option<String> {
    Some(row.get(column?).map_value(key)?.to_owned())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ic_schemas::{IcDatabase, SchemaPolicy};
    use ic_view::input::Row as Input;

    use super::*;
    use crate::view::testing::{execute, version};

    const ZONE: &str =
        r#"{"op":"insert","table":"Availability_Zone","uuid-name":"z","row":{"name":"az1"}}"#;
    const GATEWAY: &str = r#"{"op":"insert","table":"Encap","uuid-name":"e","row":{"type":"geneve","ip":"10.0.0.1","gateway_name":"c"}},
        {"op":"insert","table":"Gateway","row":{"name":"c","hostname":"node","availability_zone":["named-uuid","z"],"encaps":["named-uuid","e"]}}"#;
    const PORT: &str = r#"{"op":"insert","table":"Port_Binding","row":{"logical_port":"ts-az1","transit_switch":"ts","availability_zone":["named-uuid","z"],
        "gateway":"c","address":"02:00 169.254.100.2/24","tunnel_key":3}}"#;
    const ROUTE: &str = r#"{"op":"insert","table":"Route","row":{"transit_switch":"ts","availability_zone":["named-uuid","z"],
        "ip_prefix":"10.16.0.1/16","nexthop":"169.254.100.2","origin":"connected"}}"#;

    /// Returns the rows that operations create, ordered by their text.
    fn rows(database: IcDatabase, policy: SchemaPolicy, operations: &[&str]) -> Vec<Input> {
        let version = execute(
            &version(database, policy),
            &operations.join(",").replace('\n', " "),
        );
        let reader = RowReader::new(version.schema());
        let mut rows: Vec<Input> = version
            .tables()
            .flat_map(|(table, rows)| rows.rows().map(move |row| (table, Arc::clone(row))))
            .filter_map(|(table, row)| reader.read(table, &row))
            .collect();
        rows.sort_by_key(|row| format!("{row:?}"));
        rows
    }

    #[test]
    fn southbound_rows_are_read_in_oldest_and_newest_schema() {
        let datapath = r#"{"op":"insert","table":"Datapath_Binding","row":{"transit_switch":"ts","tunnel_key":7}}"#;
        for policy in [SchemaPolicy::Compatible, SchemaPolicy::Newest] {
            let operations = [ZONE, GATEWAY, PORT, ROUTE, datapath];
            let rows = rows(IcDatabase::Southbound, policy, &operations);
            let [
                Input::Datapath {
                    switch,
                    key: 7,
                    is_router: false,
                    owner: None,
                },
                Input::Gateway {
                    zone: Some(zone),
                    chassis,
                    host,
                    tunnels,
                },
                Input::Port {
                    zone: port_zone,
                    name,
                    gateway,
                    address,
                    key: 3,
                    ..
                },
                Input::Route {
                    zone: route_zone,
                    table,
                    prefix,
                    next_hop,
                    ..
                },
                Input::Tunnel { kind, address: ip },
                Input::Zone { name: zone_name },
            ] = &rows[..]
            else {
                panic!("{rows:#?}");
            };
            assert_eq!((&**switch, &**chassis, &**host), ("ts", "c", "node"));
            assert_eq!(
                (tunnels.len(), *port_zone, *route_zone),
                (1, Some(*zone), Some(*zone))
            );
            assert_eq!((&**name, gateway.as_deref()), ("ts-az1", Some("c")));
            assert_eq!(address, "02:00 169.254.100.2/24");
            assert_eq!(
                (&**table, &**prefix, &**next_hop),
                ("", "10.16.0.1/16", "169.254.100.2")
            );
            assert_eq!(
                (&**kind, &**ip, &**zone_name),
                ("geneve", "10.0.0.1", "az1")
            );
        }
    }

    #[test]
    fn northbound_rows_are_read_in_oldest_and_newest_schema() {
        let switch = |name: &str, is_router, subnets: &str| Input::Switch {
            name: name.to_owned(),
            is_router,
            subnets: subnets.to_owned(),
            platform: Platform::Unknown,
        };
        let old = r#"{"op":"insert","table":"Transit_Switch","row":{"name":"ts","external_ids":["map",[["subnet","169.254.100.0/24"]]]}},
            {"op":"insert","table":"Transit_Switch","row":{"name":"ts1","other_config":["map",[["subnet","fe80::/112"]]]}}"#;
        let expected = [
            switch("ts", false, "169.254.100.0/24"),
            switch("ts1", false, "fe80::/112"),
        ];
        let database = IcDatabase::Northbound;
        assert_eq!(rows(database, SchemaPolicy::Compatible, &[old]), expected);
        let router = r#"{"op":"insert","table":"Transit_Router","row":{"name":"tr"}}"#;
        let mut with_router = vec![switch("tr", true, "")];
        with_router.extend(expected);
        assert_eq!(
            rows(database, SchemaPolicy::Newest, &[old, router]),
            with_router
        );
    }

    #[test]
    fn marks_of_incus_are_read() {
        let switch = r#"{"op":"insert","table":"Transit_Switch","row":{"name":"ts","external_ids":["map",
            [["incus-managed","true"],["incus-subnet-ipv4","169.254.7.16/28"],["incus-subnet-ipv6","fd42::/64"]]]}}"#;
        let expected = Input::Switch {
            name: "ts".to_owned(),
            is_router: false,
            subnets: "169.254.7.16/28,fd42::/64".to_owned(),
            platform: Platform::Incus,
        };
        assert_eq!(
            rows(IcDatabase::Northbound, SchemaPolicy::Newest, &[switch]),
            [expected]
        );
    }

    #[test]
    fn requested_chassis_of_a_port_is_read() {
        let port = r#"{"op":"insert","table":"Transit_Router_Port","uuid-name":"p","row":{"name":"tr-p","chassis":"gw9","networks":"100.65.0.1/30","tr_uuid":["named-uuid","r"]}}"#;
        let router = r#"{"op":"insert","table":"Transit_Router","uuid-name":"r","row":{"name":"tr","ports":["named-uuid","p"]}}"#;
        let rows = rows(
            IcDatabase::Northbound,
            SchemaPolicy::Newest,
            &[port, router],
        );
        let expected = Input::PortRequest {
            name: "tr-p".to_owned(),
            chassis: "gw9".to_owned(),
            networks: "100.65.0.1/30".to_owned(),
        };
        assert!(rows.contains(&expected), "{rows:?}");
    }
}
