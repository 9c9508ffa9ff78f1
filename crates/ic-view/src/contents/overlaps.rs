//! The subnets that zones advertise, and those of different zones that overlap.
//!
//! Routers learn routes over one transit switch into one route table, so subnets are compared within these. In their
//! order, each network is directly followed by those within it. So a changed network is compared with the outermost
//! network that contains it and with all others in that one, and nothing else is looked at. There is one overlap for
//! each outermost network, however many zones take part: never more overlaps than networks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use super::claims::count;
use super::network::Network;
use crate::input::RowId;

/// Maximum number of changed networks that are remembered. Beyond it, all networks of the scope are compared again.
const MAX_CHANGED: usize = 10_000;

/// Maximum number of networks within another one that are looked at one by one. Beyond it, each zone is asked for its
/// first ones: a zone can advertise a network that contains the subnets of all others.
const MAX_WALK: usize = 2000;

/// Maximum number of networks of a zone that an overlap names.
const MAX_NETWORKS: usize = 20;

/// Where routes are learned together: a transit switch and a route table.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RouteScope {
    pub switch: String,
    pub table: String,
}

/// Subnets of several zones, of which one contains all others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overlap {
    /// The outermost network.
    pub network: Network,
    /// The zones that advertise the outermost network itself.
    pub outer_zones: Vec<RowId>,
    /// All zones that take part, with the first of their networks that are, contain, or lie within one of another zone.
    pub zones: BTreeMap<RowId, Vec<Network>>,
    /// Whether some of these networks are smaller than the outermost one.
    pub has_inner: bool,
}

impl Overlap {
    /// Compares a network with those within it, itself included. They are given by zone. Returns `None` if they belong
    /// to one zone.
    fn new<'a>(
        network: &Network,
        zones: impl Iterator<Item = (RowId, impl Iterator<Item = &'a Network> + Clone)>,
    ) -> Option<Overlap> {
        let zones: Vec<_> = zones.collect();
        let is_outer =
            |networks: &mut dyn Iterator<Item = &Network>| networks.next() == Some(network);
        let outer_zones = zones
            .iter()
            .filter(|(_, networks)| is_outer(&mut networks.clone()));
        let outer_zones: Vec<RowId> = outer_zones.map(|(zone, _)| *zone).collect();
        let zones = zones.into_iter().map(|(zone, networks)| {
            // What a zone has within its own network concerns no other zone.
            let is_own = outer_zones == [zone];
            let networks = networks.filter(|inner| !is_own || *inner == network);
            (zone, networks.take(MAX_NETWORKS).cloned().collect())
        });
        let zones: BTreeMap<RowId, Vec<Network>> = zones.collect();
        (zones.len() > 1).then(|| Overlap {
            network: network.clone(),
            outer_zones,
            has_inner: zones.values().flatten().any(|inner| inner != network),
            zones,
        })
    }
}

/// The subnets that zones advertise.
#[derive(Debug, Default)]
pub struct AdvertisedNetworks {
    scopes: BTreeMap<Arc<RouteScope>, ScopeNetworks>,
}

impl AdvertisedNetworks {
    /// Returns the scope that all routes with the same one share.
    pub fn share(&self, scope: RouteScope) -> Arc<RouteScope> {
        match self.scopes.get_key_value(&scope) {
            Some((known, _)) => Arc::clone(known),
            None => Arc::new(scope),
        }
    }

    /// Adds a route, or removes it.
    pub fn set(
        &mut self,
        scope: &Arc<RouteScope>,
        network: &Network,
        zone: RowId,
        is_present: bool,
    ) {
        // Default routes are meant to contain all others, and link-local networks are not learned.
        if network.is_default() || network.is_link_local() {
            return;
        }
        let networks = self.scopes.entry(Arc::clone(scope)).or_default();
        networks.set(network, zone, is_present);
        if networks.networks.is_empty() {
            self.scopes.remove(scope);
        }
    }

    /// Finds the overlaps of the networks that have changed since the last call.
    pub fn update(&mut self) {
        for networks in self.scopes.values_mut() {
            networks.update();
        }
    }

    /// Returns the overlaps of the last [`AdvertisedNetworks::update`] in all scopes.
    pub fn overlaps(&self) -> impl Iterator<Item = &Overlap> + '_ {
        let scopes = self.scopes.values();
        scopes.flat_map(|networks| networks.overlaps.values())
    }
}

/// The subnets of a scope.
#[derive(Debug, Default)]
struct ScopeNetworks {
    /// The networks with their zones.
    networks: BTreeSet<(Network, RowId)>,
    /// The networks of each zone, with the number of their routes.
    zones: BTreeMap<RowId, BTreeMap<Network, usize>>,
    /// The networks that have changed since the last update.
    changed: BTreeSet<Network>,
    /// Whether more have changed than are remembered.
    all_changed: bool,
    /// The overlaps by their outermost network.
    overlaps: BTreeMap<Network, Overlap>,
}

impl ScopeNetworks {
    fn set(&mut self, network: &Network, zone: RowId, is_present: bool) {
        let networks = self.zones.entry(zone).or_default();
        let routes = networks.entry(network.clone()).or_default();
        count(routes, is_present);
        let has_routes = *routes > 0;
        if !has_routes {
            networks.remove(network);
            if networks.is_empty() {
                self.zones.remove(&zone);
            }
        }
        let key = (network.clone(), zone);
        let has_changed = if has_routes {
            self.networks.insert(key)
        } else {
            self.networks.remove(&key)
        };
        if has_changed && !self.all_changed {
            self.changed.insert(network.clone());
            if self.changed.len() > MAX_CHANGED {
                self.changed.clear();
                self.all_changed = true;
            }
        }
    }

    /// Finds the overlaps of the networks that have changed.
    fn update(&mut self) {
        let changed = std::mem::take(&mut self.changed);
        if std::mem::take(&mut self.all_changed) {
            self.overlaps.clear();
            if let Some((first, _)) = self.networks.first() {
                self.find_overlaps(&first.clone(), None);
            }
            return;
        }
        let mut done: Option<Network> = None;
        for network in changed {
            if done.as_ref().is_some_and(|done| done.contains(&network)) {
                continue;
            }
            let outermost = self.outermost(&network);
            let end = outermost.end();
            let former = self.overlaps.range(&outermost..=&end);
            let former: Vec<Network> = former.map(|(network, _)| network.clone()).collect();
            for network in former {
                self.overlaps.remove(&network);
            }
            self.find_overlaps(&outermost, Some(&end));
            done = Some(outermost);
        }
    }

    /// Returns the outermost network that contains the given one, or the given one if there is none.
    fn outermost(&self, network: &Network) -> Network {
        let mut outermost = network.clone();
        let mut last = Some(network.clone());
        // Networks that contain the given one precede it. The nearest one before it is such a network, or lies within
        // all of them. So each step is to a shorter prefix, and mostly there are one or two.
        while let Some(bound) = last {
            let Some((nearest, _)) = self.networks.range(..=(bound, RowId::MAX)).next_back() else {
                break;
            };
            last = if nearest.contains(network) {
                outermost = nearest.clone();
                nearest.parent()
            } else {
                nearest.common(network)
            };
        }
        outermost
    }

    /// Finds the overlaps from one network to another.
    fn find_overlaps(&mut self, first: &Network, end: Option<&Network>) {
        let mut rest = self.networks.range((first.clone(), 0)..).peekable();
        while let Some((outer, _)) = rest.next_if(|(next, _)| end.is_none_or(|end| next <= end)) {
            let start = (outer.clone(), 0);
            let mut length = 1;
            while length <= MAX_WALK && rest.next_if(|(next, _)| outer.contains(next)).is_some() {
                length += 1;
            }
            let overlap = match length {
                1 => None,
                2..=MAX_WALK => compare_all(outer, self.networks.range(start..).take(length)),
                _ => {
                    let end = Bound::Excluded((outer.end(), RowId::MAX));
                    rest = self.networks.range((end, Bound::Unbounded)).peekable();
                    compare_by_zone(outer, &self.zones)
                }
            };
            if let Some(overlap) = overlap {
                self.overlaps.insert(outer.clone(), overlap);
            }
        }
    }
}

/// Compares a network with those within it, itself included.
fn compare_all<'a>(
    outer: &Network,
    networks: impl Iterator<Item = &'a (Network, RowId)>,
) -> Option<Overlap> {
    let mut zones: BTreeMap<RowId, Vec<&Network>> = BTreeMap::new();
    for (network, zone) in networks {
        zones.entry(*zone).or_default().push(network);
    }
    let zones = zones
        .iter()
        .map(|(zone, networks)| (*zone, networks.iter().copied()));
    Overlap::new(outer, zones)
}

/// Does the same with the networks of each zone, of which only the first ones are looked at.
fn compare_by_zone(
    outer: &Network,
    zones: &BTreeMap<RowId, BTreeMap<Network, usize>>,
) -> Option<Overlap> {
    let end = outer.end();
    let zones = zones.iter().filter_map(|(zone, networks)| {
        let inside = networks.range(outer..=&end).map(|(network, _)| network);
        inside.clone().next()?;
        Some((*zone, inside))
    });
    Overlap::new(outer, zones)
}

#[cfg(test)]
impl AdvertisedNetworks {
    /// Returns the overlaps as they are found by zone.
    pub fn overlaps_by_zone(&self) -> Vec<Overlap> {
        let scopes = self.scopes.values();
        let overlaps = scopes.flat_map(|networks| {
            let outer = networks.overlaps.keys();
            outer.filter_map(|outer| compare_by_zone(outer, &networks.zones))
        });
        overlaps.collect()
    }
}
