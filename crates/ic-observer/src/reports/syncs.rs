//! Decides from a server's cumulative sync statistics whether its disk is currently slow.
//!
//! A percentile of the last minutes would report a single stall, and would take minutes to show a recovery.

use std::time::Duration;

use ic_view::view::Timestamp;
use serde::{Deserialize, Serialize};

use crate::time::Time;

/// Duration above which a sync is slow. The alert about slow disks has the same limit.
pub const SLOW_SYNC: Duration = Duration::from_millis(500);
/// How long slow syncs must continue, with no fast one in between, to count as more than a stall.
const LASTING_TIME: Duration = Duration::from_secs(10);
/// Number of samples with slow syncs needed in that time. Two could be two separate stalls on an idle server.
const LASTING_SAMPLES: u32 = 3;
/// Time without any sync after which a slow disk is forgotten. Only a sync could show that it has recovered.
const MEMORY: Duration = Duration::from_secs(60);

/// The syncs of a server's database files.
#[derive(Debug, Clone, Copy, Default)]
pub struct SyncTotals {
    /// Number of completed syncs.
    pub count: u64,
    /// Their total duration.
    pub time: Duration,
    /// Age of the oldest disk operation in progress, or zero if there is none.
    pub wait: Duration,
}

/// What a server reports while its latest syncs are slow.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SlowSyncs {
    /// Milliseconds that the latest syncs have taken, or that the one in progress has taken so far if that is more.
    pub duration: u64,
    /// Whether they have been slow for longer than a stall takes.
    pub is_lasting: bool,
}

/// Follows the syncs of one server.
#[derive(Debug, Default)]
pub struct SyncWatch {
    totals: SyncTotals,
    /// The slow syncs since the last fast one. `None` if there are none.
    streak: Option<Streak>,
}

#[derive(Debug, Clone, Copy)]
struct Streak {
    first: Timestamp,
    last: Timestamp,
    samples: u32,
    /// The mean duration in the last sample.
    duration: Duration,
}

impl SyncWatch {
    /// Records the current totals. Returns `None` if the disk is not slow.
    pub fn update(&mut self, now: Timestamp, totals: SyncTotals) -> Option<SlowSyncs> {
        let before = std::mem::replace(&mut self.totals, totals);
        self.streak.take_if(|it| now.since(it.last) > MEMORY);
        // The totals drop when a member restarts with a new file.
        let count = u32::try_from(totals.count.saturating_sub(before.count)).unwrap_or(u32::MAX);
        if let Some(duration) = totals.time.saturating_sub(before.time).checked_div(count) {
            self.streak = (duration > SLOW_SYNC).then(|| Streak {
                first: self.streak.map_or(now, |it| it.first),
                last: now,
                samples: self.streak.map_or(1, |it| it.samples.saturating_add(1)),
                duration,
            });
        }
        let is_lasting = self.streak.is_some_and(|it| {
            it.samples >= LASTING_SAMPLES && it.last.since(it.first) >= LASTING_TIME
        });
        let recent = self
            .streak
            .filter(|it| is_lasting || now.since(it.last) <= LASTING_TIME);
        let duration = recent.map_or(totals.wait, |it| it.duration.max(totals.wait));
        (duration > SLOW_SYNC).then(|| SlowSyncs {
            duration: duration.as_millis().try_into().unwrap_or(u64::MAX),
            is_lasting,
        })
    }
}
