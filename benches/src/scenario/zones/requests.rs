//! The requests that a zone sends. Zones and routes are numbered from 0.

use std::fmt::Write;
use std::ops::Range;
use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use crate::cluster::{DATABASE, SOUTHBOUND};
use crate::dataset::uuid;

pub const SCHEMA_ID: usize = 1;
pub const SERVER_ID: usize = 2;
pub const MONITOR_ID: usize = 3;
pub const AWARE_ID: usize = 4;
pub const WRITE_ID: usize = 5;
pub const PROBE_ID: usize = 6;

/// The text before the number of a route, in a request as in an update.
pub const ROUTE_MARK: &[u8] = br#""ip_prefix":"10."#;

/// Length of the mark with the three octets after it.
pub const MARKED_LENGTH: usize = ROUTE_MARK.len() + "1aa.1bb.1cc".len();

/// All columns of all tables.
static EVERYTHING: LazyLock<String> = LazyLock::new(|| {
    let schema: Value = serde_json::from_str(SOUTHBOUND).expect("the schema is JSON");
    let tables = schema["tables"].as_object().into_iter().flatten();
    let requests = tables.map(|(name, table)| {
        let columns = table["columns"].as_object().into_iter().flat_map(Map::keys);
        let columns: Vec<&String> = columns.collect();
        (name.clone(), json!([{ "columns": columns }]))
    });
    Value::Object(requests.collect()).to_string()
});

pub fn server_schema() -> String {
    format!(r#"{{"method":"get_schema","params":["_Server"],"id":{SCHEMA_ID}}}"#)
}

pub fn probe() -> String {
    format!(r#"{{"method":"echo","params":[],"id":{PROBE_ID}}}"#)
}

pub fn monitor_server() -> String {
    format!(
        r#"{{"method":"monitor_cond","params":["_Server",["monid","_Server"],{{"Database":[{{"columns":["name","model","connected","leader","schema","cid","index"]}}]}}],"id":{SERVER_ID}}}"#
    )
}

pub fn monitor_since(last_transaction: &str) -> String {
    let tables = &*EVERYTHING;
    format!(
        r#"{{"method":"monitor_cond_since","params":["{DATABASE}",["monid","{DATABASE}"],{tables},"{last_transaction}"],"id":{MONITOR_ID}}}{{"method":"set_db_change_aware","params":[true],"id":{AWARE_ID}}}"#
    )
}

/// Returns the transaction that inserts a zone with its gateway and its port on the transit switch.
pub fn register(zone: usize) -> String {
    let (own, key, address) = (uuid(zone), zone + 1, transit_address(zone));
    let (gateway, router) = (uuid(1 << 32 | zone), router(zone));
    let (high, low) = (zone >> 8, zone & 0xff);
    transact(&format!(
        r#",{{"op":"insert","table":"Availability_Zone","uuid":"{own}","row":{{"name":"az{zone}"}}}},{{"op":"insert","table":"Encap","uuid-name":"encap","row":{{"type":"geneve","ip":"172.18.{high}.{low}","gateway_name":"{gateway}","options":["map",[["csum","true"]]]}}}},{{"op":"insert","table":"Gateway","row":{{"name":"{gateway}","hostname":"gateway-az{zone}","availability_zone":["uuid","{own}"],"encaps":["named-uuid","encap"]}}}},{{"op":"insert","table":"Port_Binding","row":{{"logical_port":"ts-az{zone}","transit_switch":"ts","availability_zone":["uuid","{own}"],"tunnel_key":{key},"gateway":"{gateway}","address":"0a:00:00:00:{high:02x}:{low:02x} {address}/16","external_ids":["map",[["router-id","{router}"]]]}}}}"#
    ))
}

/// Returns the transaction that inserts routes of a zone.
pub fn advertise(zone: usize, routes: Range<usize>, asks_for_sync: bool) -> String {
    let (own, router, next_hop) = (uuid(zone), router(zone), transit_address(zone));
    let mut operations = String::new();
    for route in routes {
        let [a, b, c] = octets(route);
        let source = uuid(3 << 32 | route);
        let _ = write!(
            operations,
            r#",{{"op":"insert","table":"Route","row":{{"transit_switch":"ts","availability_zone":["uuid","{own}"],"ip_prefix":"10.{a}.{b}.{c}/32","nexthop":"{next_hop}","origin":"static","external_ids":["map",[["lr-id","{router}"],["nb-id","{source}"]]]}}}}"#
        );
    }
    if asks_for_sync {
        operations += r#",{"op":"commit","durable":true}"#;
    }
    transact(&operations)
}

/// Returns the transaction that replaces a zone's connected routes. Their prefixes lack the [`ROUTE_MARK`].
pub fn replace_routes(zone: usize, routes: Range<usize>) -> String {
    let (own, next_hop) = (uuid(zone), transit_address(zone));
    let mut operations = format!(
        r#",{{"op":"delete","table":"Route","where":[["availability_zone","==",["uuid","{own}"]],["origin","==","connected"]]}}"#
    );
    for [a, b, c] in routes.map(octets) {
        let _ = write!(
            operations,
            r#",{{"op":"insert","table":"Route","row":{{"transit_switch":"ts","availability_zone":["uuid","{own}"],"ip_prefix":"100.{a}.{b}.{c}/32","nexthop":"{next_hop}","origin":"connected"}}}}"#
        );
    }
    transact(&operations)
}

/// Returns the last three octets of a route's prefix. Those from 100 to 199 give all prefixes the same length.
pub fn octets(route: usize) -> [usize; 3] {
    [10_000, 100, 1].map(|unit| 100 + route / unit % 100)
}

/// Returns the number of the route in `marked`, which starts with [`ROUTE_MARK`] and has [`MARKED_LENGTH`] bytes.
/// Other octets than those of [`advertise`] give a number that no route has.
pub fn route_number(marked: &[u8]) -> u32 {
    match marked[ROUTE_MARK.len()..] {
        [b'1', a, b, b'.', b'1', c, d, b'.', b'1', e, f] => {
            let digits = [a, b, c, d, e, f].map(|digit| u32::from(digit.wrapping_sub(b'0')));
            if digits.iter().any(|digit| *digit > 9) {
                return u32::MAX;
            }
            digits.iter().fold(0, |number, digit| number * 10 + digit)
        }
        _ => u32::MAX,
    }
}

pub fn transact(operations: &str) -> String {
    format!(
        r#"{{"method":"transact","params":["{DATABASE}"{operations},{{"op":"comment","comment":"ovn-ic"}}],"id":{WRITE_ID}}}"#
    )
}

fn router(zone: usize) -> String {
    uuid(2 << 32 | zone)
}

fn transit_address(zone: usize) -> String {
    format!("169.254.{}.{}", zone / 250, zone % 250 + 1)
}
