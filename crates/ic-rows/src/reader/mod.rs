//! Converts database rows into the model's rows, from which the view is built. Columns are looked up by name, once per
//! schema, because older schemas lack some of them.

use ic_guard::judge::protection;
use ic_guard::mark::MARK_KEY;
use ic_view::acceptance;
use ic_view::hashes::fnv;
use ic_view::view::Platform;
use ovsdb::{Atom, ColumnId, Schema, TableId, TableSchema, Uuid};
use ovsdb_engine::Row;

use crate::row as model;

/// A column, or `None` if the schema lacks it.
type MaybeColumn = Option<ColumnId>;

/// Converts a row of one table.
type TableReader = Box<dyn Fn(&Row) -> model::Row + Send + Sync>;

/// Key of the subnets in `external_ids` and `other_config` of a transit switch.
const SUBNET: &str = "subnet";
/// `type` of the datapath of a transit router.
const ROUTER_DATAPATH: &str = "transit-router";

/// Reads the rows of one schema.
pub struct RowReader {
    /// The readers by the table's index. `None` for tables that do not matter.
    tables: Vec<Option<TableReader>>,
}

impl RowReader {
    /// Finds the columns of a schema.
    pub fn new(schema: &Schema) -> RowReader {
        let tables = schema.all_tables().map(|(_, table)| table_reader(table));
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
        let read = self.tables.get(table.index())?.as_ref()?;
        Some(read(row))
    }
}

fn table_reader(table: &TableSchema) -> Option<TableReader> {
    let reader: TableReader = match &*table.name {
        "Transit_Switch" | "Transit_Router" => {
            let name = table.find("name");
            let other_config = table.find("other_config");
            let external_ids = table.find("external_ids");
            let is_router = &*table.name == "Transit_Router";
            Box::new(move |row: &Row| model::Row::Switch {
                name: text(row, name),
                is_router,
                subnets: map_value(row, external_ids, SUBNET)
                    .or_else(|| map_value(row, other_config, SUBNET))
                    .unwrap_or_else(|| incus_subnets(row, external_ids)),
                platform: platform(row, external_ids),
                is_protected: map_value(row, external_ids, protection::KEY)
                    .is_some_and(|value| protection::is_protecting(&value)),
            })
        }
        "Transit_Switch_Port" | "Transit_Router_Port" => {
            let name = table.find("name");
            let chassis = table.find("chassis");
            let networks = table.find("networks");
            let router: MaybeColumn = table.find("tr_uuid");
            Box::new(move |row: &Row| model::Row::PortRequest {
                name: text(row, name),
                chassis: text(row, chassis),
                networks: words(row, networks),
                router: id(row, router),
            })
        }
        "IC_NB_Global" => {
            let options: MaybeColumn = table.find("options");
            Box::new(move |row: &Row| {
                let mode: Option<String> = map_value(row, options, "vxlan_mode");
                model::Row::VxlanMode(mode.is_some_and(|it| it.eq_ignore_ascii_case("true")))
            })
        }
        "IC_SB_Global" => {
            let external_ids = table.find("external_ids");
            Box::new(move |row: &Row| model::Row::Acceptances(acceptances(row, external_ids)))
        }
        "Availability_Zone" => {
            let name = table.find("name");
            Box::new(move |row: &Row| model::Row::Zone {
                name: text(row, name),
            })
        }
        "Gateway" => {
            let zone = table.find("availability_zone");
            let chassis = table.find("name");
            let host = table.find("hostname");
            let tunnels = table.find("encaps");
            Box::new(move |row: &Row| model::Row::Gateway {
                zone: id(row, zone),
                chassis: text(row, chassis),
                host: text(row, host),
                tunnels: ids(row, tunnels).collect(),
            })
        }
        "Encap" => {
            let kind = table.find("type");
            let address = table.find("ip");
            let options = table.find("options");
            Box::new(move |row: &Row| model::Row::Tunnel {
                kind: text(row, kind),
                address: text(row, address),
                udp_port: map_value(row, options, "dst_port").and_then(|it| it.trim().parse().ok()),
            })
        }
        "Datapath_Binding" => {
            let switch = table.find("transit_switch");
            let key = table.find("tunnel_key");
            let kind = table.find("type");
            let owner = table.find("nb_ic_uuid");
            Box::new(move |row: &Row| model::Row::Datapath {
                switch: text(row, switch),
                key: integer(row, key),
                is_router: text(row, kind) == ROUTER_DATAPATH,
                owner: id(row, owner),
            })
        }
        "Port_Binding" => {
            let zone = table.find("availability_zone");
            let name = table.find("logical_port");
            let switch = table.find("transit_switch");
            let kind = table.find("type");
            let gateway = table.find("gateway");
            let address = table.find("address");
            let key = table.find("tunnel_key");
            let external_ids = table.find("external_ids");
            withheld_if_marked(external_ids, move |row: &Row| model::Row::Port {
                zone: id(row, zone),
                name: text(row, name),
                switch: text(row, switch),
                kind: optional_text(row, kind),
                gateway: optional_text(row, gateway),
                address: text(row, address),
                key: integer(row, key),
                router: map_value(row, external_ids, "router-id").unwrap_or_default(),
            })
        }
        "Route" => {
            let zone = table.find("availability_zone");
            let switch = table.find("transit_switch");
            let route_table = table.find("route_table");
            let prefix = table.find("ip_prefix");
            let next_hop = table.find("nexthop");
            let origin = table.find("origin");
            let options = table.find("options");
            let external_ids = table.find("external_ids");
            withheld_if_marked(external_ids, move |row: &Row| model::Row::Route {
                zone: id(row, zone),
                switch: text(row, switch),
                table: text(row, route_table),
                prefix: text(row, prefix),
                next_hop: text(row, next_hop),
                origin: text(row, origin),
                names_router: names_router(row, external_ids),
                marks: route_marks(row, external_ids, options),
            })
        }
        "Service_Monitor" => {
            let source: MaybeColumn = table.find("source_availability_zone");
            let target: MaybeColumn = table.find("target_availability_zone");
            let backend: MaybeColumn = table.find("ip");
            let port: MaybeColumn = table.find("port");
            Box::new(move |row: &Row| model::Row::HealthCheck {
                source: text(row, source),
                target: text(row, target),
                backend: text(row, backend),
                port: integer(row, port),
            })
        }
        "Address_Set" => {
            let zone: MaybeColumn = table.find("availability_zone");
            let name: MaybeColumn = table.find("name");
            let addresses: MaybeColumn = table.find("addresses");
            Box::new(move |row: &Row| model::Row::AddressSet {
                zone: id(row, zone),
                name: text(row, name),
                digest: digest(row, addresses),
            })
        }
        _ => return None,
    };
    Some(reader)
}

/// Wraps a reader so that rows with the guard's mark are returned as withheld.
fn withheld_if_marked(
    external_ids: MaybeColumn,
    read: impl Fn(&Row) -> model::Row + Send + Sync + 'static,
) -> TableReader {
    Box::new(
        move |row: &Row| match map_value(row, external_ids, MARK_KEY) {
            Some(_) => model::Row::Withheld(Box::new(read(row))),
            None => read(row),
        },
    )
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

fn digest(row: &Row, column: MaybeColumn) -> u32 {
    let texts = atoms(row, column).iter().filter_map(Atom::as_str);
    fnv(texts.flat_map(|text| text.bytes().chain([0])))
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

fn route_marks(row: &Row, external_ids: MaybeColumn, options: MaybeColumn) -> model::RouteMarks {
    let value = |column: MaybeColumn, key| row.get(column?).map_value(key);
    let router = value(external_ids, "lr-id");
    let overrides = value(options, "override-connected");
    model::RouteMarks {
        tag: map_value(row, external_ids, "ic-route-tag").unwrap_or_default(),
        is_from_protocol: router.is_some() && router == value(external_ids, "nb-id"),
        overrides_connected: overrides.is_some_and(|text| text.eq_ignore_ascii_case("true")),
    }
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
