//! Ports and gateways, parsed and indexed. They change rarely, so the topology is rebuilt after each change.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use ic_addresses::PortAddresses;
use ic_rows::contents::Contents;
use ic_rows::contents::requested_ports::RequestedPort;
use ic_rows::network::Address;
use ic_rows::row::{Row, RowId};
use ic_rows::switches::ROUTER_PORT;
use ipnet::IpNet;

use crate::links::Clash;
use crate::walk::Site;

/// A zone's port on a transit switch or router.
#[derive(Debug)]
pub struct TransitPort {
    pub id: RowId,
    pub zone: RowId,
    pub name: String,
    pub switch: String,
    /// The UUID of the zone's router behind it. Empty if it names none.
    pub router: String,
    pub addresses: PortAddresses,
    /// The chassis that it is bound to.
    pub chassis: Option<String>,
    pub key: i64,
    /// Whether routes are exchanged over it. That is not so for ports of transit routers, for those of `tsp-add`, and
    /// for those that lead to a switch. These are healthy without a gateway and without a route.
    pub is_routed: bool,
    /// Whether the northbound database has a row for it.
    pub is_requested: bool,
}

impl TransitPort {
    /// Returns the address of a family that `ovn-ic` advertises as the next hop.
    pub fn first_address(&self, is_ipv6: bool) -> Option<IpAddr> {
        self.addresses.ips().find(|it| it.is_ipv6() == is_ipv6)
    }

    /// Returns its networks of one family.
    pub fn networks(&self, is_ipv6: bool) -> impl Iterator<Item = IpNet> {
        let all = self.addresses.networks.iter().map(IpNet::trunc);
        all.filter(move |network| network.addr().is_ipv6() == is_ipv6)
    }
}

/// A gateway with its tunnels.
#[derive(Debug)]
pub struct TransitGateway {
    pub zone: RowId,
    pub chassis: String,
    /// The host name, or the chassis name if it has none.
    pub host: String,
    /// Types and addresses, in order: Geneve, which OVN prefers, comes first.
    pub tunnels: Vec<(String, Address)>,
}

/// The ports of a transit switch or router.
#[derive(Debug, Default)]
pub struct SwitchPorts {
    /// The routed ports of each zone that has some.
    pub routed: BTreeMap<RowId, Vec<Arc<TransitPort>>>,
    /// The ports that the northbound database has a row for.
    pub requested: Vec<Arc<TransitPort>>,
    /// The zones with any port.
    pub zones: BTreeSet<RowId>,
    /// The ports by what only one should have.
    pub claims: BTreeMap<Clash, Vec<Arc<TransitPort>>>,
}

/// The sets of several switches that one router has ports on. It learns the routes of all of them into one table.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct JoinedSwitches {
    sets: Vec<BTreeSet<String>>,
    /// The positions of the sets that have each switch. A comparison thus reads each set only once.
    positions: BTreeMap<String, Vec<usize>>,
    /// See [`JoinedSwitches::tenant`]. It lacks the switches that are in no set.
    tenants: BTreeMap<String, String>,
}

impl JoinedSwitches {
    /// Returns `switch` and every switch that shares a router with it. The result can contain duplicates.
    pub fn with<'a>(&'a self, switch: &'a str) -> impl Iterator<Item = &'a str> {
        let positions = self.positions.get(switch).into_iter().flatten();
        let others = positions.flat_map(|it| self.sets[*it].iter().map(String::as_str));
        std::iter::once(switch).chain(others)
    }

    /// Returns the *tenant* of a switch: the first of all switches that routers connect it with, directly or not.
    pub fn tenant<'a>(&'a self, switch: &'a str) -> &'a str {
        self.tenants.get(switch).map_or(switch, String::as_str)
    }

    fn find_tenants(&mut self) {
        let mut is_read = vec![false; self.sets.len()];
        for first in self.positions.keys() {
            let mut open = vec![first];
            while let Some(switch) = open.pop() {
                if self.tenants.contains_key(switch) {
                    continue;
                }
                self.tenants.insert(switch.clone(), first.clone());
                for &position in self.positions.get(switch).into_iter().flatten() {
                    if !std::mem::replace(&mut is_read[position], true) {
                        open.extend(&self.sets[position]);
                    }
                }
            }
        }
    }
}

/// The switches on which a zone has routed ports, in order.
#[derive(Debug, Default)]
struct ZoneSwitches {
    all: Vec<String>,
    by_router: HashMap<String, Vec<String>>,
}

impl ZoneSwitches {
    /// `ports` are sorted by switch.
    fn new(ports: &[Arc<TransitPort>]) -> ZoneSwitches {
        let mut zone = ZoneSwitches::default();
        for port in ports.iter().filter(|port| port.is_routed) {
            let own = zone.by_router.entry(port.router.clone()).or_default();
            for switches in [own, &mut zone.all] {
                if switches.last() != Some(&port.switch) {
                    switches.push(port.switch.clone());
                }
            }
        }
        zone
    }
}

/// Ports and gateways.
#[derive(Debug, Default)]
pub struct Topology {
    /// The ports of each zone, by switch and name.
    ports: BTreeMap<RowId, Vec<Arc<TransitPort>>>,
    pub switches: BTreeMap<String, SwitchPorts>,
    /// The gateways by chassis name.
    pub gateways: BTreeMap<String, Arc<TransitGateway>>,
    pub joined: JoinedSwitches,
    /// The switches that each router of a zone has routed ports on.
    routers: BTreeMap<RowId, ZoneSwitches>,
    /// The switches without ports on which a zone has routes, while it has ports on others. OVN 23.03 leaves such routes
    /// behind when a zone moves, and no router learns them.
    pub abandoned: BTreeMap<RowId, BTreeSet<String>>,
    /// For a port, by its row: a port of its router on another switch whose network overlaps its own.
    rivals: BTreeMap<RowId, Arc<TransitPort>>,
}

impl Topology {
    /// Returns the routed ports of all zones on a switch.
    pub fn routed_ports<'a>(
        &'a self,
        switch: &str,
    ) -> impl Iterator<Item = &'a TransitPort> + Clone + use<'a> {
        let zones = self
            .switches
            .get(switch)
            .into_iter()
            .flat_map(|switch| switch.routed.values());
        zones.flatten().map(AsRef::as_ref)
    }

    pub fn new(contents: &Contents) -> Topology {
        let mut topology = Topology::default();
        for (zone, rows) in &contents.zones {
            for gateway in rows.gateways.iter().filter_map(|id| gateway(contents, *id)) {
                let chassis = gateway.chassis.clone();
                topology.gateways.insert(chassis, Arc::new(gateway));
            }
            let ports = rows.ports.iter().filter_map(|id| port(contents, *id));
            let mut ports: Vec<Arc<TransitPort>> = ports.map(Arc::new).collect();
            ports.sort_by(|a, b| (&a.switch, &a.name).cmp(&(&b.switch, &b.name)));
            for port in &ports {
                let switch = topology.switches.entry(port.switch.clone()).or_default();
                switch.zones.insert(*zone);
                if port.is_routed {
                    switch
                        .routed
                        .entry(*zone)
                        .or_default()
                        .push(Arc::clone(port));
                }
                if port.is_requested {
                    switch.requested.push(Arc::clone(port));
                }
                for claim in port.claims() {
                    switch
                        .claims
                        .entry(claim)
                        .or_default()
                        .push(Arc::clone(port));
                }
            }
            topology.routers.insert(*zone, ZoneSwitches::new(&ports));
            topology.ports.insert(*zone, ports);
        }
        topology.joined = topology.joined_switches();
        for &zone in contents.zones.keys() {
            topology.add_rivals(zone);
            let has_port = topology.routed(zone).next().is_some();
            for entrance in contents.entrances(zone).filter(|_| has_port) {
                if topology.zones_on(&entrance.switch).next().is_none() {
                    let switches = topology.abandoned.entry(zone).or_default();
                    switches.insert(entrance.switch.clone());
                }
            }
        }
        topology
    }

    fn add_rivals(&mut self, zone: RowId) {
        let ports = self.ports.get(&zone).into_iter().flatten();
        let ports = ports.filter(|port| port.is_routed && !port.router.is_empty());
        let networks = ports.flat_map(|port| {
            let networks = port.addresses.networks.iter();
            networks.map(move |network| (port, network.trunc()))
        });
        let mut networks: Vec<_> = networks.collect();
        // In this order, each network is directly followed by those within it.
        networks.sort_by_key(|&(port, network)| (&port.router, network));
        let mut outer: Option<(&Arc<TransitPort>, IpNet)> = None;
        for (port, network) in networks {
            match outer.filter(|(it, outer)| it.router == port.router && outer.contains(&network)) {
                Some((other, _)) if other.switch != port.switch => {
                    self.rivals.insert(port.id, Arc::clone(other));
                    self.rivals.insert(other.id, Arc::clone(port));
                }
                Some(_) => {}
                None => outer = Some((port, network)),
            }
        }
    }

    /// Returns a port of the same router on another switch, whose network overlaps that of this port.
    pub fn rival(&self, port: &TransitPort) -> Option<&Arc<TransitPort>> {
        self.rivals.get(&port.id)
    }

    /// Returns whether a zone's routes on a switch are left over, see [`Topology::abandoned`].
    pub fn is_abandoned(&self, zone: RowId, switch: &str) -> bool {
        let switches = self.abandoned.get(&zone);
        switches.is_some_and(|it| it.contains(switch))
    }

    fn joined_switches(&self) -> JoinedSwitches {
        let routers = self
            .routers
            .values()
            .flat_map(|zone| zone.by_router.values());
        let sets: BTreeSet<&Vec<String>> = routers.filter(|set| set.len() > 1).collect();
        let mut joined = JoinedSwitches::default();
        for (position, set) in sets.into_iter().enumerate() {
            let set = BTreeSet::from_iter(set.iter().cloned());
            for switch in &set {
                let positions = joined.positions.entry(switch.clone()).or_default();
                positions.push(position);
            }
            joined.sets.push(set);
        }
        joined.find_tenants();
        joined
    }

    /// Returns the switches that a router has routed ports on, in order.
    pub fn switches_of(&self, site: Site) -> &[String] {
        let switches = self
            .routers
            .get(&site.zone)
            .and_then(|zone| match site.router {
                Some(router) => zone.by_router.get(router),
                None => Some(&zone.all),
            });
        switches.map_or(&[], Vec::as_slice)
    }

    /// Returns the tenant of a router's switches. `None` for a whole zone.
    pub fn tenant_of(&self, site: Site) -> Option<&str> {
        site.router?;
        Some(self.joined.tenant(self.switches_of(site).first()?))
    }

    /// Returns all ports of a zone.
    pub fn ports(&self, zone: RowId) -> &[Arc<TransitPort>] {
        self.ports.get(&zone).map_or(&[], Vec::as_slice)
    }

    /// Returns the routed ports of a zone.
    pub fn routed(&self, zone: RowId) -> impl Iterator<Item = &Arc<TransitPort>> + Clone {
        self.ports(zone).iter().filter(|port| port.is_routed)
    }

    /// Returns the routed ports of a zone on a switch.
    pub fn routed_on(&self, zone: RowId, switch: &str) -> &[Arc<TransitPort>] {
        let ports = self
            .switches
            .get(switch)
            .and_then(|it| it.routed.get(&zone));
        ports.map_or(&[], Vec::as_slice)
    }

    /// Returns the zones with routed ports on a switch.
    pub fn zones_on(&self, switch: &str) -> impl Iterator<Item = RowId> {
        let zones = self.switches.get(switch).map(|it| it.routed.keys());
        zones.into_iter().flatten().copied()
    }

    /// Returns the number of zones with routed ports on a switch.
    pub fn zone_count(&self, switch: &str) -> usize {
        self.switches.get(switch).map_or(0, |it| it.routed.len())
    }

    /// Returns whether several zones have ports on a switch or router.
    pub fn is_shared(&self, switch: &str) -> bool {
        self.switches
            .get(switch)
            .is_some_and(|it| it.zones.len() > 1)
    }

    /// Returns whether a zone shares a switch or router with another one.
    pub fn has_neighbor(&self, zone: RowId) -> bool {
        let mut ports = self.ports(zone).iter();
        ports.any(|port| self.is_shared(&port.switch))
    }

    /// Returns whether two zones have routed ports on the same switch.
    pub fn are_neighbors(&self, a: RowId, b: RowId) -> bool {
        self.routed(a)
            .any(|port| !self.routed_on(b, &port.switch).is_empty())
    }
}

fn gateway(contents: &Contents, id: RowId) -> Option<TransitGateway> {
    let Row::Gateway {
        zone,
        chassis,
        host,
        tunnels,
    } = contents.rows.get(&id)?
    else {
        return None;
    };
    let tunnels = tunnels
        .iter()
        .filter_map(|id| match contents.rows.get(id)? {
            Row::Tunnel { kind, address, .. } => Some((kind.clone(), Address::new(address))),
            _ => None,
        });
    let mut tunnels: Vec<_> = tunnels.collect();
    tunnels.sort();
    Some(TransitGateway {
        zone: zone.unwrap_or_default(),
        chassis: chassis.clone(),
        host: if host.is_empty() { chassis } else { host }.clone(),
        tunnels,
    })
}

fn port(contents: &Contents, id: RowId) -> Option<TransitPort> {
    let Row::Port {
        zone,
        name,
        switch,
        kind,
        gateway,
        address,
        key,
        router,
    } = contents.rows.get(&id)?
    else {
        return None;
    };
    let request: Option<RequestedPort> = contents.requested_port(name);
    // The binding of a transit router's port does not repeat the chassis.
    let requested_chassis: Option<String> = request
        .filter(|it| it.router.is_some() && !it.chassis.is_empty())
        .map(|it| it.chassis.to_owned());
    let is_routed =
        kind.as_deref() != Some(ROUTER_PORT) && request.is_none() && address != "unknown";
    Some(TransitPort {
        id,
        zone: zone.unwrap_or_default(),
        name: name.clone(),
        switch: switch.clone(),
        router: router.clone(),
        addresses: PortAddresses::new(address),
        chassis: gateway.clone().or(requested_chassis),
        key: *key,
        is_routed,
        is_requested: request.is_some(),
    })
}
