//! Keeps the latest publication of each gateway. It takes only names that the rows have, so the rows bound its size.

use std::collections::BTreeMap;
use std::sync::Arc;

use ic_view::view::{Figures, PathState, Timestamp};
use rustc_hash::FxHashMap;

use crate::entry::{Entry, LIFETIME, PathRecord, find};
use crate::layout::{Layout, PathKey};
use crate::memory::Memory;
use crate::pairs::MAX_PEERS;
use crate::publication::{Batch, MAX_ADDRESSES, MAX_LISTED, PathResult, Publication};

/// Time after which a gateway that no longer publishes has a finding, in milliseconds.
const MAX_SILENCE: u64 = 120_000;
/// Time for which a path that is no longer listed is known to have answered, in milliseconds.
const ANSWER_MEMORY: u64 = 3_600_000;
/// Maximum length of the publications in a [`Batch`] in bytes, about. A member takes replies of 8 MiB, and asks again for
/// the rest.
const MAX_BATCH: usize = 2 << 20;
/// The length of a path as JSON without its names, in bytes, about.
pub(crate) const PATH_LENGTH: usize = 250;
/// The longest round trip that is believed, in milliseconds.
const MAX_TIME_MS: f64 = 60_000.0;

/// The publications, by chassis name.
#[derive(Debug, Default)]
pub struct Store {
    pub(crate) entries: BTreeMap<String, Entry>,
    last_number: u64,
    /// When each path that has answered left the entries. A publisher forgets that at a restart, and a standby has never
    /// known it.
    pub(crate) answered: FxHashMap<PathKey, Timestamp>,
    /// When this server last could not hear all publishers. No silence counts from before that.
    resumed: Timestamp,
    /// What the last survey has left.
    pub memory: Memory,
}

impl Store {
    /// Takes a publication from a gateway. Paths that the rows do not have are dropped, as they may just have changed.
    ///
    /// # Errors
    /// If the rows do not have the gateway in that zone.
    pub fn publish(
        &mut self,
        now: Timestamp,
        layout: &Layout,
        publication: Publication,
    ) -> Result<(), String> {
        self.last_number += 1;
        let is_taken = self.insert(now, layout, publication, self.last_number);
        is_taken.ok_or_else(|| {
            "the southbound database does not have this gateway in this zone".to_owned()
        })
    }

    /// Takes the publications of another member, which has sent them at `time`.
    pub fn take_batch(&mut self, time: Timestamp, layout: &Layout, batch: Batch) {
        for (age, publication) in batch.publications {
            self.insert(
                time.saturating_sub(age),
                layout,
                Arc::unwrap_or_clone(publication),
                0,
            );
        }
        for (age, chassis) in batch.waiting {
            if let Some(entry) = self.entries.get_mut(&chassis) {
                entry.heard = entry.heard.max(time.saturating_sub(age));
                entry.is_overdue = false;
            }
        }
    }

    fn insert(
        &mut self,
        received: Timestamp,
        layout: &Layout,
        mut publication: Publication,
        number: u64,
    ) -> Option<()> {
        let gateway = layout.find_gateway(&publication.zone, &publication.gateway)?;
        let entry = self.entries.entry(publication.gateway.clone()).or_default();
        if entry.received > received {
            return Some(());
        }
        let paths = std::mem::take(&mut publication.paths).into_iter();
        let mut results = Vec::with_capacity(paths.len().min(MAX_LISTED));
        for path in paths.take(MAX_LISTED) {
            let record = record(layout, gateway, path, received, results.last());
            results.extend(record);
        }
        results.sort_by_key(|it| it.key);
        results.dedup_by_key(|it| it.key);
        for record in results.iter_mut().filter(|it| !it.result.has_answered) {
            if self.answered.contains_key(&record.key) {
                record.set_answered();
            }
        }
        drop_impossible(&mut publication.unlisted_figures);
        publication.peers.take_if(|it| it.heard.len() > MAX_PEERS);
        let former = entry.take_results(received, results, publication.unlisted);
        let unlisted = former
            .iter()
            .filter(|it| find(&entry.results, it.key).is_none());
        note_answers(&mut self.answered, received, unlisted);
        entry.publication = Arc::new(publication);
        entry.received = received;
        entry.heard = entry.heard.max(received);
        entry.number = number;
        entry.is_overdue = false;
        Some(())
    }

    /// Returns what this server has received after the batch whose last number was `after`.
    pub fn batch(&self, now: Timestamp, layout: &Layout, after: u64) -> Batch {
        // A higher number is from before this server's restart.
        let after = if after > self.last_number { 0 } else { after };
        let newer = self
            .entries
            .values()
            .filter(|it| it.number > after && it.is_fresh(now));
        let mut newer: Vec<&Entry> = newer.collect();
        newer.sort_by_key(|it| it.number);
        let mut batch = Batch {
            last: after,
            ..Batch::default()
        };
        let mut length = 0;
        for entry in newer {
            let age = now.saturating_sub(entry.received);
            if length >= MAX_BATCH {
                batch.waiting.push((age, entry.publication.gateway.clone()));
                continue;
            }
            let paths = entry.results.iter().filter_map(|it| layout.named(it));
            let publication = Publication {
                paths: paths.collect(),
                ..Publication::clone(&entry.publication)
            };
            length += serde_json::to_vec(&entry.publication).map_or(0, |it| it.len());
            length += publication.paths.iter().map(json_length).sum::<usize>();
            batch.last = entry.number;
            batch.publications.push((age, Arc::new(publication)));
        }
        batch
    }

    /// Returns whether any gateway publishes.
    pub fn has_results(&self, now: Timestamp) -> bool {
        self.entries.values().any(|it| it.is_fresh(now))
    }

    /// Returns whether no gateway of the rows has ever published.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the number of paths, and of lost directions between gateways, that a survey has to look at.
    pub fn size(&self) -> usize {
        let entries = self.entries.values();
        let paths: usize = entries.map(|it| it.results.len() + it.kept.len()).sum();
        paths + self.memory.cut_offs.size()
    }

    /// Lets each silence that has no finding yet count from now, because this server may have missed publications.
    pub fn resume(&mut self, now: Timestamp) {
        self.resumed = now;
    }

    /// Returns whether a gateway is known to have stopped publishing.
    pub(crate) fn is_silent(&self, now: Timestamp, entry: &Entry) -> bool {
        entry.is_overdue || now.saturating_sub(entry.heard.max(self.resumed)) >= LIFETIME
    }

    /// Returns the chassis names of the gateways that the rows have, and that do not publish.
    pub fn not_publishing<'a>(
        &'a self,
        now: Timestamp,
        layout: &'a Layout,
    ) -> impl Iterator<Item = &'a str> {
        let all = (0..layout.of_gateway.len()).map(|it| layout.gateway(it).chassis.as_str());
        all.filter(move |it| {
            !self
                .entries
                .get(*it)
                .is_some_and(|it| it.is_publishing(now))
        })
    }

    /// Frees the results that have expired, apart from lasting faults, and the faults that the last survey has ended.
    pub fn expire(&mut self, now: Timestamp) {
        self.answered
            .retain(|_, listed| now.saturating_sub(*listed) < ANSWER_MEMORY);
        let ended = std::mem::take(&mut self.memory.ended);
        for entry in self.entries.values_mut() {
            note_answers(&mut self.answered, now, entry.expire(now).iter());
            entry
                .kept
                .retain(|it| ended.get(&it.record.key) != Some(&it.record.measured));
            entry.is_overdue |= now.saturating_sub(entry.heard.max(self.resumed)) >= MAX_SILENCE;
        }
    }

    /// Forgets the gateways and paths that the rows no longer have.
    pub fn keep_rows_of(&mut self, now: Timestamp, layout: &Layout) {
        self.entries.retain(|chassis, entry| {
            let gateway = layout.find_gateway(&entry.publication.zone, chassis);
            let exists =
                |it: &PathRecord| gateway.is_some_and(|own| layout.locate(own, it).is_some());
            let gone = entry.records().filter(|it| !exists(it));
            note_answers(&mut self.answered, now, gone);
            entry.results.retain(exists);
            entry.kept.retain(|it| exists(&it.record));
            gateway.is_some()
        });
    }
}

/// Returns the record of a result, or `None` if the rows do not have that path from this gateway.
pub(crate) fn record(
    layout: &Layout,
    gateway: usize,
    mut result: PathResult,
    measured: Timestamp,
    previous: Option<&PathRecord>,
) -> Option<PathRecord> {
    let (from, to) = layout.find_path(gateway, &result)?;
    drop_impossible(&mut result.figures);
    result.silent_addresses.truncate(MAX_ADDRESSES);
    result.silent_addresses.shrink_to_fit();
    // Nothing is sent to a port without a gateway.
    if result.gateway.is_empty() {
        result.state = PathState::NotTested;
        result.is_lossy = false;
    }
    result.has_answered |= result.state.answers();
    result.from = String::new();
    result.to = String::new();
    result.gateway = String::new();
    Some(PathRecord {
        key: layout.key(from, to),
        far_gateway: layout.ends[to].gateway_hash,
        result: match previous.filter(|it| *it.result == result) {
            Some(previous) => Arc::clone(&previous.result),
            None => Arc::new(result),
        },
        measured,
        since: measured,
    })
}

pub(crate) fn json_length(path: &PathResult) -> usize {
    PATH_LENGTH + path.from.len() + path.to.len() + path.gateway.len()
}

fn note_answers<'a>(
    answered: &mut FxHashMap<PathKey, Timestamp>,
    now: Timestamp,
    records: impl Iterator<Item = &'a PathRecord>,
) {
    let records = records.filter(|it| it.result.has_answered);
    answered.extend(records.map(|it| (it.key, now)));
}

fn drop_impossible(figures: &mut Figures) {
    figures.loss_percent.take_if(|it| *it > 100);
    figures
        .time_ms
        .take_if(|it| !(0.0..=MAX_TIME_MS).contains(it));
}
