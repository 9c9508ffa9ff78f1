//! The interconnection as described by the rows of both databases: availability zones with their gateways, ports and
//! routes. `fetch` reads the rows; the other modules do no I/O.

mod anomalies;
mod build;
pub mod fetch;
mod order;
pub mod screen;
mod tables;
#[cfg(test)]
mod tests;

use serde::Serialize;

/// The interconnection.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Interconnection {
    /// The source of the northbound rows.
    pub northbound: Source,
    /// The source of the southbound rows.
    pub southbound: Source,
    /// The transit switches and routers, sorted by name.
    pub switches: Vec<Switch>,
    /// The availability zones, sorted by name.
    pub zones: Vec<Zone>,
    /// Inconsistencies between the rows, and databases that could not be read.
    #[serde(rename = "troubles")]
    pub issues: Vec<String>,
}

/// The server that a database's rows were read from, or why they could not be read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Source {
    /// The server's address. `None` if the rows could not be read.
    pub remote: Option<String>,
    /// The error. `None` if the rows were read.
    pub error: Option<String>,
}

/// A transit switch or transit router.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Switch {
    /// The switch's name.
    pub name: String,
    /// `switch` or `router`.
    pub kind: &'static str,
    /// Whether the northbound database contains the switch. `None` if that database could not be read.
    pub wanted: Option<bool>,
    /// The tunnel keys. There should be one as soon as an `ovn-ic` has processed the switch.
    pub tunnel_keys: Vec<i64>,
    /// The number of the zones' ports on the switch.
    pub ports: usize,
    /// The number of routes that zones announce over the switch.
    pub routes: usize,
}

/// An availability zone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Zone {
    /// The zone's name.
    pub name: String,
    /// The gateways, sorted by name.
    pub gateways: Vec<Gateway>,
    /// The ports on transit switches, sorted by switch and name.
    pub ports: Vec<Port>,
    /// The announced routes, sorted by switch, route table and prefix.
    pub routes: Vec<Route>,
}

/// A gateway chassis of a zone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Gateway {
    /// The name of the chassis.
    pub name: String,
    /// The host name.
    pub hostname: String,
    /// The tunnel endpoints that other zones send to.
    pub tunnels: Vec<Tunnel>,
}

/// A tunnel endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Tunnel {
    /// `geneve` or `vxlan`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The IP address.
    pub ip: String,
}

/// A zone's port on a transit switch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Port {
    /// The port's name.
    pub name: String,
    /// The name of the port's transit switch or router.
    pub switch: String,
    /// The port's type. `None` in schemas without types.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// The gateway that the port is bound to. `None` if it is not bound.
    pub gateway: Option<String>,
    /// The chassis that the northbound database requests. `None` if it requests none, or in schemas without this
    /// column.
    pub chassis: Option<String>,
    /// The tunnel key. `None` if the port has none yet.
    pub tunnel_key: Option<i64>,
    /// The MAC and IP addresses.
    pub address: String,
}

/// A route that a zone announces.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Route {
    /// The name of the transit switch.
    pub switch: String,
    /// The destination prefix.
    pub prefix: String,
    /// The address of the next hop.
    pub next_hop: String,
    /// The route's origin in the zone, such as `connected` or `static`.
    pub origin: String,
    /// The route table. Empty for the main table.
    pub route_table: String,
}
