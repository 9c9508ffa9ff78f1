//! Tracks hand-overs that failed although the leader did not change.

use std::io;
use std::ops::Range;
use std::time::Duration;

use ovsdb::Uuid;
use tokio::time::Instant;

/// Number of consecutive failures at which they are reported.
const MIN_FAILURES: u32 = 2;
/// Time for which failures are still reported after the last one. A zone without another address retries every 8 s.
const REPORT_TIME: Duration = Duration::from_secs(30);
/// Time for which hand-overs are suspended after repeated timeouts. Each attempt delays a client that could use another
/// member.
const PAUSE: Duration = Duration::from_secs(10);

/// The consecutive failures at one leader.
#[derive(Debug, Default)]
pub(super) struct Failures(Option<Series>);

#[derive(Debug)]
struct Series {
    leader: Uuid,
    count: u32,
    last: Instant,
    error: io::Error,
}

impl Failures {
    /// Records a failed attempt, which has lasted for `attempt`.
    pub(super) fn add(&mut self, leader: Uuid, error: io::Error, attempt: Range<Instant>) {
        // One stall of the leader fails all attempts that are under way, so they count once.
        if self.at(leader).is_some_and(|it| attempt.start < it.last) {
            return;
        }
        let before = self.at(leader).map_or(0, |series| series.count);
        self.0 = Some(Series {
            leader,
            count: before.saturating_add(1),
            last: attempt.end,
            error,
        });
    }

    pub(super) fn clear(&mut self) {
        self.0 = None;
    }

    /// Returns whether the last hand-over to a leader has failed.
    pub(super) fn has_failed(&self, leader: Uuid) -> bool {
        self.at(leader).is_some()
    }

    /// Returns whether hand-overs to this leader are suspended because of repeated timeouts.
    pub(super) fn is_paused(&self, leader: Uuid, now: Instant) -> bool {
        let error = self.repeated_within(leader, PAUSE, now);
        error.is_some_and(|error| error.kind() == io::ErrorKind::TimedOut)
    }

    /// Returns the last error, or `None` unless hand-overs to a leader keep failing.
    pub(super) fn report(&self, leader: Uuid, now: Instant) -> Option<String> {
        let error = self.repeated_within(leader, REPORT_TIME, now);
        error.map(ToString::to_string)
    }

    fn repeated_within(&self, leader: Uuid, limit: Duration, now: Instant) -> Option<&io::Error> {
        let series = self.at(leader)?;
        (series.count >= MIN_FAILURES && now - series.last < limit).then_some(&series.error)
    }

    fn at(&self, leader: Uuid) -> Option<&Series> {
        self.0.as_ref().filter(|series| series.leader == leader)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_failures_are_reported_and_only_timeouts_pause() {
        let (leader, now) = (Uuid::from_u128(1), Instant::now());
        let state = |it: &Failures, at| (it.report(leader, at).is_some(), it.is_paused(leader, at));
        let mut failures = Failures::default();
        failures.add(Uuid::max(), io::ErrorKind::TimedOut.into(), now..now);
        failures.add(leader, io::ErrorKind::TimedOut.into(), now..now);
        assert_eq!(state(&failures, now), (false, false));
        failures.add(leader, io::ErrorKind::TimedOut.into(), now..now);
        assert_eq!(state(&failures, now), (true, true));
        assert_eq!(state(&failures, now + PAUSE), (true, false));
        assert_eq!(state(&failures, now + REPORT_TIME), (false, false));
        failures.add(leader, io::Error::other("not accepted"), now..now);
        assert_eq!(state(&failures, now), (true, false));
        failures.clear();
        assert_eq!(state(&failures, now), (false, false));
    }

    #[test]
    fn overlapping_attempts_count_once() {
        let (leader, start) = (Uuid::from_u128(1), Instant::now());
        let at = |second| start + Duration::from_secs(second);
        let mut failures = Failures::default();
        for (from, to, is_paused) in [(0, 4, false), (1, 5, false), (4, 8, true)] {
            failures.add(leader, io::ErrorKind::TimedOut.into(), at(from)..at(to));
            assert_eq!(failures.is_paused(leader, at(to)), is_paused, "{from}");
        }
    }
}
