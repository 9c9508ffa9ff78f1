//! A snapshot of all rows, grouped by zone, with their values as they were written.
//!
//! Commands use it: it is the field `interconnection` of `status --format json`, and the input of `ping` and `--zone`.
//! [`crate::contents::Contents`] cannot serve these, because it normalizes routes and drops withheld ones.

mod build;

use serde::Serialize;

use crate::routes::Origin;
use crate::row::RowChange;

/// The rows of one database, and the address of the server that they were read from.
#[derive(Debug, Clone)]
pub struct DatabaseRows {
    pub remote: String,
    pub rows: Vec<RowChange>,
}

/// The rows of one database, or why they could not be read.
pub type RowsResult = Result<DatabaseRows, String>;

/// The rows of both databases. All lists are sorted.
#[derive(Debug, Default, Serialize)]
pub struct Listing {
    pub northbound: Source,
    pub southbound: Source,
    pub switches: Vec<ListedSwitch>,
    pub zones: Vec<ListedZone>,
    /// The databases that could not be read, and the issues of the rows. An issue is listed at once; the view has it
    /// as a finding only after it has lasted.
    pub troubles: Vec<String>,
    /// The keys of accepted findings, each with its stored value.
    #[serde(skip)]
    pub acceptances: Vec<(String, String)>,
}

/// The server that a database was read from, or why there is none.
#[derive(Debug, Default, Serialize)]
pub struct Source {
    pub remote: Option<String>,
    pub error: Option<String>,
}

/// A transit switch or router that any row names.
#[derive(Debug, Serialize)]
pub struct ListedSwitch {
    pub name: String,
    /// `switch` or `router`.
    pub kind: &'static str,
    /// Whether the northbound database has it. `None` if that database could not be read.
    pub wanted: Option<bool>,
    pub tunnel_keys: Vec<i64>,
    pub ports: usize,
    pub routes: usize,
}

#[derive(Debug, Default, Serialize)]
pub struct ListedZone {
    pub name: String,
    pub gateways: Vec<ListedGateway>,
    pub ports: Vec<ListedPort>,
    pub routes: Vec<ListedRoute>,
}

#[derive(Debug, Serialize)]
pub struct ListedGateway {
    /// The chassis name.
    pub name: String,
    pub hostname: String,
    pub tunnels: Vec<ListedTunnel>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct ListedTunnel {
    #[serde(rename = "type")]
    pub kind: String,
    pub ip: String,
    /// `None` for the default port of the type.
    #[serde(skip)]
    pub udp_port: Option<u16>,
}

#[derive(Debug, Serialize)]
pub struct ListedPort {
    pub name: String,
    pub switch: String,
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// The gateway that the port is bound to.
    pub gateway: Option<String>,
    /// The chassis that the northbound database requests.
    pub chassis: Option<String>,
    pub tunnel_key: i64,
    pub address: String,
    /// Whether a zone's router is attached to a transit switch here, rather than a VM or another switch.
    #[serde(skip)]
    pub is_router: bool,
}

#[derive(Debug, Serialize)]
pub struct ListedRoute {
    pub switch: String,
    pub prefix: String,
    pub next_hop: String,
    pub origin: String,
    /// What that origin means, given the route's other columns.
    #[serde(skip)]
    pub kind: Origin,
    pub route_table: String,
    /// Its `ic-route-tag`. Empty if it has none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub tag: String,
    /// Whether the guard hides it from the other zones.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub withheld: bool,
}

impl Listing {
    /// Leaves out the other switches, their ports and routes, and the zones that have nothing else.
    pub fn select_switch(&mut self, name: &str) {
        self.switches.retain(|switch| switch.name == name);
        self.zones.retain_mut(|zone| {
            zone.ports.retain(|port| port.switch == name);
            zone.routes.retain(|route| route.switch == name);
            !zone.ports.is_empty() || !zone.routes.is_empty()
        });
    }

    /// Returns a line for each database that could not be read.
    pub fn read_errors(&self) -> impl Iterator<Item = String> {
        let sources = [
            (&self.southbound, "availability zones"),
            (&self.northbound, "configured transit switches"),
        ];
        sources.into_iter().filter_map(|(source, what)| {
            let error = source.error.as_ref()?;
            Some(format!("{what} unknown: {error}"))
        })
    }
}
