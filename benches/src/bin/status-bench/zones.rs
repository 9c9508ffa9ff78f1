//! Clients that write what the `ovn-ic` of a zone writes.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::ovn_ic::{self, MockOvnIc, commit};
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
    let [northbound, southbound] = Side::BOTH.map(|side| server.client(side));
    ovn_ic::add_switch(&mut northbound?, &mut southbound?)
}

impl ZoneClient {
    /// Connects, and writes a zone with its gateway, port and routes.
    pub fn register(server: &MeasuredServer, number: u16) -> Result<ZoneClient> {
        let mut ovn_ic = MockOvnIc::new(
            server.client(Side::Northbound)?,
            server.client(Side::Southbound)?,
        )?;
        let route = ovn_ic.register(number, ROUTES)?;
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
        let result = commit(&mut self.ovn_ic.southbound, Side::Southbound, &[update])?;
        ensure!(result["count"] == 1, "{result}");
        Ok(())
    }
}
