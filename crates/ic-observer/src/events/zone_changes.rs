//! Events for changes to the zones' rows. Changes that occur close together are combined, not reported row by row.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use ic_rows::contents::Contents;
use ic_rows::row::RowId;
use ic_view::text::{Text, text};
use ic_view::view::{Subnet, Timestamp, Zone};

use super::gateway_changes::gateway_events;
use crate::guard::GuardObserver;
use crate::time::Time;

/// A zone's batch of changes counts as complete after this time without a change.
const QUIET_TIME: Duration = Duration::from_secs(2);

/// Longest delay of an event while a zone keeps changing.
const MAX_DELAY: Duration = Duration::from_secs(15);

/// Maximum number of subnets that an event names.
const MAX_NAMED: usize = 3;

/// The event text for a new zone.
const REGISTERED: &str = "registered";

/// The previous state of each zone whose rows have changed.
#[derive(Debug, Default)]
pub struct ZoneChanges {
    zones: BTreeMap<RowId, ChangedZone>,
}

#[derive(Debug)]
struct ChangedZone {
    /// `None` if it was not registered.
    before: Option<Zone>,
    began: Timestamp,
    last: Timestamp,
}

/// What has happened to a zone.
#[derive(Debug)]
pub struct ZoneEvent {
    pub zone: String,
    pub time: Timestamp,
    pub what: Text,
    /// Whether the event only reports the zone's registration.
    pub is_registration: bool,
}

impl ZoneChanges {
    /// Saves a zone's state before its rows change.
    pub fn begin(&mut self, contents: &Contents, time: Timestamp, zone: RowId) {
        let changed = self.zones.entry(zone).or_insert_with(|| ChangedZone {
            before: find(contents, zone),
            began: time,
            last: time,
        });
        changed.last = time;
    }

    /// Returns the events for zones that have stopped changing. Defers zones for which `is_contested` is true, which
    /// means that several clusters write them.
    pub fn finish(
        &mut self,
        now: Timestamp,
        contents: &Contents,
        guard: &GuardObserver,
        is_contested: impl Fn(&str) -> bool,
    ) -> Vec<ZoneEvent> {
        let mut events = Vec::new();
        let former: BTreeSet<String> = self
            .zones
            .values()
            .filter_map(|changed| Some(changed.before.as_ref()?.name.clone()))
            .collect();
        self.zones.retain(|&id, changed| {
            let is_over =
                now.since(changed.last) >= QUIET_TIME || now.since(changed.began) >= MAX_DELAY;
            let name = contents.zone_of(id).map(|(_, name)| name);
            let before = changed.before.as_ref().map(|zone| zone.name.as_str());
            if !is_over || name.or(before).is_some_and(&is_contested) {
                return true;
            }
            // The rows of a restored database can have different UUIDs, so match such a zone by name.
            let after = match (&changed.before, name) {
                (None, Some(name)) if former.contains(name) => return false,
                (Some(before), None) => contents.zone(&before.name),
                _ => find(contents, id),
            };
            let present = after.as_ref().and_then(|zone| contents.zone_id(&zone.name));
            let withheld = || {
                present
                    .map(|id| guard.withheld_routes(id))
                    .unwrap_or_default()
            };
            for (zone, what) in compare(changed.before.as_ref(), after.as_ref(), withheld) {
                let time = changed.last;
                events.push(ZoneEvent {
                    zone,
                    time,
                    is_registration: what.to_string() == REGISTERED,
                    what,
                });
            }
            false
        });
        events
    }
}

fn find(contents: &Contents, id: RowId) -> Option<Zone> {
    contents.zone(contents.zone_of(id)?.1)
}

/// Returns the differences between two states of a zone, each with the zone's name. `withheld` returns the network
/// and the switch of each route that the guard hides.
fn compare(
    before: Option<&Zone>,
    after: Option<&Zone>,
    withheld: impl FnOnce() -> BTreeSet<(String, String)>,
) -> Vec<(String, Text)> {
    let Some(zone) = after else {
        let removed = before.map(|zone| (zone.name.clone(), Text::from("removed")));
        return removed.into_iter().collect();
    };
    let mut events = Vec::new();
    match before {
        None => events.push(Text::from(REGISTERED)),
        Some(before) if before.name != zone.name => {
            events.push(text!("renamed from {:name}", before.name));
        }
        Some(_) => {}
    }
    let nothing = Zone::default();
    let before = before.unwrap_or(&nothing);
    events.extend(gateway_events(before, zone));
    events.extend(advertised(&before.subnets, &zone.subnets));
    if !added(&zone.subnets, &before.subnets).is_empty() {
        let withheld = withheld();
        for (verb, is_withheld) in [("withdraws ", false), ("the guard withholds ", true)] {
            let mut subnets = before.subnets.clone();
            for Subnet { network, switches } in &mut subnets {
                switches
                    .retain(|it| withheld.contains(&(network.clone(), it.clone())) == is_withheld);
            }
            events.extend(lost(verb, &subnets, &zone.subnets));
        }
    }
    let events = events.into_iter();
    events.map(|what| (zone.name.clone(), what)).collect()
}

/// Describes the subnets that are advertised over more switches than before, grouped by those switches.
fn advertised(before: &[Subnet], after: &[Subnet]) -> Vec<Text> {
    let new = added(before, after);
    let texts = new.into_iter().map(|(switches, subnets)| {
        let text = text!("{} over ", networks(Text::from("advertises "), &subnets));
        names(text, &switches)
    });
    texts.collect()
}

/// Describes the subnets that are advertised over fewer switches than before. Each text starts with `verb`.
fn lost(verb: &str, before: &[Subnet], after: &[Subnet]) -> Vec<Text> {
    let left: BTreeSet<&str> = after.iter().map(|subnet| &*subnet.network).collect();
    let mut whole = Vec::new();
    let mut texts = Vec::new();
    for (switches, subnets) in added(after, before) {
        let (partly, wholly): (Vec<&str>, Vec<&str>) =
            subnets.iter().partition(|subnet| left.contains(*subnet));
        whole.extend(wholly);
        if !partly.is_empty() {
            let text = text!("{} from ", networks(Text::from(verb), &partly));
            texts.push(names(text, &switches));
        }
    }
    if !whole.is_empty() {
        texts.insert(0, networks(Text::from(verb), &whole));
    }
    texts
}

/// Returns the subnets that gained switches between `before` and `after`, grouped by the added switches.
fn added<'a>(before: &'a [Subnet], after: &'a [Subnet]) -> BTreeMap<Vec<&'a str>, Vec<&'a str>> {
    let before: HashMap<&str, &Vec<String>> = before
        .iter()
        .map(|subnet| (&*subnet.network, &subnet.switches))
        .collect();
    let mut added: BTreeMap<Vec<&str>, Vec<&str>> = BTreeMap::new();
    for subnet in after {
        let former = before.get(&*subnet.network);
        let switches = subnet.switches.iter();
        let switches = switches.filter(|switch| !former.is_some_and(|f| f.contains(switch)));
        let switches: Vec<&str> = switches.map(String::as_str).collect();
        if !switches.is_empty() {
            added.entry(switches).or_default().push(&subnet.network);
        }
    }
    added
}

fn networks(text: Text, networks: &[&str]) -> Text {
    let shown = if networks.len() > MAX_NAMED + 1 {
        MAX_NAMED
    } else {
        networks.len()
    };
    let mut items: Vec<Text> = networks
        .iter()
        .take(shown)
        .map(|network| text!("{:address}", network))
        .collect();
    if networks.len() > shown {
        let more = networks.len() - shown;
        items.push(text!("{} more subnets", more));
    }
    text.with_list(items, "and")
}

fn names(text: Text, names: &[&str]) -> Text {
    let names = names.iter().map(|name| text!("{:name}", name));
    text.with_list(names, "and")
}
