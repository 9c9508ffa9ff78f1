//! Compares the publications with the present rows.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use ic_view::text::Text;
use ic_view::view::{Figures, PathCounts, PathState, Timestamp};

use crate::layout::Layout;
use crate::memory::{Memory, Witness};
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
    pub(crate) listed: Vec<Listed<'a>>,
    /// The places in `listed`, by the ports.
    places: HashMap<(usize, usize), usize>,
    pub(crate) publishers: BTreeMap<usize, Publisher>,
    /// The gateways that have stopped publishing, each with the time of its last publication.
    pub(crate) silent: BTreeMap<usize, Timestamp>,
    /// The silent hosts that are known to be up.
    pub(crate) witnesses: HashMap<String, Witness>,
    pub(crate) former: &'a Memory,
}

impl Store {
    /// Returns what is known now.
    pub fn survey<'a>(&'a self, now: Timestamp, layout: &'a Layout) -> Survey<'a> {
        let mut survey = Survey {
            layout,
            store: self,
            now,
            listed: Vec::new(),
            places: HashMap::new(),
            publishers: BTreeMap::new(),
            silent: BTreeMap::new(),
            witnesses: HashMap::new(),
            former: &self.memory,
        };
        for entry in self.entries.values() {
            let (publication, received) = (&*entry.publication, entry.received);
            let Some(gateway) = layout.find_gateway(&publication.zone, &publication.gateway) else {
                continue;
            };
            if !entry.is_fresh(now) {
                survey.silent.insert(gateway, received);
                continue;
            }
            let (mut counts, mut figures) = (PathCounts::default(), Figures::default());
            for result in &publication.paths {
                if let Some((from, to)) = layout.find_path(gateway, result) {
                    survey.places.insert((from, to), survey.listed.len());
                    survey.listed.push(Listed { from, to, result });
                    counts.add(result.state, 1);
                    figures = figures.worst(result.figures);
                }
            }
            let others = publication.unlisted;
            let missing = layout
                .paths_from(&layout.of_gateway[gateway])
                .saturating_sub(counts.total());
            // Counts that exceed what the rows have are about other rows.
            if others.total() <= missing {
                counts = [counts, others].into_iter().sum();
                figures = figures.worst(publication.unlisted_figures);
            }
            let are_others_up = missing > 0 && others.total() == missing && others.up == missing;
            survey.publishers.insert(
                gateway,
                Publisher {
                    received,
                    counts,
                    figures,
                    are_others_up,
                },
            );
        }
        survey.witnesses = survey.find_witnesses();
        survey
    }
}

impl<'a> Survey<'a> {
    pub(crate) fn find(&self, from: usize, to: usize) -> Option<&Listed<'a>> {
        self.listed.get(*self.places.get(&(from, to))?)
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
        path.result
            .cause
            .map(|it| it.note(host, port))
            .unwrap_or_default()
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
