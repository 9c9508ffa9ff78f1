//! Determines which zones reach the southbound database but not the northbound one.
//!
//! An `ovn-ic` writes nothing to the northbound database that names its zone, so its sessions are matched by host.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::counting::{Census, KnownZone, Location};
use crate::reports::member::Sighting;

/// The zones, by their indexes, that lack a session at the northbound database.
#[derive(Debug, Default)]
pub struct Unreached<'a> {
    /// Zones that lack one for certain.
    pub zones: BTreeSet<usize>,
    /// Other zones, of which `missing` lack one.
    pub candidates: BTreeSet<usize>,
    pub missing: usize,
    /// The hosts of the candidates' sessions.
    pub hosts: Vec<&'a str>,
}

/// The northbound sessions that a host's connected zones need.
#[derive(Default)]
struct Demand {
    sessions: usize,
    /// The zones that are known to be there.
    zones: Vec<usize>,
    /// The groups of [`Census::counted`] with sessions from there.
    groups: Vec<usize>,
}

/// Compares the sessions at both databases. `northbound` has the number of sessions of each host there.
pub fn unreached<'a>(
    zones: &[KnownZone],
    census: &Census<'a>,
    southbound: &[Sighting],
    northbound: &HashMap<&str, usize>,
) -> Unreached<'a> {
    let mut demands = demands(census);
    let found = |host: &str| northbound.get(host).copied().unwrap_or(0);
    demands.retain(|host, demand| demand.sessions > found(host));
    let mut unreached = Unreached::default();
    if demands.is_empty() {
        return unreached;
    }
    let spare = spare(zones, census, southbound, northbound);
    let mut groups = BTreeSet::new();
    for (host, demand) in demands {
        let mut missing = demand.sessions - found(host);
        if spare == 0 && found(host) == 0 {
            missing -= demand.zones.len();
            unreached.zones.extend(demand.zones);
        } else {
            unreached.candidates.extend(demand.zones);
        }
        if missing > 0 {
            unreached.missing += missing;
            unreached.hosts.push(host);
            groups.extend(demand.groups);
        }
    }
    let counted = groups.into_iter().flat_map(|it| &census.counted[it].zones);
    unreached.candidates.extend(counted);
    unreached.missing = unreached.missing.saturating_sub(spare);
    if unreached.missing >= unreached.candidates.len() {
        unreached.zones.append(&mut unreached.candidates);
        unreached.missing = 0;
    }
    unreached
}

fn demands<'a>(census: &Census<'a>) -> BTreeMap<&'a str, Demand> {
    let mut demands: BTreeMap<&str, Demand> = BTreeMap::new();
    for (zone, location) in census.locations.iter().enumerate() {
        if let Location::Open { host, .. } = location {
            let demand = demands.entry(host).or_default();
            demand.sessions += 1;
            demand.zones.push(zone);
        }
    }
    for (index, group) in census.counted.iter().enumerate() {
        let mut hosts: BTreeMap<&str, usize> = BTreeMap::new();
        for session in &group.sessions {
            *hosts.entry(&session.host).or_default() += 1;
        }
        // This many sessions belong to standbys, but it is unknown which.
        let standbys = group.sessions.len() - group.zones.len();
        for (host, sessions) in hosts {
            let demand = demands.entry(host).or_default();
            demand.sessions += sessions.saturating_sub(standbys);
            demand.groups.push(index);
        }
    }
    demands
}

/// Returns the number of northbound sessions that may pair with a southbound session from a different address. This
/// happens with NAT that uses several addresses, or on a host with several routes.
fn spare(
    zones: &[KnownZone],
    census: &Census,
    southbound: &[Sighting],
    northbound: &HashMap<&str, usize>,
) -> usize {
    let open = southbound.iter().filter(|it| it.connected_since.is_some());
    let zones = zones.iter().zip(&census.locations);
    // These zones may reach only the northbound database.
    let ended = zones.filter(|(_, location)| matches!(location, Location::Ended { .. }));
    let explained = open
        .map(|sighting| &sighting.host)
        .chain(ended.filter_map(|(zone, _)| zone.hosts.first()));
    let mut spare = northbound.clone();
    for host in explained {
        if let Some(sessions) = spare.get_mut(host.as_str()) {
            *sessions = sessions.saturating_sub(1);
        }
    }
    spare.values().sum()
}
