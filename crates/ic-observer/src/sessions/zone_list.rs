//! The zones as they are shown: their rows, with what is known of their `ovn-ic`.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use ic_rows::row::RowId;
use ic_view::view::{Evidence, Timestamp, Writer, Zone};

use super::contests::Contests;
use super::presence::{Presence, ZonePresence};

/// Maximum number of zones that show all the subnets in their summaries. Subnets make up most of a large view.
const MAX_FULL_ZONES: usize = 100;
/// Number of subnets shown per zone when there are more zones than that. A row of the status page shows as many.
const BRIEF_SUBNETS: usize = 4;

/// The zones by name. A zone that has not changed is not copied again.
#[derive(Debug, Default)]
pub struct ZoneList {
    zones: Vec<ShownZone>,
}

#[derive(Debug)]
struct ShownZone {
    /// The zone as derived from its rows alone.
    rows: Arc<Zone>,
    shown: Arc<Zone>,
}

impl ZoneList {
    /// Rebuilds the list from the zones' rows, in the given order.
    pub fn update(
        &mut self,
        zones: &[Arc<Zone>],
        presence: &Presence,
        contests: &Contests,
        last_changes: &HashMap<String, Timestamp>,
    ) {
        let former = std::mem::take(&mut self.zones);
        let mut former: HashMap<String, ShownZone> = former
            .into_iter()
            .map(|zone| (zone.rows.id.clone(), zone))
            .collect();
        for rows in zones {
            let subnets = if zones.len() <= MAX_FULL_ZONES {
                rows.subnets.len()
            } else {
                rows.subnets.len().min(BRIEF_SUBNETS)
            };
            let presence = presence.get(&rows.name);
            let connection = presence.map(ZonePresence::shown_connection);
            let connection = connection.unwrap_or_default();
            let evidence = presence.and_then(|presence| presence.evidence);
            let possible_hosts = presence.map_or(&[][..], |it| &it.possible_hosts);
            let writers = match contests.get(&rows.name) {
                Some(contest) => contest.writers(),
                None => presence.and_then(writer).into_iter().collect(),
            };
            let changed = last_changes.get(&rows.name).copied();
            let former = former.remove(&rows.id).filter(|former| {
                let shown = &former.shown;
                Arc::ptr_eq(&former.rows, rows)
                    && shown.connection == connection
                    && shown.evidence == evidence
                    && shown.possible_hosts == possible_hosts
                    && shown.writers == writers
                    && shown.changed == changed
                    && shown.subnets.len() == subnets
            });
            self.zones.push(former.unwrap_or_else(|| {
                let mut shown = Zone::clone(rows);
                shown.connection = connection;
                shown.evidence = evidence;
                shown.possible_hosts = possible_hosts.to_vec();
                shown.writers = writers;
                shown.changed = changed;
                shown.subnets.truncate(subnets);
                let (rows, shown) = (Arc::clone(rows), Arc::new(shown));
                ShownZone { rows, shown }
            }));
        }
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Zone> {
        self.zones.iter().map(|zone| &*zone.shown)
    }

    /// Returns the zones with these names, in order.
    pub fn named<'a>(&'a self, names: &'a [String]) -> impl Iterator<Item = &'a Zone> {
        let names: HashSet<&String> = names.iter().collect();
        self.iter().filter(move |zone| names.contains(&zone.name))
    }

    /// Returns the zones whose `ovn-ic` is known to run on a host.
    pub fn at(&self, host: &str) -> impl Iterator<Item = &Zone> {
        self.iter()
            .filter(move |zone| zone.writers.iter().any(|it| it.host == host))
    }

    /// Returns the zone whose `ovn-ic` runs on a host, or `None` unless there is exactly one.
    pub fn only_one_at(&self, host: &str) -> Option<&Zone> {
        let mut zones = self.at(host);
        zones.next().filter(|_| zones.next().is_none())
    }

    /// Returns shared handles to the zones, in order.
    pub fn to_vec(&self) -> Vec<Arc<Zone>> {
        self.zones
            .iter()
            .map(|zone| Arc::clone(&zone.shown))
            .collect()
    }
}

/// Returns the host of a zone's `ovn-ic`, or `None` if none is known.
fn writer(presence: &ZonePresence) -> Option<Writer> {
    Some(Writer {
        host: presence.host()?.to_owned(),
        via: presence.via.clone(),
        members: presence.members.clone(),
        since: presence.since,
        connected: presence.evidence.is_some_and(|it| it != Evidence::Count),
        ..Writer::default()
    })
}

/// Returns the UUID of a zone's row.
pub fn row_id(zone: &Zone) -> Option<RowId> {
    Some(uuid::Uuid::parse_str(&zone.id).ok()?.as_u128())
}

/// Returns a shown zone with the subnets of `whole`.
pub fn with_subnets(shown: &Zone, whole: Zone) -> Zone {
    Zone {
        connection: shown.connection,
        evidence: shown.evidence,
        possible_hosts: shown.possible_hosts.clone(),
        writers: shown.writers.clone(),
        changed: shown.changed,
        ..whole
    }
}

#[cfg(test)]
mod tests {
    use ic_view::view::Subnet;

    use super::*;

    #[test]
    fn many_zones_show_fewer_subnets() {
        let zone = |number: usize| Zone {
            id: number.to_string(),
            subnets: vec![Subnet::default(); 20],
            ..Zone::default()
        };
        let zones: Vec<_> = (0..101).map(zone).map(Arc::new).collect();
        let (presence, contests, changes) = Default::default();
        let mut list = ZoneList::default();
        for (count, subnets) in [(100, 20), (101, 4), (100, 20)] {
            list.update(&zones[..count], &presence, &contests, &changes);
            let shown: Vec<_> = list.iter().map(|zone| zone.subnets.len()).collect();
            assert_eq!(shown, vec![subnets; count]);
        }
    }
}
