//! Follows a packet from a router to its destination, in one direction.

use std::collections::{BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;

use ic_rows::routes::{Entrance, HopFault, Origin, Route};
use ic_rows::row::RowId;
use ipnet::IpNet;

use crate::analysis::Analysis;
use crate::links::{Clash, GatewayFault, SwitchFault, VXLAN, common_tunnel};
use crate::rival_routes::Rivalry;
use crate::topology::TransitPort;

/// Maximum number of zones that a walk passes through. Beyond it, the rows are taken to end.
const MAX_ZONES: usize = 16;

/// Maximum number of a router's switches on which routes are looked up one by one. With more, all routes are read.
const MAX_LOOKUPS: usize = 8;

/// A router of a zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Site<'a> {
    pub zone: RowId,
    /// See [`TransitPort::router`]. `None` for all routers of the zone.
    pub router: Option<&'a str>,
}

impl<'a> Site<'a> {
    pub fn whole(zone: RowId) -> Site<'a> {
        Site { zone, router: None }
    }

    pub fn of(port: &'a TransitPort) -> Site<'a> {
        let (zone, router) = (port.zone, Some(port.router.as_str()));
        Site { zone, router }
    }
}

/// A missing link.
#[derive(Debug, Clone, Copy)]
pub enum Fault<'a> {
    Overlap(Rivalry),
    /// The route is in a table that the router is not seen to use.
    Table,
    Hop(HopFault),
    /// The router has no address of the next hop's family.
    Family,
    /// The next hop is not in a network of the router's port.
    Network,
    /// This port of the router, on another switch, has that network too.
    Exit(&'a TransitPort),
    Clash(Clash, &'a TransitPort, &'a TransitPort),
    Switch(SwitchFault),
    Gateway(GatewayFault, &'a TransitPort),
    Tunnel,
    /// The tunnel is VXLAN, which cannot carry this key of the switch.
    LongKey(i64),
}

/// The way from one zone to the next one.
#[derive(Debug, Clone)]
pub struct Step<'a> {
    /// The zone that it leads to.
    pub zone: RowId,
    pub prefix: IpNet,
    /// `None` for an address on the switch itself, which needs no route.
    pub origin: Option<Origin>,
    pub entrance: Arc<Entrance>,
    pub from: &'a TransitPort,
    /// `None` if the next hop leads to no port.
    pub to: Option<&'a TransitPort>,
    /// The first link that is missing.
    pub fault: Option<Fault<'a>>,
    /// An overlap with a route of another tag, which is a missing link only if the router learns both.
    pub rivalry: Option<Rivalry>,
}

impl Step<'_> {
    /// Returns whether another step leads to another tenant: to another router, by another tag.
    fn is_apart_from(&self, other: &Step) -> bool {
        self.entrance.tag != other.entrance.tag && self.to.map(Site::of) != other.to.map(Site::of)
    }
}

/// How a walk has ended, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    Arrived,
    /// No route is offered, and one that was set by hand would find all its links. Or see [`Walk::depends_on_tags`].
    Unknown,
    /// A path is there, with a missing link.
    Broken,
    /// No route leads there, which can be as intended.
    Unrouted,
}

/// All paths to a destination.
#[derive(Debug, Clone, Default)]
pub struct Walk<'a> {
    pub steps: Vec<Step<'a>>,
    /// The routers of the destination's zones that packets arrive at.
    pub arrivals: BTreeSet<Site<'a>>,
    /// The first zone on the way that has no route, or that takes the destination for its own.
    pub end: Option<RowId>,
}

impl<'a> Walk<'a> {
    /// Returns the first step with a missing link.
    pub fn fault(&self) -> Option<(&Step<'a>, Fault<'a>)> {
        self.steps.iter().find_map(|step| Some((step, step.fault?)))
    }

    /// Returns whether the zones' tag rules decide if packets arrive: routes with different tags overlap, or only those
    /// of other tenants have missing links.
    pub fn depends_on_tags(&self) -> bool {
        let broken: Vec<&Step> = self
            .steps
            .iter()
            .filter(|step| step.fault.is_some())
            .collect();
        let Some(first) = broken.first() else {
            return self.steps.iter().any(|step| step.rivalry.is_some());
        };
        let is_shadowing = |step: &&Step| {
            step.rivalry
                .is_some_and(|rivalry| rivalry.inner != rivalry.outer)
        };
        let mut sound = self
            .steps
            .iter()
            .filter(|step| step.fault.is_none() && step.from.zone == first.from.zone);
        broken.iter().all(is_shadowing)
            || sound.any(|step| broken.iter().all(|other| step.is_apart_from(other)))
    }

    pub fn outcome(&self) -> Outcome {
        match self.fault() {
            _ if self.depends_on_tags() => Outcome::Unknown,
            Some((_, Fault::Table | Fault::Family)) => Outcome::Unrouted,
            Some(_) => Outcome::Broken,
            None if self.end.is_some() || self.arrivals.is_empty() => Outcome::Unrouted,
            None => Outcome::Arrived,
        }
    }
}

impl Analysis {
    /// Follows the routes from a router until they reach one of the zones that have the destination.
    pub(crate) fn walk<'a>(
        &'a self,
        start: Site<'a>,
        target: IpNet,
        owners: &BTreeSet<RowId>,
    ) -> Walk<'a> {
        let mut walk = Walk::default();
        let mut visited = BTreeSet::from([start]);
        let mut queue = VecDeque::from([start]);
        while let Some(site) = queue.pop_front() {
            let mut routes = self.best_offers(site, target);
            if routes.is_empty() {
                // A route that the router does not use, one of each table, shows why it has none.
                let mut tables = BTreeSet::new();
                for mut ignored in self.offers(site, target) {
                    ignored.sort_by_key(|it| (it.origin, &it.entrance));
                    ignored.retain(|it| tables.insert(&it.entrance.table));
                    routes.extend(ignored);
                }
                // The main table is the one that surely counts.
                routes.sort_by_key(|it| !it.entrance.table.is_empty());
            }
            if routes.is_empty() {
                walk.end.get_or_insert(site.zone);
            }
            for step in routes
                .into_iter()
                .filter_map(|it| self.route_step(site, it, target))
            {
                if let (Some(next), None) = (step.to.map(Site::of), step.fault) {
                    if owners.contains(&next.zone) {
                        walk.arrivals.insert(next);
                    } else if step.origin == Some(Origin::Connected) || visited.len() > MAX_ZONES {
                        walk.end.get_or_insert(next.zone);
                    } else if visited.insert(next) {
                        queue.push_back(next);
                    }
                }
                walk.steps.push(step);
            }
        }
        walk
    }

    /// Returns the routes that a router uses for a destination: of those with the longest prefix, those of the highest
    /// rank.
    pub(crate) fn best_offers<'a>(&'a self, site: Site<'a>, target: IpNet) -> Vec<&'a Route> {
        for mut routes in self.offers(site, target) {
            routes.retain(|route| {
                self.learner(site, &route.entrance)
                    .is_some_and(|(_, fault)| fault.is_none())
            });
            let rank = routes.iter().map(|route| route.origin.rank()).max();
            routes.retain(|route| Some(route.origin.rank()) == rank);
            if !routes.is_empty() {
                fn way(route: &Route) -> impl Ord {
                    (&route.entrance.switch, &route.entrance.next_hop, route.zone)
                }
                routes.sort_by_key(|route| (way(route), &route.entrance.table));
                routes.dedup_by_key(|route| way(route));
                return routes;
            }
        }
        Vec::new()
    }

    /// Returns the routes of other zones to a destination on a router's switches, by prefix, the longest first.
    fn offers<'a>(&'a self, site: Site<'a>, target: IpNet) -> impl Iterator<Item = Vec<&'a Route>> {
        self.routes.around(target).rev().map(move |prefix| {
            let mut routes = self.routes_seen(site, prefix);
            routes.retain(|route| route.zone != site.zone);
            routes
        })
    }

    /// Returns the routes of all zones with a prefix on a router's switches.
    pub(crate) fn routes_seen(&self, site: Site, prefix: IpNet) -> Vec<&Route> {
        self.count_examined(1);
        let switches = self.topology.switches_of(site);
        if switches.len() > MAX_LOOKUPS {
            let routes = self.routes.at(prefix).inspect(|_| self.count_examined(1));
            return routes.filter(|route| self.sees(site, route)).collect();
        }
        let routes = switches
            .iter()
            .flat_map(|switch| self.routes.on_switch(prefix, switch));
        routes.inspect(|_| self.count_examined(1)).collect()
    }

    /// Returns the ports of a router on a switch.
    pub(crate) fn ports_of<'a>(
        &'a self,
        site: Site<'a>,
        switch: &str,
    ) -> impl Iterator<Item = &'a TransitPort> + use<'a> {
        let ports = self
            .topology
            .routed_on(site.zone, switch)
            .iter()
            .map(AsRef::as_ref);
        ports.filter(move |port: &&TransitPort| {
            site.router.is_none_or(|router| router == port.router)
        })
    }

    /// Returns whether a router has a port on the switch of a route.
    pub(crate) fn sees(&self, site: Site, route: &Route) -> bool {
        self.ports_of(site, &route.entrance.switch).next().is_some()
    }

    /// Returns the port of a router that an entrance is offered to, and why the router does not use it.
    fn learner<'a>(
        &'a self,
        site: Site<'a>,
        entrance: &Entrance,
    ) -> Option<(&'a TransitPort, Option<Fault<'a>>)> {
        let first = self.ports_of(site, &entrance.switch).next()?;
        // A port learns the main table and its own, which shows in the routes that it advertises.
        let own = || self.entrances_on(site.zone, &entrance.switch);
        if !entrance.table.is_empty() && !own().any(|own| own.table == entrance.table) {
            return Some((first, Some(Fault::Table)));
        }
        let hop = match entrance.learnable_hop() {
            Ok(hop) => hop,
            Err(fault) => return Some((first, Some(Fault::Hop(fault)))),
        };
        if let Some(port) = self
            .ports_of(site, &entrance.switch)
            .find(|it| it.accepts(hop))
        {
            return Some((port, None));
        }
        let mut families = first.addresses.ips().map(|it| it.is_ipv6()).peekable();
        let lacks_family = families.peek().is_some() && !families.any(|it| it == hop.is_ipv6());
        Some((
            first,
            Some(if lacks_family {
                Fault::Family
            } else {
                Fault::Network
            }),
        ))
    }

    fn route_step<'a>(&'a self, site: Site<'a>, route: &Route, target: IpNet) -> Option<Step<'a>> {
        let prefix = route.offered_prefix()?;
        let mut step = self.step(site, route.zone, Arc::clone(&route.entrance), prefix)?;
        step.origin = Some(route.origin);
        match self.overlap(site, route, prefix, target) {
            Some(rivalry) if !rivalry.is_between_tags => step.fault = Some(Fault::Overlap(rivalry)),
            rivalry => step.rivalry = rivalry,
        }
        Some(step)
    }

    /// Checks the links from a router to an entrance of a zone. `None` if it has no port on that switch.
    pub(crate) fn step<'a>(
        &'a self,
        site: Site<'a>,
        zone: RowId,
        entrance: Arc<Entrance>,
        prefix: IpNet,
    ) -> Option<Step<'a>> {
        let (from, ignored) = self.learner(site, &entrance)?;
        let to = self.topology.next_hop(zone, &entrance);
        let fault = match to {
            Ok((to, hop)) => ignored.or_else(|| self.link_fault(from, to, hop)),
            Err(fault) => Some(Fault::Hop(fault)),
        };
        Some(Step {
            zone,
            prefix,
            origin: None,
            entrance,
            from,
            to: to.ok().map(|(port, _)| port.as_ref()),
            fault,
            rivalry: None,
        })
    }

    fn link_fault<'a>(
        &'a self,
        from: &'a TransitPort,
        to: &'a TransitPort,
        next_hop: IpAddr,
    ) -> Option<Fault<'a>> {
        let topology = &self.topology;
        if let Some(exit) = topology.wrong_exit(from, to, next_hop) {
            return Some(Fault::Exit(exit));
        }
        if let Some((clash, other)) = topology.clash(to) {
            return Some(Fault::Clash(clash, to, other));
        }
        if let Some(fault) = self.switch_fault(&to.switch) {
            return Some(Fault::Switch(fault));
        }
        match (topology.gateway(from), topology.gateway(to)) {
            (_, Err(fault)) => Some(Fault::Gateway(fault, to)),
            (Err(fault), _) => Some(Fault::Gateway(fault, from)),
            (Ok(near), Ok(far)) => match common_tunnel(near, far) {
                None => Some(Fault::Tunnel),
                Some((VXLAN, ..)) => self.key_beyond_vxlan(&to.switch).map(Fault::LongKey),
                Some(_) => None,
            },
        }
    }
}
