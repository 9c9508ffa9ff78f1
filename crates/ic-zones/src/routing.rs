//! Where the routers of a zone send a packet, by the northbound database.

use std::net::IpAddr;

use ic_view::text::{Text, text};
use ipnet::IpNet;

use crate::Evidence;
use crate::fault::{Fault, Kind};
use crate::filters::{Exchange, obstacle};
use crate::interconnection::{Offer, TransitPort};
use crate::zone::{Route, Router, RouterPort, Zone};

/// Maximum number of routers that a packet is followed through in one zone. After that, its way is unknown.
const MAX_ROUTERS: usize = 8;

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
    Lost(Fault),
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
                && match it.is_by_source {
                    true => source.is_some_and(|source| it.prefix.contains(&source)),
                    false => it.prefix.contains(&target),
                }
        });
        let rank = |it: &Route| (it.prefix.prefix_len(), !it.is_by_source);
        let best = routes.clone().map(rank).max();
        let networks = self
            .ports
            .iter()
            .filter(|it| !it.is_disabled)
            .flat_map(|it| &it.networks);
        let connected = networks
            .filter(|it| it.contains(&target))
            .map(|it| (it.prefix_len(), true))
            .max();
        (connected.is_none() || connected < best)
            .then(|| routes.filter(|it| Some(rank(it)) == best).collect())
    }
}

impl Evidence {
    /// Follows a packet that enters a router by a port. Without a source, routes by source do not count.
    pub(crate) fn route<'a>(
        &'a self,
        zone: &'a Zone,
        (mut router, mut port): (&'a Router, &'a RouterPort),
        source: Option<IpAddr>,
        target: IpNet,
    ) -> Decision<'a> {
        for _ in 0..MAX_ROUTERS {
            if let Some(fault) = disabled(zone, router, port) {
                return Decision::Lost(fault);
            }
            let Some(routes) = router.lookup(port.table(), source, target) else {
                return Decision::Connected;
            };
            if let Some(fault) = routes.iter().find_map(|it| self.dead_end(zone, router, it)) {
                return Decision::Lost(fault);
            }
            let Some(route) = routes.first() else {
                return Decision::Lost(self.missing_route(zone, router, target));
            };
            if route.is_discard {
                return Decision::Lost(wrong_route(
                    zone,
                    router,
                    route,
                    "discards the packets".into(),
                ));
            }
            let Some(hop) = route.next_hop else {
                return Decision::Elsewhere(router, route);
            };
            if let Some((from, exit)) = self.exit(zone, router, hop) {
                return match (
                    disabled(zone, router, exit),
                    self.interconnection.port_at(&from.switch, hop),
                ) {
                    (Some(fault), _) => Decision::Lost(fault),
                    (None, Some(to)) => Decision::Transit { route, from, to },
                    (None, None) => Decision::Unknown,
                };
            }
            let mut others = zone
                .router_ports()
                .filter(|(it, _)| !std::ptr::eq(*it, router));
            match others.find(|(_, it)| it.networks.iter().any(|it| it.addr() == hop)) {
                Some(next) => (router, port) = next,
                None => return Decision::Elsewhere(router, route),
            }
        }
        Decision::Unknown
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

    /// Returns why a router has no route to another zone.
    pub(crate) fn missing_route(&self, zone: &Zone, router: &Router, target: IpNet) -> Fault {
        let mut own = self
            .attachments(zone)
            .filter(|(_, it, _)| std::ptr::eq(*it, router))
            .peekable();
        let is_attached = own.peek().is_some();
        for (transit, _, port) in own {
            let mut offers = self.interconnection.offers.iter();
            if let Some(offer) = offers.find(|it| {
                it.is_for(transit, port) && it.is_connected && it.prefix.contains(&target)
            }) {
                return not_learned(zone, router, port, offer);
            }
        }
        let shown = match target.prefix_len() == target.max_prefix_len() {
            true => target.addr().to_string(),
            false => target.to_string(),
        };
        let mut what = text!(
            "router {:name} has no route to {:address}",
            router.name,
            shown
        );
        let remedy = match is_attached {
            true => "Let the zone of this address advertise its subnet, or add a route by hand.",
            false => {
                what = text!("{}, and no port on a transit switch", what);
                "Connect the router to a transit switch, or to a router that has a port there."
            }
        };
        Fault::new(Kind::WrongRoute, &zone.name, what, remedy.into())
            .listed_by("lr-route-list", &router.name)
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

/// Returns why a router has not learned a route that it is offered.
pub fn not_learned(zone: &Zone, router: &Router, port: &RouterPort, offer: &Offer) -> Fault {
    let what = text!(
        "router {:name} has not learned {:address} of {:name}",
        router.name,
        offer.prefix,
        offer.zone
    );
    let Some(option) = obstacle(zone, router, port, Exchange::Learn, offer.prefix) else {
        return Fault::out_of_sync(
            &zone.name,
            text!("{}, although no option excludes it", what),
        );
    };
    let remedy = "Change this option, or add a route by hand. Kube-OVN sets it from auto-route in the ConfigMap ovn-ic-config, and from its subnets.";
    Fault::new(
        Kind::NotLearned,
        &zone.name,
        text!("{}: {}", what, option),
        remedy.into(),
    )
    .listed_by("get NB_Global .", "options")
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
        text!("Clear its column `enabled`."),
    ))
}
