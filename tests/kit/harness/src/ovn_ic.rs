//! A mock client that the server recognizes as a zone's `ovn-ic`.

use anyhow::Result;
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
