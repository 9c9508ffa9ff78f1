//! Checks the links between all zones on each switch, by comparing classes of zones instead of pairs.
//!
//! If two zones disagree, the one that must change is the one that differs from the switch's own subnet, or else from
//! most other zones.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ic_rows::row::RowId;
use ic_view::name_order::OrderedName;
use ipnet::IpNet;

use crate::analysis::Analysis;
use crate::topology::TransitPort;
use crate::tunnel_classes::{self, TunnelMismatch};

/// A port that is not in the network of the others.
#[derive(Debug)]
pub struct Stray {
    pub port: Arc<TransitPort>,
    /// The network that it should be in.
    pub network: IpNet,
    /// A port of another zone that it has no link with.
    pub other: Arc<TransitPort>,
}

/// What the comparison of the zones on all switches has found.
#[derive(Debug, Default)]
pub struct Survey {
    pub strays: Vec<Stray>,
    pub mismatches: Vec<TunnelMismatch>,
    /// The networks that the ports of each switch are meant to be in, IPv4 first.
    pub networks: BTreeMap<String, Vec<IpNet>>,
    /// The switches on which each zone accepts the next hops of all others.
    pub open: BTreeSet<String>,
    /// Whether some switch has several networks on purpose, with a zone that is in more than one.
    pub is_partitioned: bool,
    /// [`Analysis::has_old_zone`] at the time of the survey. Any route can change it.
    pub had_old_zone: bool,
}

/// A zone on a switch.
struct Attachment<'a> {
    zone: RowId,
    ports: &'a [Arc<TransitPort>],
    /// The addresses that other zones send to, with their ports.
    hops: Vec<(IpAddr, &'a Arc<TransitPort>)>,
    /// Whether its routes name these. Otherwise they are the first addresses of its ports.
    has_routes: bool,
}

impl<'a> Attachment<'a> {
    fn new(analysis: &'a Analysis, switch: &str, zone: RowId) -> Attachment<'a> {
        let topology = &analysis.topology;
        let ports = topology.routed_on(zone, switch);
        let entrances = analysis.entrances_on(zone, switch);
        let hops = entrances.filter_map(|entrance| topology.next_hop(zone, entrance).ok());
        let mut hops: Vec<_> = hops.map(|(port, address)| (address, port)).collect();
        let has_routes = !hops.is_empty();
        if !has_routes {
            // Routes that were set by hand lead to the port all the same.
            let first = |port: &'a Arc<TransitPort>| Some((port.addresses.ips().next()?, port));
            hops.extend(ports.iter().filter_map(first));
        }
        Attachment {
            zone,
            ports,
            hops,
            has_routes,
        }
    }

    fn hops(&self, is_ipv6: bool) -> impl Iterator<Item = (IpAddr, &'a Arc<TransitPort>)> {
        let hops = self.hops.iter().copied();
        hops.filter(move |(address, _)| address.is_ipv6() == is_ipv6)
    }

    fn networks(&self, is_ipv6: bool) -> impl Iterator<Item = IpNet> {
        self.ports.iter().flat_map(move |it| it.networks(is_ipv6))
    }

    fn has_family(&self, is_ipv6: bool) -> bool {
        let mut addresses = self.ports.iter().flat_map(|port| port.addresses.ips());
        addresses.any(|address| address.is_ipv6() == is_ipv6)
    }

    fn accepts(&self, hop: IpAddr) -> bool {
        self.ports.iter().any(|port| port.accepts(hop))
    }

    /// Returns the first next hop of another zone that this one does not accept. The hops are of one family and sorted,
    /// so all those within a network are skipped at once.
    fn first_refused<'b>(&self, mut hops: &[Hop<'b>]) -> Option<Hop<'b>> {
        while let Some(&(address, port)) = hops.first() {
            let mut networks = self.networks(address.is_ipv6());
            let skipped = match networks.find(|network| network.contains(&address)) {
                Some(network) => hops.partition_point(|(it, _)| network.contains(it)),
                None if self.accepts(address) => return None,
                None if port.zone == self.zone => 1,
                None => return Some((address, port)),
            };
            hops = &hops[skipped..];
        }
        None
    }
}

type Hop<'a> = (IpAddr, &'a Arc<TransitPort>);

impl Survey {
    pub fn new(analysis: &Analysis) -> Survey {
        let mut survey: Survey = Survey {
            had_old_zone: analysis.has_old_zone(),
            ..Survey::default()
        };
        for (switch, ports) in &analysis.topology.switches {
            let mut zones: Vec<RowId> = ports.routed.keys().copied().collect();
            zones.sort_by_cached_key(|zone| OrderedName(analysis.zone_name(*zone)));
            let zones = zones.into_iter();
            let zones: Vec<_> = zones
                .map(|it| Attachment::new(analysis, switch, it))
                .collect();
            let declared = analysis.switches.networks(switch);
            let mut is_open = true;
            let mut networks = Vec::new();
            for is_ipv6 in [false, true] {
                let mut hops: Vec<Hop> = zones.iter().flat_map(|it| it.hops(is_ipv6)).collect();
                hops.sort_by_key(|(address, _)| *address);
                is_open &= zones.iter().all(|it| it.first_refused(&hops).is_none());
                let known = survey.strays.len();
                let network = survey.compare_networks(&zones, &declared, is_ipv6, hops.clone());
                if let Some(network) = network.filter(|_| survey.strays.len() == known) {
                    survey.find_isolated_routers(&zones, network, &hops);
                }
                networks.extend(network);
            }
            survey.compare_families(&zones, &networks);
            let ports = zones
                .iter()
                .flat_map(|zone| zone.ports)
                .chain(&ports.requested);
            let mismatches = tunnel_classes::compare(analysis, switch, ports);
            survey.mismatches.extend(mismatches);
            if is_open {
                survey.open.insert(switch.clone());
            }
            survey.networks.insert(switch.clone(), networks);
        }
        survey
    }

    /// Finds the strays of one family, and returns the network that all should be in.
    ///
    /// If a zone refuses a next hop, then either the hop lies outside that network, and its own zone is to change, or
    /// it lies within, and the refusing one is. So no pair without a link is missed.
    fn compare_networks(
        &mut self,
        zones: &[Attachment],
        declared: &[IpNet],
        is_ipv6: bool,
        mut hops: Vec<Hop>,
    ) -> Option<IpNet> {
        let mut classes: BTreeMap<IpNet, BTreeSet<usize>> = BTreeMap::new();
        for (place, zone) in zones.iter().enumerate() {
            for network in zone.networks(is_ipv6) {
                classes.entry(network).or_default().insert(place);
            }
        }
        let best = classes.iter().max_by_key(|(network, places)| {
            let first = Reverse(places.first().copied());
            (declared.contains(network), places.len(), first)
        });
        let (&network, members) = best?;
        // A hub can have a network of its own with each spoke.
        let side_networks = classes.iter().filter(|(other, places)| {
            **other != network && places.len() > 1 && !places.is_disjoint(members)
        });
        let side_networks: BTreeSet<IpNet> = side_networks.map(|(other, _)| *other).collect();
        self.is_partitioned |= !side_networks.is_empty();
        hops.retain(|(address, _)| network.contains(address));
        // A zone without subnets of this family has no use for its address.
        let uses_family = |zone: &&Attachment| zone.hops(is_ipv6).next().is_some();
        for zone in zones.iter().filter(uses_family) {
            let is_aside = |address: &IpAddr| {
                let mut own = zone.networks(is_ipv6);
                own.any(|it| it.contains(address) && side_networks.contains(&it))
            };
            let mut outside = zone
                .hops(is_ipv6)
                .filter(|(address, _)| !network.contains(address) && !is_aside(address));
            let refused = outside.find_map(|(address, port)| {
                let others = members.iter().map(|place| &zones[*place]).chain(zones);
                let mut others = others.filter(uses_family).filter(|it| it.zone != zone.zone);
                Some((port, others.find(|it| !it.accepts(address))?.ports.first()?))
            });
            let refusing = || {
                let (_, port) = zone.hops(is_ipv6).find(|(address, _)| !is_aside(address))?;
                Some((port, zone.first_refused(&hops)?.1))
            };
            if let Some((port, other)) = refused.or_else(refusing) {
                self.add_stray(port, network, other);
            }
        }
        Some(network)
    }

    /// Finds the routers that accept no next hop of another zone, although their own are accepted. A second address
    /// of a port causes that, as `ovn-ic` only advertises the first.
    fn find_isolated_routers(&mut self, zones: &[Attachment], network: IpNet, hops: &[Hop]) {
        // Routes that were set by hand may lead to any address of a port.
        if !zones.iter().all(|zone| zone.has_routes) {
            return;
        }
        let is_ipv6 = network.addr().is_ipv6();
        // A router that advertises nothing has no next hop, and is a neighbor all the same.
        let ports = zones.iter().flat_map(|zone| zone.ports);
        let first = ports.filter_map(|port| Some((port.first_address(is_ipv6)?, port)));
        let mut neighbors: Vec<Hop> = hops.iter().copied().chain(first).collect();
        neighbors.sort_by_key(|(address, _)| *address);
        for zone in zones {
            let is_foreign = |hop: &&Hop| hop.1.zone != zone.zone;
            let Some(&(foreign, other)) = hops.iter().find(is_foreign) else {
                continue;
            };
            let has_foreign_hop = |own: IpNet| {
                let first = neighbors.partition_point(|(address, _)| *address < own.network());
                let mut within = neighbors[first..]
                    .iter()
                    .take_while(|it| own.contains(&it.0));
                within.any(|hop| is_foreign(&hop))
            };
            let linked = zone.ports.iter().filter(|port| {
                port.accepts(foreign) || port.networks(is_ipv6).any(has_foreign_hop)
            });
            let linked: BTreeSet<&String> = linked.map(|port| &port.router).collect();
            let mut own = zone.hops(is_ipv6);
            if let Some((_, port)) = own.find(|(_, port)| !linked.contains(&port.router)) {
                // The network with the most ports may be one that no zone advertises an address of.
                let mut networks = [network].into_iter().chain(other.networks(is_ipv6));
                let network = networks.find(|it| it.contains(&foreign)).unwrap_or(network);
                self.add_stray(port, network, other);
            }
        }
    }

    /// Finds the zones that lack the family of most others, if another zone uses that family alone.
    fn compare_families(&mut self, zones: &[Attachment], networks: &[IpNet]) {
        let users = |network: &&IpNet| {
            let is_ipv6 = network.addr().is_ipv6();
            let users = zones.iter().filter(|zone| zone.has_family(is_ipv6));
            (users.count(), !is_ipv6)
        };
        let Some(&network) = networks.iter().max_by_key(users) else {
            return;
        };
        let is_ipv6 = network.addr().is_ipv6();
        let users = || zones.iter().filter(|it| it.hops(is_ipv6).next().is_some());
        let any_user = users().next();
        let sole_user = users().find(|it| it.hops(!is_ipv6).next().is_none());
        for zone in zones.iter().filter(|zone| !zone.has_family(is_ipv6)) {
            let other = if zone.has_family(!is_ipv6) {
                sole_user
            } else {
                any_user
            };
            if let (Some(port), Some(other)) =
                (zone.ports.first(), other.and_then(|it| it.ports.first()))
            {
                self.add_stray(port, network, other);
            }
        }
    }

    fn add_stray(&mut self, port: &Arc<TransitPort>, network: IpNet, other: &Arc<TransitPort>) {
        self.strays.push(Stray {
            port: Arc::clone(port),
            network,
            other: Arc::clone(other),
        });
    }
}
