//! Finds routes of different zones that *meet*, either by mistake (an overlap) or because a hub re-advertises a spoke's
//! subnet.
//!
//! Two routes meet if they are in the same route table, one prefix contains the other, and some router learns both:
//! they are on the same switch, or on two switches that a router joins. The result for a prefix depends only on the
//! routes with that prefix and on the connected routes that contain it. So a changed route is compared only with those
//! routes. If a connected route changes, the prefixes inside it are checked again too.
//!
//! Routes with different tags meet only if some router's rules admit both, which the rows do not show.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use ic_rows::claims::count_key;
use ic_rows::network::Network;
use ic_rows::routes::{Origin, Route, Routes};
use ic_rows::row::RowId;
use ipnet::IpNet;

use crate::topology::Topology;

/// Maximum number of changed prefixes that are remembered. Beyond it, all prefixes are compared again.
const MAX_CHANGED: usize = 10_000;

/// Maximum number of networks of a zone that an overlap names.
const MAX_NETWORKS: usize = 20;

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
    /// Whether only routes with different tags conflict.
    pub is_between_tags: bool,
}

/// A route of `zone` that takes packets from the subnet `outer` of `owner`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Conflict {
    pub zone: RowId,
    pub outer: IpNet,
    pub owner: RowId,
    /// Whether the route's tag differs from that of each subnet that it takes packets from.
    pub is_between_tags: bool,
}

/// A static route of `hub` on `switch` with the very prefix of a subnet of `spoke`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Repetition {
    pub hub: RowId,
    pub spoke: RowId,
    pub switch: String,
}

/// What meets at a prefix.
#[derive(Debug, Default)]
struct Meeting {
    conflicts: Vec<Conflict>,
    repetitions: Vec<Repetition>,
}

/// What meets at all prefixes, as of the last [`Overlaps::update`].
#[derive(Debug, Default)]
pub struct Overlaps {
    /// The changed prefixes, each with whether the change was to a connected route.
    changed: BTreeSet<(IpNet, bool)>,
    /// Whether more have changed than are remembered.
    all_changed: bool,
    /// The prefixes at which routes of several zones would meet if all switches were joined.
    meetings: BTreeMap<IpNet, Meeting>,
    /// The conflicts by their outer subnet: how often each prefix of each zone takes part.
    by_outer: BTreeMap<IpNet, BTreeMap<RowId, BTreeMap<IpNet, usize>>>,
    /// The number of conflicts within one tag, by their outer subnet.
    within_tags: BTreeMap<IpNet, usize>,
    repetitions: BTreeMap<Repetition, usize>,
}

impl Overlaps {
    /// Notes that a route was added or removed.
    pub fn note_change(&mut self, route: &Route) {
        // Default routes are meant to contain all others.
        let prefix = route.offered_prefix().filter(|it| it.prefix_len() > 0);
        if let Some(prefix) = prefix.filter(|_| !self.all_changed) {
            let is_connected = route.origin == Origin::Connected;
            self.changed.insert((prefix, is_connected));
            if self.changed.len() > MAX_CHANGED {
                self.changed.clear();
                self.all_changed = true;
            }
        }
    }

    /// Compares what has changed since the last call. `is_joined_anew` says that other switches are joined or
    /// abandoned than at the last call.
    pub fn update(&mut self, routes: &Routes, topology: &Topology, is_joined_anew: bool) {
        let all_changed = std::mem::take(&mut self.all_changed);
        let mut prefixes: Vec<IpNet> = Vec::new();
        if all_changed {
            prefixes.extend(routes.prefixes().filter(|it| it.prefix_len() > 0));
        }
        if all_changed || is_joined_anew {
            prefixes.extend(self.meetings.keys());
        }
        let mut walked: Option<IpNet> = None;
        for (prefix, is_connected) in std::mem::take(&mut self.changed) {
            prefixes.push(prefix);
            if is_connected && !walked.is_some_and(|outer| outer.contains(&prefix)) {
                prefixes.extend(routes.within(prefix));
                walked = Some(prefix);
            }
        }
        prefixes.sort();
        prefixes.dedup();
        let mut comparison = Comparison {
            routes,
            topology,
            owners: HashMap::new(),
        };
        for prefix in prefixes {
            if let Some(former) = self.meetings.remove(&prefix) {
                self.count(prefix, &former, false);
            }
            if let Some(meeting) = comparison.meeting(prefix) {
                self.count(prefix, &meeting, true);
                self.meetings.insert(prefix, meeting);
            }
        }
    }

    fn count(&mut self, prefix: IpNet, meeting: &Meeting, is_present: bool) {
        for &Conflict {
            zone,
            outer,
            owner,
            is_between_tags,
        } in &meeting.conflicts
        {
            if !is_between_tags {
                count_key(&mut self.within_tags, outer, is_present);
            }
            let zones = self.by_outer.entry(outer).or_default();
            for (zone, prefix) in [(zone, prefix), (owner, outer)] {
                let prefixes = zones.entry(zone).or_default();
                count_key(prefixes, prefix, is_present);
                if prefixes.is_empty() {
                    zones.remove(&zone);
                }
            }
            if zones.is_empty() {
                self.by_outer.remove(&outer);
            }
        }
        for repetition in &meeting.repetitions {
            count_key(&mut self.repetitions, repetition.clone(), is_present);
        }
    }

    /// Returns one overlap for each outer subnet, however many zones take part.
    pub fn overlaps(&self) -> impl Iterator<Item = Overlap> {
        self.by_outer.iter().map(|(outer, zones)| {
            let outer_zones = zones.iter().filter(|(_, all)| all.contains_key(outer));
            let first = |all: &BTreeMap<IpNet, usize>| {
                let first = all.keys().take(MAX_NETWORKS);
                first.copied().map(Network::Prefix).collect()
            };
            let mut prefixes = zones.values().flat_map(BTreeMap::keys);
            Overlap {
                network: Network::Prefix(*outer),
                outer_zones: outer_zones.map(|(zone, _)| *zone).collect(),
                zones: zones.iter().map(|(id, all)| (*id, first(all))).collect(),
                has_inner: prefixes.any(|prefix| prefix != outer),
                is_between_tags: !self.within_tags.contains_key(outer),
            }
        })
    }

    /// Returns the conflicts of the routes with this prefix, sorted by zone.
    pub fn conflicts_at(&self, prefix: IpNet) -> &[Conflict] {
        self.meetings.get(&prefix).map_or(&[], |it| &it.conflicts)
    }

    /// Returns the conflicts of the routes with longer prefixes within this one.
    pub fn conflicts_within(&self, outer: IpNet) -> impl Iterator<Item = (IpNet, &Conflict)> {
        let rest = self.meetings.range(outer..);
        rest.take_while(move |(prefix, _)| outer.contains(*prefix))
            .filter(move |(prefix, _)| **prefix != outer)
            .flat_map(|(prefix, meeting)| meeting.conflicts.iter().map(|it| (*prefix, it)))
    }

    /// Returns whether one zone has a subnet that contains those of several others.
    pub fn is_around_several(&self, outer: IpNet) -> bool {
        self.by_outer
            .get(&outer)
            .is_some_and(|zones| zones.len() > 2)
    }

    pub fn repetitions(&self) -> &BTreeMap<Repetition, usize> {
        &self.repetitions
    }
}

/// The zones that have a subnet, by route table, switch and tag. The tag `None` has those with any tag.
type Owners<'a> = BTreeMap<(&'a str, &'a str, Option<&'a str>), BTreeSet<RowId>>;

struct Comparison<'a> {
    routes: &'a Routes,
    topology: &'a Topology,
    /// The owners of the subnets that were needed so far. One subnet can contain all other routes.
    owners: HashMap<IpNet, Owners<'a>>,
}

impl<'a> Comparison<'a> {
    /// Returns what meets at a prefix. `None` if its routes and the subnets around it belong to one zone.
    fn meeting(&mut self, prefix: IpNet) -> Option<Meeting> {
        let routes = self.routes;
        let around = || routes.around(prefix).filter(|it| it.prefix_len() > 0);
        let first = routes.at(prefix).next()?.zone;
        let subnets = around().flat_map(|outer| routes.connected_at(outer));
        if routes.at(prefix).chain(subnets).all(|it| it.zone == first) {
            return None;
        }
        let announcers: BTreeSet<RowId> = routes.at(prefix).map(|route| route.zone).collect();
        let spoke = routes.connected_at(prefix).map(|route| route.zone).min();
        let mut meeting = Meeting::default();
        for route in routes.at(prefix) {
            let zone = route.zone;
            let mut find = |tag: Option<&'a str>| {
                around().find_map(|outer| {
                    let owner = self.owner(route, outer, tag, |owner| {
                        route
                            .origin
                            .takes_packets(outer == prefix, || announcers.contains(&owner))
                    })?;
                    Some(Conflict {
                        zone,
                        outer,
                        owner,
                        is_between_tags: tag.is_none(),
                    })
                })
            };
            if let Some(any) = find(None) {
                meeting
                    .conflicts
                    .push(find(Some(&route.entrance.tag)).unwrap_or(any));
            }
            if let Some(spoke) = spoke.filter(|it| route.origin.is_static() && *it != zone) {
                meeting.repetitions.push(Repetition {
                    hub: zone,
                    spoke,
                    switch: route.entrance.switch.clone(),
                });
            }
        }
        meeting.conflicts.sort();
        meeting.conflicts.dedup();
        Some(meeting)
    }

    /// Returns another zone that has the subnet `outer` where it meets the route, with a tag if one is given, and that
    /// `counts`.
    fn owner(
        &mut self,
        route: &'a Route,
        outer: IpNet,
        tag: Option<&'a str>,
        counts: impl Fn(RowId) -> bool,
    ) -> Option<RowId> {
        let (routes, topology) = (self.routes, self.topology);
        let is_learned = |it: &&Route| !topology.is_abandoned(it.zone, &it.entrance.switch);
        let owners = self.owners.entry(outer).or_insert_with(|| {
            let mut owners = Owners::new();
            for subnet in routes.connected_at(outer).filter(is_learned) {
                for tag in [None, Some(&*subnet.entrance.tag)] {
                    let key = (&*subnet.entrance.table, &*subnet.entrance.switch, tag);
                    owners.entry(key).or_default().insert(subnet.zone);
                }
            }
            owners
        });
        if owners.is_empty() || !is_learned(&route) {
            return None;
        }
        let switches = topology.joined.with(&route.entrance.switch);
        let zones =
            switches.filter_map(|switch| owners.get(&(&*route.entrance.table, switch, tag)));
        let mut zones = zones.flatten().copied();
        zones.find(|owner| *owner != route.zone && counts(*owner))
    }
}
