//! Rate limit for log lines that unauthenticated peers can cause.

use parking_lot::Mutex;
use std::time::{Duration, Instant};

use crate::TokenBucket;

/// Default number of lines that can be logged at once. Further ones are counted instead.
const DEFAULT_BURST: u32 = 10;
/// Default interval after which one more line can be logged.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(2);

/// Decides which lines are logged, and counts the others.
#[derive(Debug)]
pub struct LogRateLimiter {
    state: Mutex<State>,
}

impl Default for LogRateLimiter {
    fn default() -> Self {
        LogRateLimiter::new()
    }
}

#[derive(Debug)]
struct State {
    bucket: TokenBucket,
    suppressed: u64,
}

impl LogRateLimiter {
    /// Creates a limiter with the default limits.
    pub fn new() -> Self {
        LogRateLimiter::with(DEFAULT_BURST, DEFAULT_INTERVAL)
    }

    /// Creates a limiter that allows `burst` lines at once and one more after each `interval`.
    pub fn with(burst: u32, interval: Duration) -> Self {
        LogRateLimiter {
            state: Mutex::new(State {
                bucket: TokenBucket::new(burst, interval, Instant::now()),
                suppressed: 0,
            }),
        }
    }

    /// Returns the number of lines suppressed since the last one if a line may be logged now, or `None` if it may not.
    pub fn allow(&self) -> Option<u64> {
        self.allow_at(Instant::now())
    }

    /// Same as [`LogRateLimiter::allow`] at a given time.
    pub fn allow_at(&self, now: Instant) -> Option<u64> {
        let mut state = self.state.lock();
        if !state.bucket.take(now) {
            state.suppressed += 1;
            return None;
        }
        Some(std::mem::take(&mut state.suppressed))
    }

    /// Returns whether the limiter is in its initial state, so that it can be replaced by a new one.
    pub fn is_idle_at(&self, now: Instant) -> bool {
        let state = self.state.lock();
        state.suppressed == 0 && state.bucket.is_full(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excess_lines_are_counted() {
        let limit = LogRateLimiter::new();
        let now = Instant::now();
        assert!(limit.is_idle_at(now));
        let written = (0..100).filter(|_| limit.allow_at(now).is_some()).count();
        assert_eq!(written, DEFAULT_BURST as usize);
        assert_eq!(
            limit.allow_at(now + DEFAULT_INTERVAL),
            Some(100 - u64::from(DEFAULT_BURST))
        );
        assert_eq!(limit.allow_at(now + DEFAULT_INTERVAL), None);
        assert!(!limit.is_idle_at(now + DEFAULT_INTERVAL * DEFAULT_BURST));
        let slow = LogRateLimiter::with(1, DEFAULT_INTERVAL * 10);
        assert_eq!(slow.allow_at(now), Some(0));
        assert!(!slow.is_idle_at(now + DEFAULT_INTERVAL * 9));
        assert!(slow.is_idle_at(now + DEFAULT_INTERVAL * 11));
    }
}
