//! Turns rows of the databases into those that the view is made from. Columns are found by name, once per schema: older
//! schemas lack some of them.

use ic_guard::mark::MARK_KEY;
use ic_view::acceptance;
use ic_view::view::Platform;
use ovsdb::{Atom, ColumnId, Schema, TableId, TableSchema, Uuid};
use ovsdb_engine::Row;

use crate::row as model;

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
        options: MaybeColumn,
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
    pub fn read(&self, table: TableId, row: &Row) -> Option<model::Row> {
        let columns = (*self.tables.get(table.index())?)?;
        let read = match columns {
            Columns::Switch {
                name,
                other_config,
                external_ids,
                is_router,
            } => model::Row::Switch {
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
            } => model::Row::PortRequest {
                name: text(row, name),
                chassis: text(row, chassis),
                networks: words(row, networks),
            },
            Columns::Acceptances(column) => model::Row::Acceptances(acceptances(row, column)),
            Columns::Zone { name } => model::Row::Zone {
                name: text(row, name),
            },
            Columns::Gateway {
                zone,
                chassis,
                host,
                tunnels,
            } => model::Row::Gateway {
                zone: id(row, zone),
                chassis: text(row, chassis),
                host: text(row, host),
                tunnels: ids(row, tunnels).collect(),
            },
            Columns::Tunnel {
                kind,
                address,
                options,
            } => model::Row::Tunnel {
                kind: text(row, kind),
                address: text(row, address),
                udp_port: map_value(row, options, "dst_port").and_then(|it| it.trim().parse().ok()),
            },
            Columns::Datapath {
                switch,
                key,
                kind,
                owner,
            } => model::Row::Datapath {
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
            } => model::Row::Port {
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
            } => model::Row::Route {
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
            Columns::Route { external_ids, .. } | Columns::Port { external_ids, .. }
                if map_value(row, external_ids, MARK_KEY).is_some() =>
            {
                model::Row::Withheld(Box::new(read))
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
            options: find("options"),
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

fn ids(row: &Row, column: MaybeColumn) -> impl Iterator<Item = model::RowId> + '_ {
    let ids = atoms(row, column).iter().filter_map(Atom::as_uuid);
    ids.map(|id: Uuid| id.as_u128())
}

fn id(row: &Row, column: MaybeColumn) -> Option<model::RowId> {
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
mod tests;
