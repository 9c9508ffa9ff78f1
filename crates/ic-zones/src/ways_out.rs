//! Detects the exits from a zone that traces do not follow: transit routers, linked switches and dynamic routes.
//!
//! A packet that takes such an exit may still arrive, so its path is reported as unknown, and no route is blamed.

use ic_addresses::is_link_local_hop;
use ic_view::text::{Text, text};
use ipnet::IpNet;

use crate::Evidence;
use crate::tables::is_on;
use crate::zone::{Route, Router, RouterPort, Zone};

impl Evidence {
    /// Returns whether a port is a transit router's port in another zone. Each zone has a copy of all of them.
    pub(crate) fn is_remote(&self, zone: &Zone, port: &RouterPort) -> bool {
        port.options.get("requested-chassis").is_some_and(|name| {
            let mut gateways = self.interconnection.gateways.iter();
            let mut chassis = zone.southbound.chassis.iter();
            gateways.any(|it| it.zone != zone.name && [&it.chassis, &it.host].contains(&name))
                || chassis.any(|it| it.is_remote && [&it.name, &it.host].contains(&name))
        })
    }

    pub(crate) fn is_transit_router(&self, zone: &Zone, router: &Router) -> bool {
        router.ports.iter().any(|it| self.is_remote(zone, it))
    }

    pub(crate) fn has_transit_router(&self, zone: &Zone) -> bool {
        zone.router_ports().any(|(_, it)| self.is_remote(zone, it))
    }
}

/// Returns why the path through a transit router is unknown, as the second half of a sentence.
pub fn by_transit_router(zone: &Zone, router: &Router) -> Text {
    text!(
        "the packets leave {:name} by the transit router {:name}, and transit routers are not traced",
        zone.name,
        router.name
    )
}

/// Returns why the path is unknown behind a port of a transit switch that no single router of a zone is attached to.
pub fn by_port(port: &str) -> Text {
    text!(
        "the packets pass port {:name}, and only paths from one zone's router to another's are traced",
        port
    )
}

/// Returns why a route that leads to no known router may still lead out of the zone. `None` if it ends at a host.
pub fn by_route(zone: &Zone, route: &Route, exit: &RouterPort) -> Option<Text> {
    let obstacle: Text = match exit.switch {
        Some(switch) if zone.linked_switches.contains(&switch) => text!(
            "switch {:name}, which extends to other switches or zones",
            zone.switches.get(switch)?
        ),
        None if route.next_hop.is_none_or(is_link_local_hop) => {
            text!("the peer of port {:name}", exit.name)
        }
        // Such a route exists to send the packets through a host, such as a firewall.
        _ if route.overrides_connected => "a host that may forward the packets".into(),
        _ => return None,
    };
    Some(text!(
        "in {:name}, the route {} leads to {}",
        zone.name,
        route.text(),
        obstacle
    ))
}

/// Returns why the path is unknown, if a route from BGP or the like may beat the best route of the northbound database.
pub fn by_dynamic_route(
    zone: &Zone,
    router: &Router,
    best: Option<&Route>,
    target: IpNet,
) -> Option<Text> {
    let is_dynamic = |router: &Router| is_on(&router.options, "dynamic-routing");
    // The learned routes do not name their router here, so they count for each one that may have learned them.
    if !is_dynamic(router) && zone.routers.iter().any(is_dynamic) {
        return None;
    }
    let is_unread = !zone.southbound.is_read && is_dynamic(router);
    let mut longer = std::iter::successors(Some(target.trunc()), IpNet::supernet)
        .take_while(|it| best.is_none_or(|best| it.prefix_len() > best.prefix.prefix_len()));
    let prefix: IpNet =
        longer.find(|it| is_unread || zone.southbound.dynamic_routes.contains(it))?;
    Some(text!(
        "{:name} may have a dynamic route to {:address}, and dynamic routes are not traced",
        zone.name,
        prefix
    ))
}
