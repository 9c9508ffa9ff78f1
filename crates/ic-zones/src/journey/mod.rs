//! Follows an echo and its reply from zone to zone, on each equal-cost path.
//!
//! Within each zone, the result of `ovn-trace` is authoritative, because it accounts for policies, NAT and ACLs. The
//! northbound routes explain that result, and are the fallback where `ovn-trace` cannot run. A zone whose databases
//! were not read is assumed to have learned all routes that it is offered.

mod judge;
mod visit;

use std::collections::VecDeque;
use std::net::IpAddr;

use ic_addresses::Mac;
use ic_view::text::{Text, text};
use ic_view::unseen;
use ic_view::view::{Check, Leg, Link, LinkKind, Way};
use ipnet::IpNet;

use crate::Evidence;
use crate::fault::{Fault, Kind, PathCount};
use crate::interconnection::TransitPort;
use crate::routing::MAX_PATHS;
use crate::tracer::{Runs, push_new};
use crate::ways_out;
use crate::zone::{Router, RouterPort};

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
    /// Whether it stands for its subnet, and the user has not asked for this very address.
    pub is_sample: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    Arrived,
    /// The reason is the second half of a sentence.
    Unknown(Text),
    Lost(Box<Fault>),
}

impl Outcome {
    fn lost(fault: Fault) -> Outcome {
        Outcome::Lost(Box::new(fault))
    }

    /// Returns a number that is the lower, the worse the outcome is.
    pub fn rank(&self) -> u8 {
        match self {
            Outcome::Lost(_) => 0,
            Outcome::Unknown(_) => 1,
            Outcome::Arrived => 2,
        }
    }

    pub fn fault(&self) -> Option<&Fault> {
        match self {
            Outcome::Lost(fault) => Some(fault),
            _ => None,
        }
    }
}

/// An echo and its reply.
#[derive(Debug)]
pub struct Journey<'a> {
    pub ends: [Host<'a>; 2],
    pub ways: Vec<Way>,
    /// The worst outcome of all paths.
    pub outcome: Outcome,
    /// Whether each zone on the way was read.
    pub is_read: bool,
    /// Whether `ovn-trace` has followed the packets in each zone.
    pub is_traced: bool,
    /// Whether `ovn-trace` should have run in a zone, and could not.
    pub has_failed_look: bool,
    /// The network policy that isolates a sample. The journey continues past it, to find faults behind it.
    pub isolation: Option<Fault>,
    /// Sentences about what was not looked at.
    pub gaps: Vec<Text>,
    /// The commands that test the tunnels on the way, from both sides.
    pub pings: Vec<Check>,
}

/// The port that a packet leaves a zone by, and the port of another zone that it is sent to.
type Crossing<'a> = (&'a TransitPort, &'a TransitPort);

/// Where a packet leaves a zone, or how it ends there.
type Exit<'a> = Result<Crossing<'a>, Outcome>;

/// A packet on one of its paths, in one zone.
#[derive(Clone)]
struct Position<'a> {
    zone: &'a str,
    /// How it has entered the zone. `None` in the first one.
    crossing: Option<Crossing<'a>>,
    zones_passed: usize,
    source: IpAddr,
    /// The fault of the last SNAT, which counts if its address has no way back.
    snat: Option<Fault>,
    leg: Leg,
}

impl Position<'_> {
    fn link(&mut self, kind: LinkKind, is_missing: bool, text: Text) {
        self.leg.links.push(Link {
            kind,
            is_missing,
            text,
            since: None,
        });
    }
}

/// One direction, while it is followed.
struct Walk<'a, 'w, 't> {
    evidence: &'a Evidence,
    runs: &'w mut Runs<'t>,
    journey: Journey<'a>,
    from: Host<'a>,
    to: Host<'a>,
    is_reply: bool,
}

impl Evidence {
    pub(crate) fn journey<'a>(
        &'a self,
        runs: &mut Runs,
        from: Host<'a>,
        to: Host<'a>,
    ) -> Journey<'a> {
        let journey = Journey {
            ends: [from, to],
            ways: Vec::new(),
            outcome: Outcome::Arrived,
            is_read: true,
            is_traced: true,
            has_failed_look: false,
            isolation: None,
            gaps: Vec::new(),
            pings: Vec::new(),
        };
        let mut walk = Walk {
            evidence: self,
            runs,
            journey,
            from,
            to,
            is_reply: false,
        };
        let (mut outcome, arrivals) = walk.follow();
        let may_be_translated =
            !walk.journey.is_traced && from.gateway.is_some_and(|(router, _)| router.has_nat);
        (walk.from, walk.is_reply) = (to, true);
        for (address, snat) in arrivals {
            if outcome.fault().is_some() {
                break;
            }
            // `ovn-trace` has no connections, so it cannot undo SNAT: the reply only has to reach the zone.
            walk.to = match snat {
                Some(_) => Host {
                    address,
                    gateway: None,
                    port: None,
                    ..from
                },
                None => from,
            };
            let (reply, _) = walk.follow();
            let is_unrouted = reply.fault().is_some_and(|it| {
                it.paths.is_none() && matches!(it.kind, Kind::WrongRoute | Kind::NotAdvertised)
            });
            let reply = match snat {
                Some(snat) if is_unrouted => Outcome::lost(snat),
                None if is_unrouted && may_be_translated => Outcome::Unknown(text!(
                    "no route leads back to {:address}, but NAT in {:name} may change that address",
                    address,
                    from.zone
                )),
                _ => reply,
            };
            outcome = std::cmp::min_by_key(outcome, reply, Outcome::rank);
        }
        // The logical flows deliver to a port whether or not a node has it.
        for host in [from, to].iter().filter(|it| !it.is_sample) {
            if let Some((zone, (name, _))) = self.zone(host.zone).zip(host.port)
                && zone.ports.get(name).is_some_and(|it| !it.is_up)
                && outcome == Outcome::Arrived
            {
                outcome =
                    Outcome::Unknown(text!("port {:name} in {:name} is not up", name, host.zone));
            }
        }
        Journey {
            outcome,
            ..walk.journey
        }
    }
}

impl<'a> Walk<'a, '_, '_> {
    /// Follows all paths. Returns their worst outcome, and each source that the packet arrives with.
    fn follow(&mut self) -> (Outcome, Vec<(IpAddr, Option<Fault>)>) {
        let mut way = Way {
            from: self.from.zone.to_owned(),
            to: self.to.zone.to_owned(),
            ..Way::default()
        };
        let (mut outcomes, mut arrivals) = (Vec::new(), Vec::new());
        let mut open = VecDeque::from([Position {
            zone: self.from.zone,
            crossing: None,
            zones_passed: 0,
            source: self.from.address,
            snat: None,
            leg: Leg::default(),
        }]);
        while let Some(mut start) = open.pop_front() {
            if start.zones_passed >= MAX_ZONES || outcomes.len() + open.len() >= MAX_PATHS {
                if self.journey.is_read {
                    let failure = text!(
                        "A packet from {:name} to {:name} was not traced to the end: the routes form a loop, or span too many zones or paths.",
                        self.from.zone,
                        self.to.zone
                    );
                    push_new(&mut self.runs.failures, failure);
                }
                outcomes.push(Outcome::Unknown(text!(
                    "the routes form a loop, or span more than {} zones or more than {} paths",
                    MAX_ZONES,
                    MAX_PATHS
                )));
                continue;
            }
            (start.leg.from, start.leg.to) = (start.zone.to_owned(), start.zone.to_owned());
            for (mut at, exit) in self.visit(&start) {
                let exit = exit.and_then(|it| self.cross(&mut at, it));
                if let Err(Outcome::Lost(fault)) = &exit {
                    at.link(
                        LinkKind::Zone,
                        true,
                        text!("in {:name}, {}", fault.zone(), fault.what),
                    );
                }
                let leg = std::mem::take(&mut at.leg);
                if !leg.links.is_empty() {
                    push_new(&mut way.legs, leg);
                }
                match exit {
                    Ok(crossing) => open.push_back(Position {
                        zone: &crossing.1.zone,
                        crossing: Some(crossing),
                        zones_passed: at.zones_passed + 1,
                        ..at
                    }),
                    Err(outcome) => {
                        if outcome == Outcome::Arrived {
                            push_new(&mut arrivals, (at.source, at.snat));
                        }
                        outcomes.push(outcome);
                    }
                }
            }
        }
        self.journey.ways.push(way);
        (worst(outcomes), arrivals)
    }

    /// Checks the tunnel between two ports.
    fn cross(&mut self, at: &mut Position, (from, to): Crossing<'a>) -> Exit<'a> {
        let evidence = self.evidence;
        (at.leg.to, at.leg.switch) = (to.zone.clone(), to.switch.clone());
        evidence
            .interconnection
            .tag_of(to)
            .clone_into(&mut at.leg.tag);
        let route = at
            .leg
            .links
            .iter_mut()
            .rfind(|link| link.kind == LinkKind::Route);
        if let Some(route) = route.filter(|_| !at.leg.tag.is_empty()) {
            route.text = text!("{}, tag {:name}", route.text, at.leg.tag);
        }
        at.link(
            LinkKind::Switch,
            false,
            text!(
                "{:name}, from port {:name} to port {:name}",
                to.switch,
                from.name,
                to.name
            ),
        );
        // Other ports need no gateway.
        let copy = |port: &TransitPort| evidence.zone(at.zone)?.ports.get(&port.name);
        let mut ports = [from, to].into_iter();
        if let Some(port) = ports.find(|it| copy(it).is_some_and(|it| !it.is_routed)) {
            return Err(Outcome::Unknown(ways_out::by_port(&port.name)));
        }
        let gateway = |port| evidence.gateway_of(port).map_err(Outcome::Lost);
        let (near, far) = (gateway(from)?, gateway(to)?);
        for zone in [to, from]
            .into_iter()
            .filter_map(|it| evidence.zone(&it.zone))
        {
            if let Some(fault) = evidence.missing_key(zone, &to.switch) {
                return Err(Outcome::lost(fault));
            }
            if let Some(fault) = evidence.stale_binding(zone, to) {
                let collision = evidence.collisions(zone).into_iter().next();
                return Err(Outcome::lost(collision.unwrap_or(fault)));
            }
        }
        let is_common = |(kind, address): &&(String, IpAddr)| {
            far.tunnels
                .iter()
                .any(|it| it.0 == *kind && it.1.is_ipv4() == address.is_ipv4())
        };
        let (kind, _) = near.tunnels.iter().find(is_common).ok_or_else(|| {
            Outcome::Unknown(text!(
                "{:name} and {:name} have no tunnel type in common",
                near.host,
                far.host
            ))
        })?;
        at.link(
            LinkKind::Tunnel,
            false,
            text!(
                "{:name}, from {:name} to {:name}",
                kind,
                near.host,
                far.host
            ),
        );
        self.journey.pings.extend([
            unseen::ping(&near.host, Some(&to.zone)),
            unseen::ping(&far.host, Some(&from.zone)),
        ]);
        Ok((from, to))
    }
}

/// Returns the worst outcome of equal-cost paths, with the number of broken ones.
fn worst(outcomes: Vec<Outcome>) -> Outcome {
    let count = PathCount {
        broken: outcomes.iter().filter_map(Outcome::fault).count(),
        all: outcomes.len(),
    };
    let worst = outcomes.into_iter().min_by_key(Outcome::rank);
    let mut worst = worst.unwrap_or_else(|| Outcome::Unknown("no path was traced".into()));
    if let Outcome::Lost(fault) = &mut worst {
        fault.paths = (count.all > 1).then_some(count);
    }
    worst
}
