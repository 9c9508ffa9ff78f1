//! Clients that write what the `ovn-ic` of a zone writes.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::ovn_ic::MockOvnIc;
use test_harness::world::Side;

use crate::server::MeasuredServer;

/// Number of routes of each zone.
pub const ROUTES: usize = 200;

/// The sessions of a zone.
pub struct ZoneClient {
    ovn_ic: MockOvnIc,
    /// The UUID of the route that changes.
    route: Value,
    changes: u8,
}

/// Creates the transit switch of all zones.
pub fn add_switch(server: &MeasuredServer) -> Result<()> {
    let switch = insert("Transit_Switch", "row", json!({"name": "ts"}));
    let datapath = insert(
        "Datapath_Binding",
        "row",
        json!({"transit_switch": "ts", "tunnel_key": 1}),
    );
    for (side, row) in Side::BOTH.into_iter().zip([switch, datapath]) {
        transact(&mut server.client(side)?, side, &[row])?;
    }
    Ok(())
}

impl ZoneClient {
    /// Connects, and writes a zone with its gateway, port and routes.
    pub fn register(server: &MeasuredServer, number: u16) -> Result<ZoneClient> {
        let side = Side::Southbound;
        let mut ovn_ic = MockOvnIc::new(server.client(Side::Northbound)?, server.client(side)?)?;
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
        for route in 0..ROUTES {
            let row = json!({"transit_switch": "ts", "availability_zone": zone, "nexthop": address,
                "origin": "connected", "ip_prefix": format!("{}.{low}.{route}.1/24", 10 + high)});
            rows.push(insert("Route", &format!("route{route}"), row));
        }
        let route = transact(&mut ovn_ic.southbound, side, &rows)?["uuid"].take();
        Ok(ZoneClient {
            ovn_ic,
            route,
            changes: 0,
        })
    }

    /// Gives a route another prefix, which changes the view.
    pub fn change_route(&mut self) -> Result<()> {
        self.changes = self.changes.wrapping_add(1);
        let update = json!({"op": "update", "table": "Route", "where": [["_uuid", "==", self.route]],
            "row": {"ip_prefix": format!("192.168.{}.1/24", self.changes)}});
        let result = transact(&mut self.ovn_ic.southbound, Side::Southbound, &[update])?;
        ensure!(result["count"] == 1, "{result}");
        Ok(())
    }
}

fn insert(table: &str, name: &str, row: Value) -> Value {
    json!({"op": "insert", "table": table, "uuid-name": name, "row": row})
}

/// Executes operations, which must succeed. Returns the last result.
fn transact(client: &mut Client, side: Side, operations: &[Value]) -> Result<Value> {
    let mut results = client.transact(side.database(), operations)?;
    let error = results.iter().find(|result| !result["error"].is_null());
    ensure!(error.is_none(), "{error:?}");
    Ok(results.pop().unwrap_or_default())
}
