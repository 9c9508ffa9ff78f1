//! Timers for periodic checks, which expire together.
//!
//! A member has about 30 such checks. Each takes less time than waking a thread for it, so a server rounds their times to
//! a common grid. Without [`align`], as in tests on simulated time, the timers are not rounded.

use std::sync::OnceLock;
use std::time::Duration;

use tokio::time::{Instant, Interval, MissedTickBehavior, Sleep};

/// Distance between two points of the grid. Periods should be multiples of it.
const STEP: Duration = Duration::from_millis(100);

static ORIGIN: OnceLock<Instant> = OnceLock::new();

/// Starts the grid for this process.
pub fn align() {
    ORIGIN.get_or_init(Instant::now);
}

/// Returns the last point of the grid that is not after `time`.
fn round_down(time: Instant, origin: Instant) -> Instant {
    let excess = (time - origin).as_nanos() % STEP.as_nanos();
    time - Duration::from_nanos_u128(excess)
}

/// A timer that ticks at once, and then once in each period. After a late tick, a whole period follows.
#[derive(Debug)]
pub struct Ticks(Interval);

impl Ticks {
    /// Waits for the next tick. Cancel safe.
    pub async fn tick(&mut self) {
        self.0.tick().await;
        if ORIGIN.get().is_some() {
            self.0.reset_at(near(Instant::now() + self.0.period()));
        }
    }
}

pub fn every(period: Duration) -> Ticks {
    let mut interval: Interval = tokio::time::interval(period);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    Ticks(interval)
}

/// Returns the point of the grid that is nearest to `time`.
pub fn near(time: Instant) -> Instant {
    let round = |origin: &Instant| round_down(time + STEP / 2, *origin);
    ORIGIN.get().map_or(time, round)
}

/// Waits for `pause`, give or take half a step of the grid.
pub fn pause(pause: Duration) -> Sleep {
    tokio::time::sleep_until(near(Instant::now() + pause))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_within_a_step_are_rounded_to_the_same_point() {
        let origin = Instant::now();
        let rounded = [0, 99, 100, 250, 86_400_001].map(|milliseconds| {
            let time = origin + Duration::from_millis(milliseconds);
            (round_down(time, origin) - origin).as_millis()
        });
        assert_eq!(rounded, [0, 0, 100, 200, 86_400_000]);
    }
}
