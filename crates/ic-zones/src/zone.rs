//! A zone, and what its northbound database contains.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};

use ic_addresses::{Mac, parse_mac, parse_prefix};
use ic_view::view::Platform;
use ipnet::IpNet;
use ovsdb::json::{Document, Json};

use crate::southbound::Southbound;
use crate::tables::{
    NORTHBOUND, Options, atoms, boolean, integer, is_on, options, string, strings,
};
use crate::tunnel_keys::TransitCopy;

/// A zone.
#[derive(Debug, Default)]
pub struct Zone {
    /// The name in `NB_Global`.
    pub name: String,
    pub(crate) options: Options,
    pub(crate) routers: Vec<Router>,
    /// The names of the switches.
    pub(crate) switches: Vec<String>,
    /// The switches that extend to another switch, another zone or an EVPN, as places in [`Zone::switches`].
    pub(crate) linked_switches: HashSet<usize>,
    /// The copies of the transit switches and routers, sorted.
    pub(crate) transit_copies: Vec<TransitCopy>,
    /// The ports of all switches, by name.
    pub(crate) ports: BTreeMap<String, SwitchPort>,
    /// The name of a load balancer for each virtual address.
    pub(crate) balancers: BTreeMap<IpAddr, String>,
    /// The value of `sb_cfg`, if it is behind `nb_cfg`.
    pub(crate) lagging_counter: Option<i64>,
    /// Empty if the southbound database was not read.
    pub(crate) southbound: Southbound,
}

#[derive(Debug, Default)]
pub(crate) struct Router {
    pub name: String,
    pub options: Options,
    pub is_disabled: bool,
    pub has_nat: bool,
    /// Whether it has Kube-OVN's mark, or the name of its default router.
    pub is_of_kube_ovn: bool,
    pub ports: Vec<RouterPort>,
    pub routes: Vec<Route>,
    /// The matches of the policies that allow packets.
    pub allowing_policies: Vec<String>,
}

#[derive(Debug, Default)]
pub(crate) struct RouterPort {
    pub name: String,
    /// Whether `tsp-add` has attached it to a transit switch. `ovn-ic` exchanges no routes over such a port.
    pub is_from_tsp: bool,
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
    /// Empty if the next hop selects the port.
    pub output_port: String,
    pub is_discard: bool,
    /// Whether it beats a network of the router that has the same length.
    pub overrides_connected: bool,
    /// Whether the prefix is compared with the source of a packet.
    pub is_by_source: bool,
    pub is_learned: bool,
    /// Whether BFD takes it out of use while its next hop is down.
    pub has_bfd: bool,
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
    /// The number of its port groups that have ACLs, as those of network policies do.
    pub acl_groups: usize,
    /// The router's port that it is connected to.
    pub router_port: Option<String>,
    /// Whether it stands for one zone's router, unlike a link to a switch, or a router's port from `tsp-add`.
    pub is_routed: bool,
    /// Whether `ovn-ic` has created it for `tsp-add`. That is known only for a port with a type.
    pub is_from_tsp: bool,
}

impl Router {
    /// Returns the port by which a route leaves.
    pub fn exit_of(&self, route: &Route) -> Option<&RouterPort> {
        self.ports.iter().find(|port| {
            if route.output_port.is_empty() {
                route.next_hop.is_some_and(|hop| port.has_network_of(hop))
            } else {
                port.name == route.output_port
            }
        })
    }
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
            policies,
            groups,
            balancers,
        ] = NORTHBOUND.rows(reply.root())?;
        let global = global.element(0).ok_or("table NB_Global has no row")?;
        let mut zone = Zone {
            name: string(global, "name"),
            options: options(global, "options"),
            balancers: virtual_addresses(balancers),
            transit_copies: TransitCopy::read_all(switches, routers),
            lagging_counter: integer(global, "sb_cfg")
                .filter(|it| Some(*it) < integer(global, "nb_cfg")),
            ..Zone::default()
        };
        if zone.name.is_empty() {
            return Err(
                "NB_Global has no name, so this OVN installation is not a zone of any interconnection"
                    .to_owned(),
            );
        }
        let mut acl_groups: HashMap<String, usize> = HashMap::new();
        let groups = groups
            .elements()
            .filter(|it| atoms(*it, "acls").next().is_some());
        for port in groups.flat_map(|it| strings(it, "ports")) {
            *acl_groups.entry(port).or_default() += 1;
        }
        let mut ports = by_uuid(ports);
        for (switch, row) in switches.elements().enumerate() {
            zone.switches.push(string(row, "name"));
            if options(row, "other_config").contains_key("dynamic-routing-vni") {
                zone.linked_switches.insert(switch);
            }
            for row in strings(row, "ports").filter_map(|id| ports.remove(&id)) {
                if matches!(string(row, "type").as_str(), "switch" | "remote") {
                    zone.linked_switches.insert(switch);
                }
                let groups = acl_groups.remove(&string(row, "_uuid")).unwrap_or(0);
                zone.ports
                    .insert(string(row, "name"), switch_port(row, switch, groups));
            }
        }
        let mut switch_of = HashMap::new();
        for row in peers.elements() {
            if let Some(port) = zone.ports.get_mut(&string(row, "name")) {
                let mut options: Options = options(row, "options");
                let is_from_tsp = options.contains_key("interconn-tsp");
                port.is_from_tsp = is_from_tsp;
                if port.kind != "router" {
                    continue;
                }
                port.is_routed &= !is_from_tsp;
                port.router_port = options.remove("router-port");
                switch_of.extend(
                    port.router_port
                        .clone()
                        .map(|name| (name, (port.switch, is_from_tsp))),
                );
            }
        }
        // Each row is taken once, so that a reply cannot multiply itself by references.
        let (mut router_ports, mut routes) = (by_uuid(router_ports), by_uuid(routes));
        let mut policies = by_uuid(policies);
        for row in routers.elements() {
            let ports = strings(row, "ports").filter_map(|id| router_ports.remove(&id));
            let mut ports: Vec<_> = ports.map(|it| router_port(it, &switch_of)).collect();
            ports.sort_by(|a, b| a.name.cmp(&b.name));
            let routes = strings(row, "static_routes").filter_map(|id| route(routes.remove(&id)?));
            let mut routes: Vec<_> = routes.collect();
            routes.sort_by_key(|it| (it.prefix, it.next_hop));
            let policies = strings(row, "policies").filter_map(|id| policies.remove(&id));
            let allowing = policies.filter(|it| string(*it, "action") == "allow");
            zone.routers.push(Router {
                name: string(row, "name"),
                options: options(row, "options"),
                is_disabled: boolean(row, "enabled") == Some(false),
                is_of_kube_ovn: string(row, "name") == "ovn-cluster"
                    || options(row, "external_ids")
                        .get("vendor")
                        .is_some_and(|it| it == "kube-ovn"),
                has_nat: atoms(row, "nat").next().is_some(),
                ports,
                routes,
                allowing_policies: allowing.map(|it| string(it, "match")).collect(),
            });
        }
        zone.routers.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(zone)
    }

    /// Returns what manages the zone.
    pub(crate) fn platform(&self) -> Platform {
        if self.routers.iter().any(|it| it.is_of_kube_ovn) {
            Platform::KubeOvn
        } else {
            Platform::Ovn
        }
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

fn virtual_addresses(balancers: Json<'_>) -> BTreeMap<IpAddr, String> {
    let mut all = Vec::new();
    for row in balancers.elements() {
        // The name is copied for each address, so its length is limited.
        let name = format!("{:.100}", string(row, "name"));
        for key in options(row, "vips").keys() {
            let with_port = key.parse().map(|it: SocketAddr| it.ip());
            let address = with_port.or_else(|_| key.trim_matches(['[', ']']).parse());
            all.extend(address.map(|it| (it, name.clone())));
        }
    }
    // Several balancers may share an address, and the order of rows is arbitrary.
    all.sort();
    all.into_iter().collect()
}

fn switch_port(row: Json<'_>, switch: usize, acl_groups: usize) -> SwitchPort {
    let mut entries = strings(row, "dynamic_addresses").chain(strings(row, "addresses"));
    let mac = |entry: &str| entry.split_whitespace().next().and_then(parse_mac);
    let entry = entries.find(|it| mac(it).is_some()).unwrap_or_default();
    let networks = entry.split_whitespace().skip(1).filter_map(parse_prefix);
    let kind = string(row, "type");
    SwitchPort {
        // `ovn-ic` gives the copy of another zone's link to a switch the address `unknown`.
        is_routed: kind == "router"
            || (kind == "remote" && strings(row, "addresses").all(|it| it != "unknown")),
        kind,
        switch,
        mac: mac(&entry),
        addresses: networks.map(|it| it.addr()).collect(),
        is_up: boolean(row, "up") == Some(true),
        acl_groups,
        router_port: None,
        is_from_tsp: false,
    }
}

/// `switch_of` has the switch of each attached port, and whether `tsp-add` has attached it.
fn router_port(row: Json<'_>, switch_of: &HashMap<String, (usize, bool)>) -> RouterPort {
    let name = string(row, "name");
    let (switch, is_from_tsp) = switch_of.get(&name).copied().unzip();
    RouterPort {
        mac: parse_mac(&string(row, "mac")),
        networks: strings(row, "networks")
            .filter_map(|it| parse_prefix(&it))
            .collect(),
        options: options(row, "options"),
        is_disabled: boolean(row, "enabled") == Some(false),
        switch,
        is_from_tsp: is_from_tsp == Some(true),
        name,
    }
}

fn route(row: Json<'_>) -> Option<Route> {
    let next_hop = string(row, "nexthop");
    Some(Route {
        prefix: parse_prefix(&string(row, "ip_prefix"))?.trunc(),
        next_hop: next_hop.parse().ok(),
        output_port: string(row, "output_port"),
        is_discard: next_hop == "discard",
        overrides_connected: is_on(&options(row, "options"), "override-connected"),
        is_by_source: string(row, "policy") == "src-ip",
        is_learned: options(row, "external_ids").contains_key("ic-learned-route"),
        has_bfd: atoms(row, "bfd").next().is_some(),
        table: string(row, "route_table"),
    })
}
