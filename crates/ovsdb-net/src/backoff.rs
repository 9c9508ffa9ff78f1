//! Delays between connection attempts.

use std::time::Duration;

/// Exponential backoff: the delay doubles with each failure, up to a limit.
///
/// It has no clock and no jitter, so a simulation repeats exactly. The limit is an argument, as it depends on the kind
/// of failure for Raft, and operators can change it for remotes.
#[derive(Debug)]
pub struct Backoff {
    initial: Duration,
    last: Option<Duration>,
}

impl Backoff {
    /// Creates a backoff with the delay after the first failure.
    pub fn new(initial: Duration) -> Self {
        Backoff {
            initial,
            last: None,
        }
    }

    /// Returns to the initial delay, after a success.
    pub fn reset(&mut self) {
        self.last = None;
    }

    /// Counts a failure, and returns the delay before the next attempt.
    pub fn next_delay(&mut self, max: Duration) -> Duration {
        *self.last.insert(self.peek_delay(max))
    }

    /// Returns what [`next_delay`](Self::next_delay) would.
    pub fn peek_delay(&self, max: Duration) -> Duration {
        let doubled = self.last.map(|last| last.saturating_mul(2));
        doubled.unwrap_or(self.initial).min(max)
    }

    /// Returns the delay before the current attempt, or zero if none has failed since the last reset.
    pub fn last_delay(&self) -> Duration {
        self.last.unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_up_to_the_limit_until_reset() {
        let ms = Duration::from_millis;
        let mut backoff = Backoff::new(ms(20));
        let delays: Vec<_> = (0..6).map(|_| backoff.next_delay(ms(100))).collect();
        assert_eq!(delays, [20, 40, 80, 100, 100, 100].map(ms));
        assert_eq!(backoff.peek_delay(ms(1000)), ms(200));
        assert_eq!(backoff.last_delay(), ms(100));
        assert_eq!(backoff.next_delay(ms(1000)), ms(200));
        backoff.reset();
        assert_eq!(backoff.last_delay(), Duration::ZERO);
        assert_eq!(backoff.next_delay(ms(1000)), ms(20));
    }
}
