//! Indexes the ports and gateways of the rows. Zones, gateways and ports are places in the lists of the
//! [`Interconnection`], from which `ping` also takes its targets.

use std::collections::HashMap;

use ic_view::hashes::digest;
use ic_zones::interconnection::{Gateway, Interconnection, TransitPort};

use crate::publication::PathResult;

/// A port with its places.
#[derive(Debug, Clone, Copy)]
pub(crate) struct End {
    pub zone: usize,
    pub switch: usize,
    /// `None` unless it is bound to a gateway of its zone.
    pub gateway: Option<usize>,
    /// The number of paths that begin at it: one to each port of another zone on its switch.
    pub paths: usize,
}

/// The rows that paths depend on.
#[derive(Debug)]
pub struct Layout {
    all: Interconnection,
    by_name: HashMap<String, usize>,
    pub(crate) ends: Vec<End>,
    /// A hash of each zone's name.
    pub(crate) zone_hashes: Vec<u128>,
    /// The ports of each zone, and those of each gateway.
    pub(crate) of_zone: Vec<Vec<usize>>,
    pub(crate) of_gateway: Vec<Vec<usize>>,
}

impl Layout {
    pub fn new(all: Interconnection) -> Layout {
        let mut layout = Layout {
            by_name: all
                .ports
                .iter()
                .map(|it| it.name.clone())
                .zip(0..)
                .collect(),
            ends: Vec::new(),
            zone_hashes: all.zones.iter().map(|it| digest([it.as_str()])).collect(),
            of_zone: vec![Vec::new(); all.zones.len()],
            of_gateway: vec![Vec::new(); all.gateways.len()],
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
        self.by_name.get(name).copied()
    }

    /// Returns the zones of two ports, the lower one first.
    pub(crate) fn zones_of(&self, from: usize, to: usize) -> (usize, usize) {
        let (from, to) = (self.ends[from].zone, self.ends[to].zone);
        (from.min(to), from.max(to))
    }

    /// Returns the gateway with a chassis name, if it belongs to the zone.
    pub(crate) fn find_gateway(&self, zone: &str, chassis: &str) -> Option<usize> {
        let gateways = &self.all.gateways;
        let place = gateways.binary_search_by(|it| it.chassis.as_str().cmp(chassis));
        place.ok().filter(|it| gateways[*it].zone == zone)
    }

    /// Returns the ports of a result, if the rows have that path from this gateway. A result for the former gateway of
    /// either port says nothing about the present tunnel.
    pub(crate) fn find_path(&self, gateway: usize, result: &PathResult) -> Option<(usize, usize)> {
        let (from, to) = (self.find_port(&result.from)?, self.find_port(&result.to)?);
        let far = self.ends[to]
            .gateway
            .map_or("", |it| &self.gateway(it).chassis);
        (self.ends[from].gateway == Some(gateway)
            && self.is_path(from, to)
            && far == result.gateway)
            .then_some((from, to))
    }

    pub(crate) fn is_path(&self, from: usize, to: usize) -> bool {
        let (from, to) = (self.ends[from], self.ends[to]);
        from.switch == to.switch && from.zone != to.zone
    }

    /// Returns the paths from one zone to another.
    pub(crate) fn between(&self, from: usize, to: usize) -> impl Iterator<Item = (usize, usize)> {
        let pairs = self.of_zone[from]
            .iter()
            .flat_map(move |from| self.of_zone[to].iter().map(|to| (*from, *to)));
        pairs.filter(|(from, to)| self.is_path(*from, *to))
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
