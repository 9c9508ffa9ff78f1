//! A mock client that the server recognizes as a zone's `ovn-ic`.

use anyhow::{Result, ensure};
use serde_json::{Map, Value, json};

use crate::client::Client;
use crate::world::Side;

/// The sessions of an `ovn-ic` at both databases. They end when this is dropped.
pub struct MockOvnIc {
    pub northbound: Client,
    pub southbound: Client,
}

impl MockOvnIc {
    /// Makes two clients monitor their databases as an `ovn-ic` does.
    pub fn new(mut northbound: Client, mut southbound: Client) -> Result<MockOvnIc> {
        monitor(&mut northbound, Side::Northbound)?;
        monitor(&mut southbound, Side::Southbound)?;
        Ok(MockOvnIc {
            northbound,
            southbound,
        })
    }

    /// Writes the zone `azNUMBER` with its gateway, its routes, and its port on the switch of [`add_switch`]. Returns the
    /// UUID of the last route.
    pub fn register(&mut self, number: u16, routes: usize) -> Result<Value> {
        let name = format!("az{number}");
        let [high, low] = number.to_be_bytes();
        let (zone, address) = (
            json!(["named-uuid", "zone"]),
            format!("169.254.{high}.{low}"),
        );
        let tunnel =
            json!({"type": "geneve", "ip": format!("172.16.{high}.{low}"), "gateway_name": name});
        let gateway =
            json!({"name": name, "availability_zone": zone, "encaps": ["named-uuid", "tunnel"]});
        let port = json!({"logical_port": format!("ts-{name}"), "transit_switch": "ts", "availability_zone": zone,
            "gateway": name, "tunnel_key": number + 1,
            "address": format!("02:00:00:00:{high:02x}:{low:02x} {address}/16")});
        let mut rows = vec![
            insert("Availability_Zone", "zone", json!({"name": name})),
            insert("Encap", "tunnel", tunnel),
            insert("Gateway", "gateway", gateway),
            insert("Port_Binding", "port", port),
        ];
        for route in 0..routes {
            let row = json!({"transit_switch": "ts", "availability_zone": zone, "nexthop": address,
                "origin": "connected", "ip_prefix": format!("{}.{low}.{route}.1/24", 10 + high)});
            rows.push(insert("Route", &format!("route{route}"), row));
        }
        Ok(commit(&mut self.southbound, Side::Southbound, &rows)?["uuid"].take())
    }

    /// Sends a transaction to the southbound database with the comment that names a zone, and returns its results.
    pub fn transact(&mut self, zone: &str, operations: &[Value]) -> Result<Vec<Value>> {
        let mut operations = operations.to_vec();
        operations.push(json!({"op": "comment", "comment": format!("ovn-ic\nAZ {zone}")}));
        self.southbound
            .transact(Side::Southbound.database(), &operations)
    }
}

/// Requests the monitor of an `ovn-ic`. It matches no row, so that the client need not read updates.
pub fn monitor(client: &mut Client, side: Side) -> Result<()> {
    let tables: &[&str] = match side {
        Side::Northbound => &["Transit_Switch"],
        Side::Southbound => &["Availability_Zone", "Gateway", "Port_Binding", "Route"],
    };
    let request = |table: &&str| {
        let request = json!([{"columns": ["_version"], "where": [false]}]);
        ((*table).to_owned(), request)
    };
    let requests: Map<String, Value> = tables.iter().map(request).collect();
    let database = side.database();
    client.call(
        "monitor_cond",
        json!([database, ["monid", database], requests]),
    )?;
    client.call("set_db_change_aware", json!([true]))?;
    Ok(())
}

/// Creates the transit switch `ts` with its datapath.
pub fn add_switch(northbound: &mut Client, southbound: &mut Client) -> Result<()> {
    let switch = insert("Transit_Switch", "row", json!({"name": "ts"}));
    commit(northbound, Side::Northbound, &[switch])?;
    let datapath = json!({"transit_switch": "ts", "tunnel_key": 1});
    let datapath = insert("Datapath_Binding", "row", datapath);
    commit(southbound, Side::Southbound, &[datapath]).map(drop)
}

fn insert(table: &str, name: &str, row: Value) -> Value {
    json!({"op": "insert", "table": table, "uuid-name": name, "row": row})
}

/// Executes operations, which must succeed. Returns the last result.
pub fn commit(client: &mut Client, side: Side, operations: &[Value]) -> Result<Value> {
    let mut results = client.transact(side.database(), operations)?;
    let error = results.iter().find(|result| !result["error"].is_null());
    ensure!(error.is_none(), "{error:?}");
    Ok(results.pop().unwrap_or_default())
}
