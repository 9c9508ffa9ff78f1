//! Rates of recent events, from a count for each of the last seconds. Each event updates the counts, so that no
//! timer is needed.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::Recent;

/// Length of the shorter time span, in seconds.
const TEN_SECONDS: u64 = 10;
/// Length of the longer time span, in seconds.
const MINUTE: u64 = 60;
/// Number of per-second slots. They must cover the last minute, the current second, and the second that began a minute
/// ago.
const SECONDS: usize = 64;

/// Counts of events in each second of the last minute.
#[derive(Debug)]
pub(crate) struct Rate {
    started: Instant,
    /// Each slot has a timestamp in seconds in its upper 32 bits, and that second's count in its lower 32 bits.
    seconds: [AtomicU64; SECONDS],
}

impl Rate {
    pub(crate) fn new() -> Rate {
        Rate {
            started: Instant::now(),
            seconds: [const { AtomicU64::new(0) }; SECONDS],
        }
    }

    pub(crate) fn count(&self) {
        self.count_at(self.started.elapsed());
    }

    /// Returns the number of recent events.
    pub(crate) fn recent(&self) -> Recent {
        self.recent_at(self.started.elapsed())
    }

    fn count_at(&self, now: Duration) {
        let now = second(now);
        let slot = &self.seconds[usize::from(now as u8) % SECONDS];
        let add = |old: u64| {
            // The count of an old second is replaced. A count at the maximum stays there.
            let count = if old >> 32 == now {
                (old & u64::from(u32::MAX)).saturating_add(1)
            } else {
                1
            };
            Some(now << 32 | count.min(u64::from(u32::MAX)))
        };
        // `add` never returns `None`, so that this cannot fail.
        let _ = slot.fetch_update(Ordering::Relaxed, Ordering::Relaxed, add);
    }

    fn recent_at(&self, now: Duration) -> Recent {
        let slots = self.seconds.iter();
        let slots: Vec<(u64, u64)> = slots
            .map(|slot| slot.load(Ordering::Relaxed))
            .map(|slot| (slot >> 32, slot & u64::from(u32::MAX)))
            .collect();
        let within = |span: u64| {
            let counts = slots.iter().map(|(at, count)| {
                let age = second(now).saturating_sub(*at);
                match age.cmp(&span) {
                    std::cmp::Ordering::Less => *count,
                    // Only the end of this second is within the time span.
                    std::cmp::Ordering::Equal => {
                        let left = 1000 - u64::from(now.subsec_millis());
                        (count * left).div_ceil(1000)
                    }
                    std::cmp::Ordering::Greater => 0,
                }
            });
            counts.sum()
        };
        Recent {
            ten_seconds: within(TEN_SECONDS),
            minute: within(MINUTE),
        }
    }
}

/// Returns a timestamp in whole seconds. 32 bits are enough for a century.
fn second(at: Duration) -> u64 {
    at.as_secs() & u64::from(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    fn recent(rate: &Rate, milliseconds: u64) -> (u64, u64) {
        let recent = rate.recent_at(at(milliseconds));
        (recent.ten_seconds, recent.minute)
    }

    #[test]
    fn old_events_leave_both_time_spans() {
        let rate = Rate::new();
        assert_eq!(recent(&rate, 0), (0, 0));
        for _ in 0..100 {
            rate.count_at(at(500));
        }
        assert_eq!(recent(&rate, 500), (100, 100));
        assert_eq!(recent(&rate, 9_999), (100, 100));
        // The first second leaves the shorter time span.
        assert_eq!(recent(&rate, 10_250), (75, 100));
        assert_eq!(recent(&rate, 11_000), (0, 100));
        assert_eq!(recent(&rate, 60_500), (0, 50));
        assert_eq!(recent(&rate, 61_000), (0, 0));
    }

    #[test]
    fn constant_rate_is_reported_as_such() {
        let rate = Rate::new();
        for tenth in 0..2000 {
            rate.count_at(at(100 * tenth));
        }
        assert_eq!(recent(&rate, 199_999), (100 + 1, 600 + 1));
        // Much later, all earlier slots are stale.
        rate.count_at(at(10_000_000));
        assert_eq!(recent(&rate, 10_000_001), (1, 1));
    }
}
