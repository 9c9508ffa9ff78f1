//! Groups failing paths, so that one cause gives one finding.
//!
//! A gateway is blamed if it fails with two zones that reach each other. Of the other paths it is not known at which end
//! the fault is, so those that have a zone in common stay together.

use std::collections::{BTreeMap, BTreeSet};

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
        paths: &[Listed<'a>],
        memory: &mut Memory,
    ) -> Vec<Group<'a>> {
        let paths = &self.without_latecomers(fault, paths, memory);
        let evident = self.blamed(paths);
        let mut blamed = evident.clone();
        let involved: BTreeSet<usize> = paths
            .iter()
            .flat_map(|it| self.sides(it))
            .map(|it| it.0)
            .collect();
        for gateway in involved {
            let key = (fault, self.layout.gateway(gateway).chassis.clone());
            let last = blamed
                .contains(&gateway)
                .then_some(&self.now)
                .or(self.former.blamed.get(&key));
            if let Some(last) = last.filter(|it| self.now.saturating_sub(**it) < BLAME_TIME) {
                blamed.insert(gateway);
                memory.blamed.insert(key, *last);
            }
        }
        let mut by_zone: BTreeMap<usize, Group> = BTreeMap::new();
        let mut others = Vec::new();
        for path in paths {
            let sides: Vec<_> = self
                .sides(path)
                .filter(|it| blamed.contains(&it.0))
                .collect();
            if sides.is_empty() {
                others.push(*path);
            }
            for (gateway, zone, _) in sides {
                let group = by_zone.entry(zone).or_default();
                group.gateways.insert(gateway);
                group.is_evident |= evident.contains(&gateway);
                group.zones.insert(zone);
                group.paths.push(*path);
            }
        }
        by_zone
            .into_values()
            .chain(self.connected(others))
            .collect()
    }

    fn blamed(&self, paths: &[Listed]) -> BTreeSet<usize> {
        let failing: BTreeSet<(usize, usize)> = paths.iter().map(|it| self.zones_of(it)).collect();
        let mut faults = vec![0_usize; self.layout.of_zone.len()];
        for (one, other) in &failing {
            faults[*one] += 1;
            faults[*other] += 1;
        }
        let mut peers: BTreeMap<(usize, usize), BTreeSet<(usize, usize)>> = BTreeMap::new();
        for (gateway, zone, peer) in paths.iter().flat_map(|it| self.sides(it)) {
            peers
                .entry((gateway, zone))
                .or_default()
                .insert((faults[peer], peer));
        }
        let reach_each_other = |one: usize, other: usize| {
            let mut both = self
                .layout
                .between(one, other)
                .chain(self.layout.between(other, one));
            !failing.contains(&(one.min(other), one.max(other)))
                && both.any(|(from, to)| self.state(from, to).answers())
        };
        let with_witnesses = |excluded: BTreeSet<usize>| -> Vec<(usize, usize)> {
            let found = peers.iter().filter(|(_, peers)| {
                let zones = peers
                    .iter()
                    .map(|it| it.1)
                    .filter(|it| !excluded.contains(it));
                let zones: Vec<usize> = zones.take(MAX_WITNESSES).collect();
                (1..zones.len()).any(|last| {
                    zones[..last]
                        .iter()
                        .any(|it| reach_each_other(*it, zones[last]))
                })
            });
            found.map(|it| *it.0).collect()
        };
        // If the network is split between two groups of zones, each gateway is a suspect, and none is a witness.
        let suspects = with_witnesses(BTreeSet::new())
            .into_iter()
            .map(|it| it.1)
            .collect();
        with_witnesses(suspects)
            .into_iter()
            .map(|it| it.0)
            .collect()
    }

    /// Returns the groups of paths that are connected through their zones.
    fn connected(&self, paths: Vec<Listed<'a>>) -> impl Iterator<Item = Group<'a>> {
        let mut parents: Vec<usize> = (0..self.layout.of_zone.len()).collect();
        for path in &paths {
            let (one, other) = self.zones_of(path);
            let (one, other) = (root(&mut parents, one), root(&mut parents, other));
            parents[one.max(other)] = one.min(other);
        }
        let mut groups: BTreeMap<usize, Group> = BTreeMap::new();
        for path in paths {
            let (one, other) = self.zones_of(&path);
            let group = groups.entry(root(&mut parents, one)).or_default();
            group.zones.extend([one, other]);
            group.paths.push(path);
        }
        groups.into_values()
    }
}

/// Returns the zone that stands for a zone's group, and shortens the way to it.
fn root(parents: &mut [usize], mut zone: usize) -> usize {
    while parents[zone] != zone {
        parents[zone] = parents[parents[zone]];
        zone = parents[zone];
    }
    zone
}
