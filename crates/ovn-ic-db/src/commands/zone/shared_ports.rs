//! Finds the ports that must outlive the zone that their bindings name.
//!
//! A port from `tsp-add` or `trp-add` without a chassis exists in all zones. Its binding has to name some zone, and
//! names the one that happened to create it. If it were deleted, the other zones would delete the port and create it
//! again, without the port groups and other settings that they have given it. So the binding passes to another zone.

use std::collections::BTreeSet;

use anyhow::Context;
use ic_client::LeaderRequirement;
use ic_client::view_query::ViewQuery;
use ic_schemas::IcDatabase;
use ic_view::view::{Connection, View, Zone};
use serde_json::{Value, json};

/// The northbound tables of ports. Older schemas lack one or both.
const REQUESTS: [&str; 2] = ["Transit_Switch_Port", "Transit_Router_Port"];

/// The shared ports of a zone, and the zone that gets them.
#[derive(Debug, Default)]
pub struct SharedPorts {
    pub names: BTreeSet<String>,
    /// The UUID of the other zone's row.
    heir: String,
}

impl SharedPorts {
    /// Finds the shared ports of a zone. The last zone has none.
    pub async fn find(query: &ViewQuery, view: &View, zone: &Zone) -> anyhow::Result<SharedPorts> {
        // A connected zone is preferred, as only the named zone deletes the binding when the port is deleted.
        let others = view.zones.iter().filter(|other| other.id != zone.id);
        let heir = others.min_by_key(|it| !matches!(it.connection, Connection::Connected { .. }));
        let unbound = zone.ports.iter().filter(|port| port.gateway.is_none());
        let unbound: BTreeSet<&str> = unbound.map(|port| port.name.as_str()).collect();
        let Some(heir) = heir.filter(|_| !unbound.is_empty()) else {
            return Ok(SharedPorts::default());
        };
        let names: Vec<String> = without_chassis(query)
            .await
            .context("cannot read from the northbound database which ports all zones share")?;
        Ok(SharedPorts {
            names: names
                .into_iter()
                .filter(|it| unbound.contains(it.as_str()))
                .collect(),
            heir: heir.id.clone(),
        })
    }

    /// Returns the operations that give the bindings to the other zone.
    pub fn transfers(&self) -> Vec<Value> {
        let transfer = |name: &String| {
            json!({
                "op": "update", "table": "Port_Binding", "where": [["logical_port", "==", name]],
                "row": {"availability_zone": ["uuid", self.heir]}
            })
        };
        self.names.iter().map(transfer).collect()
    }
}

/// Returns the names of the northbound database's ports that have no chassis.
async fn without_chassis(query: &ViewQuery) -> anyhow::Result<Vec<String>> {
    let mut server = query
        .connect(IcDatabase::Northbound, LeaderRequirement::Any)
        .await?;
    let selects: Vec<Value> = REQUESTS
        .into_iter()
        .filter(|table| server.schema.find(table).is_some())
        .map(|table| json!({"op": "select", "table": table, "where": [["chassis", "==", ""]], "columns": ["name"]}))
        .collect();
    let mut names = Vec::new();
    for result in server.transact(selects, query.limit).await? {
        let rows = result["rows"]
            .as_array()
            .context("the server sent no rows")?;
        names.extend(
            rows.iter()
                .filter_map(|row| row["name"].as_str())
                .map(str::to_owned),
        );
    }
    Ok(names)
}
