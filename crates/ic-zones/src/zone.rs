//! What a zone's own databases contain.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;

use ipnet::IpNet;
use ovsdb::json::{Document, Json};

use crate::interconnection::{Mac, parse_mac, parse_network};
use crate::tables::{
    NORTHBOUND, Options, SOUTHBOUND, atoms, boolean, is_on, options, string, strings,
};

/// A zone.
#[derive(Debug, Default)]
pub struct Zone {
    /// The name in `NB_Global`.
    pub name: String,
    pub(crate) options: Options,
    pub(crate) routers: Vec<Router>,
    /// The names of the switches.
    pub(crate) switches: Vec<String>,
    /// The ports of all switches, by name.
    pub(crate) ports: BTreeMap<String, SwitchPort>,
    /// Empty if the southbound database was not read.
    pub(crate) chassis: Vec<Chassis>,
}

#[derive(Debug, Default)]
pub(crate) struct Router {
    pub name: String,
    pub options: Options,
    pub is_disabled: bool,
    pub has_nat: bool,
    pub ports: Vec<RouterPort>,
    pub routes: Vec<Route>,
}

#[derive(Debug, Default)]
pub(crate) struct RouterPort {
    pub name: String,
    pub mac: Option<Mac>,
    pub networks: Vec<IpNet>,
    pub options: Options,
    pub is_disabled: bool,
    /// The switch that it is connected to, as a place in [`Zone::switches`].
    pub switch: Option<usize>,
}

/// A static route, set by hand or learned.
#[derive(Debug)]
pub(crate) struct Route {
    pub prefix: IpNet,
    /// `None` for a route that discards packets, or that has only an output port.
    pub next_hop: Option<IpAddr>,
    pub is_discard: bool,
    /// Whether the prefix is compared with the source of a packet.
    pub is_by_source: bool,
    pub is_learned: bool,
    /// Empty for the main route table.
    pub table: String,
}

#[derive(Debug, Default)]
pub(crate) struct SwitchPort {
    /// The column `type`. Empty for the port of a pod or a virtual machine.
    pub kind: String,
    /// Its place in [`Zone::switches`].
    pub switch: usize,
    pub mac: Option<Mac>,
    pub addresses: Vec<IpAddr>,
    pub is_up: bool,
    /// The router's port that it is connected to.
    pub router_port: Option<String>,
}

#[derive(Debug)]
pub(crate) struct Chassis {
    pub name: String,
    pub host: String,
    /// Whether `ovn-ic` has made it for a gateway of another zone.
    pub is_remote: bool,
    /// The type and the address of each tunnel.
    pub tunnels: Vec<(String, IpAddr)>,
}

impl RouterPort {
    /// Returns the route table of the packets that enter by this port.
    pub fn table(&self) -> &str {
        self.options.get("route_table").map_or("", String::as_str)
    }

    pub fn has_network_of(&self, address: IpAddr) -> bool {
        self.networks.iter().any(|it| it.contains(&address))
    }
}

impl Zone {
    /// Reads the reply to the request of [`NORTHBOUND`].
    ///
    /// # Errors
    /// Why it is not the reply of a zone's northbound database.
    pub fn from_northbound(reply: &[u8]) -> Result<Zone, String> {
        let reply = Document::parse(reply).map_err(|error| error.to_string())?;
        let [
            global,
            routers,
            router_ports,
            routes,
            switches,
            ports,
            peers,
        ] = NORTHBOUND.rows(reply.root())?;
        let global = global.element(0).ok_or("table NB_Global has no row")?;
        let mut zone = Zone {
            name: string(global, "name"),
            options: options(global, "options"),
            ..Zone::default()
        };
        if zone.name.is_empty() {
            return Err(
                "NB_Global has no name, so this OVN is not a zone of any interconnection"
                    .to_owned(),
            );
        }
        let mut ports = by_uuid(ports);
        for (switch, row) in switches.elements().enumerate() {
            zone.switches.push(string(row, "name"));
            for row in strings(row, "ports").filter_map(|id| ports.remove(&id)) {
                zone.ports
                    .insert(string(row, "name"), switch_port(row, switch));
            }
        }
        let mut switch_of = HashMap::new();
        for row in peers.elements() {
            if let Some(port) = zone.ports.get_mut(&string(row, "name")) {
                port.router_port = options(row, "options").remove("router-port");
                switch_of.extend(port.router_port.clone().map(|name| (name, port.switch)));
            }
        }
        // Each row is taken once, so that a reply cannot multiply itself by references.
        let (mut router_ports, mut routes) = (by_uuid(router_ports), by_uuid(routes));
        for row in routers.elements() {
            let ports = strings(row, "ports").filter_map(|id| router_ports.remove(&id));
            let mut ports: Vec<_> = ports.map(|it| router_port(it, &switch_of)).collect();
            ports.sort_by(|a, b| a.name.cmp(&b.name));
            let routes = strings(row, "static_routes").filter_map(|id| route(routes.remove(&id)?));
            let mut routes: Vec<_> = routes.collect();
            routes.sort_by_key(|it| (it.prefix, it.next_hop));
            zone.routers.push(Router {
                name: string(row, "name"),
                options: options(row, "options"),
                is_disabled: boolean(row, "enabled") == Some(false),
                has_nat: atoms(row, "nat").next().is_some(),
                ports,
                routes,
            });
        }
        zone.routers.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(zone)
    }

    /// Adds the reply to the request of [`SOUTHBOUND`].
    ///
    /// # Errors
    /// Why it is not the reply of a zone's southbound database.
    pub fn add_southbound(&mut self, reply: &[u8]) -> Result<(), String> {
        let reply = Document::parse(reply).map_err(|error| error.to_string())?;
        let [chassis, encaps] = SOUTHBOUND.rows(reply.root())?;
        let mut tunnels: HashMap<String, Vec<_>> = HashMap::new();
        for row in encaps.elements() {
            let tunnel = string(row, "ip")
                .parse()
                .map(|ip| (string(row, "type"), ip));
            tunnels
                .entry(string(row, "chassis_name"))
                .or_default()
                .extend(tunnel);
        }
        self.chassis.extend(chassis.elements().map(|row| Chassis {
            name: string(row, "name"),
            host: string(row, "hostname"),
            is_remote: is_on(&options(row, "other_config"), "is-remote"),
            tunnels: tunnels.remove(&string(row, "name")).unwrap_or_default(),
        }));
        Ok(())
    }

    /// Returns the router, and its port, that a switch's port is connected to.
    pub(crate) fn router_behind(&self, switch_port: &str) -> Option<(&Router, &RouterPort)> {
        let name = self.ports.get(switch_port)?.router_port.as_ref()?;
        self.router_ports().find(|(_, port)| port.name == *name)
    }

    pub(crate) fn router_ports(&self) -> impl Iterator<Item = (&Router, &RouterPort)> {
        let routers = self.routers.iter();
        routers.flat_map(|router| router.ports.iter().map(move |port| (router, port)))
    }

    /// Returns the ports of pods on the switch of a router's port, each with an address within `network`.
    pub(crate) fn pods<'a>(
        &'a self,
        gateway: &'a RouterPort,
        network: IpNet,
    ) -> impl Iterator<Item = (&'a str, &'a SwitchPort, IpAddr)> {
        let ports = self.ports.iter().filter(|(name, port)| {
            // A line break in a name could pass for a line of `ovn-trace`.
            Some(port.switch) == gateway.switch
                && port.kind.is_empty()
                && !name.contains(char::is_control)
        });
        ports.filter_map(move |(name, port)| {
            let address = port.addresses.iter().find(|it| network.contains(*it))?;
            Some((name.as_str(), port, *address))
        })
    }
}

fn by_uuid(rows: Json<'_>) -> HashMap<String, Json<'_>> {
    rows.elements()
        .map(|row| (string(row, "_uuid"), row))
        .collect()
}

fn switch_port(row: Json<'_>, switch: usize) -> SwitchPort {
    let mut entries = strings(row, "dynamic_addresses").chain(strings(row, "addresses"));
    let mac = |entry: &str| entry.split_whitespace().next().and_then(parse_mac);
    let entry = entries.find(|it| mac(it).is_some()).unwrap_or_default();
    let networks = entry.split_whitespace().skip(1).filter_map(parse_network);
    SwitchPort {
        kind: string(row, "type"),
        switch,
        mac: mac(&entry),
        addresses: networks.map(|it| it.addr()).collect(),
        is_up: boolean(row, "up") == Some(true),
        router_port: None,
    }
}

fn router_port(row: Json<'_>, switch_of: &HashMap<String, usize>) -> RouterPort {
    let name = string(row, "name");
    RouterPort {
        mac: parse_mac(&string(row, "mac")),
        networks: strings(row, "networks")
            .filter_map(|it| parse_network(&it))
            .collect(),
        options: options(row, "options"),
        is_disabled: boolean(row, "enabled") == Some(false),
        switch: switch_of.get(&name).copied(),
        name,
    }
}

fn route(row: Json<'_>) -> Option<Route> {
    let next_hop = string(row, "nexthop");
    Some(Route {
        prefix: parse_network(&string(row, "ip_prefix"))?.trunc(),
        next_hop: next_hop.parse().ok(),
        is_discard: next_hop == "discard",
        is_by_source: string(row, "policy") == "src-ip",
        is_learned: options(row, "external_ids").contains_key("ic-learned-route"),
        table: string(row, "route_table"),
    })
}
