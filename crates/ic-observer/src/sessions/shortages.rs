//! Groups of zones that have too few sessions, when it is not known which of them lack one.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use ic_view::view::{Timestamp, Zone};

use super::counting::{Census, KnownZone, Location};
use super::northbound::Unreached;
use crate::reports::clients::Side;

/// Zones that have fewer sessions at a database than they need, while it is not known which of them lack one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shortage {
    pub side: Side,
    pub zones: Vec<String>,
    /// Number of zones that lack a session.
    pub missing: usize,
    /// The first hosts of the sessions that they have at the southbound database.
    pub hosts: Vec<String>,
    /// Whether there is exactly one such host, and all of the zones are known or were counted there.
    pub has_common_host: bool,
    pub since: Timestamp,
}

/// Returns the shortages in both databases. A shortage that shares a zone with an earlier one keeps its start time.
pub fn shortages(
    now: Timestamp,
    zones: &[KnownZone],
    census: &Census,
    unreached: &Unreached,
    former: &[Shortage],
) -> Vec<Shortage> {
    let starts = former.iter().flat_map(|shortage| {
        let zones = shortage.zones.iter();
        zones.map(|zone| ((shortage.side, zone.as_str()), shortage.since))
    });
    let starts: BTreeMap<_, _> = starts.collect();
    let shortage = |side, indexes: &BTreeSet<usize>, missing, hosts: &[&str]| {
        let names = indexes.iter().map(|&index| zones[index].rows.name.as_str());
        let is_at_host = |&index: &usize| {
            let zone = &zones[index];
            let own = zone.hosts.first().map(String::as_str);
            own == hosts.first().copied() || zone.counted_hosts == hosts
        };
        let known = names.clone().filter_map(|name| starts.get(&(side, name)));
        // If some of the zones that were gone are back, the others have been missing all along.
        let gone = indexes.iter().filter_map(|&index| zones[index].gone_since);
        let gone = gone.max().filter(|_| side == Side::Southbound);
        Shortage {
            side,
            since: known.copied().chain(gone).min().unwrap_or(now),
            zones: names.map(str::to_owned).collect(),
            missing,
            has_common_host: hosts.len() == 1 && indexes.iter().all(is_at_host),
            hosts: hosts.iter().map(|&host| host.to_owned()).collect(),
        }
    };
    let groups = census.shortages.iter();
    let mut shortages: Vec<Shortage> = groups
        .map(|it| shortage(Side::Southbound, &it.zones, it.missing(), &it.hosts()))
        .collect();
    if unreached.missing > 0 {
        let (candidates, missing) = (&unreached.candidates, unreached.missing);
        let hosts = &unreached.hosts;
        shortages.push(shortage(Side::Northbound, candidates, missing, hosts));
    }
    shortages
}

/// Returns the earlier shortages in which more zones now lack a session. Each is kept until those zones are reported
/// individually.
pub fn worsened(
    zones: &[KnownZone],
    census: &Census,
    former: &[Shortage],
    present: &[Shortage],
) -> Vec<Shortage> {
    let at_southbound = |it: &&Shortage| it.side == Side::Southbound;
    let located = zones.iter().zip(&census.locations);
    let ended =
        located.filter(|(zone, it)| !zone.is_reported && matches!(it, Location::Ended { .. }));
    let ended: BTreeSet<&String> = ended.map(|(zone, _)| &zone.rows.name).collect();
    let continued: BTreeSet<&String> = present
        .iter()
        .filter(at_southbound)
        .flat_map(|it| &it.zones)
        .collect();
    let worsened = former.iter().filter(at_southbound).filter(|shortage| {
        let names = shortage.zones.iter();
        names.clone().filter(|it| ended.contains(it)).count() > shortage.missing
            && !names.clone().any(|it| continued.contains(it))
    });
    worsened.cloned().collect()
}

/// Returns the zones that have been identified as the missing ones in a shortage, each with the shortage's start. If
/// more zones lack a session now than before, it is still unknown which of them have lacked it for that long.
pub fn identified_as_missing<'a>(
    zones: &[Arc<Zone>],
    census: &Census,
    former: &'a [Shortage],
) -> HashMap<&'a str, Timestamp> {
    let located = zones.iter().zip(&census.locations);
    let ended = located.filter(|(_, location)| matches!(location, Location::Ended { .. }));
    let ended: BTreeSet<&str> = ended.map(|(zone, _)| zone.name.as_str()).collect();
    let mut missed = HashMap::new();
    for shortage in former.iter().filter(|it| it.side == Side::Southbound) {
        let names = shortage.zones.iter().map(String::as_str);
        let names: Vec<&str> = names.filter(|name| ended.contains(name)).collect();
        if names.len() <= shortage.missing {
            missed.extend(names.into_iter().map(|name| (name, shortage.since)));
        }
    }
    missed
}
