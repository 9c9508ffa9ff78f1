//! Which session is the `ovn-ic` of which zone, from the sightings of all members.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::IpAddr;

use crate::input::Sighting;
use crate::view::Timestamp;

/// A session that has begun this long before another one was seen to end can still be its successor, in milliseconds:
/// ends are noticed late, and clocks differ.
const END_TOLERANCE: u64 = 5_000;

/// How long after the end of a zone's `ovn-ic` another host may take over without a write, in milliseconds. Kubernetes
/// starts a pod on another node after five minutes.
const TAKEOVER_TIME: u64 = 600_000;

/// A session must last this long before it replaces an earlier writer, in milliseconds. Commands of persons are shorter.
const MIN_SESSION: u64 = 3_000;

/// A session without a write must last this long before it is taken for an `ovn-ic`, in milliseconds.
const MIN_QUIET_SESSION: u64 = 2_000;
/// Writes that are no further apart are made at the same time, in milliseconds.
const SAME_TIME: u64 = 10_000;

/// Maximum number of sessions on hosts without a known zone that are compared with zones that are gone.
const MAX_SUCCESSORS: usize = 64;

/// Where a zone's `ovn-ic` is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location {
    /// It is connected.
    Open {
        host: String,
        /// When its session began, or the zone was connected for the first time before short interruptions.
        since: Timestamp,
    },
    /// Its session has ended, and no other one can be its.
    Ended {
        host: String,
        /// When it ended. `None` if it ended while no server was running.
        at: Option<Timestamp>,
    },
    /// It is one of several on its host, of which fewer are connected.
    Ambiguous,
}

/// A zone whose last writer has no open session.
struct Quiet<'a> {
    zone: &'a str,
    writer: &'a Sighting,
}

/// Returns where the `ovn-ic` of each zone is that has been seen. `has_gateway_at` tells whether a zone has a gateway
/// with a tunnel at an address.
pub fn locate(
    now: Timestamp,
    sightings: &[Sighting],
    has_gateway_at: impl Fn(&str, &str) -> bool,
) -> BTreeMap<&str, Location> {
    let mut locations = BTreeMap::new();
    let mut hosts = HashSet::new();
    let mut quiet: BTreeMap<&str, Vec<Quiet>> = BTreeMap::new();
    for (zone, writer) in last_writers(now, sightings) {
        match writer.connected_since {
            Some(since) => {
                let since = writer.zone_since.map_or(since, |first| first.min(since));
                let host = writer.host.clone();
                hosts.insert(writer.host.as_str());
                locations.insert(zone, Location::Open { host, since });
            }
            None => quiet
                .entry(&writer.host)
                .or_default()
                .push(Quiet { zone, writer }),
        }
    }
    let mut sessions: BTreeMap<&str, Vec<Timestamp>> = BTreeMap::new();
    for sighting in sightings.iter().filter(|s| s.zone.is_empty()) {
        let since = sighting.connected_since.unwrap_or(now);
        // A command such as `ovn-ic-sbctl show` monitors the zones too, for a moment.
        if now.saturating_sub(since) >= MIN_QUIET_SESSION {
            sessions.entry(&sighting.host).or_default().push(since);
        }
    }
    for (host, zones) in quiet {
        let sessions = sessions.remove(host).unwrap_or_default();
        locate_on_host(host, zones, sessions, &mut locations);
    }
    // The hosts of these sessions have written no zone.
    let others = sessions
        .into_iter()
        .filter(|(host, _)| !hosts.contains(host))
        .flat_map(|(host, sessions)| sessions.into_iter().map(move |since| (host, since)))
        .take(MAX_SUCCESSORS);
    find_successors(others.collect(), has_gateway_at, &mut locations);
    locations
}

/// Returns the sighting of each zone's `ovn-ic`: the one with the last write. Of several that write at the same time,
/// it is the one that has been connected for the longest time.
fn last_writers(now: Timestamp, sightings: &[Sighting]) -> HashMap<&str, &Sighting> {
    let is_settled = |sighting: &Sighting| {
        sighting
            .connected_since
            .is_none_or(|since| now.saturating_sub(since) >= MIN_SESSION)
    };
    let written = || sightings.iter().filter(|s| !s.zone.is_empty());
    let mut last_writes: HashMap<&str, (bool, Timestamp)> = HashMap::new();
    for sighting in written() {
        let last = last_writes.entry(&sighting.zone).or_default();
        *last = (*last).max((is_settled(sighting), sighting.last_write));
    }
    let order = |sighting: &Sighting| {
        let since = sighting.connected_since.unwrap_or(Timestamp::MAX);
        (since, std::cmp::Reverse(sighting.last_write))
    };
    let mut writers: HashMap<&str, &Sighting> = HashMap::new();
    for sighting in written() {
        let last = last_writes.get(sighting.zone.as_str());
        let is_candidate = last.is_some_and(|&(any_settled, last_write)| {
            is_settled(sighting) == any_settled
                && sighting.last_write.saturating_add(SAME_TIME) >= last_write
        });
        if is_candidate {
            let writer = writers.entry(&sighting.zone).or_insert(sighting);
            if order(sighting) < order(writer) {
                *writer = sighting;
            }
        }
    }
    writers
}

/// Finds the sessions of zones that have written from the same host, and have not written since they connected again.
fn locate_on_host<'a>(
    host: &str,
    mut zones: Vec<Quiet<'a>>,
    mut sessions: Vec<Timestamp>,
    locations: &mut BTreeMap<&'a str, Location>,
) {
    // The latest end needs the latest session, so that pairs in this order exist if any do.
    zones.sort_by_key(|quiet| std::cmp::Reverse((quiet.writer.disconnected, quiet.zone)));
    sessions.sort_by(|a, b| b.cmp(a));
    let may_follow = |quiet: &Quiet, session: Timestamp| {
        session.saturating_add(END_TOLERANCE) >= quiet.writer.disconnected.unwrap_or(0)
    };
    let is_complete = zones.len() <= sessions.len()
        && zones
            .iter()
            .zip(&sessions)
            .all(|(quiet, &session)| may_follow(quiet, session));
    for (i, quiet) in zones.into_iter().enumerate() {
        let host = host.to_owned();
        let location = match sessions.get(i) {
            Some(&since) if is_complete => {
                let since = quiet.writer.zone_since.map_or(since, |s| s.min(since));
                Location::Open { host, since }
            }
            _ if sessions
                .first()
                .is_some_and(|&since| may_follow(&quiet, since)) =>
            {
                Location::Ambiguous
            }
            _ => Location::Ended {
                host,
                at: quiet.writer.disconnected,
            },
        };
        locations.insert(quiet.zone, location);
    }
}

/// Finds zones whose `ovn-ic` runs on another host now, where it has had nothing to write: that host has a gateway of
/// the zone, or is in the network of the former one, or only this zone's `ovn-ic` ended shortly before.
fn find_successors(
    sessions: Vec<(&str, Timestamp)>,
    has_gateway_at: impl Fn(&str, &str) -> bool,
    locations: &mut BTreeMap<&str, Location>,
) {
    if sessions.is_empty() {
        return;
    }
    if !locations
        .values()
        .any(|location| matches!(location, Location::Ended { .. }))
    {
        return;
    }
    let networks: Vec<Option<u128>> = locations.values().map(location_network).collect();
    for (session_host, since) in sessions {
        let ended = || {
            locations
                .iter()
                .filter_map(|(zone, location)| match location {
                    Location::Ended { host, at } => Some((*zone, host, *at)),
                    _ => None,
                })
        };
        let same_network = network(session_host)
            .filter(|network| networks.iter().flatten().filter(|n| *n == network).count() == 1);
        let successor_of = ended()
            .find(|(zone, ..)| has_gateway_at(zone, session_host))
            .or_else(|| {
                ended().find(|(_, host, _)| same_network.is_some() && network(host) == same_network)
            })
            .or_else(|| {
                let mut fitting = ended().filter(|(_, _, at)| {
                    at.is_some_and(|at| {
                        (at..=at.saturating_add(TAKEOVER_TIME))
                            .contains(&since.saturating_add(END_TOLERANCE))
                    })
                });
                fitting.next().filter(|_| fitting.next().is_none())
            })
            .map(|(zone, ..)| zone);
        if let Some(zone) = successor_of {
            let host = session_host.to_owned();
            locations.insert(zone, Location::Open { host, since });
        }
    }
}

/// Returns the network of a zone's `ovn-ic`.
fn location_network(location: &Location) -> Option<u128> {
    match location {
        Location::Open { host, .. } | Location::Ended { host, .. } => network(host),
        Location::Ambiguous => None,
    }
}

/// Returns the first 24 bits of an IPv4 address or 64 of an IPv6 address: nodes of a cluster often have them in common.
fn network(host: &str) -> Option<u128> {
    match host.parse().ok()? {
        IpAddr::V4(address) if address.is_loopback() => None,
        IpAddr::V4(address) => Some(u128::from(u32::from(address) >> 8)),
        IpAddr::V6(address) => Some(u128::from(address) >> 64 | 1 << 64),
    }
}
