//! Follows an echo and its reply from zone to zone.
//!
//! In each zone `ovn-trace` decides, as it knows policies, NAT and ACLs. The northbound routes explain its result, and
//! stand in where it cannot run. A zone that was not read is taken to have learned what it is offered.

mod judge;

use std::net::IpAddr;

use ic_view::text::{Text, text};
use ic_view::view::{Leg, Link, LinkKind, Way};
use ipnet::IpNet;

use crate::Evidence;
use crate::fault::{Fault, Kind};
use crate::interconnection::{Mac, TransitPort};
use crate::ovn_trace::{Course, Packet, Tracer};
use crate::routing::{Decision, wrong_route};
use crate::zone::{Route, Router, RouterPort, Zone};

/// Maximum number of zones that a packet is followed through. After that, its way is unknown.
const MAX_ZONES: usize = 8;

/// An end of a journey.
#[derive(Debug, Clone, Copy)]
pub struct Host<'a> {
    pub zone: &'a str,
    pub address: IpAddr,
    pub subnet: IpNet,
    /// The router of its subnet. `None` if the zone was not read, or has the address behind a route.
    pub gateway: Option<(&'a Router, &'a RouterPort)>,
    /// Its port and Ethernet address. `None` if no port has the address.
    pub port: Option<(&'a str, Mac)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    Arrived,
    Lost(Fault),
    Unknown,
}

/// An echo and its reply.
#[derive(Debug)]
pub struct Journey {
    pub ways: Vec<Way>,
    pub outcome: Outcome,
    /// Whether each zone on the way was read.
    pub is_read: bool,
    /// Whether `ovn-trace` has followed the packets in each zone.
    pub is_traced: bool,
}

/// The port of another zone that a packet is sent to, and the port that it comes from.
type Crossing<'a> = (&'a TransitPort, &'a TransitPort);

/// One direction, while it is followed.
struct Walk<'a, 't> {
    evidence: &'a Evidence,
    tracer: &'t mut Tracer<'a>,
    journey: &'t mut Journey,
    to: Host<'a>,
    source: IpAddr,
    is_reply: bool,
    /// The fault of the last SNAT, which counts if its address has no way back.
    snat: Option<Fault>,
    leg: Leg,
}

impl Evidence {
    /// Returns up to `count` hosts in a subnet of a router: ports that are up, then others, or else just an address.
    pub(crate) fn hosts<'a>(
        &'a self,
        zone: &'a Zone,
        gateway: (&'a Router, &'a RouterPort),
        subnet: IpNet,
        count: usize,
    ) -> Vec<Host<'a>> {
        let host = |address, port| Host {
            zone: &zone.name,
            address,
            subnet,
            gateway: Some(gateway),
            port,
        };
        let pods = |is_up| {
            zone.pods(gateway.1, subnet)
                .filter(move |(_, it, _)| it.is_up == is_up)
        };
        let pods = pods(true).chain(pods(false)).take(count);
        let mut hosts: Vec<_> = pods
            .map(|(name, port, address)| host(address, port.mac.map(|it| (name, it))))
            .collect();
        if hosts.is_empty() {
            hosts.push(host(any_address(subnet), None));
        }
        hosts
    }

    pub(crate) fn journey<'a>(
        &'a self,
        tracer: &mut Tracer<'a>,
        from: Host<'a>,
        to: Host<'a>,
    ) -> Journey {
        let mut journey = Journey {
            ways: Vec::new(),
            outcome: Outcome::Unknown,
            is_read: true,
            is_traced: true,
        };
        let mut walk = Walk {
            evidence: self,
            tracer,
            journey: &mut journey,
            to,
            source: from.address,
            is_reply: false,
            snat: None,
            leg: Leg::default(),
        };
        let mut outcome = walk.follow(from);
        if outcome == Outcome::Arrived {
            let snat = walk.snat.take();
            // `ovn-trace` has no connections, so it cannot undo SNAT: the reply only has to reach the zone.
            walk.to = match snat {
                Some(_) => Host {
                    address: walk.source,
                    gateway: None,
                    port: None,
                    ..from
                },
                None => from,
            };
            (walk.source, walk.is_reply) = (to.address, true);
            let may_be_translated =
                !walk.journey.is_traced && from.gateway.is_some_and(|(router, _)| router.has_nat);
            outcome = match (walk.follow(to), snat) {
                (Outcome::Lost(fault), Some(snat)) if fault.kind == Kind::WrongRoute => {
                    Outcome::Lost(snat)
                }
                (Outcome::Lost(fault), None)
                    if fault.kind == Kind::WrongRoute && may_be_translated =>
                {
                    Outcome::Unknown
                }
                (outcome, _) => outcome,
            };
        }
        Journey { outcome, ..journey }
    }
}

/// Returns an address of a subnet that is unlikely to be its router's.
pub fn any_address(subnet: IpNet) -> IpAddr {
    subnet.hosts().take(3).last().unwrap_or(subnet.addr())
}

impl<'a> Walk<'a, '_> {
    fn follow(&mut self, from: Host<'a>) -> Outcome {
        let mut way = Way {
            from: from.zone.to_owned(),
            to: self.to.zone.to_owned(),
            ..Way::default()
        };
        let (mut crossing, mut outcome): (Option<Crossing>, _) = (None, Outcome::Unknown);
        for _ in 0..MAX_ZONES {
            let zone = crossing.map_or(from.zone, |(_, port)| &port.zone);
            self.leg = Leg {
                from: zone.to_owned(),
                to: zone.to_owned(),
                ..Leg::default()
            };
            let next = self
                .visit(zone, from, crossing)
                .and_then(|it| self.cross(it));
            if let Err(Outcome::Lost(fault)) = &next {
                self.link(
                    LinkKind::Zone,
                    true,
                    text!("in {:name}, {}", fault.zone(), fault.what),
                );
            }
            way.legs
                .extend(Some(std::mem::take(&mut self.leg)).filter(|it| !it.links.is_empty()));
            match next {
                Ok(next) => crossing = Some(next),
                Err(end) => {
                    outcome = end;
                    break;
                }
            }
        }
        self.journey.ways.push(way);
        outcome
    }

    fn link(&mut self, kind: LinkKind, is_missing: bool, text: Text) {
        self.leg.links.push(Link {
            kind,
            is_missing,
            text,
            since: None,
        });
    }

    /// Checks the tunnel between two ports.
    fn cross(&mut self, (from, to): Crossing<'a>) -> Result<Crossing<'a>, Outcome> {
        (self.leg.to, self.leg.switch) = (to.zone.clone(), to.switch.clone());
        self.link(
            LinkKind::Switch,
            false,
            text!(
                "{:name}, from port {:name} to port {:name}",
                to.switch,
                from.name,
                to.name
            ),
        );
        let gateway = |port: &TransitPort| {
            let what = text!("port {:name} is bound to no gateway", port.name);
            let fault = Fault::new(
                Kind::WrongRoute,
                &port.zone,
                what,
                "Give the router's port a gateway chassis that runs.".into(),
            );
            self.evidence
                .interconnection
                .gateway(port)
                .ok_or(Outcome::Lost(fault))
        };
        let (near, far) = (gateway(from)?, gateway(to)?);
        let is_common = |(kind, address): &&(String, IpAddr)| {
            far.tunnels
                .iter()
                .any(|it| it.0 == *kind && it.1.is_ipv4() == address.is_ipv4())
        };
        let (kind, _) = near
            .tunnels
            .iter()
            .find(is_common)
            .ok_or(Outcome::Unknown)?;
        self.link(
            LinkKind::Tunnel,
            false,
            text!(
                "{:name}, from {:name} to {:name}",
                kind,
                near.host,
                far.host
            ),
        );
        Ok((from, to))
    }

    /// Returns where the packet leaves a zone, or how it ends there.
    fn visit(
        &mut self,
        name: &'a str,
        from: Host<'a>,
        crossing: Option<Crossing<'a>>,
    ) -> Result<Crossing<'a>, Outcome> {
        let (evidence, target) = (self.evidence, self.to.address);
        let zone = evidence.zone(name);
        let entry = match crossing {
            Some((_, port)) => zone.and_then(|it| it.router_behind(&port.name)),
            None => from.gateway,
        };
        let (Some(zone), Some(entry)) = (zone, entry) else {
            return self.assume(name);
        };
        let decision = evidence.route(zone, entry, Some(self.source), target.into());
        let sender = match crossing {
            Some((port, _)) => port.mac.map(|mac| (port.name.as_str(), mac)),
            None => from.port,
        };
        // A router answers for its own addresses, and an address without a port is not delivered.
        let is_traceable = name != self.to.zone || self.to.port.is_some();
        let packet =
            sender
                .zip(entry.1.mac)
                .filter(|_| is_traceable)
                .map(|((port, mac), router_mac)| Packet {
                    port: port.to_owned(),
                    macs: (mac, router_mac),
                    source: self.source,
                    target,
                    is_reply: self.is_reply,
                });
        let output = packet
            .and_then(|it| (self.tracer)(name, &it))
            .unwrap_or_default();
        if let Decision::Transit { route, .. } = &decision {
            (self.leg.prefix, self.leg.route_table) =
                (route.prefix.to_string(), route.table.clone());
            self.leg.next_hop = route.next_hop.map(|it| it.to_string()).unwrap_or_default();
            self.link(LinkKind::Route, false, route.text());
        }
        if let Some(result) = self.judge(zone, &Course::parse(&output), &decision) {
            return result;
        }
        self.journey.is_traced = false;
        let is_here = name == self.to.zone;
        match decision {
            Decision::Transit { from, to, .. } => Ok((from, to)),
            Decision::Connected if is_here => Err(Outcome::Arrived),
            _ if is_here && self.to.gateway.is_none() => Err(Outcome::Arrived),
            Decision::Lost(fault) => Err(Outcome::Lost(fault)),
            Decision::Elsewhere(router, route) if !is_here => {
                Err(Outcome::Lost(self.diverted(zone, router, route)))
            }
            _ => Err(Outcome::Unknown),
        }
    }

    /// Returns the fault of a packet for another zone that takes a route to a host, such as the default route.
    fn diverted(&self, zone: &Zone, router: &Router, route: &Route) -> Fault {
        match route.prefix.prefix_len() < self.to.subnet.prefix_len() {
            true => self
                .evidence
                .missing_route(zone, router, self.to.address.into()),
            false => wrong_route(
                zone,
                router,
                route,
                text!(
                    "keeps the packets for {:address} in this zone",
                    self.to.address
                ),
            ),
        }
    }

    /// Passes a zone that was not read, by the routes that it is offered.
    fn assume(&mut self, zone: &'a str) -> Result<Crossing<'a>, Outcome> {
        (self.journey.is_read, self.journey.is_traced) = (false, false);
        if zone == self.to.zone {
            return Err(Outcome::Arrived);
        }
        let all = &self.evidence.interconnection;
        let offer = all
            .best_offer(zone, self.to.address)
            .ok_or(Outcome::Unknown)?;
        (self.leg.prefix, self.leg.next_hop) =
            (offer.prefix.to_string(), offer.next_hop.to_string());
        self.link(
            LinkKind::Route,
            false,
            text!(
                "{:address} via {:address} (offered)",
                offer.prefix,
                offer.next_hop
            ),
        );
        let from = all.ports_of(zone).find(|it| it.switch == offer.switch);
        from.zip(all.port_at(&offer.switch, offer.next_hop))
            .ok_or(Outcome::Unknown)
    }
}
