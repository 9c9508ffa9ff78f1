//! A rate limit without a clock.

use std::time::{Duration, Instant};

/// Allows `burst` events at once, and one more after each `interval`.
#[derive(Debug)]
pub struct TokenBucket {
    burst: u32,
    interval: Duration,
    tokens: u32,
    refilled: Instant,
}

impl TokenBucket {
    /// Creates a full bucket.
    pub fn new(burst: u32, interval: Duration, now: Instant) -> TokenBucket {
        TokenBucket {
            burst,
            interval,
            tokens: burst,
            refilled: now,
        }
    }

    /// Takes a token. Returns false if there is none.
    pub fn take(&mut self, now: Instant) -> bool {
        let earned = self.earned(now);
        if earned > 0 {
            self.tokens = self.tokens.saturating_add(earned).min(self.burst);
            self.refilled = now;
        }
        let has_token = self.tokens > 0;
        self.tokens -= u32::from(has_token);
        has_token
    }

    /// Returns whether a whole burst is allowed again.
    pub fn is_full(&self, now: Instant) -> bool {
        self.tokens.saturating_add(self.earned(now)) >= self.burst
    }

    fn earned(&self, now: Instant) -> u32 {
        let passed = now.saturating_duration_since(self.refilled).as_millis();
        let periods = passed.checked_div(self.interval.as_millis()).unwrap_or(0);
        u32::try_from(periods).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_return_one_per_interval_up_to_the_burst() {
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let mut bucket = TokenBucket::new(3, second, start);
        let mut taken = |now| (0..10).filter(|_| bucket.take(now)).count();
        assert_eq!(taken(start), 3);
        assert_eq!(taken(start + second / 2), 0);
        assert_eq!(taken(start + second * 2), 2);
        assert_eq!(taken(start + second * 60), 3);
        assert!(!bucket.is_full(start + second * 62));
        assert!(bucket.is_full(start + second * 63));
    }
}
