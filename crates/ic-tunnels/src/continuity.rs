//! Keeps a lasting finding as it is during a failover, and when publishers stop.
//!
//! An acceptance covers one key and one wording. If either followed each path that fails for a moment or is no longer
//! tested, such an event would raise an accepted finding again.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use ic_view::finding::Issue;
use ic_view::text::Text;
use ic_view::view::{Subject, Timestamp};
use rustc_hash::{FxHashMap, FxHashSet};

use crate::blame::Group;
use crate::findings::{Fault, GRACE};
use crate::layout::PathKey;
use crate::memory::Memory;
use crate::survey::{Listed, Survey};

/// Time within which all paths of one cause begin to fail, in milliseconds.
pub(crate) const ONSET: u64 = 10_000;

/// How a finding was named, and what it was about then.
#[derive(Debug, Clone)]
pub(crate) struct Identity {
    fault: Fault,
    key: String,
    what: Text,
    subjects: Vec<Subject>,
    extent: Vec<u32>,
    paths: Arc<[PathKey]>,
    /// The hashes of the gateways at the ends of these paths.
    gateways: FxHashSet<u64>,
}

impl Identity {
    pub fn apply_to(&self, issue: &mut Issue) {
        issue.key.clone_from(&self.key);
        issue.what.clone_from(&self.what);
        issue.subjects.clone_from(&self.subjects);
        issue.extent.clone_from(&self.extent);
    }
}

impl<'a> Survey<'a> {
    /// Returns since when the zones of a path have had a fault. It thus does not begin anew when it is grouped otherwise.
    pub(crate) fn since(&self, fault: Fault, path: &Listed, memory: &mut Memory) -> Timestamp {
        let key = self.layout.fault_key(fault, path.from, path.to);
        let former = || *self.former.failing.get(&key).unwrap_or(&self.now);
        *memory.failing.entry(key).or_insert_with(former)
    }

    /// Leaves out the paths that have begun to fail long after a lasting fault, until they have lasted too.
    pub(crate) fn without_latecomers(
        &self,
        fault: Fault,
        mut paths: Vec<Listed<'a>>,
        memory: &mut Memory,
    ) -> Vec<Listed<'a>> {
        memory.failing.reserve(paths.len());
        let starts = Vec::from_iter(paths.iter().map(|it| self.since(fault, it, memory)));
        let has_lasted =
            |it: &&Timestamp| u128::from(self.now.saturating_sub(**it)) >= GRACE.as_millis();
        let last = starts.iter().filter(has_lasted).max();
        if let Some(last) = last {
            let mut starts = starts.iter();
            paths.retain(|_| {
                starts
                    .next()
                    .is_some_and(|it| *it <= last.saturating_add(ONSET))
            });
        }
        paths
    }

    /// Returns `None` for a gateway that is only still blamed, which must not last.
    pub(crate) fn identity(&self, fault: Fault, group: &Group, issue: &Issue) -> Option<Identity> {
        let ports = |it: &Listed| self.layout.key(it.from, it.to);
        (group.is_evident || group.gateways.is_empty()).then(|| Identity {
            fault,
            key: issue.key.clone(),
            what: issue.what.clone(),
            subjects: issue.subjects.clone(),
            extent: issue.extent.clone(),
            paths: group.paths.iter().map(ports).collect(),
            gateways: self.gateways(group).collect(),
        })
    }

    /// Returns the hash of the gateway at each end of each path.
    fn gateways(&self, group: &Group) -> impl Iterator<Item = u64> {
        let ports = group.paths.iter().flat_map(|it| [it.from, it.to]);
        ports.map(|it| self.layout.ends[it].gateway_hash)
    }

    /// Merges the groups that are only what is still known of a former finding, and gives them its identity.
    pub(crate) fn with_identities(
        &self,
        fault: Fault,
        groups: Vec<Group<'a>>,
    ) -> Vec<(Group<'a>, Option<&'a Identity>)> {
        // Only a group without evidence can be a remnant. A large outage has many paths, so they are looked at only then.
        if groups.iter().all(|it| it.is_evident) {
            return groups.into_iter().map(|it| (it, None)).collect();
        }
        let keys = HashSet::<String>::from_iter(groups.iter().map(|it| self.key(fault, it)));
        let mut places: FxHashMap<(u32, u32), u32> = FxHashMap::default();
        for (group, place) in groups.iter().zip(0..) {
            places.extend(group.paths.iter().map(|it| (self.zone_pair(it), place)));
        }
        let mut groups = Vec::from_iter(groups.into_iter().map(Some));
        let mut merged = Vec::new();
        for former in self.former.identities.iter().filter(|it| it.fault == fault) {
            let Some(own) = self.unrecovered_pairs(former) else {
                continue;
            };
            let mut parts = BTreeSet::new();
            parts.extend(own.iter().filter_map(|it| Some(*places.get(it)? as usize)));
            let is_remnant = |place: &usize| {
                groups[*place].as_ref().is_some_and(|group| {
                    let has_same_gateways =
                        || self.gateways(group).all(|it| former.gateways.contains(&it));
                    !group.is_evident
                        && group
                            .paths
                            .iter()
                            .all(|it| own.contains(&self.zone_pair(it)))
                        && (!fault.names_gateways() || has_same_gateways())
                })
            };
            let has_key = |place: &usize| {
                groups[*place]
                    .as_ref()
                    .is_some_and(|it| self.key(fault, it) == former.key)
            };
            let is_key_free = !keys.contains(&former.key) || parts.iter().any(has_key);
            if !parts.is_empty() && parts.iter().all(is_remnant) && is_key_free {
                let mut whole = Group::default();
                for part in parts.into_iter().filter_map(|it| groups[it].take()) {
                    whole.zones.extend(part.zones);
                    if whole.paths.is_empty() {
                        whole.paths = part.paths;
                    } else {
                        whole.paths.extend(part.paths);
                    }
                }
                merged.push((whole, Some(former)));
            }
        }
        let others = groups.into_iter().flatten().map(|it| (it, None));
        others.chain(merged).collect()
    }

    /// Returns the pairs of zones of a former finding, or `None` if one of its paths has recovered or is gone.
    fn unrecovered_pairs(&self, former: &Identity) -> Option<FxHashSet<(u32, u32)>> {
        let mut pairs = FxHashSet::default();
        pairs.reserve(former.paths.len());
        for key in former.paths.iter() {
            let (from, to) = self.layout.ports_of(*key)?;
            if former.fault.is_over(self.state(from, to)) {
                return None;
            }
            let (one, other) = self.layout.zones_of(from, to);
            pairs.insert((one as u32, other as u32));
        }
        Some(pairs)
    }
}
