//! The links between all zones of each switch, by classes and not by pairs.
//!
//! If two zones disagree, one of them is the one to change. That is the one that differs from the switch's own subnet,
//! or else from most others.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;

use super::links::{TunnelKind, common_tunnel};
use super::topology::{Topology, TransitGateway, TransitPort};
use crate::contents::Contents;
use crate::contents::name_order::OrderedName;
use crate::input::RowId;

/// A port that is not in the network of the others.
#[derive(Debug)]
pub struct Stray {
    pub port: Arc<TransitPort>,
    /// The network that it should be in.
    pub network: IpNet,
    /// A port of another zone that it has no link with.
    pub other: Arc<TransitPort>,
}

/// A gateway without a tunnel to that of another zone.
#[derive(Debug)]
pub struct TunnelMismatch {
    pub gateway: Arc<TransitGateway>,
    pub other: Arc<TransitGateway>,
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
}

/// A zone on a switch.
struct Attachment<'a> {
    zone: RowId,
    ports: &'a [Arc<TransitPort>],
    /// The addresses that other zones send to, with their ports.
    hops: Vec<(IpAddr, &'a Arc<TransitPort>)>,
}

impl<'a> Attachment<'a> {
    fn new(contents: &'a Contents, switch: &str, zone: RowId) -> Attachment<'a> {
        let topology = &contents.topology;
        let ports = topology.routed_on(zone, switch);
        let entrances = contents.entrances(zone).filter(|it| it.switch == switch);
        let hops = entrances.filter_map(|entrance| topology.next_hop(zone, entrance).ok());
        let mut hops: Vec<_> = hops.map(|(port, address)| (address, port)).collect();
        if hops.is_empty() {
            // Routes that were set by hand lead to the port all the same.
            let first = |port: &'a Arc<TransitPort>| Some((port.addresses.ips().next()?, port));
            hops.extend(ports.iter().filter_map(first));
        }
        Attachment { zone, ports, hops }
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
    pub fn new(contents: &Contents) -> Survey {
        let mut survey = Survey::default();
        for (switch, ports) in &contents.topology.switches {
            let mut zones: Vec<RowId> = ports.routed.keys().copied().collect();
            zones.sort_by_cached_key(|zone| OrderedName(contents.zone_name(*zone)));
            let zones = zones.into_iter();
            let zones: Vec<_> = zones
                .map(|it| Attachment::new(contents, switch, it))
                .collect();
            let declared = contents.switches.networks(switch);
            let mut is_open = true;
            let mut networks = Vec::new();
            for is_ipv6 in [false, true] {
                let mut hops: Vec<Hop> = zones.iter().flat_map(|it| it.hops(is_ipv6)).collect();
                hops.sort_by_key(|(address, _)| *address);
                is_open &= zones.iter().all(|it| it.first_refused(&hops).is_none());
                networks.extend(survey.compare_networks(&zones, &declared, is_ipv6, hops));
            }
            survey.compare_families(&zones, &networks);
            survey.compare_tunnels(&contents.topology, &zones);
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

    /// Finds the gateways in use that have no tunnel in common with those of a larger class.
    fn compare_tunnels(&mut self, topology: &Topology, zones: &[Attachment]) {
        let mut classes: BTreeMap<BTreeSet<TunnelKind>, Vec<(usize, &Arc<TransitGateway>)>> =
            BTreeMap::new();
        let ports = zones.iter().flat_map(|zone| zone.ports);
        for (place, gateway) in ports.filter_map(|it| topology.gateway(it).ok()).enumerate() {
            let kinds = gateway.tunnel_kinds().map(|(kind, _)| kind).collect();
            classes.entry(kinds).or_default().push((place, gateway));
        }
        let mut classes: Vec<_> = classes.into_iter().collect();
        // Geneve is what OVN recommends, and the only type that all its features work with.
        classes.sort_by_key(|(kinds, gateways)| {
            let is_local = kinds.iter().all(|(_, family)| *family == "loopback");
            let has_geneve = kinds.iter().any(|(kind, _)| *kind == "geneve");
            let first = gateways.first().map(|(place, _)| *place);
            (is_local, Reverse((gateways.len(), has_geneve)), first)
        });
        for (rank, (_, gateways)) in classes.iter().enumerate() {
            for &(_, gateway) in gateways {
                let mut others = classes[..rank].iter().filter_map(|(_, others)| {
                    others
                        .iter()
                        .map(|(_, it)| *it)
                        .find(|it| it.zone != gateway.zone)
                });
                if let Some(other) = others.find(|it| common_tunnel(gateway, it).is_none()) {
                    let (gateway, other) = (Arc::clone(gateway), Arc::clone(other));
                    self.mismatches.push(TunnelMismatch { gateway, other });
                }
            }
        }
    }
}
