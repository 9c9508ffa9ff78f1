//! Compares the number of unidentified sessions with the number of zones that have no known session.
//!
//! If there are enough such sessions, the zones are connected "by count". The sessions do not bring back a zone that
//! has been reported as disconnected, because any of them may be another zone's standby. `waiting` and `returned`
//! implement the two exceptions.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use ic_view::view::{Evidence, Timestamp, Zone};

use crate::reports::member::Sighting;
use crate::time::Time;

/// What is known of a zone before its sessions are looked at.
#[derive(Debug)]
pub struct KnownZone<'a> {
    pub rows: &'a Zone,
    /// The hosts that its `ovn-ic` is known to have run on.
    pub hosts: &'a [String],
    /// The hosts of the sessions that it was last counted with.
    pub counted_hosts: &'a [String],
    /// When a session was last identified as this zone's. 0 if none has been since startup.
    pub identified: Timestamp,
    /// Whether it has been reported as not connected.
    pub is_reported: bool,
    /// Since when it has been disconnected, if it has been reported.
    pub gone_since: Option<Timestamp>,
}

/// Where a zone's `ovn-ic` is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location<'a> {
    /// A session is known to belong to the zone.
    Open {
        host: &'a str,
        /// See [`Sighting::via`].
        via: Option<&'a str>,
        since: Timestamp,
        evidence: Evidence,
    },
    /// It is among [`Census::counted`] at this index.
    Counted(usize),
    /// It is among [`Census::shortages`].
    Ambiguous,
    /// It has no known session. Unidentified sessions from these hosts may belong to it.
    Ended { possible_hosts: Vec<&'a str> },
}

/// A snapshot of the zones and their sessions. Zones are indexes into the list that it was built from.
#[derive(Debug, Default)]
pub struct Census<'a> {
    pub locations: Vec<Location<'a>>,
    /// Zones that have enough sessions together.
    pub counted: Vec<Group<'a>>,
    /// Zones that have sessions together, but too few.
    pub shortages: Vec<Group<'a>>,
}

/// A session that has begun this long before another one was seen to end can still have replaced it:
/// ends are noticed late, and clocks differ.
const END_TOLERANCE: Duration = Duration::from_secs(5);

/// Maximum number of hosts that are named for a zone or a group.
const MAX_HOSTS: usize = 4;

/// A set of zones, by index, and sessions that may each belong to any of them.
#[derive(Debug, Clone, Default)]
pub struct Group<'a> {
    pub zones: BTreeSet<usize>,
    pub sessions: Vec<&'a Sighting>,
}

/// The sessions that cannot be attributed to a single zone.
#[derive(Debug, Default)]
pub struct Unnamed<'a> {
    /// Sessions from hosts that several zones use.
    pub shared: Vec<Group<'a>>,
    /// Sessions from hosts that are not associated with any zone.
    pub strangers: Vec<&'a Sighting>,
    /// Sessions beyond those that the zones of their hosts need.
    pub extras: Vec<&'a Sighting>,
}

impl<'a> Group<'a> {
    /// Returns the number of zones that lack a session.
    pub fn missing(&self) -> usize {
        self.zones.len().saturating_sub(self.sessions.len())
    }

    /// Returns the hosts of the sessions in order, at most `MAX_HOSTS`.
    pub fn hosts(&self) -> Vec<&'a str> {
        first_hosts(self.sessions.iter().map(|session| session.host.as_str()))
    }

    /// Returns when the last of the sessions began.
    pub fn since(&self) -> Timestamp {
        let starts = self.sessions.iter().map(|session| start(session));
        starts.max().unwrap_or_default()
    }

    fn absorb(&mut self, other: Group<'a>) {
        self.zones.extend(other.zones);
        self.sessions.extend(other.sessions);
    }

    /// Removes and returns the zones whose own session ended when all of the group's sessions were already open and
    /// needed for other zones.
    fn take_ended(&mut self, zones: &[KnownZone]) -> Vec<usize> {
        let mut by_end: Vec<usize> = self.zones.iter().copied().collect();
        by_end.sort_by_key(|&zone| zones[zone].identified);
        let Some(last_needed) = self.sessions.len().checked_sub(1) else {
            self.zones.clear();
            return by_end;
        };
        let Some(&last_needed) = by_end.get(last_needed) else {
            return Vec::new();
        };
        let settled = zones[last_needed].identified.max(self.since());
        by_end.retain(|&zone| zones[zone].identified > settled.plus(END_TOLERANCE));
        for zone in &by_end {
            self.zones.remove(zone);
        }
        by_end
    }
}

fn start(session: &Sighting) -> Timestamp {
    session.connected_since.unwrap_or_default()
}

fn first_hosts<'a>(hosts: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let hosts: BTreeSet<&str> = hosts.into_iter().collect();
    hosts.into_iter().take(MAX_HOSTS).collect()
}

/// Completes the locations of the zones for which no session is known.
pub fn count<'a>(
    zones: &[KnownZone],
    mut located: Vec<Option<Location<'a>>>,
    unnamed: Unnamed<'a>,
) -> Census<'a> {
    let mut census = Census::default();
    let (strangers, mut extras) = (unnamed.strangers, unnamed.extras);
    let returned = returned(zones, &located, &strangers);
    let mut nearby: HashMap<usize, Vec<&str>> = HashMap::new();
    // The zones that are left for sessions from other hosts, and the groups that are short of sessions.
    let mut rest = Group {
        zones: waiting(zones, &located, 0..zones.len()),
        sessions: strangers,
    };
    rest.zones.extend(returned);
    let mut short = Vec::new();
    for mut group in merge(unnamed.shared) {
        let hosts = group.hosts();
        nearby.extend(group.zones.iter().map(|&zone| (zone, hosts.clone())));
        group.zones = waiting(zones, &located, group.zones.iter().copied());
        group.take_ended(zones);
        rest.zones.retain(|zone| !group.zones.contains(zone));
        if group.missing() > 0 {
            short.push(group);
            continue;
        }
        group.sessions.sort_by_key(|session| start(session));
        extras.extend(group.sessions.split_off(group.zones.len()));
        census.settle(group, &mut located);
    }

    // A second session from a zone's host is its standby, unless it appeared after another zone's session ended.
    let needy = short.iter().flat_map(|it| &it.zones).chain(&rest.zones);
    let first_end = needy.map(|&zone| zones[zone].identified).min();
    let is_new = |it: &&Sighting| Some(start(it).plus(END_TOLERANCE)) >= first_end;
    rest.sessions.extend(extras.into_iter().filter(is_new));
    let elsewhere = rest.hosts();
    if rest.sessions.is_empty() {
        for group in short {
            census.settle(group, &mut located);
        }
    } else {
        short.into_iter().for_each(|group| rest.absorb(group));
        rest.take_ended(zones);
        census.settle(rest, &mut located);
    }

    let locations = located.into_iter().enumerate().map(|(zone, location)| {
        location.unwrap_or_else(|| {
            let mut possible_hosts = nearby.remove(&zone).unwrap_or_default();
            possible_hosts.extend(&elsewhere);
            Location::Ended {
                possible_hosts: first_hosts(possible_hosts),
            }
        })
    });
    census.locations = locations.collect();
    census
}

impl<'a> Census<'a> {
    /// Records that the zones of a group are connected by count, or that it is not known which of them are.
    fn settle(&mut self, group: Group<'a>, located: &mut [Option<Location<'a>>]) {
        if group.zones.is_empty() {
            return;
        }
        debug_assert!(!group.sessions.is_empty(), "zones without sessions end");
        let (location, list) = match group.missing() {
            0 => (Location::Counted(self.counted.len()), &mut self.counted),
            _ => (Location::Ambiguous, &mut self.shortages),
        };
        for &zone in &group.zones {
            located[zone] = Some(location.clone());
        }
        list.push(group);
    }
}

/// Returns the candidates to which unidentified sessions may be attributed.
fn waiting(
    zones: &[KnownZone],
    located: &[Option<Location>],
    candidates: impl Iterator<Item = usize> + Clone,
) -> BTreeSet<usize> {
    // A standby needs an active `ovn-ic`. So if all candidates are reported as disconnected, a session shows that one
    // of them is back.
    let mut all = candidates.clone();
    let are_all_reported = all.all(|zone| zones[zone].is_reported && located[zone].is_none());
    let candidates = candidates.filter(|&zone| located[zone].is_none());
    let waiting = candidates.filter(|&zone| are_all_reported || !zones[zone].is_reported);
    waiting.collect()
}

/// Returns the zones reported as disconnected that have enough new sessions from the hosts at which they were last
/// counted.
fn returned(
    zones: &[KnownZone],
    located: &[Option<Location>],
    strangers: &[&Sighting],
) -> Vec<usize> {
    let mut groups: HashMap<&[String], Vec<usize>> = HashMap::new();
    for zone in (0..zones.len()).filter(|&zone| located[zone].is_none()) {
        groups
            .entry(zones[zone].counted_hosts)
            .or_default()
            .push(zone);
    }
    groups.retain(|hosts, group| {
        let last_end = group
            .iter()
            .filter_map(|&zone| zones[zone].gone_since)
            .max();
        last_end.is_some_and(|end| {
            let new = strangers
                .iter()
                .filter(|it| hosts.contains(&it.host) && start(it) >= end);
            // Require at least one new session per host, because one of the hosts may run a standby.
            new.count() >= group.len().max(hosts.len())
        })
    });
    groups.into_values().flatten().collect()
}

/// Joins the groups that have zones in common, as behind a load balancer with several addresses.
fn merge(groups: Vec<Group>) -> Vec<Group> {
    let mut merged: Vec<Group> = Vec::new();
    let mut places: HashMap<usize, usize> = HashMap::new();
    for mut group in groups {
        let earlier = group.zones.iter().filter_map(|zone| places.get(zone));
        let mut earlier: BTreeSet<usize> = earlier.copied().collect();
        let place = earlier.pop_first().unwrap_or_else(|| {
            merged.push(Group::default());
            merged.len() - 1
        });
        for other in earlier {
            group.absorb(std::mem::take(&mut merged[other]));
        }
        places.extend(group.zones.iter().map(|&zone| (zone, place)));
        merged[place].absorb(group);
    }
    merged.retain(|group| !group.zones.is_empty());
    merged
}
