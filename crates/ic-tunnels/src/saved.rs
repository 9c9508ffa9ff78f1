//! What a server keeps of the tunnels across a restart, and what it tells a member that has been away: the gateways that
//! have published, and their lasting faults.
//!
//! This is a persistent format, as a part of `ovn_ic_zones.json`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ic_view::view::{PathState, Timestamp};
use serde::{Deserialize, Serialize};

use crate::cut_offs::SavedCut;
use crate::entry::{Entry, KeptFault, LIFETIME, PathRecord};
use crate::findings::Fault;
use crate::layout::{Layout, PathKey};
use crate::memory::{WayBack, Witness};
use crate::publication::{MAX_LISTED, PathResult, Publication};
use crate::store::{PATH_LENGTH, Store, json_length, record};

/// Maximum number of gateways. Further ones are forgotten.
const MAX_GATEWAYS: usize = 10_000;
/// Maximum number of faults, unless more gateways have one. Each gateway gets the same share.
const MAX_FAULTS: usize = 4_000;
/// Maximum length of the names of a gateway or of a fault together, in bytes. One with longer names is forgotten.
const MAX_NAMES: usize = 1_000;

/// The saved part of a [`Store`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SavedTunnels {
    /// Until when the server has watched. It stands for all times that would change with each publication.
    pub time: Timestamp,
    gateways: Vec<SavedGateway>,
    /// The fault and the chassis name of each blamed gateway.
    blamed: BTreeSet<(String, String)>,
    /// The silent hosts that are known to be up, each with the gateway that has shown it.
    witnesses: BTreeMap<String, String>,
    /// The directions between gateways in which no marked packet passes.
    cuts: Vec<SavedCut>,
}

// A saved fault has no round trip, which is its only floating-point number.
impl Eq for SavedTunnels {}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct SavedGateway {
    zone: String,
    chassis: String,
    /// When it last published. `None` if it still did.
    heard: Option<Timestamp>,
    is_overdue: bool,
    unlisted_doubts: usize,
    port_mtu: Option<u16>,
    faults: Vec<SavedFault>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct SavedFault {
    path: PathResult,
    since: Timestamp,
    /// When it was last measured. `None` if it still was.
    measured: Option<Timestamp>,
    is_critical: bool,
    /// Whether the way back has answered meanwhile, so that its answers do not end the fault.
    is_one_way: bool,
}

impl SavedTunnels {
    /// Calls a function for each time, so that it can be converted to another clock.
    pub fn for_each_time(&mut self, change: &mut impl FnMut(&mut Timestamp)) {
        change(&mut self.time);
        for cut in &mut self.cuts {
            cut.for_each_time(change);
        }
        for gateway in &mut self.gateways {
            gateway.heard.iter_mut().for_each(&mut *change);
            for fault in &mut gateway.faults {
                change(&mut fault.since);
                fault.measured.iter_mut().for_each(&mut *change);
            }
        }
    }

    /// Returns whether nothing but [`SavedTunnels::time`] differs.
    pub fn is_like(&self, other: &SavedTunnels) -> bool {
        self.gateways == other.gateways
            && self.blamed == other.blamed
            && self.witnesses == other.witnesses
            && self.cuts == other.cuts
    }
}

impl Store {
    /// Returns what must outlast a restart.
    pub fn saved(&self, now: Timestamp, layout: &Layout) -> SavedTunnels {
        let entries = self
            .entries
            .values()
            .filter(|it| it.publication.zone.len() + it.publication.gateway.len() <= MAX_NAMES);
        let entries: Vec<&Entry> = entries.take(MAX_GATEWAYS).collect();
        let numbers = Vec::from_iter(entries.iter().map(|it| lasting(now, it).count()));
        let fits =
            |share: &usize| numbers.iter().map(|it| it.min(share)).sum::<usize>() <= MAX_FAULTS;
        let share = (1..=MAX_LISTED).rev().find(fits).unwrap_or(1);
        let gateways = entries.iter().enumerate().map(|(place, entry)| {
            let mut faults: Vec<&PathRecord> = lasting(now, entry).collect();
            faults.sort_by_cached_key(|it| layout.ports_of(it.key));
            // Many gateways see the same dead ones. Each keeps other paths, so that every finding keeps some.
            if faults.len() > share {
                let start = place * share % faults.len();
                faults.rotate_left(start);
                faults.sort_by_key(|it| !it.result.has_answered);
                faults.truncate(share);
            }
            let faults = faults.into_iter();
            SavedGateway {
                zone: entry.publication.zone.clone(),
                chassis: entry.publication.gateway.clone(),
                heard: (!entry.is_publishing(now)).then_some(entry.heard),
                is_overdue: entry.is_overdue,
                unlisted_doubts: entry.unlisted_doubts,
                port_mtu: entry.publication.port_mtu,
                faults: faults
                    .filter_map(|it| self.saved_fault(now, layout, it))
                    .collect(),
            }
        });
        let blamed = self.memory.blamed.keys();
        let witnesses = self.memory.witnesses.iter();
        let witnesses = witnesses.filter(|(chassis, _)| layout.find_chassis(chassis).is_some());
        SavedTunnels {
            time: now,
            cuts: self.memory.cut_offs.saved(now),
            gateways: gateways.collect(),
            blamed: blamed
                .map(|(fault, chassis)| (fault.name().to_owned(), chassis.clone()))
                .collect(),
            witnesses: witnesses
                .map(|(chassis, witness)| (chassis.clone(), witness.chassis.clone()))
                .collect(),
        }
    }

    fn saved_fault(
        &self,
        now: Timestamp,
        layout: &Layout,
        record: &PathRecord,
    ) -> Option<SavedFault> {
        let (from, to) = layout.ports_of(record.key)?;
        let mut path = layout.named(record)?;
        if json_length(&path) > PATH_LENGTH + MAX_NAMES {
            return None;
        }
        path.figures.time_ms = None;
        let pair = layout.fault_key(Fault::Down, from, to);
        let is_measured = now.saturating_sub(record.measured) < LIFETIME;
        Some(SavedFault {
            is_critical: path.state == PathState::Down
                && (path.has_answered || self.memory.failing.contains_key(&pair)),
            path,
            since: record.since,
            measured: (!is_measured).then_some(record.measured),
            is_one_way: self.memory.is_one_way(record),
        })
    }

    /// Notes which of the saved faults have answered before. Unlike the rest, that holds whatever has happened since.
    pub fn restore_answers(&mut self, now: Timestamp, saved: &SavedTunnels) {
        let faults = saved.gateways.iter().flat_map(|it| &it.faults);
        for fault in faults.filter(|it| it.path.has_answered) {
            let key = PathKey::of(&fault.path.from, &fault.path.to);
            self.answered.insert(key, now);
        }
    }

    /// Takes what was saved, as far as the rows still have it. It replaces this store's older knowledge of the same
    /// gateways, and their fresh results are then applied to it.
    pub fn restore(&mut self, now: Timestamp, layout: &Layout, saved: SavedTunnels) {
        self.restore_answers(now, &saved);
        self.memory.cut_offs.restore(now, saved.time, saved.cuts);
        for gateway in saved.gateways.into_iter().take(MAX_GATEWAYS) {
            self.restore_gateway(now, layout, saved.time, gateway);
        }
        for (name, chassis) in saved.blamed {
            if let Some(fault) = Fault::ALL.into_iter().find(|it| it.name() == name) {
                self.memory.blamed.insert((fault, chassis), now);
            }
        }
        for (host, chassis) in saved.witnesses {
            let witness = Witness { chassis, since: 0 };
            self.memory.witnesses.entry(host).or_insert(witness);
        }
    }

    fn restore_gateway(
        &mut self,
        now: Timestamp,
        layout: &Layout,
        time: Timestamp,
        saved: SavedGateway,
    ) {
        let Some(gateway) = layout.find_gateway(&saved.zone, &saved.chassis) else {
            return;
        };
        let heard = saved.heard.unwrap_or(time);
        let entry = self.entries.entry(saved.chassis.clone()).or_default();
        let has_results = entry.received > 0 && entry.is_fresh(now);
        if !has_results && entry.received > heard.saturating_add(LIFETIME) {
            // This server has heard the gateway for longer, so it also knows its faults better.
            return;
        }
        let mut kept = Vec::new();
        for fault in saved.faults.into_iter().take(MAX_LISTED) {
            let measured = fault.measured.unwrap_or(time);
            let record = record(layout, gateway, fault.path, measured, None);
            let Some(mut record) = record.filter(|it| it.result.state.is_failing()) else {
                continue;
            };
            record.since = fault.since;
            let kind = match Fault::of(record.result.state) {
                Fault::Down if !fault.is_critical => Fault::Silent,
                kind => kind,
            };
            if let Some((from, to)) = layout.ports_of(record.key) {
                let pair = self.memory.failing.entry(layout.fault_key(kind, from, to));
                let since = pair.or_insert(fault.since);
                *since = fault.since.min(*since);
            }
            if fault.is_one_way {
                let back = WayBack {
                    since: now,
                    is_one_way: true,
                };
                self.memory.ways_back.insert(record.key, back);
            }
            kept.push(KeptFault::from(record));
        }
        let results = std::mem::take(&mut entry.results);
        entry.set_kept(kept);
        entry.unlisted_doubts = saved.unlisted_doubts;
        entry.heard = entry.heard.max(heard);
        if has_results {
            entry.take_results(now, results, entry.publication.unlisted);
        } else {
            entry.is_overdue = saved.is_overdue;
            entry.publication = Arc::new(Publication {
                zone: saved.zone,
                gateway: saved.chassis,
                port_mtu: saved.port_mtu,
                ..Publication::default()
            });
        }
    }
}

/// Returns the faults of a gateway that are findings, measured or not.
fn lasting(now: Timestamp, entry: &Entry) -> impl Iterator<Item = &PathRecord> {
    let results = entry.results.iter().filter(move |it| it.has_lasted(now));
    results.chain(entry.kept.iter().map(|it| &it.record))
}
