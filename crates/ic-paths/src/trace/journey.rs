//! Walks the path from one router to the destination of a trace, and back.

use std::sync::Arc;

use ic_rows::network::Address;
use ic_rows::routes::Entrance;
use ipnet::IpNet;

use super::endpoint::Endpoint;
use super::ends::End;
use super::subnets::Subnets;
use crate::analysis::Analysis;
use crate::topology::TransitPort;
use crate::walk::{Outcome, Site, Step, Walk};

/// Maximum number of routers from which the way back is followed.
const MAX_ARRIVALS: usize = 8;

/// Number of steps after which no further subnets are walked to, once a missing link is found.
const MAX_STEPS: usize = 1000;

/// One direction of a trace.
pub struct Direction<'a> {
    pub start: Site<'a>,
    /// The subnet or address that was walked to. `None` if the zone advertises none.
    pub target: Option<IpNet>,
    pub walk: Walk<'a>,
    pub outcome: Outcome,
    /// For a zone as the destination: to how many of its subnets there is a path, and how many were tried.
    pub subnets: Option<(usize, usize)>,
}

impl Direction<'_> {
    /// Returns whether the outcome is unknown because the rows lack the zones' tag rules.
    pub fn depends_on_tags(&self) -> bool {
        self.outcome == Outcome::Unknown && self.target.is_some()
    }
}

/// Both directions. The ways back are only followed if the way there has no missing link.
pub struct Journey<'a> {
    pub there: Direction<'a>,
    pub back: Vec<Direction<'a>>,
}

impl<'a> Journey<'a> {
    pub fn outcome(&self) -> Outcome {
        let back = self.back.iter().map(|direction| direction.outcome);
        back.fold(self.there.outcome, Outcome::max)
    }

    pub fn directions(&self) -> impl Iterator<Item = &Direction<'a>> {
        std::iter::once(&self.there).chain(&self.back)
    }

    pub fn steps(&self) -> impl Iterator<Item = &Step<'a>> {
        self.directions()
            .flat_map(|direction| &direction.walk.steps)
    }
}

impl Analysis {
    /// `subnets` are those of the destination and those of the source, which all journeys of a trace share.
    pub(crate) fn journey<'a>(
        &'a self,
        site: Site<'a>,
        (from, to): (&End<'a>, &End<'a>),
        [far, near]: &mut [Subnets<'a>; 2],
    ) -> Journey<'a> {
        let family = [from, to].into_iter().find_map(|end| match end.endpoint {
            Endpoint::Network(network) => Some(network.addr().is_ipv6()),
            Endpoint::Zone(_) => None,
        });
        let there = self.direction(site, to, family, far);
        let mut back = Vec::new();
        if there.outcome <= Outcome::Unknown {
            let arrivals = there.walk.arrivals.iter().take(MAX_ARRIVALS);
            back.extend(arrivals.map(|site| self.direction(*site, from, family, near)));
        }
        Journey { there, back }
    }

    /// Walks to an end. Of the subnets of a zone, one stands for all: a broken one, one that depends on tags, or else
    /// one with a path.
    fn direction<'a>(
        &'a self,
        start: Site<'a>,
        to: &End<'a>,
        family: Option<bool>,
        of_zone: &mut Subnets<'a>,
    ) -> Direction<'a> {
        let direction = |target, walk: Walk<'a>| Direction {
            start,
            target,
            outcome: walk.outcome(),
            walk,
            subnets: None,
        };
        let switches = || self.topology.switches_of(start).iter();
        let zone = match to.endpoint {
            Endpoint::Zone(zone) => zone,
            Endpoint::Network(target) if to.ports.is_empty() => {
                return direction(Some(target), self.walk(start, target, &to.owners));
            }
            Endpoint::Network(target) => {
                let ports = switches().flat_map(|switch| to.ports_on(switch));
                let ports = ports.map(|port| (*port, target));
                return direction(Some(target), self.walk_to_ports(start, ports));
            }
        };
        let (subnets, tenant) = match to.assumed {
            Some(_) => (Vec::new(), None),
            None => of_zone.choose(self, start, (zone, to), family),
        };
        let (mut tried, mut arrived, mut steps, mut is_broken) = (0, 0, 0, false);
        let walks = subnets.iter().map_while(|subnet| {
            // The rest would only be counted, at the cost of a step for each zone that has the same subnet.
            if is_broken && steps > MAX_STEPS {
                return None;
            }
            let direction = direction(Some(*subnet), self.walk(start, *subnet, &to.owners));
            of_zone.record(tenant, *subnet, direction.outcome);
            tried += 1;
            arrived += usize::from(direction.outcome == Outcome::Arrived);
            steps += direction.walk.steps.len();
            is_broken |= direction.outcome == Outcome::Broken;
            Some(direction)
        });
        let urgency = |it: &Direction| {
            (
                it.outcome != Outcome::Broken,
                !it.depends_on_tags(),
                it.outcome,
            )
        };
        let Some(shown) = walks.min_by_key(urgency) else {
            // Routes that were set by hand would take these links.
            let ports = switches().flat_map(|switch| self.topology.routed_on(zone, switch));
            let ports = ports
                .filter(|port| to.assumed.is_none() || !self.advertises_on(zone, &port.switch))
                .filter_map(|port| Some((port.as_ref(), port.addresses.ips().next()?.into())));
            let mut unrouted = direction(None, self.walk_to_ports(start, ports));
            let mut steps = unrouted.walk.steps.iter();
            unrouted.outcome = if steps.any(|step| self.may_be_routed_by_hand(step, to)) {
                Outcome::Unknown
            } else {
                unrouted.outcome.max(Outcome::Broken)
            };
            return unrouted;
        };
        Direction {
            subnets: (tried == subnets.len()).then_some((arrived, tried)),
            ..shown
        }
    }

    /// Walks to addresses of ports, which needs no route.
    fn walk_to_ports<'a>(
        &'a self,
        start: Site<'a>,
        ports: impl Iterator<Item = (&'a TransitPort, IpNet)>,
    ) -> Walk<'a> {
        let steps = ports
            .filter(|(port, _)| port.zone != start.zone)
            .filter_map(|(port, address)| {
                let entrance = Entrance {
                    switch: port.switch.clone(),
                    table: String::new(),
                    next_hop: Address::Ip(address.addr()),
                    tag: String::new(),
                };
                self.step(start, port.zone, Arc::new(entrance), address)
            });
        let steps: Vec<_> = steps.collect();
        let arrivals = steps.iter().filter(|step| step.fault.is_none());
        let arrivals = arrivals.filter_map(|step| step.to.map(Site::of)).collect();
        let end = steps.is_empty().then_some(start.zone);
        Walk {
            steps,
            arrivals,
            end,
        }
    }
}
