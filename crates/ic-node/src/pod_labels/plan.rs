//! Decides which request for the pod labels is next. Does no I/O and gets the time from the caller.

use std::time::{Duration, Instant};

use super::leader_labels::LeaderLabels;

/// Delay after the first failure. It doubles with each further one.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(250);
/// Maximum delay after a failure, unless the server requests a longer one.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);
/// Maximum delay that the server can request. A wrong number must not leave the labels outdated for hours.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(300);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LabelAction {
    /// Send no request now.
    Wait,
    /// Read the labels.
    Read,
    /// Set the labels to these values.
    Set(LeaderLabels),
}

/// The known state of the labels and the times of the next requests.
#[derive(Debug)]
pub struct LabelPlan {
    /// Time after which the labels are read again, as other clients may change them.
    interval: Duration,
    /// The labels of the pod, or `None` if they are unknown or invalid.
    current: Option<LeaderLabels>,
    /// Time of the next read.
    read_at: Instant,
    /// Number of consecutive failures.
    failures: u32,
    /// Time before which no request is sent.
    try_at: Instant,
}

impl LabelPlan {
    /// Creates a plan for unknown labels.
    pub fn new(interval: Duration, now: Instant) -> LabelPlan {
        LabelPlan {
            interval,
            current: None,
            read_at: now,
            failures: 0,
            try_at: now,
        }
    }

    /// Returns the next action to give the labels the values `wanted`.
    pub fn next(&self, wanted: LeaderLabels, now: Instant) -> LabelAction {
        if now < self.try_at {
            LabelAction::Wait
        } else if self.current != Some(wanted) {
            LabelAction::Set(wanted)
        } else if now >= self.read_at {
            LabelAction::Read
        } else {
            LabelAction::Wait
        }
    }

    /// Records the labels from a response. `None` means that they are missing or invalid.
    pub fn succeeded(&mut self, current: Option<LeaderLabels>, now: Instant) {
        self.current = current;
        self.read_at = now + self.interval;
        self.failures = 0;
        self.try_at = now;
    }

    /// Records that `step` has failed. The labels are unknown after a failed patch, as the server may have applied it.
    /// `retry_after` is the delay that the server requests, or `None`.
    pub fn failed(&mut self, step: LabelAction, retry_after: Option<Duration>, now: Instant) {
        if matches!(step, LabelAction::Set(_)) {
            self.current = None;
        }
        let delay = FIRST_RETRY_DELAY * 2_u32.saturating_pow(self.failures.min(16));
        self.failures += 1;
        let asked = retry_after.unwrap_or_default().min(MAX_RETRY_AFTER);
        self.try_at = now + delay.min(MAX_RETRY_DELAY).max(asked);
    }

    /// Ends the current delay, as the program exits soon.
    pub fn retry_now(&mut self, now: Instant) {
        self.failures = 0;
        self.try_at = now;
    }

    /// Returns whether the labels are known to have the values `wanted`.
    pub fn shows(&self, wanted: LeaderLabels) -> bool {
        self.current == Some(wanted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOTH: LeaderLabels = LeaderLabels {
        northbound: true,
        southbound: true,
    };
    const INTERVAL: Duration = Duration::from_secs(5);

    fn after(begun: Instant, milliseconds: u64) -> Instant {
        begun + Duration::from_millis(milliseconds)
    }

    #[test]
    fn labels_are_set_if_different_and_read_regularly() {
        let begun = Instant::now();
        let mut plan = LabelPlan::new(INTERVAL, begun);
        assert_eq!(plan.next(BOTH, begun), LabelAction::Set(BOTH));
        plan.succeeded(Some(BOTH), begun);
        assert_eq!(plan.next(BOTH, after(begun, 4999)), LabelAction::Wait);
        assert_eq!(plan.next(BOTH, after(begun, 5000)), LabelAction::Read);
        let changed = LeaderLabels::NONE;
        assert_eq!(
            plan.next(changed, after(begun, 1)),
            LabelAction::Set(changed)
        );
        // Another client has removed a label.
        plan.succeeded(None, after(begun, 5000));
        assert_eq!(plan.next(BOTH, after(begun, 5000)), LabelAction::Set(BOTH));
    }

    #[test]
    fn delay_doubles_after_each_failure() {
        let mut now = Instant::now();
        let mut plan = LabelPlan::new(INTERVAL, now);
        let mut delays = Vec::new();
        for _ in 0..8 {
            plan.failed(LabelAction::Set(BOTH), None, now);
            let begun = now;
            while plan.next(BOTH, now) == LabelAction::Wait {
                now += Duration::from_millis(250);
            }
            delays.push((now - begun).as_millis());
        }
        assert_eq!(delays, [250, 500, 1000, 2000, 4000, 8000, 10_000, 10_000]);
        plan.retry_now(now);
        assert_eq!(plan.next(BOTH, now), LabelAction::Set(BOTH));
    }

    #[test]
    fn server_can_request_a_longer_delay() {
        let now = Instant::now();
        for (asked, delays) in [(0, 0), (30, 30), (1_000_000, 300)] {
            let mut plan = LabelPlan::new(INTERVAL, now);
            plan.failed(LabelAction::Read, Some(Duration::from_secs(asked)), now);
            let end = now + Duration::from_secs(delays);
            assert_eq!(
                plan.next(BOTH, end - Duration::from_millis(1)),
                LabelAction::Wait
            );
            assert_eq!(
                plan.next(BOTH, end + FIRST_RETRY_DELAY),
                LabelAction::Set(BOTH)
            );
            // Shutdown does not wait for the delay.
            plan.retry_now(now);
            assert_eq!(plan.next(BOTH, now), LabelAction::Set(BOTH));
        }
    }

    #[test]
    fn labels_are_unknown_after_a_failed_patch() {
        let now = Instant::now();
        let mut plan = LabelPlan::new(INTERVAL, now);
        plan.succeeded(Some(BOTH), now);
        plan.failed(LabelAction::Read, None, now);
        assert!(plan.shows(BOTH), "a failed read changes nothing");
        plan.failed(LabelAction::Set(LeaderLabels::NONE), None, now);
        assert!(!plan.shows(BOTH));
        let later = now + MAX_RETRY_DELAY;
        assert_eq!(plan.next(BOTH, later), LabelAction::Set(BOTH));
    }

    #[test]
    fn delay_does_not_overflow() {
        let now = Instant::now();
        let mut plan = LabelPlan::new(INTERVAL, now);
        for _ in 0..1000 {
            plan.failed(LabelAction::Read, None, now);
        }
        assert_eq!(
            plan.next(BOTH, now + MAX_RETRY_DELAY),
            LabelAction::Set(BOTH)
        );
    }
}
