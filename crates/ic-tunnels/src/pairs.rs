//! The pairs of gateways that exchange marked packets, because no path measures their tunnel. A failover may need it, or
//! a transit router, or a port that is not a router's.
//!
//! A gateway and a server derive the same list of *peers* from the rows. A publication thus needs one letter for each.

use std::collections::HashMap;
use std::sync::OnceLock;

use ic_view::hashes::{digest, fnv};
use ic_zones::interconnection::Interconnection;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

/// Maximum number of a gateway's peers. Further far gateways are not tested.
pub const MAX_PEERS: usize = 200;
/// Time without a marked packet after which a gateway reports a peer as unheard, in milliseconds.
pub const UNHEARD_AFTER: u64 = 45_000;

/// What a gateway knows of one peer. It sends to each peer that it listens for, and *has waited* once it has done both
/// for [`UNHEARD_AFTER`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Hearing {
    /// A path measures the pair, or Open vSwitch has no tunnel for it.
    Untested = b'-',
    /// It has not waited yet, and has heard nothing.
    Starting = b's',
    /// It has not waited yet, but has heard the peer.
    HeardEarly = b'e',
    Heard = b'h',
    Unheard = b'u',
}

impl Hearing {
    /// Reads a letter. One that only a later version knows says nothing.
    fn of(letter: u8) -> Hearing {
        match letter {
            b's' => Hearing::Starting,
            b'e' => Hearing::HeardEarly,
            b'h' => Hearing::Heard,
            b'u' => Hearing::Unheard,
            _ => Hearing::Untested,
        }
    }

    pub(crate) fn is_heard(self) -> bool {
        matches!(self, Hearing::HeardEarly | Hearing::Heard)
    }

    pub(crate) fn has_waited(self) -> bool {
        matches!(self, Hearing::Heard | Hearing::Unheard)
    }
}

/// What a gateway has heard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PeerReport {
    /// See [`Peers::digest`].
    pub digest: u32,
    /// The letter of a [`Hearing`] for each peer.
    pub heard: String,
}

impl PeerReport {
    pub fn new(digest: u32, hearings: impl Iterator<Item = Hearing>) -> PeerReport {
        let heard = hearings.map(|it| char::from(it as u8)).collect();
        PeerReport { digest, heard }
    }

    pub(crate) fn hearing(&self, place: usize) -> Hearing {
        let letter = self.heard.as_bytes().get(place);
        letter.map_or(Hearing::Untested, |it| Hearing::of(*it))
    }
}

/// The peers of one gateway. A failover keeps the list.
#[derive(Debug)]
pub struct Peers {
    /// Their places among the gateways, in ascending order.
    pub places: Vec<u32>,
    /// A hash of the list. A report with another one is about other rows.
    pub digest: u32,
    /// The number of those that no path measures.
    pub(crate) unmeasured: usize,
    /// Whether there are far gateways beyond [`MAX_PEERS`].
    pub(crate) is_capped: bool,
}

impl Peers {
    pub(crate) fn find(&self, gateway: usize) -> Option<usize> {
        self.places.binary_search(&(gateway as u32)).ok()
    }
}

/// A port from which echoes can be sent.
#[derive(Debug, Clone, Copy)]
struct BoundPort {
    switch: usize,
    has_ipv4: bool,
    has_ipv6: bool,
}

#[derive(Debug)]
struct GatewayFacts {
    id: u64,
    zone: usize,
    /// Sorted by switch.
    ports: Vec<BoundPort>,
    peers: OnceLock<Peers>,
}

#[derive(Debug, Clone, Default)]
struct ZoneFacts {
    /// The transit switches and routers on which it has a port, sorted.
    datapaths: Vec<usize>,
    /// Those on which it has a port that gets no echoes, sorted.
    without_echoes: Vec<usize>,
    gateways: usize,
}

/// The gateways of an [`Interconnection`], at the same places.
#[derive(Debug)]
pub struct Pairs {
    gateways: Vec<GatewayFacts>,
    zones: Vec<ZoneFacts>,
    by_id: FxHashMap<u64, usize>,
    /// The number of each transit switch and router. A switch goes before a router of the same name.
    datapaths: HashMap<String, usize>,
    /// Whether any zone has a port that gets no echoes. Most have none, and then need not look at their peers.
    pub(crate) has_any_port_without_echoes: bool,
}

impl Pairs {
    pub fn new(all: &Interconnection) -> Pairs {
        let zone_of = |name: &String| all.zones.binary_search(name).unwrap_or_default();
        let mut zones = vec![ZoneFacts::default(); all.zones.len()];
        let mut gateways = Vec::new();
        for gateway in &all.gateways {
            let zone = zone_of(&gateway.zone);
            zones[zone].gateways += 1;
            gateways.push(GatewayFacts {
                id: digest([&*gateway.zone, &*gateway.chassis]) as u64,
                zone,
                ports: Vec::new(),
                peers: OnceLock::new(),
            });
        }
        // A transit router may have the name of a switch.
        let mut numbers: HashMap<(&str, bool), usize> = HashMap::new();
        let mut number_of = |name, is_transit_router| {
            let next = numbers.len();
            *numbers.entry((name, is_transit_router)).or_insert(next)
        };
        for (zone, router) in &all.transit_router_ports {
            let router = number_of(router, true);
            let zone = &mut zones[zone_of(zone)];
            zone.datapaths.push(router);
            zone.without_echoes.push(router);
        }
        // All zones have a port of `tsp-add` without a chassis, whichever zone its row names, so it needs no tunnel.
        let ports = all.ports.iter();
        for port in ports.filter(|it| it.is_router || it.gateway.is_some()) {
            let switch = number_of(&port.switch, false);
            let zone = &mut zones[zone_of(&port.zone)];
            zone.datapaths.push(switch);
            if !port.is_router {
                zone.without_echoes.push(switch);
            } else if let Some(chassis) = &port.gateway
                && let Ok(place) = all.gateways.binary_search_by(|it| it.chassis.cmp(chassis))
                && port.mac.is_some()
            {
                gateways[place].ports.push(BoundPort {
                    switch,
                    has_ipv4: port.networks.iter().any(|it| it.addr().is_ipv4()),
                    has_ipv6: port.networks.iter().any(|it| it.addr().is_ipv6()),
                });
            }
        }
        for zone in &mut zones {
            for list in [&mut zone.datapaths, &mut zone.without_echoes] {
                list.sort_unstable();
                list.dedup();
            }
        }
        for gateway in &mut gateways {
            gateway.ports.sort_unstable_by_key(|it| it.switch);
        }
        let mut named = Vec::from_iter(numbers);
        named.sort_unstable_by_key(|((_, is_transit_router), _)| !is_transit_router);
        let named = named
            .into_iter()
            .map(|((name, _), number)| (name.to_owned(), number));
        Pairs {
            datapaths: named.collect(),
            by_id: gateways.iter().map(|it| it.id).zip(0..).collect(),
            has_any_port_without_echoes: zones.iter().any(|it| !it.without_echoes.is_empty()),
            gateways,
            zones,
        }
    }

    /// Returns the number that stands for a gateway in marked packets and in the saved state.
    pub fn id(&self, gateway: usize) -> u64 {
        self.gateways[gateway].id
    }

    pub(crate) fn find(&self, id: u64) -> Option<usize> {
        self.by_id.get(&id).copied()
    }

    pub(crate) fn zone(&self, gateway: usize) -> usize {
        self.gateways[gateway].zone
    }

    /// Returns whether the zone of a gateway has another one.
    pub(crate) fn has_sibling(&self, gateway: usize) -> bool {
        self.zones[self.zone(gateway)].gateways > 1
    }

    /// Returns whether echoes pass between two gateways of different zones anyway.
    pub fn is_measured(&self, one: usize, other: usize) -> bool {
        let far_ports = &self.gateways[other].ports;
        self.gateways[one].ports.iter().any(|near| {
            let first = far_ports.partition_point(|it| it.switch < near.switch);
            let mut on_switch = far_ports[first..]
                .iter()
                .take_while(|it| it.switch == near.switch);
            on_switch.any(|far| (near.has_ipv4 && far.has_ipv4) || (near.has_ipv6 && far.has_ipv6))
        })
    }

    pub(crate) fn find_datapath(&self, name: &str) -> Option<usize> {
        self.datapaths.get(name).copied()
    }

    /// Returns whether a zone has a port on a transit switch or router.
    pub(crate) fn has_port(&self, zone: usize, datapath: usize) -> bool {
        self.zones[zone].datapaths.binary_search(&datapath).is_ok()
    }

    /// Returns whether the zone of a gateway has a port that gets no echoes.
    pub(crate) fn has_port_without_echoes(&self, gateway: usize) -> bool {
        !self.zones[self.zone(gateway)].without_echoes.is_empty()
    }

    /// Returns whether a port that gets no echoes connects the zones of two gateways. Their tunnel may then carry
    /// traffic today, although no path measures it.
    pub(crate) fn may_be_in_use(&self, one: usize, other: usize) -> bool {
        let [near, far] = [one, other].map(|it| &self.zones[self.zone(it)]);
        intersect(&near.without_echoes, &far.datapaths)
            || intersect(&far.without_echoes, &near.datapaths)
    }

    /// Returns whether two gateways both send marked packets to each other.
    pub(crate) fn is_tested(&self, one: usize, other: usize) -> bool {
        self.peers(one).find(other).is_some()
            && self.peers(other).find(one).is_some()
            && !self.is_measured(one, other)
    }

    pub fn peers(&self, gateway: usize) -> &Peers {
        let peers = &self.gateways[gateway].peers;
        peers.get_or_init(|| self.choose_peers(gateway))
    }

    /// Takes the nearest far gateways in the ring of all gateways. A pair is tested only if each has chosen the other,
    /// which the same distance in both directions makes likely.
    fn choose_peers(&self, gateway: usize) -> Peers {
        let count = self.gateways.len();
        let ring = (1..count).map(|step| {
            let distance = step.div_ceil(2);
            if step % 2 == 1 {
                (gateway + distance) % count
            } else {
                (gateway + count - distance) % count
            }
        });
        let mut far = ring.filter(|it| self.may_need_tunnel(gateway, *it));
        let mut places = Vec::from_iter(far.by_ref().take(MAX_PEERS));
        places.sort_unstable();
        let unmeasured = places.iter().filter(|it| !self.is_measured(gateway, **it));
        Peers {
            digest: fnv(places.iter().flat_map(|it| self.id(*it).to_be_bytes())),
            unmeasured: unmeasured.count(),
            is_capped: far.next().is_some(),
            places: places.iter().map(|it| *it as u32).collect(),
        }
    }

    /// Returns whether two gateways may need marked packets, now or after a failover.
    fn may_need_tunnel(&self, one: usize, other: usize) -> bool {
        let (near, far) = (self.zone(one), self.zone(other));
        // A measured pair that cannot fail over would only take the place of another one among the peers.
        near != far
            && intersect(&self.zones[near].datapaths, &self.zones[far].datapaths)
            && (self.has_sibling(one) || self.has_sibling(other) || !self.is_measured(one, other))
    }
}

/// Returns whether two sorted lists have an item in common.
fn intersect(one: &[usize], other: &[usize]) -> bool {
    let mut lists = [one, other];
    lists.sort_by_key(|it| it.len());
    let [short, long] = lists;
    short.iter().any(|it| long.binary_search(it).is_ok())
}
