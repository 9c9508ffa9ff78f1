//! Compares the routes of a zone's routers with those that it is offered, and with those that it advertises.

use std::collections::HashSet;

use ic_addresses::is_link_local;
use ic_view::text::text;
use ic_view::view::Platform;
use ipnet::IpNet;

use crate::Evidence;
use crate::fault::{Fault, Kind};
use crate::filters::{Exchange, obstacle};
use crate::routing::{Decision, disabled, wrong_route};
use crate::tables::is_on;
use crate::tags;
use crate::zone::{Router, RouterPort, Zone};

impl Evidence {
    /// Returns the offered routes that a zone lacks, and the routes that lead nowhere.
    pub(crate) fn route_faults(&self, zone: &Zone) -> Vec<Fault> {
        let mut faults = Vec::new();
        for (transit, router, port) in self.attachments(zone) {
            if let Some(fault) = disabled(zone, router, port) {
                faults.push(fault);
                continue;
            }
            faults.extend(
                router
                    .routes
                    .iter()
                    .filter_map(|it| self.dead_end(zone, router, it)),
            );
            let prefixes = |is_learned| {
                let routes = router
                    .routes
                    .iter()
                    .filter(move |it| it.is_learned == is_learned && !it.is_by_source);
                routes.map(|it| it.prefix).collect::<HashSet<IpNet>>()
            };
            let (learned, by_hand) = (prefixes(true), prefixes(false));
            for offer in self
                .interconnection
                .offers
                .iter()
                .filter(|it| it.is_for(transit, port) && tags::admits(zone, port, it))
            {
                // Zones commonly decline default routes, summaries and load balancers. The view compares own subnets.
                let is_own = || {
                    router
                        .ports
                        .iter()
                        .flat_map(|it| &it.networks)
                        .any(|it| offer.prefix.contains(it) || it.contains(&offer.prefix))
                };
                let is_plain = learned.contains(&offer.prefix) && !by_hand.contains(&offer.prefix);
                if is_plain || !offer.is_connected() || is_link_local(offer.prefix) || is_own() {
                    continue;
                }
                for branch in self.route(zone, (router, port), None, offer.prefix) {
                    match branch.decision {
                        Decision::Transit { .. }
                        | Decision::Unfollowed(_)
                        | Decision::Unknown
                        | Decision::Connected => {}
                        Decision::Elsewhere(router, route) if route.prefix == offer.prefix => {
                            let effect =
                                text!("keeps the packets for {:name} in this zone", offer.zone);
                            faults.push(wrong_route(zone, router, route, effect));
                        }
                        Decision::Lost(fault)
                            if by_hand.contains(&offer.prefix)
                                || branch.routes.iter().any(|it| it.next_hop.is_some()) =>
                        {
                            faults.push(fault)
                        }
                        _ => faults.push(self.not_learned(zone, (transit, router, port), offer)),
                    }
                }
            }
        }
        if let Some(command) = self.harmless_switch_on(zone) {
            for fault in faults.iter_mut().filter(|it| it.kind == Kind::NotLearned) {
                fault.nbctl = Some(command.clone());
            }
        }
        faults
    }

    /// Returns the arguments of `ovn-nbctl` that turn learning on, and advertising if that is off too. `None` if learning
    /// is on or would not help, or if that could take traffic from anyone: the zone has routes by hand, or a subnet that
    /// others offer.
    fn harmless_switch_on(&self, zone: &Zone) -> Option<String> {
        let offers = self
            .interconnection
            .offers
            .iter()
            .filter(|it| it.zone != zone.name);
        let is_offered = |own: IpNet| {
            offers
                .clone()
                .any(|it| it.prefix.contains(&own) || own.contains(&it.prefix))
        };
        let may_harm = self.attachments(zone).any(|(_, router, port)| {
            // The controller of Kube-OVN would undo the command within a second.
            zone.platform() == Platform::KubeOvn
                || port.is_from_tsp
                || router.has_nat
                || router.routes.iter().any(|it| !it.is_learned)
                || self
                    .inner_networks(zone, router)
                    .any(|(_, it)| is_offered(it))
        });
        if may_harm || is_on(&zone.options, "ic-route-learn") {
            return None;
        }
        let advertise = if is_on(&zone.options, "ic-route-adv") {
            ""
        } else {
            " options:ic-route-adv=true"
        };
        Some(format!(
            "set NB_Global . options:ic-route-learn=true{advertise}"
        ))
    }

    /// Returns the subnets of a zone's routers that it does not advertise, although no option excludes them.
    pub(crate) fn overdue_subnets<'a>(&'a self, zone: &'a Zone) -> Vec<(&'a Router, IpNet)> {
        let mut subnets = Vec::new();
        let offers = self.interconnection.offers_of(&zone.name);
        let advertised: HashSet<IpNet> = offers.map(|it| it.prefix).collect();
        for (transit, router, port) in self.attachments(zone).filter(|(_, it, _)| !it.is_disabled) {
            for (_, subnet) in self.inner_networks(zone, router) {
                // A route needs a next hop of its own family.
                let has_family = transit
                    .networks
                    .iter()
                    .any(|it| it.addr().is_ipv4() == subnet.addr().is_ipv4());
                if has_family
                    && !advertised.contains(&subnet)
                    && obstacle(zone, router, port, Exchange::Advertise, subnet).is_none()
                {
                    subnets.push((router, subnet));
                }
            }
        }
        subnets
    }

    /// Returns the networks of a router that are in this zone, and are not those of transit switches.
    pub(crate) fn inner_networks<'a>(
        &'a self,
        zone: &'a Zone,
        router: &'a Router,
    ) -> impl Iterator<Item = (&'a RouterPort, IpNet)> {
        let ports = router.ports.iter().filter(|port| {
            let switch = port.switch.and_then(|it| zone.switches.get(it));
            !port.is_disabled
                && !self.is_remote(zone, port)
                && switch.is_none_or(|it| !self.interconnection.switch_keys.contains_key(it))
        });
        let networks =
            ports.flat_map(|port| port.networks.iter().map(move |it| (port, it.trunc())));
        networks.filter(|(_, it)| !is_link_local(*it))
    }
}
