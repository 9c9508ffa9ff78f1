//! Keeps the latest publication of each gateway. It takes only names that the rows have, so the rows bound its size.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use ic_view::view::{Figures, PathState, Timestamp};

use crate::layout::Layout;
use crate::memory::Memory;
use crate::publication::{Batch, MAX_LISTED, PathResult, Publication};

/// Time after which a publication no longer counts, in milliseconds. It outlasts a gateway's move to another server,
/// and ends before a finding begins, which can then say whose publisher went silent.
const LIFETIME: u64 = 15_000;
/// Time for which a path that is no longer listed is known to have answered, in milliseconds.
const ANSWER_MEMORY: u64 = 3_600_000;
/// Maximum length of a [`Batch`] in bytes, about. A member takes replies of 8 MiB, and gets the rest with the next one.
const MAX_BATCH: usize = 4 << 20;
/// The longest round trip that is believed, in milliseconds.
const MAX_TIME_MS: f64 = 60_000.0;

#[derive(Debug)]
pub(crate) struct Entry {
    /// Has only its names once it has expired.
    pub publication: Arc<Publication>,
    pub received: Timestamp,
    /// Its place among those that this server has received itself. 0 if it is from another member.
    number: u64,
}

impl Entry {
    pub fn is_fresh(&self, now: Timestamp) -> bool {
        now.saturating_sub(self.received) < LIFETIME
    }
}

/// The publications, by chassis name.
#[derive(Debug, Default)]
pub struct Store {
    pub(crate) entries: BTreeMap<String, Entry>,
    last_number: u64,
    /// When each path that has answered was last listed, by a hash of its ports. A publisher forgets that at a restart,
    /// and a standby has never known it.
    answered: HashMap<u64, Timestamp>,
    hasher: RandomState,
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
    }

    fn insert(
        &mut self,
        received: Timestamp,
        layout: &Layout,
        mut publication: Publication,
        number: u64,
    ) -> Option<()> {
        let gateway = layout.find_gateway(&publication.zone, &publication.gateway)?;
        let former = self.entries.get(&publication.gateway);
        if former.is_some_and(|it| it.received > received) {
            return Some(());
        }
        let mut seen = HashSet::new();
        publication.paths.truncate(MAX_LISTED);
        publication.paths.retain(|it| {
            layout
                .find_path(gateway, it)
                .is_some_and(|ports| seen.insert(ports))
        });
        publication.paths.shrink_to_fit();
        drop_impossible(&mut publication.unlisted_figures);
        for path in &mut publication.paths {
            drop_impossible(&mut path.figures);
            // Nothing is sent to a port without a gateway.
            if path.gateway.is_empty() {
                (path.state, path.is_lossy) = (PathState::NotTested, false);
            }
            let key = self.key(path);
            path.has_answered |= path.state.answers() || self.answered.contains_key(&key);
            if path.has_answered {
                self.answered.insert(key, received);
            }
        }
        let (chassis, publication) = (publication.gateway.clone(), Arc::new(publication));
        self.entries.insert(
            chassis,
            Entry {
                publication,
                received,
                number,
            },
        );
        Some(())
    }

    fn key(&self, path: &PathResult) -> u64 {
        self.hasher.hash_one((&path.from, &path.to))
    }

    /// Returns what this server has received after the batch whose last number was `after`.
    pub fn batch(&self, now: Timestamp, after: u64) -> Batch {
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
            publications: Vec::new(),
        };
        let mut length = 0;
        for entry in newer {
            length += serde_json::to_vec(&entry.publication).map_or(0, |it| it.len());
            if length > MAX_BATCH {
                break;
            }
            batch.last = entry.number;
            batch.publications.push((
                now.saturating_sub(entry.received),
                Arc::clone(&entry.publication),
            ));
        }
        batch
    }

    /// Returns whether any gateway publishes.
    pub fn has_results(&self, now: Timestamp) -> bool {
        self.entries.values().any(|it| it.is_fresh(now))
    }

    /// Frees the results that have expired. The name of their gateway stays while the rows have it.
    pub fn expire(&mut self, now: Timestamp) {
        self.answered
            .retain(|_, listed| now.saturating_sub(*listed) < ANSWER_MEMORY);
        for entry in self.entries.values_mut() {
            if !entry.is_fresh(now) && !entry.publication.paths.is_empty() {
                Arc::make_mut(&mut entry.publication).paths = Vec::new();
            }
        }
    }

    /// Forgets the gateways that the rows no longer have.
    pub fn keep_gateways_of(&mut self, layout: &Layout) {
        self.entries
            .retain(|chassis, it| layout.find_gateway(&it.publication.zone, chassis).is_some());
    }
}

fn drop_impossible(figures: &mut Figures) {
    figures.loss_percent.take_if(|it| *it > 100);
    figures
        .time_ms
        .take_if(|it| !(0.0..=MAX_TIME_MS).contains(it));
}
