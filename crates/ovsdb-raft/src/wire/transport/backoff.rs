//! Delays between connection attempts.

use std::time::Duration;

/// Exponential backoff: the delay doubles with each failure, up to a limit.
#[derive(Debug)]
pub(super) struct Backoff {
    initial: Duration,
    next: Duration,
}

impl Backoff {
    pub(super) fn new(initial: Duration) -> Self {
        Backoff {
            initial,
            next: initial,
        }
    }

    /// Returns to the initial delay, after a success.
    pub(super) fn reset(&mut self) {
        self.next = self.initial;
    }

    /// Returns the delay before the next attempt, which is `max` at most.
    pub(super) fn next_delay(&mut self, max: Duration) -> Duration {
        let delay = self.next.min(max);
        self.next = delay * 2;
        delay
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
        assert_eq!(backoff.next_delay(ms(1000)), ms(200));
        backoff.reset();
        assert_eq!(backoff.next_delay(ms(1000)), ms(20));
    }
}
