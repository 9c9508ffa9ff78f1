//! Followers that receive entries too late.
//!
//! Lag is measured in time, because a few large entries can take minutes and thousands of small ones a moment. A
//! *round* is the time that a follower needs for the entries that were committed when the round began. Writes would
//! wait that long if the quorum came to depend on the follower.

use std::time::Duration;

use ic_view::view::{Impairment, Timestamp};

use crate::time::Time;

/// Round duration at which a follower stops counting toward the quorum. A slow disk's delay is added to it.
pub(super) const MAX_DELAY: Duration = Duration::from_secs(5);
/// Time over which a follower that is catching up must gain on the leader, once it receives entries.
const TREND_TIME: Duration = Duration::from_secs(60);

/// The state of a follower's log, according to the reports.
#[derive(Debug, Clone, Copy)]
pub(super) struct LogSample {
    /// The time of the report that has `index`.
    pub reported: Timestamp,
    /// The index of the follower's last entry.
    pub index: u64,
    /// The index of the cluster's last committed entry.
    pub committed: u64,
    /// Whether the follower is away, or has not caught up since it came back.
    pub is_returning: bool,
    /// The time that the follower's disk adds to a write.
    pub disk_delay: Duration,
}

/// The current round of a follower that lacks committed entries.
#[derive(Debug, Clone, Copy)]
pub(super) struct Delay {
    /// The index that ends the round.
    target: u64,
    since: Timestamp,
    /// The longest disk delay in this round. If the disk recovers, the earlier part of the round must not become
    /// overdue.
    disk_delay: Duration,
    /// Whether this round or the previous one has reached [`MAX_DELAY`].
    is_late: bool,
    /// The time limit for this round while the follower is catching up: each round must be shorter than the previous
    /// one.
    allowance: Option<Duration>,
    /// The sample from which the follower's gain is measured. After a long absence, one round can take hours.
    baseline: LogSample,
    /// The last sample in which the follower's index has grown.
    progress: LogSample,
}

impl Delay {
    /// Returns the delay after a sample, or `None` if the follower has all committed entries.
    pub(super) fn next(before: Option<Delay>, now: Timestamp, sample: LogSample) -> Option<Delay> {
        if sample.index >= sample.committed {
            return None;
        }
        let new = Delay {
            target: sample.committed,
            since: now,
            disk_delay: sample.disk_delay,
            is_late: false,
            allowance: None,
            baseline: sample,
            progress: sample,
        };
        let mut delay = before.unwrap_or(new);
        let elapsed = sample.reported.since(delay.since);
        delay.disk_delay = delay.disk_delay.max(sample.disk_delay);
        let is_overdue = elapsed >= MAX_DELAY + delay.disk_delay;
        // A follower that was too slow before is not excused by losing its connection.
        if sample.is_returning && delay.impairment() != Some(Impairment::Behind) {
            delay.allowance = Some(Duration::MAX);
        }
        if sample.index >= delay.target {
            // A long gap between two reports does not show that the follower was late.
            let is_late = delay.is_late && is_overdue;
            let allowance = delay.allowance.filter(|_| is_late);
            return Some(Delay {
                is_late,
                allowance: allowance.and_then(|it| (elapsed < it).then_some(elapsed)),
                ..new
            });
        }
        if sample.is_returning && delay.is_late {
            delay.target = sample.committed;
        }
        delay.is_late |= is_overdue;
        delay.allowance.take_if(|allowance| elapsed >= *allowance);
        delay.check_trend(sample);
        Some(delay)
    }

    fn check_trend(&mut self, sample: LogSample) {
        let baseline = self.baseline;
        // The index does not advance while the follower is away or is receiving a snapshot.
        let has_paused = sample.reported.since(self.progress.reported) >= 2 * MAX_DELAY;
        if sample.index > self.progress.index {
            self.progress = sample;
        }
        if has_paused {
            self.baseline = sample;
        } else if sample.reported.since(baseline.reported) >= TREND_TIME {
            let lag = |it: LogSample| it.committed - it.index;
            self.allowance.take_if(|_| lag(sample) > lag(baseline));
            self.baseline = sample;
        }
    }

    pub(super) fn impairment(self) -> Option<Impairment> {
        self.is_late.then_some(match self.allowance {
            Some(_) => Impairment::CatchingUp,
            None => Impairment::Behind,
        })
    }
}

#[cfg(test)]
mod tests {
    use Impairment::{Behind, CatchingUp};

    use super::*;

    /// Returns the successive states of a follower in a cluster that commits 1,000 entries a second. The follower is
    /// absent for the first `away` seconds, and `index` gives its log index at each second.
    fn states(away: u64, interval: usize, index: fn(u64) -> u64) -> Vec<Option<Impairment>> {
        let mut delay = None;
        let mut states: Vec<_> = (0..600)
            .step_by(interval)
            .map(|second| {
                let sample = LogSample {
                    reported: second * 1000,
                    index: index(second),
                    committed: second * 1000,
                    is_returning: second < away,
                    disk_delay: Duration::ZERO,
                };
                delay = Delay::next(delay, sample.reported, sample);
                delay.and_then(Delay::impairment)
            })
            .collect();
        states.dedup();
        states
    }

    #[test]
    fn follower_is_behind_by_time_and_not_by_entries_or_late_reports() {
        for interval in [2, 20] {
            assert_eq!(
                states(0, interval, |it| it.saturating_sub(2) * 1000),
                [None]
            );
        }
        assert_eq!(states(0, 2, |it| it * 900), [None, Some(Behind)]);
    }

    #[test]
    fn returning_follower_is_catching_up_only_while_it_gains() {
        let fast = states(30, 2, |it| it.saturating_sub(30) * 2000);
        assert_eq!(fast, [None, Some(CatchingUp), None]);
        let slow = states(30, 2, |it| it.saturating_sub(30) * 500);
        assert_eq!(slow, [None, Some(CatchingUp), Some(Behind)]);
        let slow_after_long_absence = states(400, 2, |it| it.saturating_sub(400) * 500);
        assert_eq!(slow_after_long_absence, slow);
        let fast_after_long_absence = states(400, 2, |it| it.saturating_sub(400) * 1500);
        assert_eq!(fast_after_long_absence, [None, Some(CatchingUp)]);
    }
}
