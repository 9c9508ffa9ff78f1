//! Indexes the gateways and the routers' ports. Zones, gateways and ports are places in the lists of the
//! [`Interconnection`], from which `ping` also takes its targets.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

use ic_view::hashes::digest;
use ic_zones::interconnection::{Gateway, Interconnection, TransitPort};
use rustc_hash::{FxBuildHasher, FxHashMap};

use crate::entry::PathRecord;
use crate::findings::Fault;
use crate::pairs::Pairs;
use crate::publication::PathResult;

/// Returns a hash that stands for a name while this process runs. Its key is random, so no zone can choose a collision.
fn name_hash(name: &str) -> u64 {
    static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    HASHER.hash_one(name)
}

/// A path, by the hashes of its ports' names. Unlike their places, it stays the same when other rows change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct PathKey {
    from: u64,
    to: u64,
}

impl PathKey {
    pub fn of(from: &str, to: &str) -> PathKey {
        PathKey {
            from: name_hash(from),
            to: name_hash(to),
        }
    }
}

/// A fault between two zones, as a hash that stays the same when other rows change. A large outage has 100,000 of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct FaultKey(u64);

/// A port with its places.
#[derive(Debug, Clone, Copy)]
pub(crate) struct End {
    pub zone: usize,
    pub switch: usize,
    /// `None` unless it is bound to a gateway of its zone.
    pub gateway: Option<usize>,
    /// The number of paths that begin at it: one to each port of another zone on its switch.
    pub paths: usize,
    hash: u64,
    zone_hash: u64,
    /// The hash of its gateway's chassis name. 0 without a gateway.
    pub gateway_hash: u64,
}

/// The rows that paths depend on.
#[derive(Debug)]
pub struct Layout {
    all: Interconnection,
    by_hash: FxHashMap<u64, usize>,
    pub(crate) ends: Vec<End>,
    /// A hash of each zone's name.
    pub(crate) zone_hashes: Vec<u128>,
    /// The ports of each zone, and those of each gateway. Each list is sorted by the names of the switches.
    pub(crate) of_zone: Vec<Vec<usize>>,
    pub(crate) of_gateway: Vec<Vec<usize>>,
    pub(crate) pairs: Pairs,
}

impl Layout {
    pub fn new(mut all: Interconnection) -> Layout {
        let pairs = Pairs::new(&all);
        // A path has a router at each end. What a publisher reports of any other port is thus dropped.
        all.ports.retain(|it| it.is_router);
        let mut layout = Layout {
            by_hash: all
                .ports
                .iter()
                .map(|it| name_hash(&it.name))
                .zip(0..)
                .collect(),
            ends: Vec::new(),
            zone_hashes: all.zones.iter().map(|it| digest([it.as_str()])).collect(),
            of_zone: vec![Vec::new(); all.zones.len()],
            of_gateway: vec![Vec::new(); all.gateways.len()],
            pairs,
            all,
        };
        let mut switches: HashMap<&str, (usize, usize)> = HashMap::new();
        let mut own: HashMap<(&str, &str), usize> = HashMap::new();
        for port in &layout.all.ports {
            let next = switches.len();
            switches.entry(&port.switch).or_insert((next, 0)).1 += 1;
            *own.entry((&port.switch, &port.zone)).or_default() += 1;
        }
        for (place, port) in layout.all.ports.iter().enumerate() {
            let (switch, ports) = switches[&*port.switch];
            let zone = layout.find_zone(&port.zone).unwrap_or_default();
            let gateway = port
                .gateway
                .as_ref()
                .and_then(|it| layout.find_gateway(&port.zone, it));
            layout.of_zone[zone].push(place);
            if let Some(gateway) = gateway {
                layout.of_gateway[gateway].push(place);
            }
            layout.ends.push(End {
                zone,
                switch,
                gateway,
                paths: ports - own[&(&*port.switch, &*port.zone)],
                hash: name_hash(&port.name),
                zone_hash: name_hash(&port.zone),
                gateway_hash: gateway.map_or(0, |it| name_hash(&layout.gateway(it).chassis)),
            });
        }
        layout
    }

    pub(crate) fn find_zone(&self, name: &str) -> Option<usize> {
        self.all
            .zones
            .binary_search_by(|it| it.as_str().cmp(name))
            .ok()
    }

    pub(crate) fn find_port(&self, name: &str) -> Option<usize> {
        self.by_hash.get(&name_hash(name)).copied()
    }

    pub(crate) fn key(&self, from: usize, to: usize) -> PathKey {
        PathKey {
            from: self.ends[from].hash,
            to: self.ends[to].hash,
        }
    }

    pub(crate) fn ports_of(&self, key: PathKey) -> Option<(usize, usize)> {
        Some((*self.by_hash.get(&key.from)?, *self.by_hash.get(&key.to)?))
    }

    /// Returns what stands for a fault between the zones of two ports.
    pub(crate) fn fault_key(&self, fault: Fault, from: usize, to: usize) -> FaultKey {
        let (one, other) = (self.ends[from].zone_hash, self.ends[to].zone_hash);
        FaultKey(FxBuildHasher.hash_one((fault, one.min(other), one.max(other))))
    }

    /// Returns the zones of two ports, the lower one first.
    pub(crate) fn zones_of(&self, from: usize, to: usize) -> (usize, usize) {
        let (from, to) = (self.ends[from].zone, self.ends[to].zone);
        (from.min(to), from.max(to))
    }

    /// Returns the gateway with a chassis name, if it belongs to the zone.
    pub(crate) fn find_gateway(&self, zone: &str, chassis: &str) -> Option<usize> {
        self.find_chassis(chassis)
            .filter(|it| self.gateway(*it).zone == zone)
    }

    pub(crate) fn find_chassis(&self, chassis: &str) -> Option<usize> {
        let gateways = &self.all.gateways;
        let place = gateways.binary_search_by(|it| it.chassis.as_str().cmp(chassis));
        place.ok()
    }

    /// Returns the ports of a result, if the rows have that path from this gateway. A result for the former gateway of
    /// either port says nothing about the present tunnel.
    pub(crate) fn find_path(&self, gateway: usize, result: &PathResult) -> Option<(usize, usize)> {
        let (from, to) = (self.find_port(&result.from)?, self.find_port(&result.to)?);
        (self.ends[from].gateway == Some(gateway)
            && self.is_path(from, to)
            && self.chassis(to) == result.gateway)
            .then_some((from, to))
    }

    /// Like [`Layout::find_path`], for a result that was stored under earlier rows.
    pub(crate) fn locate(&self, gateway: usize, record: &PathRecord) -> Option<(usize, usize)> {
        let (from, to) = self.ports_of(record.key)?;
        (self.ends[from].gateway == Some(gateway)
            && self.is_path(from, to)
            && self.ends[to].gateway_hash == record.far_gateway)
            .then_some((from, to))
    }

    /// Returns a stored result with its names, or `None` if the rows no longer have its ports at that far gateway.
    pub(crate) fn named(&self, record: &PathRecord) -> Option<PathResult> {
        let (from, to) = self.ports_of(record.key)?;
        (self.ends[to].gateway_hash == record.far_gateway).then(|| PathResult {
            from: self.port(from).name.clone(),
            to: self.port(to).name.clone(),
            gateway: self.chassis(to).to_owned(),
            ..PathResult::clone(&record.result)
        })
    }

    /// Returns the chassis name of a port's gateway. Empty if it has none.
    fn chassis(&self, port: usize) -> &str {
        self.ends[port]
            .gateway
            .map_or("", |it| &self.gateway(it).chassis)
    }

    pub(crate) fn is_path(&self, from: usize, to: usize) -> bool {
        let (from, to) = (self.ends[from], self.ends[to]);
        from.switch == to.switch && from.zone != to.zone
    }

    /// Returns the paths from one zone to another.
    pub(crate) fn between(&self, from: usize, to: usize) -> impl Iterator<Item = (usize, usize)> {
        self.of_zone[from].iter().flat_map(move |&from| {
            let ports = self.on_switch(to, &self.port(from).switch);
            let paths = ports.iter().map(move |&to| (from, to));
            paths.filter(|(from, to)| self.is_path(*from, *to))
        })
    }

    /// Returns the ports that a zone has on a switch.
    pub(crate) fn on_switch(&self, zone: usize, switch: &str) -> &[usize] {
        let ports = &self.of_zone[zone];
        let start = ports.partition_point(|it| self.port(*it).switch.as_str() < switch);
        let end = ports.partition_point(|it| self.port(*it).switch.as_str() <= switch);
        &ports[start..end]
    }

    /// Returns the number of paths that begin at some ports.
    pub(crate) fn paths_from(&self, ports: &[usize]) -> usize {
        ports.iter().map(|it| self.ends[*it].paths).sum()
    }

    pub(crate) fn zone(&self, place: usize) -> &str {
        &self.all.zones[place]
    }

    pub(crate) fn gateway(&self, place: usize) -> &Gateway {
        &self.all.gateways[place]
    }

    pub(crate) fn port(&self, place: usize) -> &TransitPort {
        &self.all.ports[place]
    }

    /// Returns the host name of a port's gateway. Empty if it has none.
    pub(crate) fn host(&self, port: usize) -> &str {
        self.ends[port]
            .gateway
            .map_or("", |it| &self.gateway(it).host)
    }
}
