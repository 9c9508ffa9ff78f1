//! Limits how long logging threads wait for their lines to be written.
//!
//! As with `ovsdb-server`, a script that has received the reply to a request expects the related lines to be in the log
//! already. A healthy disk writes a line in microseconds, so the logging thread waits for the write. The budget
//! prevents a slow or hanging disk from delaying clients and heartbeats.

use std::time::{Duration, Instant};

/// Maximum time of a single wait: half of the shortest election timer.
pub(crate) const MAX_WAIT: Duration = Duration::from_millis(50);
/// The budget grows by the time that passes, divided by this number.
const REFILL_DIVISOR: u32 = 10;

#[derive(Debug)]
pub(crate) struct WaitBudget {
    left: Duration,
    refilled: Instant,
}

impl WaitBudget {
    pub(crate) fn new(now: Instant) -> WaitBudget {
        WaitBudget {
            left: MAX_WAIT,
            refilled: now,
        }
    }

    /// Returns how long a wait that begins now may take.
    pub(crate) fn left(&mut self, now: Instant) -> Duration {
        let passed = now.saturating_duration_since(self.refilled);
        self.refilled += passed;
        self.left = MAX_WAIT.min(self.left + passed / REFILL_DIVISOR);
        self.left
    }

    pub(crate) fn spend(&mut self, waited: Duration) {
        self.left = self.left.saturating_sub(waited);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_output_costs_a_tenth_of_the_time() {
        let start = Instant::now();
        let (mut budget, mut now, mut waited) = (WaitBudget::new(start), start, Duration::ZERO);
        while now < start + Duration::from_secs(10) {
            let wait = budget.left(now).min(Duration::from_millis(40));
            budget.spend(wait);
            waited += wait;
            now += wait + Duration::from_millis(1);
        }
        assert!((1000..=1050).contains(&waited.as_millis()), "{waited:?}");
        assert_eq!(budget.left(now + Duration::from_secs(60)), MAX_WAIT);
    }
}
