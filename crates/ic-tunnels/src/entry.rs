//! What a server knows of one gateway: its last results, and the faults that no answer has ended since.

use std::sync::Arc;

use ic_view::view::{PathCounts, PathState, Timestamp};

use crate::findings::{Fault, GRACE};
use crate::layout::PathKey;
use crate::publication::{MAX_LISTED, PathResult, Publication};

/// Time after which a publication no longer counts, in milliseconds. It outlasts a gateway's move to another server,
/// and ends before a finding begins, which can then say whose publisher went silent.
pub const LIFETIME: u64 = 15_000;

/// The result of one path.
#[derive(Debug, Clone)]
pub(crate) struct PathRecord {
    pub key: PathKey,
    /// The hash of the far gateway's chassis name.
    pub far_gateway: u64,
    /// Its names are empty, as the rows have them. The paths of a large outage can then share one result.
    pub result: Arc<PathResult>,
    pub measured: Timestamp,
    /// Since when the path has had this state.
    pub since: Timestamp,
}

impl PathRecord {
    pub fn set_answered(&mut self) {
        if !self.result.has_answered {
            Arc::make_mut(&mut self.result).has_answered = true;
        }
    }

    /// Returns whether it is a fault that had become a finding by `now`, or by the time that it expired.
    pub fn has_lasted(&self, now: Timestamp) -> bool {
        let end = now.min(self.measured.saturating_add(LIFETIME));
        self.result.state.is_failing()
            && u128::from(end.saturating_sub(self.since)) >= GRACE.as_millis()
    }
}

/// A lasting fault whose path has had no conclusive result since.
#[derive(Debug, Clone)]
pub(crate) struct KeptFault {
    pub record: PathRecord,
    /// Since when the path has been up, if that is too short to show that the fault is over.
    up_since: Option<Timestamp>,
}

impl From<PathRecord> for KeptFault {
    fn from(record: PathRecord) -> KeptFault {
        KeptFault {
            record,
            up_since: None,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Entry {
    /// The last publication, without its paths.
    pub publication: Arc<Publication>,
    /// Its paths, sorted by key. Empty once it has expired.
    pub results: Vec<PathRecord>,
    /// Sorted by key.
    pub kept: Vec<KeptFault>,
    pub received: Timestamp,
    /// When the gateway last published. It is later than `received` while another member lags with the results.
    pub heard: Timestamp,
    /// Its place among those that this server has received itself. 0 if it is from another member.
    pub number: u64,
    /// Whether its silence has lasted long enough for a finding.
    pub is_overdue: bool,
    /// The number of unlisted paths that were not up, when no kept fault was among them.
    pub unlisted_doubts: usize,
}

pub(crate) fn find(records: &[PathRecord], key: PathKey) -> Option<&PathRecord> {
    let place = records.binary_search_by_key(&key, |it| it.key);
    records.get(place.ok()?)
}

impl Entry {
    pub fn is_fresh(&self, now: Timestamp) -> bool {
        now.saturating_sub(self.received) < LIFETIME
    }

    pub fn is_publishing(&self, now: Timestamp) -> bool {
        !self.is_overdue && now.saturating_sub(self.heard) < LIFETIME
    }

    fn find_kept(&self, key: PathKey) -> Option<&PathRecord> {
        let place = self.kept.binary_search_by_key(&key, |it| it.record.key);
        Some(&self.kept[place.ok()?].record)
    }

    /// Returns the last result of each path, and the kept faults.
    pub fn records(&self) -> impl Iterator<Item = &PathRecord> {
        let kept = self.kept.iter().map(|it| &it.record);
        self.results.iter().chain(kept)
    }

    /// Returns the faults that count although they are no longer measured, one for each path.
    pub fn stale_faults(&self, now: Timestamp) -> impl Iterator<Item = &PathRecord> {
        let is_fresh = self.is_fresh(now);
        let counts = move |it: &PathRecord| {
            if is_fresh {
                it.result.state.is_failing()
            } else {
                it.has_lasted(now)
            }
        };
        let expired = if is_fresh { &[] } else { &self.results[..] };
        let kept = self.kept.iter().map(|it| &it.record);
        let kept = kept.filter(move |it| !find(&self.results, it.key).is_some_and(counts));
        expired.iter().filter(move |it| counts(it)).chain(kept)
    }

    /// Frees the results once they have expired, apart from the lasting faults.
    pub fn expire(&mut self, now: Timestamp) -> Vec<PathRecord> {
        if self.is_fresh(now) || self.results.is_empty() {
            return Vec::new();
        }
        let kept = self
            .stale_faults(now)
            .cloned()
            .map(KeptFault::from)
            .collect();
        self.set_kept(kept);
        std::mem::take(&mut self.results)
    }

    pub fn set_kept(&mut self, mut kept: Vec<KeptFault>) {
        if kept.len() > MAX_LISTED {
            kept.sort_by_key(|it| {
                (
                    !it.record.result.has_answered,
                    it.record.result.state.rank(),
                )
            });
            kept.truncate(MAX_LISTED);
        }
        kept.sort_by_key(|it| it.record.key);
        kept.dedup_by_key(|it| it.record.key);
        kept.shrink_to_fit();
        self.kept = kept;
    }

    /// Replaces the results, which must be sorted by key. Returns the former ones.
    pub fn take_results(
        &mut self,
        now: Timestamp,
        mut results: Vec<PathRecord>,
        unlisted: PathCounts,
    ) -> Vec<PathRecord> {
        for new in &mut results {
            let last = find(&self.results, new.key);
            for former in last.into_iter().chain(self.find_kept(new.key)) {
                if former.result.has_answered {
                    new.set_answered();
                }
                if former.result.state == new.result.state {
                    new.since = new.since.min(former.since);
                }
            }
        }
        let former = std::mem::take(&mut self.results);
        let lasting = former.iter().filter(|it| it.has_lasted(now));
        let unsettled = lasting.filter(|it| {
            find(&results, it.key).is_none_or(|new| new.result.state != it.result.state)
        });
        let mut kept: Vec<KeptFault> = unsettled.cloned().map(KeptFault::from).collect();
        let newly_kept = kept.len();
        kept.append(&mut self.kept);

        // A gateway only counts the paths that it does not list. A fault that has left the list is still there if the
        // counts have grown by it, as when a restarted publisher no longer knows that the path has answered.
        let is_unlisted = |it: &KeptFault| find(&results, it.record.key).is_none();
        let unlisted_faults = kept.iter().filter(|it| is_unlisted(it)).count();
        let doubts = unlisted.total().saturating_sub(unlisted.up);
        let are_unlisted_up =
            unlisted.up > 0 && doubts < self.unlisted_doubts.saturating_add(unlisted_faults);
        let mut place = 0;
        kept.retain_mut(|fault| {
            let was_measured = place < newly_kept;
            place += 1;
            match find(&results, fault.record.key) {
                Some(new) => !fault.is_ended_by(now, new, was_measured),
                None if are_unlisted_up => !fault.is_ended_by_up(now, was_measured),
                None => true,
            }
        });
        if !kept.iter().any(is_unlisted) {
            self.unlisted_doubts = doubts;
        }
        self.set_kept(kept);
        self.results = results;
        former
    }
}

impl KeptFault {
    /// Returns whether a new result of its path ends or replaces the fault. `was_measured` is whether the publication
    /// before that one still had the fault.
    fn is_ended_by(&mut self, now: Timestamp, new: &PathRecord, was_measured: bool) -> bool {
        let (state, own) = (new.result.state, self.record.result.state);
        if state == PathState::Up {
            // A publisher that has just started says "up" before it has searched for the largest packet, and long
            // before it can see a loss.
            let has_size = new.result.figures.largest_packet.is_some();
            let is_conclusive = has_size && (was_measured || own == PathState::SmallPackets);
            return self.is_ended_by_up(now, is_conclusive);
        }
        self.up_since = None;
        state == own || new.has_lasted(now) || Fault::of(own).is_over(state)
    }

    fn is_ended_by_up(&mut self, now: Timestamp, is_conclusive: bool) -> bool {
        let since = *self.up_since.get_or_insert(now);
        let needed = Fault::of(self.record.result.state).settling_time();
        is_conclusive || now.saturating_sub(since) >= needed
    }
}
