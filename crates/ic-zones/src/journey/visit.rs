//! Follows a packet through one zone, using both `ovn-trace` and the northbound routes.

use ic_view::text::{Text, text};
use ic_view::view::LinkKind;

use super::{Exit, Outcome, Position, Walk};
use crate::fault::Fault;
use crate::interconnection::Offer;
use crate::ovn_trace::{Course, Packet};
use crate::routing::{Branch, Decision, MAX_PATHS, wrong_route};
use crate::southbound::Untranslated;
use crate::tracer::push_new;
use crate::zone::{RouterPort, Zone};

/// The packet after each of its paths through a zone.
type Exits<'a> = Vec<(Position<'a>, Exit<'a>)>;

impl<'a> Walk<'a, '_, '_> {
    pub(super) fn visit(&mut self, start: &Position<'a>) -> Exits<'a> {
        let zone = self.evidence.zone(start.zone);
        let entry = match start.crossing {
            Some((_, port)) => zone.and_then(|it| it.router_behind(&port.name)),
            None => self.from.gateway,
        };
        let (Some(zone), Some(entry)) = (zone, entry) else {
            return self.assume(start);
        };
        let branches = self
            .evidence
            .route(zone, entry, Some(start.source), self.to.address.into());
        let overlap = || self.evidence.tag_overlap_at(zone, entry.0, self.to.address);
        if let Some(fault) = self.untranslated(zone, start, &branches).or_else(overlap) {
            return vec![(start.clone(), Err(Outcome::lost(fault)))];
        }
        let outputs = self.trace(zone, start, entry.1);
        let courses: Vec<Course> = outputs.iter().map(|it| Course::parse(it)).collect();
        let mut exits = Vec::new();
        for course in &courses {
            let own = branches.iter().find(|it| it.agrees_with(&course.hops));
            let Some(branch) = own.or(branches.first()) else {
                continue;
            };
            let mut at = own.map_or_else(|| start.clone(), |it| start.along(it));
            let exit = self.judge(&mut at, course, branch).unwrap_or_else(|| {
                let exit = self.by_routes(zone, branch);
                if matches!(exit, Ok(_) | Err(Outcome::Arrived)) {
                    self.untraced(zone, text!("`ovn-trace` does not reach the next port"));
                }
                exit
            });
            exits.push((at, exit));
        }
        // OVN 25.03.0 gives equal learned routes a flow each, and a node may use another one than `ovn-trace`. So the
        // remaining routes count too, unless a policy overrides them all, or BFD has taken them out of use.
        let do_routes_decide = courses
            .iter()
            .all(|it| it.paths == 0 && it.reroute.is_none())
            && exits.iter().any(|(_, it)| it.is_ok());
        let translated = exits.first().map(|(at, _)| (at.source, at.snat.clone()));
        for (place, branch) in branches.iter().enumerate() {
            // A trace that ends before the router, as that of an isolated pod does, has only stood for the first path.
            let is_taken =
                |it: &Course| branch.agrees_with(&it.hops) && (place == 0 || !it.hops.is_empty());
            let is_left = branches.len() > 1
                && !courses.iter().any(is_taken)
                && !branch.routes.iter().any(|it| it.has_bfd);
            if courses.is_empty() || (do_routes_decide && is_left) {
                let mut at = start.along(branch);
                if let Some(translated) = translated.clone() {
                    (at.source, at.snat) = translated;
                    let gap = text!(
                        "In {:name}, `ovn-trace` covered only some of the equal-cost routes. The \
                         remaining routes were checked using the zone's routing table instead.",
                        zone.name
                    );
                    push_new(&mut self.journey.gaps, gap);
                }
                exits.push((at, self.by_routes(zone, branch)));
            }
        }
        // `ovn-northd` numbers the paths in an arbitrary order.
        exits.sort_by(|a, b| a.0.leg.next_hop.cmp(&b.0.leg.next_hop));
        exits
    }

    /// Returns the fault of a port or a route that the packet needs, and that the southbound database lacks.
    fn untranslated(&self, zone: &Zone, at: &Position, branches: &[Branch]) -> Option<Fault> {
        let ends = [self.from, self.to]
            .into_iter()
            .filter(|it| it.zone == zone.name);
        let ports = ends
            .filter_map(|it| Some(it.port?.0.to_owned()))
            .chain(at.crossing.map(|(it, _)| it.name.clone()));
        let mut needed: Vec<_> = ports.map(Untranslated::Port).collect();
        for branch in branches {
            if let Decision::Transit { route, to, .. } = branch.decision {
                needed.extend([
                    Untranslated::Route(route.prefix),
                    Untranslated::Address(to.name.clone()),
                ]);
            }
        }
        let missing = needed
            .iter()
            .find(|it| zone.southbound.backlog.contains(it))?;
        Some(missing.fault(zone))
    }

    /// Returns the output of `ovn-trace` for each path. Empty if it cannot run.
    fn trace(&mut self, zone: &Zone, at: &Position, entry: &RouterPort) -> Vec<String> {
        // A router answers for its own addresses, and an address without a port is not delivered.
        if let Some(host) = [self.from, self.to]
            .iter()
            .find(|it| it.zone == zone.name && it.port.is_none())
        {
            self.untraced(
                zone,
                text!("no pod has the address {:address}", host.address),
            );
            return Vec::new();
        }
        let sender = match at.crossing {
            Some((port, _)) => port.mac.map(|mac| (port.name.as_str(), mac)),
            None => self.from.port,
        };
        let Some(((port, mac), router_mac)) = sender.zip(entry.mac) else {
            self.untraced(zone, "a port on the path has no Ethernet address".into());
            return Vec::new();
        };
        // The flows have the address of the southbound database, which differs while `ovn-northd` is stopped.
        let effective_mac = zone
            .southbound
            .stable_binding(&entry.name)
            .and_then(|it| it.mac);
        let packet = Packet {
            port: port.to_owned(),
            macs: (mac, effective_mac.unwrap_or(router_mac)),
            source: at.source,
            target: self.to.address,
            is_reply: self.is_reply,
            path: 1,
        };
        self.runs.all_paths(zone, packet).unwrap_or_else(|| {
            (self.journey.is_traced, self.journey.has_failed_look) = (false, true);
            Vec::new()
        })
    }

    fn untraced(&mut self, zone: &Zone, why: Text) {
        self.journey.is_traced = false;
        let gap = text!(
            "In {:name}, the routes were checked, but some NAT rules, policies and ACLs were not: {}.",
            zone.name,
            why
        );
        push_new(&mut self.journey.gaps, gap);
    }

    /// Returns what the northbound routes alone do with the packet.
    fn by_routes(&self, zone: &Zone, branch: &Branch<'a>) -> Exit<'a> {
        let is_here = zone.name == self.to.zone;
        let missing = |router| Outcome::lost(self.evidence.missing_route(zone, router, &self.to));
        Err(match branch.decision {
            Decision::Transit { from, to, .. } => return Ok((from, to)),
            Decision::Connected if is_here => Outcome::Arrived,
            _ if is_here && self.to.gateway.is_none() => Outcome::Arrived,
            Decision::Lost(ref fault) => Outcome::lost(fault.clone()),
            Decision::Unfollowed(ref why) => Outcome::Unknown(why.clone()),
            Decision::Unrouted(router) => missing(router),
            // A shorter route, such as the default route, only takes the packet because the right one is missing.
            Decision::Elsewhere(router, route)
                if !is_here && route.prefix.prefix_len() < self.to.subnet.prefix_len() =>
            {
                missing(router)
            }
            Decision::Elsewhere(router, route) if !is_here => {
                let effect = text!(
                    "keeps the packets for {:address} in this zone",
                    self.to.address
                );
                Outcome::lost(wrong_route(zone, router, route, effect))
            }
            _ => Outcome::Unknown(text!(
                "the databases of {:name} do not show where its route to {:address} leads",
                zone.name,
                self.to.address
            )),
        })
    }

    /// Returns the routes to the destination's subnet that its own router offers to a zone. Empty if it was not read.
    fn offers_to_own_router(&self, zone: &str) -> Vec<&'a Offer> {
        let (evidence, to) = (self.evidence, self.to);
        let Some((owner, (router, _))) = evidence.zone(to.zone).zip(to.gateway) else {
            return Vec::new();
        };
        let all = &evidence.interconnection;
        let own = evidence.attachments(owner).filter(|(port, behind, _)| {
            std::ptr::eq(*behind, router)
                && all.ports_of(zone).any(|near| near.switch == port.switch)
        });
        let offers =
            own.flat_map(|(port, ..)| all.offers.iter().filter(move |offer| offer.leads_to(port)));
        offers
            .filter(|offer| !offer.is_withheld && offer.prefix == to.subnet)
            .collect()
    }

    /// Passes a zone that was not read, by the routes that it is offered.
    fn assume(&mut self, start: &Position<'a>) -> Exits<'a> {
        let (zone, all) = (start.zone, &self.evidence.interconnection);
        (self.journey.is_read, self.journey.is_traced) = (false, false);
        push_new(
            &mut self.journey.gaps,
            text!(
                "The router of {:name} was not read. The trace assumes that it has learned the routes that other zones advertise.",
                zone
            ),
        );
        if zone == self.to.zone {
            return vec![(start.clone(), Err(Outcome::Arrived))];
        }
        // Other tenants may have the address too, so the routes to the destination's own router go first.
        let mut equal = self.offers_to_own_router(zone);
        if equal.is_empty() {
            let best = all.best_offer(zone, self.to.address);
            equal.extend(all.offers.iter().filter(|it| {
                !it.is_withheld
                    && best.is_some_and(|best| (&best.zone, best.prefix) == (&it.zone, it.prefix))
            }));
        }
        let exits = equal.into_iter().filter_map(|offer| {
            let from = all.ports_of(zone).find(|it| it.switch == offer.switch)?;
            let to = all.port_at(&offer.switch, offer.next_hop)?;
            let mut at = start.clone();
            (at.leg.prefix, at.leg.next_hop) =
                (offer.prefix.to_string(), offer.next_hop.to_string());
            at.link(
                LinkKind::Route,
                false,
                text!(
                    "{:address} via {:address} (offered)",
                    offer.prefix,
                    offer.next_hop
                ),
            );
            Some((at, Ok((from, to))))
        });
        let mut exits: Exits = exits.take(MAX_PATHS + 1).collect();
        if exits.is_empty() {
            let why = text!(
                "{:name} was not read, and is offered no route to {:address}",
                zone,
                self.to.address
            );
            exits.push((start.clone(), Err(Outcome::Unknown(why))));
        }
        exits
    }
}

impl<'a> Position<'a> {
    /// Returns the packet on one path, with the link of its route to another zone.
    fn along(&self, branch: &Branch) -> Position<'a> {
        let mut at = self.clone();
        if let (Decision::Transit { .. } | Decision::Lost(_), Some(route)) =
            (&branch.decision, branch.routes.last())
        {
            (at.leg.prefix, at.leg.route_table) = (route.prefix.to_string(), route.table.clone());
            at.leg.next_hop = route.next_hop.map(|it| it.to_string()).unwrap_or_default();
            at.link(LinkKind::Route, false, route.text());
        }
        at
    }
}
