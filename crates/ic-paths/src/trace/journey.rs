//! Resolves the endpoints of a trace to routers and subnets, and walks the path between them in both directions.

use std::collections::BTreeSet;
use std::sync::Arc;

use ic_rows::network::Address;
use ic_rows::routes::{Entrance, Origin, Route};
use ic_rows::row::RowId;
use ic_view::finding::Issue;
use ic_view::text::Text;
use ic_view::view::{Timestamp, Trace};
use ipnet::IpNet;

use super::endpoint::Endpoint;
use crate::analysis::Analysis;
use crate::links::Clash;
use crate::topology::TransitPort;
use crate::walk::{Outcome, Site, Walk};

/// Maximum number of routers that are tried as the source, and of zones from which the way back is followed.
const MAX_SITES: usize = 8;

/// Maximum number of a zone's routes whose subnets are walked to.
const MAX_SUBNETS: usize = 1000;

/// Number of steps after which no further subnets are walked to, once a missing link is found.
const MAX_STEPS: usize = 1000;

/// An end of a trace, with what the rows have of it.
#[derive(Clone)]
pub struct End<'a> {
    pub endpoint: Endpoint,
    /// The routes that make a zone the owner of the address, the longest first. Empty for a zone.
    routes: Vec<&'a Route>,
    /// The ports that have the address, if no route does.
    ports: Vec<&'a TransitPort>,
    /// The zones that it belongs to. Several for anycast, for separate VPCs, or by mistake.
    pub owners: BTreeSet<RowId>,
    /// For a zone: the address that is assumed to lie in it, as no zone advertises it. `None` if the zone was typed.
    pub assumed: Option<IpNet>,
}

impl End<'_> {
    /// Returns whether only static routes cover it, such as a summary. They do not show where it is.
    pub fn is_only_static(&self) -> bool {
        !self.routes.is_empty() && self.routes.iter().all(|it| it.origin == Origin::Static)
    }

    /// Returns the prefixes that make zones its owners.
    pub fn prefixes(&self) -> impl Iterator<Item = IpNet> {
        self.routes.iter().filter_map(|it| it.offered_prefix())
    }
}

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

/// Both directions. The ways back are only followed if the way there has no missing link.
pub struct Journey<'a> {
    pub there: Direction<'a>,
    pub back: Vec<Direction<'a>>,
}

impl Journey<'_> {
    pub fn outcome(&self) -> Outcome {
        let back = self.back.iter().map(|direction| direction.outcome);
        back.fold(self.there.outcome, Outcome::max)
    }
}

impl Analysis {
    /// Returns the paths between two addresses, subnets or zones, there and back.
    ///
    /// # Errors
    /// A sentence that says why the two cannot be traced.
    pub fn trace(&mut self, now: Timestamp, from: &str, to: &str) -> Result<Trace, Text> {
        let endpoints = (self.endpoint(from)?, self.endpoint(to)?);
        if let (Endpoint::Network(from), Endpoint::Network(to)) = endpoints
            && from.addr().is_ipv6() != to.addr().is_ipv6()
        {
            return Err(
                "One address is IPv4 and the other IPv6: specify two addresses of the same family."
                    .into(),
            );
        }
        let issues = self.issues();
        let (from, to) = (self.end(endpoints.0), self.end(endpoints.1));
        let offered = self.trace_ends(&from, &to, &issues);
        let trace = self.allow_for_routes_by_hand(offered, &from, &to, &issues);
        Ok(Trace { time: now, ..trace })
    }

    /// Traces between two ends, each of which is taken to lie where its routes lead.
    pub(crate) fn trace_ends(&self, from: &End, to: &End, issues: &[Issue]) -> Trace {
        let sources = self.sources(from, to);
        let (local, remote): (Vec<Site>, Vec<Site>) =
            sources.iter().partition(|it| self.is_local(**it, to));
        let journeys = remote.iter().map(|site| self.journey(*site, from, to));
        let is_zone =
            |end: &End| matches!(end.endpoint, Endpoint::Zone(_)) && end.assumed.is_none();
        let are_zones = is_zone(from) && is_zone(to);
        // Between zones, each VPC counts. Of several VPCs with the same address, the one with a path is meant.
        let journey = journeys.min_by_key(|journey| {
            let outcome = journey.outcome();
            (are_zones && outcome != Outcome::Broken, outcome)
        });
        let journey = journey.filter(|it| local.is_empty() || it.outcome() != Outcome::Unrouted);
        match (journey, local.first()) {
            (None, Some(site)) => self.describe_local(from, to, site.zone),
            (Some(journey), _) if !to.owners.is_empty() => {
                self.describe(from, to, &journey, issues)
            }
            _ => self.describe_unadvertised(from, to),
        }
    }

    pub(crate) fn end(&self, endpoint: Endpoint) -> End<'_> {
        let (mut routes, mut ports) = (Vec::new(), Vec::new());
        let mut owners = BTreeSet::new();
        match endpoint {
            Endpoint::Zone(zone) => drop(owners.insert(zone)),
            Endpoint::Network(network) => {
                if network.prefix_len() == network.max_prefix_len() {
                    let claim = Clash::Address(network.addr());
                    self.count_examined(self.topology.switches.len());
                    let all = self
                        .topology
                        .switches
                        .keys()
                        .flat_map(|it| self.topology.claimants(it, claim));
                    ports.extend(all.filter(|port| port.is_routed).map(AsRef::as_ref));
                }
                if ports.is_empty() {
                    routes = self.owning_routes(network);
                }
            }
        }
        owners.extend(routes.iter().map(|route| route.zone));
        owners.extend(ports.iter().map(|port: &&TransitPort| port.zone));
        End {
            endpoint,
            routes,
            ports,
            owners,
            assumed: None,
        }
    }

    /// Returns the routes of the zones that have an address. A static route only counts if no zone has it as its own.
    fn owning_routes(&self, network: IpNet) -> Vec<&Route> {
        let at = |prefix| self.routes.at(prefix).filter(|it| !self.is_left_over(it));
        let mut owning: Vec<&Route> = Vec::new();
        for prefix in self.routes.around(network).rev() {
            let is_longest = owning.is_empty();
            owning.extend(at(prefix).filter(|route| match route.origin {
                Origin::Connected => true,
                Origin::LoadBalancer | Origin::Dynamic => is_longest,
                Origin::Static => false,
            }));
        }
        if owning.is_empty() {
            let mut all = self.routes.around(network).rev();
            let longest = all.find(|prefix| at(*prefix).next().is_some());
            owning.extend(longest.into_iter().flat_map(at));
        }
        owning
    }

    fn is_left_over(&self, route: &Route) -> bool {
        self.topology
            .is_abandoned(route.zone, &route.entrance.switch)
    }

    /// Returns the routers that the source can be behind. If some share a switch with the destination, only these.
    fn sources<'a>(&'a self, from: &End<'a>, to: &End) -> Vec<Site<'a>> {
        let mut sites: Vec<(u8, Site)> =
            from.ports.iter().map(|port| (0, Site::of(port))).collect();
        for route in &from.routes {
            let port = self.topology.next_hop(route.zone, &route.entrance).ok();
            let site = port.map_or(Site::whole(route.zone), |(port, _)| Site::of(port));
            sites.push((route.offered_prefix().map_or(0, |it| it.prefix_len()), site));
        }
        if let Endpoint::Zone(zone) = from.endpoint {
            sites.extend(self.topology.routed(zone).map(|port| (0, Site::of(port))));
            if sites.is_empty() {
                sites.push((0, Site::whole(zone)));
            }
        }
        let switches = to.routes.iter().map(|route| &route.entrance.switch);
        let switches = switches.chain(to.ports.iter().map(|it| &it.switch));
        let mut switches: BTreeSet<&str> = switches.map(String::as_str).collect();
        if let Endpoint::Zone(zone) = to.endpoint {
            switches.extend(self.topology.routed(zone).map(|port| port.switch.as_str()));
        }
        let (mut near, mut related) = (BTreeSet::new(), BTreeSet::new());
        for zone in BTreeSet::from_iter(sites.iter().map(|(_, site)| site.zone)) {
            for port in self.topology.routed(zone) {
                self.count_examined(1);
                if switches.contains(port.switch.as_str()) {
                    near.extend([Site::of(port), Site::whole(zone)]);
                    related.insert(zone);
                }
            }
            // The owner of a longer prefix can be a spoke, which reaches the destination through a hub.
            let joined = self
                .topology
                .routed(zone)
                .flat_map(|it| self.topology.joined.with(&it.switch));
            let mut joined = joined.inspect(|_| self.count_examined(1));
            if !switches.is_empty()
                && !related.contains(&zone)
                && joined.any(|it| switches.contains(it))
            {
                related.insert(zone);
            }
        }
        if !related.is_empty() {
            sites.retain(|(_, site)| related.contains(&site.zone));
        }
        let longest = sites.iter().map(|(length, _)| *length).max();
        let sites = sites
            .into_iter()
            .filter(|(length, _)| Some(*length) == longest);
        let sites: BTreeSet<(bool, Site)> = sites
            .map(|(_, site)| (!near.contains(&site), site))
            .collect();
        sites
            .into_iter()
            .map(|(_, site)| site)
            .take(MAX_SITES)
            .collect()
    }

    /// Returns whether packets to the destination stay in the zone of a router.
    fn is_local(&self, site: Site, to: &End) -> bool {
        let Endpoint::Network(target) = to.endpoint else {
            return to.owners.contains(&site.zone);
        };
        let mut own = to.routes.iter().filter(|it| it.zone == site.zone);
        let Some(own) = own.find(|route| site.router.is_none() || self.sees(site, route)) else {
            return to.ports.iter().any(|port| port.zone == site.zone);
        };
        let length = |route: &Route| route.offered_prefix().map(|it| it.prefix_len());
        let offers = self.best_offers(site, target);
        offers.first().is_none_or(|offer| {
            length(offer) < length(own)
                || (length(offer) == length(own) && offer.origin != Origin::Connected)
        })
    }

    fn journey<'a>(&'a self, site: Site<'a>, from: &End<'a>, to: &End<'a>) -> Journey<'a> {
        let family = [from, to].into_iter().find_map(|end| match end.endpoint {
            Endpoint::Network(network) => Some(network.addr().is_ipv6()),
            Endpoint::Zone(_) => None,
        });
        let there = self.direction(site, to, family);
        let arrivals = there
            .walk
            .arrivals
            .iter()
            .filter(|_| there.outcome <= Outcome::Unknown);
        let arrivals = arrivals.take(MAX_SITES);
        let back = arrivals
            .map(|site| self.direction(*site, from, family))
            .collect();
        Journey { there, back }
    }

    /// Walks to an end. Of the subnets of a zone, one stands for all: a broken one, or else one with a path.
    fn direction<'a>(
        &'a self,
        start: Site<'a>,
        to: &End<'a>,
        family: Option<bool>,
    ) -> Direction<'a> {
        let direction = |target, walk: Walk<'a>| {
            let outcome = walk.outcome();
            Direction {
                start,
                target,
                walk,
                outcome,
                subnets: None,
            }
        };
        let zone = match to.endpoint {
            Endpoint::Zone(zone) => zone,
            Endpoint::Network(target) if to.ports.is_empty() => {
                return direction(Some(target), self.walk(start, target, &to.owners));
            }
            Endpoint::Network(target) => {
                let ports = to.ports.iter().map(|port| (*port, target));
                return direction(Some(target), self.walk_to_ports(start, ports));
            }
        };
        let subnets = match to.assumed {
            Some(_) => BTreeSet::new(),
            None => self.subnets(zone, family),
        };
        let (mut tried, mut arrived, mut steps, mut is_broken) = (0, 0, 0, false);
        let walks = subnets.iter().map_while(|subnet| {
            // The rest would only be counted, at the cost of a step for each zone that has the same subnet.
            if is_broken && steps > MAX_STEPS {
                return None;
            }
            let direction = direction(Some(*subnet), self.walk(start, *subnet, &to.owners));
            tried += 1;
            arrived += usize::from(direction.outcome == Outcome::Arrived);
            steps += direction.walk.steps.len();
            is_broken |= direction.outcome == Outcome::Broken;
            Some(direction)
        });
        let Some(shown) = walks.min_by_key(|it| (it.outcome != Outcome::Broken, it.outcome)) else {
            // Routes that were set by hand would take these links.
            let ports = self.topology.routed(zone).map(AsRef::as_ref);
            let ports = ports
                .filter(|port: &&TransitPort| {
                    to.assumed.is_none() || !self.advertises_on(zone, &port.switch)
                })
                .filter_map(|port| Some((port, port.addresses.ips().next()?.into())));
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

    /// Returns the subnets of a zone in one family or both: the connected ones, or all if it has none.
    fn subnets(&self, zone: RowId, family: Option<bool>) -> BTreeSet<IpNet> {
        let ids = self
            .zones
            .get(&zone)
            .into_iter()
            .flat_map(|rows| &rows.routes)
            .inspect(|_| self.count_examined(1));
        let routes = ids.filter_map(|id| self.routes.get(id));
        let routes = routes.filter(|route| !self.is_left_over(route));
        let routes = routes.filter_map(|route| Some((route.origin, route.offered_prefix()?)));
        let routes =
            routes.filter(|(_, it)| family.is_none_or(|is_ipv6| it.addr().is_ipv6() == is_ipv6));
        let connected = routes
            .clone()
            .filter(|(origin, _)| *origin == Origin::Connected);
        let connected: BTreeSet<IpNet> = connected.map(|(_, it)| it).take(MAX_SUBNETS).collect();
        if connected.is_empty() {
            routes.map(|(_, it)| it).take(MAX_SUBNETS).collect()
        } else {
            connected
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
