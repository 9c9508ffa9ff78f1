//! Finds the routers that the source of a trace can be behind.

use std::collections::{HashMap, HashSet};

use ic_rows::routes::{Origin, Route};

use super::endpoint::Endpoint;
use super::ends::End;
use crate::analysis::Analysis;
use crate::walk::Site;

/// Maximum number of routers that are tried if none is connected with the destination.
const MAX_UNRELATED: usize = 8;

/// The routers that the source can be behind.
pub struct Sources<'a> {
    /// Those of the tenants that have the destination, or else some of the others. They are sorted by switch.
    pub routers: Vec<Site<'a>>,
    /// The number of all routers.
    pub count: usize,
}

impl Analysis {
    pub(crate) fn sources<'a>(&'a self, from: &End<'a>, to: &End<'a>) -> Sources<'a> {
        let topology = &self.topology;
        if let Some(router) = from.router {
            return Sources {
                routers: vec![router],
                count: 1,
            };
        }
        let mut routers: Vec<Site> = from.ports.iter().map(|port| Site::of(port)).collect();
        routers.extend(
            self.strongest(&from.routes)
                .map(|route| self.router_of(route)),
        );
        if let Endpoint::Zone(zone) = from.endpoint {
            let ports = topology.routed(zone);
            let ports = ports.filter(|port| from.switch.is_none_or(|switch| switch == port.switch));
            routers.extend(ports.map(|port| Site::of(port)));
            if routers.is_empty() && from.switch.is_none() {
                routers.push(Site::whole(zone));
            }
        }
        self.count_examined(routers.len());
        let mut seen = HashSet::with_capacity(routers.len());
        routers.retain(|router| seen.insert(*router));
        let count = routers.len();

        let switches = to.routes.iter().map(|route| &route.entrance.switch);
        let mut switches: Vec<&String> = switches
            .chain(to.ports.iter().map(|port| &port.switch))
            .collect();
        if let Endpoint::Zone(zone) = to.endpoint {
            switches.extend(topology.switches_of(Site::whole(zone)));
        }
        let tenants: HashSet<&str> = switches
            .iter()
            .map(|switch| topology.joined.tenant(switch))
            .collect();
        let is_related = |router: &Site| {
            topology
                .tenant_of(*router)
                .is_none_or(|tenant| tenants.contains(tenant))
        };
        if routers.iter().any(is_related) {
            routers.retain(is_related);
        } else {
            routers.truncate(MAX_UNRELATED);
        }
        Sources { routers, count }
    }

    /// Leaves out the routes that lose the address to another one: to a longer prefix, or to a subnet. Only routes that
    /// one router surely learns together compete, so no tenant hides another.
    fn strongest<'a, 'r>(
        &'a self,
        routes: &'r [&'a Route],
    ) -> impl Iterator<Item = &'a Route> + use<'a, 'r> {
        let claim = |route: &Route| (length(route), route.origin == Origin::Connected);
        let mut best = HashMap::new();
        if routes
            .windows(2)
            .any(|pair| claim(pair[0]) != claim(pair[1]))
        {
            for route in routes {
                let place = (route.entrance.switch.as_str(), route.entrance.tag.as_str());
                let strongest = best.entry(place).or_insert(claim(route));
                *strongest = claim(route).max(*strongest);
            }
        }
        routes.iter().copied().filter(move |route| {
            let mut switches = self.topology.joined.with(&route.entrance.switch);
            best.is_empty()
                || !switches.any(|switch| {
                    best.get(&(switch, route.entrance.tag.as_str())) > Some(&claim(route))
                })
        })
    }

    /// Returns the router that advertises a route, as far as the rows show it.
    fn router_of<'a>(&'a self, route: &'a Route) -> Site<'a> {
        let ports = self.topology.routed_on(route.zone, &route.entrance.switch);
        let next_hop = self.topology.next_hop(route.zone, &route.entrance);
        match (next_hop, ports) {
            (Ok((port, _)), _) | (Err(_), [port]) => Site::of(port),
            (Err(_), _) => Site::whole(route.zone),
        }
    }

    /// Returns whether packets to the destination stay in the zone of a router.
    pub(crate) fn is_local(&self, site: Site, to: &End) -> bool {
        let is_owner = to.owners.contains(&site.zone);
        let (Endpoint::Network(target), true) = (to.endpoint, is_owner) else {
            return is_owner;
        };
        let switches = self.topology.switches_of(site).iter();
        let routes: Vec<&Route> = match site.router {
            Some(_) => switches
                .clone()
                .flat_map(|switch| to.routes_on(switch))
                .copied()
                .collect(),
            None => to.routes.clone(),
        };
        let own = routes.into_iter().filter(|route| route.zone == site.zone);
        let Some(own) = own.max_by_key(|route| (length(route), route.origin == Origin::Connected))
        else {
            let mut ports = switches.flat_map(|switch| to.ports_on(switch));
            return ports.any(|port| port.zone == site.zone);
        };
        let takes_packets = |offer: &&Route| {
            let wins_tie = match own.origin {
                Origin::Connected => offer.origin.rank() >= own.origin.rank(),
                _ => offer.origin == Origin::Connected,
            };
            length(offer) > length(own) || (length(offer) == length(own) && wins_tie)
        };
        !self.best_offers(site, target).iter().any(takes_packets)
    }
}

fn length(route: &Route) -> Option<u8> {
    route.offered_prefix().map(|prefix| prefix.prefix_len())
}
