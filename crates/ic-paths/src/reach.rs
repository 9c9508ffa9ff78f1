//! Summarizes what the rows prove about reachability between all zones.

use std::collections::{BTreeMap, BTreeSet};

use ic_rows::row::RowId;
use ic_view::finding::Issue;
use ic_view::view::{FindingKind, Severity};
use ipnet::IpNet;

use crate::analysis::Analysis;
use crate::overlaps::Repetition;
use crate::walk::Site;

/// Maximum number of classes of zones that are compared in pairs. With more, and without a switch that serves all,
/// less is claimed.
const MAX_CLASSES: usize = 64;

/// Maximum number of a hub's spokes for which a summary is looked up as the way back.
const MAX_LOOKUPS: usize = 20;

/// The best that the rows prove about the paths between the zones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Reach {
    /// Each zone is offered all subnets of the others, over links that are there.
    All,
    /// Zones that share a switch are offered routes to each other.
    Neighbors,
    /// No link is missing, but there are no routes: if packets flow, their routes were set by hand.
    NoRoutes,
    /// No link is known to be missing.
    #[default]
    Unproven,
    /// A link is missing.
    Broken,
}

/// A spoke that other spokes have a route to, and that has a route to none of them.
#[derive(Debug)]
pub struct OneWay {
    pub hub: RowId,
    pub spoke: RowId,
    /// One of the other spokes, with its first subnet.
    pub other: RowId,
    pub subnet: IpNet,
}

impl Analysis {
    /// Returns what holds for all paths, given all issues of the rows.
    pub(crate) fn find_reach(&self, issues: &[Issue]) -> Reach {
        if issues.iter().any(|it| it.severity == Severity::Critical) {
            return Reach::Broken;
        }
        if self.routes.is_empty() {
            return Reach::NoRoutes;
        }
        // Whether such routes are learned depends on versions that the rows do not show.
        if issues.iter().any(|it| it.kind == FindingKind::OvnIcTooOld) {
            return Reach::Unproven;
        }
        if self.is_full_mesh() {
            return Reach::All;
        }
        let is_sound = |zone: &RowId| {
            let mut shared = self
                .topology
                .routed(*zone)
                .filter(|it| self.topology.is_shared(&it.switch));
            self.topology.has_neighbor(*zone)
                && self.entrances(*zone).next().is_some()
                && shared.all(|port| {
                    self.advertises_on(*zone, &port.switch)
                        && self.switch_fault(&port.switch).is_none()
                })
        };
        let survey = &self.survey;
        if survey.strays.is_empty() && !survey.is_partitioned && self.zones.keys().all(is_sound) {
            Reach::Neighbors
        } else {
            Reach::Unproven
        }
    }

    /// Returns whether each zone is on an open switch over which each other zone advertises all its subnets.
    fn is_full_mesh(&self) -> bool {
        let open = self.survey.open.iter().map(String::as_str);
        let open = open.filter(|it| self.topology.is_shared(it) && self.switch_fault(it).is_none());
        let open: BTreeSet<&str> = open.collect();
        // The switches that a zone is on, and those with all its subnets.
        let mut classes: BTreeMap<(Vec<&str>, Vec<&str>), usize> = BTreeMap::new();
        for (id, zone) in &self.zones {
            let on = self.topology.routed(*id).map(|port| port.switch.as_str());
            let whole = zone.offer.iter().flat_map(|offer| &offer.whole_switches);
            let on = on.filter(|it| open.contains(it)).collect();
            let whole = whole
                .map(String::as_str)
                .filter(|it| open.contains(it))
                .collect();
            *classes.entry((on, whole)).or_default() += 1;
        }
        let serves_all = |switch: &&str| classes.keys().all(|(_, whole)| whole.contains(switch));
        if open.iter().any(serves_all) {
            return true;
        }
        (1..=MAX_CLASSES).contains(&classes.len())
            && classes.keys().all(|from| {
                classes.iter().all(|(to, count)| {
                    (from == to && *count == 1) || to.1.iter().any(|it| from.0.contains(it))
                })
            })
    }

    /// Returns the spokes without a way back. A hub also offers a spoke's subnet to spokes that are not meant to use
    /// it, so one way back is enough.
    pub(crate) fn one_ways(&self) -> Vec<OneWay> {
        let repetitions: Vec<&Repetition> = self.overlaps.repetitions().keys().collect();
        let groups = repetitions.chunk_by(|a, b| (a.hub, a.spoke) == (b.hub, b.spoke));
        groups.filter_map(|group| self.one_way(group)).collect()
    }

    fn one_way(&self, group: &[&Repetition]) -> Option<OneWay> {
        let &&Repetition { hub, spoke, .. } = group.first()?;
        let topology = &self.topology;
        if !topology.are_neighbors(spoke, hub) {
            return None;
        }
        // The hub's other routers belong to other VPCs, which may have the same subnets.
        let near = topology
            .routed(spoke)
            .flat_map(|it| topology.routed_on(hub, &it.switch));
        let routers: BTreeSet<&String> = near.map(|port| &port.router).collect();
        let far = group.iter().filter(|it| {
            let mut ports = topology.routed_on(hub, &it.switch).iter();
            topology.routed_on(spoke, &it.switch).is_empty()
                && ports.any(|it| routers.contains(&it.router))
        });
        let others = far.flat_map(|it| topology.zones_on(&it.switch));
        let others = others.filter(|other| *other != hub && !topology.are_neighbors(spoke, *other));
        let others = others.filter_map(|other| {
            Some((other, self.zones.get(&other)?.offer.as_ref()?.first_subnet?))
        });
        let mut first = None;
        for (place, (other, subnet)) in others.enumerate() {
            let is_repeated = topology.routed(spoke).any(|port| {
                let (spoke, switch) = (other, port.switch.clone());
                let repetitions = self.overlaps.repetitions();
                repetitions.contains_key(&Repetition { hub, spoke, switch })
            });
            let has_route = || !self.best_offers(Site::whole(spoke), subnet).is_empty();
            if is_repeated || (place < MAX_LOOKUPS && has_route()) {
                return None;
            }
            first.get_or_insert(OneWay {
                hub,
                spoke,
                other,
                subnet,
            });
        }
        first
    }
}
