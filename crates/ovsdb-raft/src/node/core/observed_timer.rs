//! Estimate of an `ovsdb-server` leader's election timer, from the time between its heartbeats.
//!
//! The log does not always contain the leader's timer. The `ovsdb-server` in Kube-OVN's images starts with 5000 ms, and
//! neither its file nor its log contains that value before the first snapshot.
//!
//! The caller passes the current time to all functions.

use std::time::{Duration, Instant};

/// Number of heartbeats that an `ovsdb-server` leader sends per election timer.
const HEARTBEATS_PER_TIMER: u32 = 3;
/// Assumed election timer until two consecutive heartbeats have arrived: the longest initial timer of an
/// `ovsdb-server`.
const DEFAULT_TIMER: Duration = Duration::from_secs(5);
/// Cap on the measured time between two heartbeats. A longer gap means that the leader was disconnected.
const MAX_INTERVAL: Duration = Duration::from_secs(5);

/// Recent heartbeat intervals of one leader.
#[derive(Debug, Clone, Default)]
pub(in crate::node) struct ObservedTimer {
    /// Time of the last append request, or `None` if it was not a heartbeat.
    last_heartbeat: Option<Instant>,
    /// The most recent intervals between heartbeats, newest first. Several are kept because the interval after a late
    /// heartbeat is misleadingly short.
    intervals: [Option<Duration>; 3],
}

impl ObservedTimer {
    /// Records an append request. It is a heartbeat if it has no entries and no higher commit index: the leader sends
    /// only those at regular intervals.
    pub(in crate::node) fn received(&mut self, now: Instant, is_heartbeat: bool) {
        if let Some(last) = self.last_heartbeat.filter(|_| is_heartbeat) {
            self.intervals.rotate_right(1);
            self.intervals[0] = Some(now.saturating_duration_since(last).min(MAX_INTERVAL));
        }
        self.last_heartbeat = is_heartbeat.then_some(now);
    }

    /// Returns the leader's estimated election timer.
    pub(in crate::node) fn timer(&self) -> Duration {
        let longest = self.intervals.iter().flatten().max();
        longest.map_or(DEFAULT_TIMER, |interval| *interval * HEARTBEATS_PER_TIMER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the estimated timer in milliseconds after some append requests. Each has the milliseconds since the
    /// previous one, and `h` for a heartbeat or `e` for entries.
    fn estimate(messages: &[(u64, char)]) -> u128 {
        let mut observed = ObservedTimer::default();
        let mut now = Instant::now();
        for (wait, kind) in messages {
            now += Duration::from_millis(*wait);
            observed.received(now, *kind == 'h');
        }
        observed.timer().as_millis()
    }

    #[test]
    fn consecutive_heartbeats_determine_timer() {
        assert_eq!(estimate(&[]), 5000);
        assert_eq!(estimate(&[(0, 'h')]), 5000);
        assert_eq!(estimate(&[(0, 'h'), (333, 'h')]), 999);
        assert_eq!(estimate(&[(0, 'h'), (1667, 'h')]), 5001);
    }

    #[test]
    fn requests_with_entries_are_not_measured() {
        assert_eq!(estimate(&[(0, 'e'), (5, 'h'), (100, 'e'), (5, 'h')]), 5000);
        let busy_later = [(0, 'h'), (1667, 'h'), (20, 'e'), (5, 'h'), (20, 'e')];
        assert_eq!(estimate(&busy_later), 5001);
    }

    #[test]
    fn late_heartbeat_counts_for_three_intervals() {
        let late = [(0, 'h'), (1667, 'h'), (3000, 'h'), (300, 'h')];
        assert_eq!(estimate(&late), 9000);
        let forgotten = [&late[..], &[(1700, 'h'), (1667, 'h')]].concat();
        assert_eq!(estimate(&forgotten), 5100);
    }

    #[test]
    fn interval_of_disconnected_leader_is_limited() {
        assert_eq!(estimate(&[(0, 'h'), (1667, 'h'), (600_000, 'h')]), 15_000);
    }
}
