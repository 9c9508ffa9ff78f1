//! Groups failing paths, so that one cause gives one finding.
//!
//! A gateway is blamed if it fails with two zones that reach each other. Of the other paths it is not known at which end
//! the fault is, so those that have a zone in common stay together.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashSet;

use crate::findings::Fault;
use crate::memory::Memory;
use crate::survey::{Listed, Survey};

/// Maximum number of zones among which two that reach each other are looked for. Those with the fewest faults are tried.
const MAX_WITNESSES: usize = 8;
/// Time for which a gateway stays blamed, in milliseconds. After a repair, its paths do not all recover at once, and the
/// last one must not get a finding of its own.
const BLAME_TIME: u64 = 20_000;

/// Paths that fail for one cause.
#[derive(Debug, Default)]
pub(crate) struct Group<'a> {
    /// The blamed gateways, which are of one zone. Empty if the fault may be at either end.
    pub gateways: BTreeSet<usize>,
    /// The zone of these gateways, or else the zones at the ends.
    pub zones: BTreeSet<usize>,
    pub paths: Vec<Listed<'a>>,
    /// Whether there is evidence against one of the gateways now, and not only a moment ago.
    pub is_evident: bool,
}

impl<'a> Survey<'a> {
    /// Returns the zones of a path, the lower one first.
    pub(crate) fn zones_of(&self, path: &Listed) -> (usize, usize) {
        self.layout.zones_of(path.from, path.to)
    }

    /// Like [`Survey::zones_of`], in half the space, for the sets that have all paths of an outage.
    pub(crate) fn zone_pair(&self, path: &Listed) -> (u32, u32) {
        let (one, other) = self.zones_of(path);
        (one as u32, other as u32)
    }

    /// Returns each gateway of a path with its own zone and the other one.
    pub(crate) fn sides(
        &self,
        path: &Listed,
    ) -> impl Iterator<Item = (usize, usize, usize)> + use<> {
        let (from, to) = (self.layout.ends[path.from], self.layout.ends[path.to]);
        let sides = [(from, to), (to, from)].into_iter();
        sides.filter_map(|(near, far)| Some((near.gateway?, near.zone, far.zone)))
    }

    /// Groups paths that fail in the same way.
    pub(crate) fn groups(
        &self,
        fault: Fault,
        paths: Vec<Listed<'a>>,
        memory: &mut Memory,
    ) -> Vec<Group<'a>> {
        let mut paths = self.without_latecomers(fault, paths, memory);
        if paths.is_empty() {
            return Vec::new();
        }
        let peers = self.peers(&paths);
        let mut evident = self.blamed(&paths, &peers);
        evident.extend(self.still_blamed(fault, &paths));
        let mut blamed = vec![false; peers.len()];
        for gateway in (0..peers.len()).filter(|it| !peers[*it].is_empty()) {
            let key = (fault, self.layout.gateway(gateway).chassis.clone());
            let former = self.former.blamed.get(&key);
            let last = evident.contains(&gateway).then_some(&self.now).or(former);
            if let Some(last) = last.filter(|it| self.now.saturating_sub(**it) < BLAME_TIME) {
                blamed[gateway] = true;
                memory.blamed.insert(key, *last);
            }
        }
        let mut by_zone: BTreeMap<usize, Group> = BTreeMap::new();
        for path in &paths {
            for (gateway, zone, _) in self.sides(path).filter(|it| blamed[it.0]) {
                let group = by_zone.entry(zone).or_default();
                group.gateways.insert(gateway);
                group.is_evident |= evident.contains(&gateway);
                group.zones.insert(zone);
                group.paths.push(*path);
            }
        }
        paths.retain(|path| self.sides(path).all(|it| !blamed[it.0]));
        by_zone.into_values().chain(self.connected(paths)).collect()
    }

    /// Returns the blamed gateways against which no evidence can be had, as their paths are no longer measured. They
    /// stay blamed while they fail with two zones whose own gateways do not explain that.
    fn still_blamed(&self, fault: Fault, paths: &[Listed]) -> Vec<usize> {
        if self.stale.is_empty() {
            return Vec::new();
        }
        let former = self.former.blamed.keys().filter(|it| it.0 == fault);
        let former = FxHashSet::from_iter(former.filter_map(|it| self.layout.find_chassis(&it.1)));
        let mut peers: BTreeMap<usize, FxHashSet<usize>> = BTreeMap::new();
        let mut unmeasured = FxHashSet::default();
        for path in paths {
            let mut sides = self.sides(path).filter(|it| former.contains(&it.0));
            if let (Some((gateway, _, peer)), None) = (sides.next(), sides.next()) {
                peers.entry(gateway).or_default().insert(peer);
                unmeasured.extend(path.stale_since.map(|_| gateway));
            }
        }
        peers.retain(|gateway, zones| zones.len() > 1 && unmeasured.contains(gateway));
        peers.into_keys().collect()
    }

    /// Returns the zones with which each gateway fails.
    fn peers(&self, paths: &[Listed]) -> Vec<Vec<u32>> {
        let mut peers = vec![Vec::new(); self.layout.of_gateway.len()];
        for (gateway, _, peer) in paths.iter().flat_map(|it| self.sides(it)) {
            peers[gateway].push(peer as u32);
        }
        for zones in &mut peers {
            zones.sort_unstable();
            zones.dedup();
        }
        peers
    }

    fn blamed(&self, paths: &[Listed], peers: &[Vec<u32>]) -> BTreeSet<usize> {
        let failing = FxHashSet::from_iter(paths.iter().map(|it| self.zone_pair(it)));
        let mut faults = vec![0_usize; self.layout.of_zone.len()];
        for (one, other) in &failing {
            faults[*one as usize] += 1;
            faults[*other as usize] += 1;
        }
        let reach_each_other = |one: usize, other: usize| {
            let mut both = self
                .layout
                .between(one, other)
                .chain(self.layout.between(other, one));
            !failing.contains(&(one.min(other) as u32, one.max(other) as u32))
                && both.any(|(from, to)| self.state(from, to).answers())
        };
        let has_witnesses = |gateway: usize, is_excluded: &[bool]| {
            let zones = peers[gateway].iter().map(|it| *it as usize);
            let mut zones: Vec<usize> = zones.filter(|it| !is_excluded[*it]).collect();
            if zones.len() > MAX_WITNESSES {
                zones.select_nth_unstable_by_key(MAX_WITNESSES, |it| (faults[*it], *it));
                zones.truncate(MAX_WITNESSES);
            }
            (1..zones.len()).any(|last| {
                zones[..last]
                    .iter()
                    .any(|it| reach_each_other(*it, zones[last]))
            })
        };
        // If the network is split between two groups of zones, each gateway is a suspect, and none is a witness.
        let mut is_suspect = vec![false; faults.len()];
        let suspects = (0..peers.len()).filter(|it| has_witnesses(*it, &is_suspect));
        for gateway in Vec::from_iter(suspects) {
            for port in &self.layout.of_gateway[gateway] {
                is_suspect[self.layout.ends[*port].zone] = true;
            }
        }
        (0..peers.len())
            .filter(|it| has_witnesses(*it, &is_suspect))
            .collect()
    }

    /// Returns the groups of paths that are connected through their zones.
    fn connected(&self, mut paths: Vec<Listed<'a>>) -> impl Iterator<Item = Group<'a>> {
        let mut parents: Vec<usize> = (0..self.layout.of_zone.len()).collect();
        for path in &paths {
            let (one, other) = self.zones_of(path);
            let (one, other) = (root(&mut parents, one), root(&mut parents, other));
            parents[one.max(other)] = one.min(other);
        }
        let mut groups: BTreeMap<usize, Group> = BTreeMap::new();
        let mut first_zone = |path: &Listed| root(&mut parents, self.zones_of(path).0);
        // Most paths of a large outage are in one group, which takes over their list.
        if let Some(first) = paths.first().map(&mut first_zone) {
            let others = Vec::from_iter(paths.extract_if(.., |it| first_zone(it) != first));
            for path in others {
                groups
                    .entry(first_zone(&path))
                    .or_default()
                    .paths
                    .push(path);
            }
            groups.entry(first).or_default().paths = paths;
        }
        for zone in 0..parents.len() {
            if let Some(group) = groups.get_mut(&root(&mut parents, zone)) {
                group.zones.insert(zone);
            }
        }
        groups.into_values()
    }
}

/// Returns the zone that stands for a zone's group, and shortens the way to it.
pub(crate) fn root(parents: &mut [usize], mut zone: usize) -> usize {
    while parents[zone] != zone {
        parents[zone] = parents[parents[zone]];
        zone = parents[zone];
    }
    zone
}
