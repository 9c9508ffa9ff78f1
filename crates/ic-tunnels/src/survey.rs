//! Compares the publications with the present rows.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

use ic_view::text::Text;
use ic_view::view::{Figures, PathCounts, PathState, Timestamp};
use rustc_hash::FxHashMap;

use crate::causes::Cause;
use crate::continuity::ONSET;
use crate::cut_offs::{CutOffs, Reports};
use crate::entry::{Entry, PathRecord};
use crate::findings::Fault;
use crate::layout::{Layout, PathKey};
use crate::memory::{Memory, WayBack, Witness};
use crate::publication::PathResult;
use crate::store::Store;

/// Time for which a witness must go on publishing after a host has fallen silent, in milliseconds. The last results of
/// a gateway that has died still say that all is well.
const TESTIMONY: u64 = 5_000;

/// A listed path.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Listed<'a> {
    /// The ports.
    pub from: usize,
    pub to: usize,
    pub result: &'a PathResult,
    /// When a fault that is no longer measured was last seen. `None` for a fresh result.
    pub stale_since: Option<Timestamp>,
}

/// A gateway that publishes.
#[derive(Debug)]
pub(crate) struct Publisher {
    pub received: Timestamp,
    /// Its paths that are listed or counted.
    pub counts: PathCounts,
    pub figures: Figures,
    /// Whether it has paths that it has not listed, and all of them are up.
    are_others_up: bool,
}

/// What is known of the paths at one time.
#[derive(Debug)]
pub struct Survey<'a> {
    pub(crate) layout: &'a Layout,
    store: &'a Store,
    pub(crate) now: Timestamp,
    /// The paths of each gateway are together, and sorted by their ports.
    pub(crate) listed: Vec<Listed<'a>>,
    /// The places of each gateway's paths in `listed`.
    places: Vec<Range<usize>>,
    /// The lasting faults that are no longer measured, and that no answer has ended.
    pub(crate) stale: Vec<Listed<'a>>,
    /// See [`Memory::ended`].
    pub(crate) ended: FxHashMap<PathKey, Timestamp>,
    pub(crate) publishers: BTreeMap<usize, Publisher>,
    /// The gateways that have stopped publishing, each with the time of its last publication.
    pub(crate) silent: BTreeMap<usize, Timestamp>,
    /// Those of them that have been silent for long enough for a finding.
    pub(crate) overdue: Vec<usize>,
    /// The silent hosts that are known to be up.
    pub(crate) witnesses: HashMap<String, Witness>,
    pub(crate) former: &'a Memory,
    /// What the gateways have heard of their peers, and what follows from that.
    pub(crate) reports: Reports<'a>,
    pub(crate) cut_offs: CutOffs,
}

impl Store {
    /// Returns what is known now.
    pub fn survey<'a>(&'a self, now: Timestamp, layout: &'a Layout) -> Survey<'a> {
        let mut survey = Survey {
            layout,
            store: self,
            now,
            listed: Vec::with_capacity(self.entries.values().map(|it| it.results.len()).sum()),
            places: vec![0..0; layout.of_gateway.len()],
            stale: Vec::new(),
            ended: FxHashMap::default(),
            publishers: BTreeMap::new(),
            silent: BTreeMap::new(),
            overdue: Vec::new(),
            witnesses: HashMap::new(),
            former: &self.memory,
            reports: Reports::new(now, self, layout),
            cut_offs: CutOffs::default(),
        };
        let entries = self.entries.iter().filter_map(|(chassis, entry)| {
            Some((
                layout.find_gateway(&entry.publication.zone, chassis)?,
                entry,
            ))
        });
        let entries = Vec::from_iter(entries);
        for &(gateway, entry) in &entries {
            if entry.is_fresh(now) {
                survey.add_results(gateway, entry);
            } else if self.is_silent(now, entry) {
                survey.silent.insert(gateway, entry.heard);
                survey.overdue.extend(entry.is_overdue.then_some(gateway));
            } else if entry.is_publishing(now) {
                // Its results are on their way from another member.
                let publisher = Publisher {
                    received: entry.heard,
                    counts: PathCounts::default(),
                    figures: Figures::default(),
                    are_others_up: false,
                };
                survey.publishers.insert(gateway, publisher);
            }
        }
        for (gateway, entry) in entries {
            for record in entry.stale_faults(now) {
                survey.add_stale(gateway, record);
            }
        }
        survey.stale.sort_unstable_by_key(|it| (it.from, it.to));
        survey.witnesses = survey.find_witnesses();
        survey.cut_offs = survey.find_cut_offs();
        survey
    }
}

impl<'a> Survey<'a> {
    fn add_results(&mut self, gateway: usize, entry: &'a Entry) {
        let (layout, publication) = (self.layout, &*entry.publication);
        let (mut counts, mut figures) = (PathCounts::default(), Figures::default());
        let first = self.listed.len();
        for record in &entry.results {
            if let Some((from, to)) = layout.locate(gateway, record) {
                let result = &*record.result;
                self.listed.push(Listed {
                    from,
                    to,
                    result,
                    stale_since: None,
                });
                counts.add(result.state, 1);
                figures = figures.worst(result.figures);
            }
        }
        // The order of the keys is random, but all members must name the same paths first.
        self.listed[first..].sort_unstable_by_key(|it| (it.from, it.to));
        self.places[gateway] = first..self.listed.len();
        let others = publication.unlisted;
        let missing = layout
            .paths_from(&layout.of_gateway[gateway])
            .saturating_sub(counts.total());
        // Counts that exceed what the rows have are about other rows.
        if others.total() <= missing {
            counts = [counts, others].into_iter().sum();
            figures = figures.worst(publication.unlisted_figures);
        }
        let publisher = Publisher {
            received: entry.received,
            counts,
            figures,
            are_others_up: missing > 0 && others.total() == missing && others.up == missing,
        };
        self.publishers.insert(gateway, publisher);
    }

    /// Adds a fault that is no longer measured, unless the way back shows that it is over. An echo passes the tunnel in
    /// both directions, so one publisher is enough to end an outage that both have seen.
    fn add_stale(&mut self, gateway: usize, record: &'a PathRecord) {
        let Some((from, to)) = self.layout.locate(gateway, record) else {
            return;
        };
        let fault = Fault::of(record.result.state);
        let back = self.former.ways_back.get(&record.key);
        let since = back.map_or(self.now, |it| it.since);
        if fault.is_over(self.state(to, from))
            && self.now.saturating_sub(since) >= fault.settling_time()
            && !self.former.is_one_way(record)
        {
            self.ended.insert(record.key, record.measured);
        } else {
            self.stale.push(Listed {
                from,
                to,
                result: &record.result,
                stale_since: Some(record.measured),
            });
        }
    }

    /// Returns the paths that fail, or that did when they were last measured.
    pub(crate) fn failing(&self) -> impl Iterator<Item = &Listed<'a>> {
        let fresh = self.listed.iter().filter(|it| it.result.state.is_failing());
        fresh.chain(&self.stale)
    }

    /// Returns the next value of [`Memory::ways_back`].
    pub(crate) fn ways_back(&self) -> FxHashMap<PathKey, WayBack> {
        let way_back = |path: &Listed| {
            let state = self.state(path.to, path.from);
            if state == path.result.state {
                return None;
            }
            let key = self.layout.key(path.from, path.to);
            let former = self.former.ways_back.get(&key).copied();
            if !Fault::of(path.result.state).is_over(state) {
                return former.filter(|it| it.is_one_way).map(|it| (key, it));
            }
            let mut back = former.unwrap_or(WayBack {
                since: self.now,
                is_one_way: false,
            });
            // The last results of a gateway that has died still say that all is well, so their time counts.
            let received = |port| self.publisher(port).map_or(0, |it| it.received);
            let failed = path.stale_since.unwrap_or(received(path.from));
            back.is_one_way |= failed.min(received(path.to)).saturating_sub(back.since) >= ONSET;
            Some((key, back))
        };
        self.failing().filter_map(way_back).collect()
    }

    pub(crate) fn find(&self, from: usize, to: usize) -> Option<&Listed<'a>> {
        let gateway = self.layout.ends[from].gateway?;
        let paths = &self.listed[self.places[gateway].clone()];
        let place = paths.binary_search_by_key(&(from, to), |it| (it.from, it.to));
        paths.get(place.ok()?)
    }

    /// Returns the path whose result holds for this one: itself, unless it has none and a listed one shows that its
    /// tunnel is dead. A gateway with many tenants only counts most of its paths.
    pub(crate) fn measured_path(&self, (from, to): (usize, usize)) -> (usize, usize) {
        let ends = &self.layout.ends;
        let has_result =
            self.state(from, to) != PathState::NotTested || self.find_stale(from, to).is_some();
        let Some(gateway) = ends[from].gateway.filter(|_| !has_result) else {
            return (from, to);
        };
        let own = &self.listed[self.places[gateway].clone()];
        let dead = own.iter().chain(&self.stale).find(|path| {
            ends[path.from].gateway == Some(gateway)
                && ends[path.to].gateway == ends[to].gateway
                && path.result.state == PathState::Down
                && path.result.cause.is_some_and(Cause::is_of_whole_tunnel)
        });
        dead.map_or((from, to), |path| (path.from, path.to))
    }

    /// Returns whether the fault of a path may also be that of unlisted paths through the same tunnel.
    pub(crate) fn may_stand_for_others(&self, path: &Listed) -> bool {
        let are_others_up = self.publisher(path.from).is_some_and(|it| it.are_others_up);
        !are_others_up && path.result.cause.is_none_or(Cause::is_of_whole_tunnel)
    }

    /// Returns the fault of a path that is no longer measured.
    pub(crate) fn find_stale(&self, from: usize, to: usize) -> Option<&Listed<'a>> {
        let place = self
            .stale
            .binary_search_by_key(&(from, to), |it| (it.from, it.to));
        self.stale.get(place.ok()?)
    }

    /// Returns the publisher of a port's gateway.
    pub(crate) fn publisher(&self, port: usize) -> Option<&Publisher> {
        self.publishers.get(&self.layout.ends[port].gateway?)
    }

    /// Returns the state of a path, listed or not.
    pub(crate) fn state(&self, from: usize, to: usize) -> PathState {
        match self.find(from, to) {
            Some(listed) => listed.result.state,
            None if self.publisher(from).is_some_and(|it| it.are_others_up) => PathState::Up,
            None => PathState::NotTested,
        }
    }

    /// Returns what was seen of a path. Empty if its state says it all.
    pub(crate) fn note(&self, path: &Listed) -> Text {
        let (host, port) = (self.layout.host(path.to), &self.layout.port(path.to).name);
        let note = path.result.cause.map(|it| it.note(host, port));
        self.with_addresses(path, note.unwrap_or_default())
    }

    /// Returns whether a gateway with a silent host is known to have a tunnel that answers.
    ///
    /// That stays known when the publisher that has shown it stops, which must cause no alarm.
    pub(crate) fn is_reached(&self, gateway: usize) -> bool {
        self.witnesses
            .contains_key(&self.layout.gateway(gateway).chassis)
    }

    fn find_witnesses(&self) -> HashMap<String, Witness> {
        let ends = &self.layout.ends;
        let silent = self
            .listed
            .iter()
            .filter(|it| it.result.is_host_silent && !it.result.has_answered);
        let silent: BTreeSet<usize> = silent.filter_map(|it| ends[it.to].gateway).collect();
        // The testimony of a stopped publisher cannot be had again, so it also stays while nothing needs it.
        let mut witnesses = self.former.witnesses.clone();
        witnesses.retain(|_, it| self.has_stopped_later(it));
        if silent.is_empty() {
            return witnesses;
        }
        let mut listing: HashMap<usize, usize> = HashMap::new();
        for path in self.listed.iter().filter(|it| it.result.state.answers()) {
            if let (Some(near), Some(far)) = (ends[path.from].gateway, ends[path.to].gateway) {
                listing.extend([(near, near), (far, near)]);
            }
        }
        let counting = self.publishers.iter().filter(|it| it.1.are_others_up);
        let counting: Vec<usize> = counting
            .flat_map(|it| self.layout.of_gateway[*it.0].iter().copied())
            .collect();
        let witness = |gateway: usize| {
            let own = &self.layout.of_gateway[gateway];
            let reaches = |from: &&usize| {
                own.iter()
                    .any(|to| self.layout.is_path(**from, *to) && self.state(**from, *to).answers())
            };
            let counts = self
                .publishers
                .get(&gateway)
                .filter(|it| it.counts.up > 0)
                .map(|_| gateway);
            let listed = listing.get(&gateway).copied().or(counts);
            listed.or_else(|| ends[*counting.iter().find(reaches)?].gateway)
        };
        witnesses.extend(silent.into_iter().filter_map(|gateway| {
            let chassis = &self.layout.gateway(gateway).chassis;
            let former = self.former.witnesses.get(chassis);
            let witness = Witness {
                chassis: self.layout.gateway(witness(gateway)?).chassis.clone(),
                since: former.map_or(self.now, |it| it.since),
            };
            Some((chassis.clone(), witness))
        }));
        witnesses
    }

    fn has_stopped_later(&self, witness: &Witness) -> bool {
        let entry = self.store.entries.get(&witness.chassis);
        entry.is_some_and(|it| {
            !it.is_fresh(self.now) && it.received.saturating_sub(witness.since) >= TESTIMONY
        })
    }
}
