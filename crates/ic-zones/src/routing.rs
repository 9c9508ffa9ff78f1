//! Computes from a zone's northbound database where its routers send a packet.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::ops::ControlFlow::{self, Break, Continue};

use ic_view::text::{Text, text};
use ipnet::IpNet;

use crate::Evidence;
use crate::fault::{Fault, Kind};
use crate::interconnection::{Offer, TransitPort};
use crate::ways_out;
use crate::zone::{Route, Router, RouterPort, Zone};

/// Maximum number of routers that a packet is followed through in one zone. After that, its way is unknown.
const MAX_ROUTERS: usize = 8;

/// Maximum number of equal-cost paths that are followed. The others are unknown.
pub const MAX_PATHS: usize = 64;

/// One of the equal-cost paths through a zone.
#[derive(Debug)]
pub struct Branch<'a> {
    /// The route that each router on it takes.
    pub routes: Vec<&'a Route>,
    pub decision: Decision<'a>,
}

impl Branch<'_> {
    /// Returns whether the next hops of a trace are those of this path, as far as both go.
    pub fn agrees_with(&self, hops: &[IpAddr]) -> bool {
        self.routes
            .iter()
            .zip(hops)
            .all(|(route, hop)| route.next_hop == Some(*hop))
    }
}

/// What the routers of a zone do with a packet.
#[derive(Debug)]
pub enum Decision<'a> {
    /// The destination is in a network of a router.
    Connected,
    /// A route leads to a port of another zone.
    Transit {
        route: &'a Route,
        from: &'a TransitPort,
        to: &'a TransitPort,
    },
    /// A route leads to a host, or to something else that the rows do not show.
    Elsewhere(&'a Router, &'a Route),
    /// This router has no route.
    Unrouted(&'a Router),
    Lost(Fault),
    /// The packet takes one of the [`ways_out`]. The reason is the second half of a sentence.
    Unfollowed(Text),
    Unknown,
}

impl Route {
    /// Returns the route as a part of a sentence.
    pub fn text(&self) -> Text {
        let origin = if self.is_learned {
            "learned"
        } else {
            "set by hand"
        };
        match self.next_hop {
            Some(hop) => text!("{:address} via {:address} ({})", self.prefix, hop, origin),
            None => text!("{:address} ({})", self.prefix, origin),
        }
    }
}

impl Router {
    /// Returns the equal-cost routes that take a packet. `None` if a network of the router does.
    fn lookup(&self, table: &str, source: Option<IpAddr>, target: IpNet) -> Option<Vec<&Route>> {
        let routes = self.routes.iter().filter(|it| {
            (it.table == table || (it.is_learned && it.table.is_empty()))
                && if it.is_by_source {
                    source.is_some_and(|source| it.prefix.contains(&source))
                } else {
                    it.prefix.contains(&target)
                }
        });
        let rank = |it: &Route| {
            // Of two routes that override a network, the one by hand wins.
            let precedence: Option<bool> = it.overrides_connected.then_some(!it.is_learned);
            (it.prefix.prefix_len(), !it.is_by_source, precedence)
        };
        let best = routes.clone().map(rank).max();
        let networks = self
            .ports
            .iter()
            .filter(|it| !it.is_disabled)
            .flat_map(|it| &it.networks);
        let connected = networks
            .filter(|it| it.contains(&target))
            .map(|it| (it.prefix_len(), true, None))
            .max();
        (connected.is_none() || connected < best)
            .then(|| routes.filter(|it| Some(rank(it)) == best).collect())
    }
}

impl Evidence {
    /// Returns each path of a packet that enters a router by a port. Without a source, routes by source do not count.
    pub(crate) fn route<'a>(
        &'a self,
        zone: &'a Zone,
        entry: (&'a Router, &'a RouterPort),
        source: Option<IpAddr>,
        target: IpNet,
    ) -> Vec<Branch<'a>> {
        let mut branches = Vec::new();
        let mut open = VecDeque::from([(entry, Vec::new())]);
        while let Some(((router, port), routes)) = open.pop_front() {
            let paths = branches.len() + open.len();
            let decision = match (
                disabled(zone, router, port),
                router.lookup(port.table(), source, target),
            ) {
                (Some(fault), _) => Decision::Lost(fault),
                (None, None) => self.connected(zone, router, target),
                (None, Some(equal))
                    if let Some(why) = ways_out::by_dynamic_route(
                        zone,
                        router,
                        equal.first().copied(),
                        target,
                    ) =>
                {
                    Decision::Unfollowed(why)
                }
                (None, Some(equal)) if equal.is_empty() => Decision::Unrouted(router),
                (None, Some(equal))
                    if routes.len() >= MAX_ROUTERS || paths + equal.len() > MAX_PATHS =>
                {
                    Decision::Unknown
                }
                (None, Some(equal)) => {
                    for route in equal {
                        let routes = [&routes[..], &[route]].concat();
                        match self.take_route(zone, router, route) {
                            Continue(next) => open.push_back((next, routes)),
                            Break(decision) => branches.push(Branch { routes, decision }),
                        }
                    }
                    continue;
                }
            };
            branches.push(Branch { routes, decision });
        }
        branches
    }

    /// Returns what a router does with a packet for one of its networks, which may be in another zone.
    fn connected<'a>(&self, zone: &Zone, router: &Router, target: IpNet) -> Decision<'a> {
        let mut ports = router.ports.iter();
        if ports.any(|it| it.has_network_of(target.addr()) && self.is_remote(zone, it)) {
            Decision::Unfollowed(ways_out::by_transit_router(zone, router))
        } else {
            Decision::Connected
        }
    }

    /// Returns where a route ends, or the zone's next router that it leads to.
    fn take_route<'a>(
        &'a self,
        zone: &'a Zone,
        router: &'a Router,
        route: &'a Route,
    ) -> ControlFlow<Decision<'a>, (&'a Router, &'a RouterPort)> {
        let discard = || wrong_route(zone, router, route, "discards the packets".into());
        if let Some(fault) = self
            .dead_end(zone, router, route)
            .or(route.is_discard.then(discard))
        {
            return Break(Decision::Lost(fault));
        }
        let exit: Option<&RouterPort> = router.exit_of(route);
        if exit.is_some_and(|it| self.is_remote(zone, it)) {
            return Break(Decision::Unfollowed(ways_out::by_transit_router(
                zone, router,
            )));
        }
        let elsewhere = || {
            let why: Option<Text> = exit.and_then(|it| ways_out::by_route(zone, route, it));
            Break(why.map_or(Decision::Elsewhere(router, route), Decision::Unfollowed))
        };
        let Some(hop) = route.next_hop else {
            return elsewhere();
        };
        if let Some((from, exit)) = self.exit(zone, router, hop) {
            let to = self.interconnection.port_at(&from.switch, hop);
            return Break(match (disabled(zone, router, exit), to) {
                (Some(fault), _) => Decision::Lost(fault),
                (None, Some(to)) => Decision::Transit { route, from, to },
                (None, None) => Decision::Unknown,
            });
        }
        let mut others = zone
            .router_ports()
            .filter(|(it, _)| !std::ptr::eq(*it, router));
        let next = others.find(|(_, it)| it.networks.iter().any(|it| it.addr() == hop));
        next.map_or_else(elsewhere, Continue)
    }

    /// Returns the port on a transit switch by which a router reaches a next hop.
    fn exit<'a>(
        &'a self,
        zone: &'a Zone,
        router: &Router,
        hop: IpAddr,
    ) -> Option<(&'a TransitPort, &'a RouterPort)> {
        let mut own = self
            .attachments(zone)
            .filter(|(_, it, port)| std::ptr::eq(*it, router) && port.has_network_of(hop));
        own.next().map(|(transit, _, port)| (transit, port))
    }

    /// Returns the fault of a route whose next hop is in a transit network, and belongs to no port.
    pub(crate) fn dead_end(&self, zone: &Zone, router: &Router, route: &Route) -> Option<Fault> {
        let hop = route.next_hop?;
        let (port, _) = self.exit(zone, router, hop)?;
        let all = &self.interconnection;
        // A zone may have further ports on its copy of the switch.
        let is_dead = all.port_at(&port.switch, hop).is_none()
            && all.knows_all_addresses(&port.switch)
            && !zone
                .ports
                .values()
                .any(|it| it.kind != "remote" && it.addresses.contains(&hop));
        // The view has a finding about the zone that advertises such a next hop.
        let is_offered = || {
            all.offers
                .iter()
                .any(|it| it.next_hop == hop && it.prefix == route.prefix && it.zone != zone.name)
        };
        if !is_dead || (route.is_learned && is_offered()) {
            return None;
        }
        // A zone that loses its gateway may lose its port with it. The route is right again once that is back.
        let mut owners = self.zones.iter().filter(|other| {
            let mut networks = other.router_ports().flat_map(|(_, it)| &it.networks);
            other.name != zone.name && networks.any(|it| it.trunc() == route.prefix)
        });
        if let Some(cause) = owners.find_map(|it| self.missing_gateway(&it.name)) {
            return Some(cause);
        }
        let fault = wrong_route(
            zone,
            router,
            route,
            text!("leads to no port of {:name}", port.switch),
        );
        Some(if route.is_learned {
            Fault::out_of_sync(&zone.name, fault.what)
        } else {
            fault
        })
    }
}

impl Offer {
    /// Returns whether the router behind a port could learn the route.
    pub(crate) fn is_for(&self, transit: &TransitPort, port: &RouterPort) -> bool {
        self.switch == transit.switch
            && self.zone != transit.zone
            && !self.is_withheld
            && (self.table.is_empty() || self.table == port.table())
            && port.has_network_of(self.next_hop)
    }
}

pub fn wrong_route(zone: &Zone, router: &Router, route: &Route, effect: Text) -> Fault {
    let what = text!(
        "the route {} of router {:name} {}",
        route.text(),
        router.name,
        effect
    );
    Fault::new(
        Kind::WrongRoute,
        &zone.name,
        what,
        "Correct or delete this route.".into(),
    )
    .listed_by("lr-route-list", &router.name)
}

pub fn disabled(zone: &Zone, router: &Router, port: &RouterPort) -> Option<Fault> {
    let what = match (router.is_disabled, port.is_disabled) {
        (true, _) => text!("router {:name} is disabled", router.name),
        (_, true) => text!(
            "port {:name} of router {:name} is disabled",
            port.name,
            router.name
        ),
        _ => return None,
    };
    Some(Fault::new(
        Kind::WrongRoute,
        &zone.name,
        what,
        text!("Clear its `enabled` column."),
    ))
}
