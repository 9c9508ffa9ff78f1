//! Finds the zone that causes a missing route: the one that should learn it, or the one that should advertise it.

use ic_view::text::{Text, text};
use ipnet::IpNet;

use crate::Evidence;
use crate::fault::{Fault, Kind};
use crate::filters::{Exchange, Obstacle, ipv6_deny_bug, obstacle, tag_obstacle};
use crate::interconnection::{Offer, TransitPort};
use crate::journey::Host;
use crate::tables::is_on;
use crate::tags;
use crate::zone::{Router, RouterPort, Zone};

impl Evidence {
    /// Returns why a router has no route to a host of another zone.
    pub(crate) fn missing_route(&self, zone: &Zone, router: &Router, to: &Host) -> Fault {
        let own: Vec<_> = self
            .attachments(zone)
            .filter(|(_, it, _)| std::ptr::eq(*it, router))
            .collect();
        // Zones that a transit router joins need no transit switch.
        let needs_switch = !own.is_empty() || !self.has_transit_router(zone);
        if needs_switch
            && let Some(cause) = [to.zone, &zone.name]
                .into_iter()
                .find_map(|it| self.missing_gateway(it))
        {
            return cause;
        }
        let offers = own.iter().flat_map(|attachment @ (transit, _, port)| {
            let offers = self.interconnection.offers.iter().filter(move |offer| {
                offer.is_for(transit, port)
                    && offer.is_connected()
                    && offer.prefix.contains(&to.address)
            });
            offers.map(move |offer| (*attachment, offer))
        });
        // Of several tenants' routes, the router is meant to learn the one that its rules admit.
        let offer = offers.min_by_key(|((.., port), offer)| {
            (!tags::admits(zone, port, offer), offer.zone != to.zone)
        });
        if let Some((attachment, offer)) = offer {
            return self.not_learned(zone, attachment, offer);
        }
        // A zone that does not learn needs a route by hand, whatever the other one advertises.
        if !own.is_empty()
            && is_on(&zone.options, "ic-route-learn")
            && let Some((owner, (far_router, _))) = self.zone(to.zone).zip(to.gateway)
            && let Some(cause) = self.not_advertised(owner, far_router, to.subnet)
        {
            return cause;
        }
        let mut what = text!(
            "router {:name} has no route to {:address}",
            router.name,
            to.address
        );
        let remedy = if !needs_switch {
            "Add a static route. Zones exchange no routes over a transit router."
        } else if own.is_empty() {
            what = text!("{}, and no port on a transit switch", what);
            "Add a route through a router that is on a transit switch, or connect this router to one."
        } else {
            "Add a static route, or enable route learning in this zone and route advertising in \
             the zone that owns the subnet."
        };
        Fault::new(Kind::WrongRoute, &zone.name, what, remedy.into())
            .listed_by("lr-route-list", &router.name)
    }

    /// Returns why a router has not learned a route that it is offered.
    pub(crate) fn not_learned(
        &self,
        zone: &Zone,
        (transit, router, port): (&TransitPort, &Router, &RouterPort),
        offer: &Offer,
    ) -> Fault {
        let what = text!(
            "router {:name} has not learned {:address} of {:name}",
            router.name,
            offer.prefix,
            offer.zone
        );
        if let Some(cause) = tag_obstacle(zone, port, &offer.tag) {
            return by_option(Kind::Filtered, zone, &what, cause);
        }
        let option = obstacle(zone, router, port, Exchange::Learn, offer.prefix);
        if let Some(cause) = option.or_else(|| ipv6_deny_bug(zone, offer.prefix)) {
            return by_option(Kind::NotLearned, zone, &what, cause);
        }
        let far = self.interconnection.port_at(&offer.switch, offer.next_hop);
        self.without_option(zone, &what, far.into_iter().chain([transit]))
    }

    /// Returns why a zone does not advertise a subnet of a router. `None` if it does.
    pub(crate) fn not_advertised(
        &self,
        zone: &Zone,
        router: &Router,
        subnet: IpNet,
    ) -> Option<Fault> {
        let mut offers = self.interconnection.offers.iter();
        if offers.any(|it| it.zone == zone.name && it.prefix == subnet) {
            return None;
        }
        let what = text!(
            "subnet {:address} of router {:name} is not advertised",
            subnet,
            router.name
        );
        let is_of_family = |it: &IpNet| it.addr().is_ipv4() == subnet.addr().is_ipv4();
        let own = self.attachments(zone).filter(|(_, it, port)| {
            std::ptr::eq(*it, router) && port.networks.iter().any(is_of_family)
        });
        let ports = own.map(|(transit, _, port)| {
            (
                transit,
                obstacle(zone, router, port, Exchange::Advertise, subnet),
            )
        });
        let Some((transit, option)) = ports.min_by_key(|(_, option)| option.is_some()) else {
            let what = text!(
                "{}: the router has no port of that address family on a transit switch",
                what
            );
            let remedy =
                "Give the router such a port, or route the subnet through a router that has one.";
            return Some(Fault::new(
                Kind::NotAdvertised,
                &zone.name,
                what,
                remedy.into(),
            ));
        };
        Some(match option.or_else(|| ipv6_deny_bug(zone, subnet)) {
            Some(cause) => by_option(Kind::NotAdvertised, zone, &what, cause),
            None => self.without_option(zone, &what, [transit]),
        })
    }

    /// Returns the fault of a route that no option excludes. `ovn-ic` is only suspected if its ports have gateways.
    fn without_option<'a>(
        &self,
        zone: &Zone,
        what: &Text,
        ports: impl IntoIterator<Item = &'a TransitPort>,
    ) -> Fault {
        match ports.into_iter().find_map(|it| self.gateway_of(it).err()) {
            Some(cause) => *cause,
            None => Fault::out_of_sync(
                &zone.name,
                text!("{}, although no option excludes it", what),
            ),
        }
    }
}

fn by_option(kind: Kind, zone: &Zone, what: &Text, obstacle: Obstacle) -> Fault {
    let what = text!("{}: {}", what, obstacle.why);
    Fault {
        nbctl: Some(obstacle.nbctl),
        ..Fault::new(kind, &zone.name, what, obstacle.remedy)
    }
}
