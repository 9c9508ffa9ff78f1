//! Chooses the pairs of subnets between which echoes are traced.

use std::collections::{HashMap, HashSet};

use ic_addresses::parse_prefix;
use ipnet::IpNet;

use crate::Evidence;
use crate::fault::Fault;
use crate::interconnection::TransitPort;
use crate::zone::{Route, Router, RouterPort, Zone};

/// Maximum number of pairs of subnets that are tried between two routers.
pub const MAX_SUBNETS: usize = 32;

/// A router with its subnets, or a whole zone that was not read.
#[derive(Debug, Clone)]
pub struct Site<'a> {
    pub zone: &'a str,
    pub router: Option<&'a Router>,
    pub ports: Vec<&'a TransitPort>,
    pub subnets: Vec<Subnet<'a>>,
    /// Whether the router shares a network with another router of its zone.
    is_linked: bool,
}

#[derive(Debug, Clone, Copy)]
pub struct Subnet<'a> {
    pub zone: &'a str,
    pub prefix: IpNet,
    /// The part of it that the user has asked for. `None` if the subnet stands for its zone.
    pub asked: Option<IpNet>,
    /// `None` if the zone was not read.
    pub gateway: Option<(&'a Router, &'a RouterPort)>,
    /// The number of pods on its switch.
    pub pods: usize,
    /// Whether the zone advertises it, or should by its options.
    pub is_advertised: bool,
}

impl<'a> Site<'a> {
    fn is_on(&self, switch: &str) -> bool {
        self.ports.iter().any(|it| it.switch == switch)
    }

    pub fn is_on_a_switch(&self) -> bool {
        !self.ports.is_empty()
    }

    /// Returns whether the two are in different zones, and share a transit switch.
    pub fn is_neighbor_of(&self, other: &Site) -> bool {
        self.zone != other.zone && self.ports.iter().any(|it| other.is_on(&it.switch))
    }

    /// Returns whether a subnet is on this site's router, and not on one behind it.
    fn is_own(&self, subnet: &Subnet) -> bool {
        let routers = self.router.zip(subnet.gateway);
        routers.is_none_or(|(own, (router, _))| std::ptr::eq(own, router))
    }

    /// Returns whether this site's router sends the packets for a subnet to the subnet's own router.
    fn forwards_to(&self, subnet: &Subnet) -> bool {
        let routes = self.router.iter().flat_map(|it| &it.routes);
        let routes = routes.filter(|it| !it.is_by_source && it.prefix.contains(&subnet.prefix));
        let next_hop = routes
            .max_by_key(|it| it.prefix.prefix_len())
            .and_then(|it| it.next_hop);
        let ports = subnet.gateway.iter().flat_map(|(router, _)| &router.ports);
        ports
            .flat_map(|it| &it.networks)
            .any(|it| Some(it.addr()) == next_hop)
    }

    /// Returns its subnets without those that the other router has too, such as Kube-OVN's `join`.
    fn subnets_apart_from(&self, other: &Site) -> impl Iterator<Item = Subnet<'a>> {
        let ports = other.router.iter().flat_map(|it| &it.ports);
        let common: HashSet<IpNet> = ports
            .flat_map(|it| &it.networks)
            .map(IpNet::trunc)
            .collect();
        self.subnets
            .iter()
            .copied()
            .filter(move |it| it.asked.is_some() || !common.contains(&it.prefix))
    }

    /// Returns the subnet of each family that is most likely meant, where no route tells.
    fn main_subnets(&self, other: &Site) -> Vec<Subnet<'a>> {
        let of_family = |is_ipv4| {
            let subnets = self
                .subnets_apart_from(other)
                .filter(|it| it.prefix.addr().is_ipv4() == is_ipv4 && self.is_own(it))
                // A router in front of others has links and uplinks, which no other zone is meant to reach.
                .filter(|it| !self.is_linked || it.is_advertised || it.pods > 0);
            subnets.max_by_key(|it| (it.is_advertised, it.pods))
        };
        let mut main: Vec<_> = [true, false].into_iter().filter_map(of_family).collect();
        prefer(&mut main, |it| it.is_advertised);
        main
    }
}

impl Evidence {
    /// Returns the routers of a zone that have a port on a transit switch. Each also has the subnets with pods that it
    /// forwards to a router behind it. Those count only where another zone has a route to them.
    pub(crate) fn sites<'a>(&'a self, zone: &'a str) -> Vec<Site<'a>> {
        let (inner, mut sites): (Vec<Site>, Vec<Site>) = self
            .all_sites(zone)
            .into_iter()
            .partition(|it| it.ports.is_empty());
        for site in sites.iter_mut().filter(|it| it.is_linked) {
            let subnets = inner.iter().flat_map(|it| &it.subnets);
            let behind: Vec<Subnet> = subnets
                .filter(|it| it.pods > 0 && site.forwards_to(it))
                .copied()
                .collect();
            site.subnets.extend(behind);
        }
        sites
    }

    fn all_sites<'a>(&'a self, name: &'a str) -> Vec<Site<'a>> {
        let offers = self.interconnection.offers_of(name);
        let offers = offers.filter(|it| it.is_connected() && !it.is_withheld);
        let mut advertised: Vec<IpNet> = offers.map(|it| it.prefix).collect();
        let overdue = self
            .zone(name)
            .into_iter()
            .flat_map(|it| self.overdue_subnets(it));
        advertised.extend(overdue.map(|(_, it)| it));
        advertised.sort();
        advertised.dedup();
        let subnet = |prefix, gateway, pods| Subnet {
            zone: name,
            prefix,
            asked: None,
            gateway,
            pods,
            is_advertised: advertised.binary_search(&prefix).is_ok(),
        };
        let Some(zone) = self.zone(name) else {
            return vec![Site {
                zone: name,
                router: None,
                ports: self.interconnection.ports_of(name).collect(),
                subnets: advertised.iter().map(|it| subnet(*it, None, 0)).collect(),
                is_linked: false,
            }];
        };
        let pods = pods_by_switch(zone);
        let attachments: Vec<_> = self.attachments(zone).collect();
        let mut router_counts: HashMap<IpNet, usize> = HashMap::new();
        for router in &zone.routers {
            let networks: HashSet<IpNet> =
                self.inner_networks(zone, router).map(|it| it.1).collect();
            networks
                .into_iter()
                .for_each(|it| *router_counts.entry(it).or_default() += 1);
        }
        let site = |router: &'a Router| {
            let own = attachments
                .iter()
                .filter(|(_, it, _)| std::ptr::eq(*it, router));
            let subnets = self.inner_networks(zone, router).map(|(port, prefix)| {
                let pods = port.switch.and_then(|it| pods.get(&it).copied());
                subnet(prefix, Some((router, port)), pods.unwrap_or(0))
            });
            Site {
                zone: name,
                router: Some(router),
                ports: own.map(|it| it.0).collect(),
                subnets: subnets.collect(),
                is_linked: self
                    .inner_networks(zone, router)
                    .any(|(_, it)| router_counts.get(&it) > Some(&1)),
            }
        };
        zone.routers.iter().map(site).collect()
    }

    /// Returns the sites that an end of a trace may stand for. For an address, each has only the subnet around it.
    pub(crate) fn sites_of<'a>(&'a self, end: &str) -> Vec<Site<'a>> {
        let zones = &self.interconnection.zones;
        if let Some(zone) = zones.iter().find(|it| *it == end) {
            return self.sites(zone);
        }
        let Some(network) = parse_prefix(end) else {
            return Vec::new();
        };
        let mut sites: Vec<Site> = zones.iter().flat_map(|it| self.all_sites(it)).collect();
        sites.retain_mut(|site| {
            let subnets = site
                .subnets
                .iter()
                .filter(|it| it.prefix.contains(&network));
            let subnet = subnets.max_by_key(|it| it.prefix.prefix_len());
            site.subnets = Vec::from_iter(subnet.map(|it| Subnet {
                asked: Some(network),
                ..*it
            }));
            !site.subnets.is_empty()
        });
        sites
    }

    /// Keeps the sites that an address most likely stands for, of those that one router can reach.
    pub(crate) fn keep_likeliest(&self, sites: &mut Vec<&Site>) {
        let length = |site: &Site| {
            let asked = site.subnets.iter().filter(|it| it.asked.is_some());
            asked.map(|it| it.prefix.prefix_len()).max()
        };
        let Some(longest) = sites.iter().filter_map(|site| length(site)).max() else {
            return;
        };
        sites.retain(|site| length(site) == Some(longest));
        // An address without a port would pass untraced, and so hide the loss of the pod that has it.
        prefer(sites, |site| {
            site.subnets
                .iter()
                .flat_map(|it| self.hosts(it))
                .any(|it| it.port.is_some())
        });
    }

    /// Returns the pairs that `doctor` tries: those to which the first site has a route.
    pub(crate) fn routed_pairs<'a>(&self, from: &Site<'a>, to: &Site<'a>) -> Vec<[Subnet<'a>; 2]> {
        let targets: Vec<_> = to
            .subnets_apart_from(from)
            .filter(|it| self.has_route(from, to, it))
            .collect();
        if targets.is_empty() {
            return Vec::new();
        }
        let mut sources = self.shared_subnets(from, to);
        if sources.is_empty() {
            // The way back may be what is missing. But a zone that advertises other subnets keeps these private.
            let is_silent = self.interconnection.subnets_of(from.zone).next().is_none();
            sources = from.main_subnets(to);
            sources.retain(|it| it.is_advertised || is_silent);
        }
        pair_up(&sources, &targets)
    }

    /// Returns the pairs that `trace` tries, whether or not they have routes.
    pub(crate) fn asked_pairs<'a>(&self, from: &Site<'a>, to: &Site<'a>) -> Vec<[Subnet<'a>; 2]> {
        let subnets = |site: &Site<'a>, other| match self.shared_subnets(site, other) {
            shared if shared.is_empty() => site.main_subnets(other),
            shared => shared,
        };
        pair_up(&subnets(from, to), &subnets(to, from))
    }

    /// Returns why subnets in use are not advertised, where the other site has no route to them either.
    pub(crate) fn private_subnets(&self, site: &Site, other: &Site) -> impl Iterator<Item = Fault> {
        let is_private = move |it: &Subnet| {
            (it.pods > 0 || it.asked.is_some())
                && site.is_own(it)
                && !it.is_advertised
                && !self.has_route(other, site, it)
        };
        let subnets = site.subnets_apart_from(other).filter(is_private);
        subnets.filter_map(|it| self.not_advertised(self.zone(it.zone)?, it.gateway?.0, it.prefix))
    }

    /// Returns the subnets of a site that another one is meant to reach.
    fn shared_subnets<'a>(&self, site: &Site<'a>, other: &Site) -> Vec<Subnet<'a>> {
        let is_neighbor = site.is_neighbor_of(other);
        let is_shared = |it: &Subnet| {
            it.asked.is_some()
                || (it.is_advertised && is_neighbor)
                || self.has_route(other, site, it)
        };
        site.subnets_apart_from(other).filter(is_shared).collect()
    }

    /// Returns whether a router has a route that is meant for a subnet of another site.
    fn has_route(&self, from: &Site, to: &Site, subnet: &Subnet) -> bool {
        let routes = from.router.iter().flat_map(|it| &it.routes);
        let routes = routes.filter(|it| !it.is_by_source && it.prefix.contains(&subnet.prefix));
        let longest = routes.clone().map(|it| it.prefix.prefix_len()).max();
        let leads_there = |route: &Route, exit: &TransitPort| {
            let Some(hop) = route
                .next_hop
                .filter(|hop| exit.networks.iter().any(|it| it.contains(hop)))
            else {
                return false;
            };
            match self.interconnection.port_at(&exit.switch, hop) {
                // Separate VPCs may have the same subnets, so the route must lead to the subnet's own router.
                Some(port) if port.zone == to.zone => {
                    if route.is_learned {
                        subnet.is_advertised && to.ports.iter().any(|own| own.name == port.name)
                    } else {
                        to.is_on(&port.switch)
                    }
                }
                // A route by hand may lead through a hub, or have a wrong next hop.
                _ => to.router.is_some() && !route.is_learned && route.prefix == subnet.prefix,
            }
        };
        let mut best = routes.filter(|it| Some(it.prefix.prefix_len()) == longest);
        best.any(|route| from.ports.iter().any(|it| leads_there(route, it)))
    }
}

fn pods_by_switch(zone: &Zone) -> HashMap<usize, usize> {
    let mut pods = HashMap::new();
    for port in zone.ports.values().filter(|it| it.kind.is_empty()) {
        *pods.entry(port.switch).or_default() += 1;
    }
    pods
}

/// Returns pairs in which each subnet with pods occurs. The families alternate, so that a limit cuts off neither.
fn pair_up<'a>(sources: &[Subnet<'a>], targets: &[Subnet<'a>]) -> Vec<[Subnet<'a>; 2]> {
    let mut pairs = Vec::new();
    for is_ipv4 in [true, false] {
        let [sources, targets] = [sources, targets].map(|all| {
            let mut own = all.to_vec();
            own.retain(|it| it.prefix.addr().is_ipv4() == is_ipv4);
            prefer(&mut own, |it| it.pods > 0);
            own
        });
        let both = sources.iter().cycle().zip(targets.iter().cycle());
        pairs.extend(
            both.map(|(from, to)| [*from, *to])
                .take(sources.len().max(targets.len()))
                .enumerate(),
        );
    }
    pairs.sort_by_key(|(place, _)| *place);
    pairs.into_iter().map(|(_, it)| it).collect()
}

/// Keeps only the preferred items, if there are any.
pub fn prefer<T>(items: &mut Vec<T>, is_preferred: impl Fn(&T) -> bool) {
    if items.iter().any(&is_preferred) {
        items.retain(is_preferred);
    }
}
