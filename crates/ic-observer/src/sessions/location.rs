//! Determines from all members' sightings which zones have an `ovn-ic` session.
//!
//! A session belongs to a zone if a guard rule or its writes say so, or if it comes from a host that only that zone
//! uses. All other sessions are only counted: see [`super::counting`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use ic_view::view::{Evidence, Timestamp};

use super::counting::{self, Census, Group, KnownZone, Location, Unnamed};
use crate::reports::member::Sighting;
use crate::time::Time;

/// A session without a write counts after this time. A shorter one may be a command such as `ovn-ic-sbctl show`.
pub const MIN_QUIET_SESSION: Duration = Duration::from_secs(2);

/// Writes that are at most this far apart count as simultaneous.
const SAME_TIME: Duration = Duration::from_secs(10);

/// Returns where the `ovn-ic` of each zone is.
pub fn locate<'a>(now: Timestamp, zones: &[KnownZone], sightings: &'a [Sighting]) -> Census<'a> {
    let names = zones.iter().map(|zone| zone.rows.name.as_str());
    let indexes: HashMap<&str, usize> = names.zip(0..).collect();
    let mut located = writers(zones.len(), &indexes, sightings);
    let quiet = sightings.iter().filter(|sighting| {
        let age = sighting.connected_since.map(|it| now.since(it));
        sighting.zone.is_empty() && age >= Some(MIN_QUIET_SESSION)
    });
    let mut by_origin: BTreeMap<(&str, &[String]), Vec<&Sighting>> = BTreeMap::new();
    for session in quiet {
        let origin = (session.host.as_str(), session.rule_zones.as_slice());
        by_origin.entry(origin).or_default().push(session);
    }
    let owners = if by_origin.is_empty() {
        HashMap::new()
    } else {
        owners(zones, &indexes, sightings)
    };

    let mut unnamed = Unnamed::default();
    for ((host, rule), mut sessions) in by_origin {
        sessions.sort_by_key(|session| session.connected_since);
        let of_host = owners.get(host).cloned().unwrap_or_default();
        let of_rule = rule.iter().filter_map(|name| indexes.get(name.as_str()));
        let of_rule: BTreeSet<usize> = of_rule.copied().collect();
        let (candidates, evidence) = match rule.len() {
            0 => (of_host, Evidence::Host),
            1 => (of_rule, Evidence::Rule),
            _ if of_host.len() == 1 && of_host.is_subset(&of_rule) => (of_host, Evidence::Host),
            _ => (of_rule, Evidence::Host),
        };
        match candidates.first() {
            None if rule.is_empty() => unnamed.strangers.extend(sessions),
            // The rule is for a zone that is not registered.
            None => {}
            Some(&zone) if candidates.len() == 1 => {
                let is_writing_here = is_at(&located[zone], host);
                let mut sessions = sessions.into_iter();
                if !is_writing_here && let Some(session) = sessions.next() {
                    // If the zone is located already, this is its standby.
                    located[zone].get_or_insert_with(|| open(session, evidence));
                }
                if evidence != Evidence::Rule {
                    unnamed.extras.extend(sessions);
                }
            }
            Some(_) => unnamed.shared.push(Group {
                zones: candidates,
                sessions,
            }),
        }
    }
    counting::count(zones, located, unnamed)
}

fn open(session: &Sighting, evidence: Evidence) -> Location<'_> {
    Location::Open {
        host: &session.host,
        via: session.via.as_deref(),
        since: session.connected_since.unwrap_or_default(),
        evidence,
    }
}

fn is_at(location: &Option<Location>, other: &str) -> bool {
    matches!(location, Some(Location::Open { host, .. }) if *host == other)
}

/// Returns, for each zone, the open session that wrote its rows last. Among simultaneous writers, picks the one that
/// has been connected longest.
fn writers<'a>(
    count: usize,
    indexes: &HashMap<&str, usize>,
    sightings: &'a [Sighting],
) -> Vec<Option<Location<'a>>> {
    let mut sessions: Vec<Vec<&Sighting>> = vec![Vec::new(); count];
    for sighting in sightings {
        if sighting.connected_since.is_some()
            && !sighting.zone.is_empty()
            && let Some(&zone) = indexes.get(sighting.zone.as_str())
        {
            sessions[zone].push(sighting);
        }
    }
    let writer = |sessions: Vec<&'a Sighting>| {
        let last = sessions.iter().map(|it| it.last_write).max()?;
        let recent = sessions.into_iter();
        let recent = recent.filter(|it| it.last_write.plus(SAME_TIME) >= last);
        let writer = recent.min_by_key(|it| (it.connected_since, Reverse(it.last_write)))?;
        Some(open(writer, Evidence::Write))
    };
    sessions.into_iter().map(writer).collect()
}

/// Returns the zones associated with each host: those that have written from it or have a gateway there.
fn owners<'a>(
    zones: &'a [KnownZone],
    indexes: &HashMap<&str, usize>,
    sightings: &'a [Sighting],
) -> HashMap<&'a str, BTreeSet<usize>> {
    let mut owners: HashMap<&str, BTreeSet<usize>> = HashMap::new();
    for sighting in sightings.iter().filter(|it| !it.zone.is_empty()) {
        if let Some(&zone) = indexes.get(sighting.zone.as_str()) {
            owners.entry(&sighting.host).or_default().insert(zone);
        }
    }
    for (index, zone) in zones.iter().enumerate() {
        let tunnels = zone.rows.gateways.iter().flat_map(|it| &it.addresses);
        for host in zone.hosts.iter().chain(tunnels) {
            owners.entry(host).or_default().insert(index);
        }
    }
    // Being counted at a host does not make the host the zone's own. But it shows that the host may be shared, as
    // behind NAT when only one of the zones has written so far.
    for (index, zone) in zones.iter().enumerate() {
        for host in zone.counted_hosts {
            if let Some(owners) = owners.get_mut(host.as_str()) {
                owners.insert(index);
            }
        }
    }
    owners
}
