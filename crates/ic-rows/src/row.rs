//! The rows of both databases, reduced to the columns that matter for diagnostics.

use ic_view::view::Platform;

/// A row's UUID.
pub type RowId = u128;

/// A row of one of the databases, with the columns that matter here. Columns that a schema lacks have their default.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Row {
    /// `Transit_Switch` or `Transit_Router` of the northbound database.
    Switch {
        name: String,
        is_router: bool,
        /// `external_ids:subnet` or `other_config:subnet`, as it stands there, or the subnets that Incus has drawn.
        subnets: String,
        /// What has marked it as its own.
        platform: Platform,
        /// Whether its `external_ids` ask the server not to remove it.
        is_protected: bool,
    },
    /// `Transit_Switch_Port` or `Transit_Router_Port` of the northbound database.
    PortRequest {
        name: String,
        /// The chassis that the port is to be bound to. Empty if it names none.
        chassis: String,
        /// The networks of a router's port, separated by spaces.
        networks: String,
        /// The transit router that the port names. `None` for the port of a switch.
        router: Option<RowId>,
    },
    /// `IC_NB_Global`: whether `options:vxlan_mode` is on.
    VxlanMode(bool),
    /// `IC_SB_Global`: the keys of accepted findings, each with its stored value.
    Acceptances(Vec<(String, String)>),
    /// `Availability_Zone`.
    Zone { name: String },
    /// `Gateway`.
    Gateway {
        zone: Option<RowId>,
        /// The chassis name.
        chassis: String,
        host: String,
        tunnels: Vec<RowId>,
    },
    /// `Encap`.
    Tunnel {
        /// `geneve`, `vxlan` or `stt`.
        kind: String,
        address: String,
        /// `options:dst_port`, or `None` for the default port of the type.
        udp_port: Option<u16>,
    },
    /// `Datapath_Binding`.
    Datapath {
        /// The transit switch's name.
        switch: String,
        key: i64,
        /// Whether it belongs to a router.
        is_router: bool,
        /// The northbound row that it belongs to. `None` if it names none.
        owner: Option<RowId>,
    },
    /// `Port_Binding`.
    Port {
        zone: Option<RowId>,
        name: String,
        /// The transit switch's name.
        switch: String,
        /// The column `type`. `None` if it is empty.
        kind: Option<String>,
        /// The chassis name of the gateway that it is bound to.
        gateway: Option<String>,
        /// MAC and IP addresses, as they stand there.
        address: String,
        key: i64,
        /// `external_ids:router-id`: the zone's router behind it. Empty if it names none.
        router: String,
    },
    /// `Route`.
    Route {
        zone: Option<RowId>,
        /// The transit switch's name.
        switch: String,
        /// The route table. Empty for the main one.
        table: String,
        /// The unparsed `ip_prefix`.
        prefix: String,
        next_hop: String,
        /// Where the zone has it from, such as `connected` or `static`.
        origin: String,
        /// Whether it has `external_ids:lr-id`, which OVN 23.03 does not write yet. `None` if no `ovn-ic` has written it.
        names_router: Option<bool>,
        marks: RouteMarks,
    },
    /// `Service_Monitor`. It has no owner, as several zones write it.
    HealthCheck {
        /// The name of the zone that has created the row.
        source: String,
        /// The name of the zone with the backend.
        target: String,
        /// The backend's IP address.
        backend: String,
        port: i64,
    },
    /// `Address_Set`.
    AddressSet {
        zone: Option<RowId>,
        name: String,
        /// A hash of the addresses, of which there may be very many.
        digest: u32,
    },
    /// A [`Row::Route`] or [`Row::Port`] that has the guard's mark.
    Withheld(Box<Row>),
}

/// What `external_ids` and `options` of a route say about it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RouteMarks {
    /// The `ic-route-tag` of the router port that advertises it. Empty if it has none.
    pub tag: String,
    /// Whether the router has learned it by a routing protocol. Such a route stems from no northbound row, so its
    /// `nb-id` is the router's. Its origin is `connected` in OVN 26.03, and in a route table.
    pub is_from_protocol: bool,
    /// Whether it has `override-connected`.
    pub overrides_connected: bool,
}

impl Row {
    /// Returns the row as its zone has written it, whether or not the guard withholds it.
    pub fn as_written(&self) -> &Row {
        match self {
            Row::Withheld(row) => row,
            row => row,
        }
    }

    /// Returns the zone of a gateway, port, route or address set.
    pub fn zone(&self) -> Option<RowId> {
        match self {
            Row::Gateway { zone, .. }
            | Row::Port { zone, .. }
            | Row::Route { zone, .. }
            | Row::AddressSet { zone, .. } => *zone,
            Row::Withheld(route) => route.zone(),
            _ => None,
        }
    }
}

/// A changed row. `None` if it was deleted.
pub type RowChange = (RowId, Option<Row>);
