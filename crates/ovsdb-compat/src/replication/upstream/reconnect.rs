//! When to try the next remote, as a state machine without a clock.

use std::time::Duration;

use ovsdb_net::backoff::Backoff;

/// Wait after the first failure, and minimum timeout of a connection attempt.
const MIN_WAIT: Duration = Duration::from_secs(1);

/// Tries each remote once without a wait, and backs off after that.
#[derive(Debug)]
pub(super) struct Reconnect {
    max_wait: Duration,
    backoff: Backoff,
    /// Number of attempts until the backoff starts. Only the last of them is followed by a wait.
    attempts_before_wait: usize,
}

impl Reconnect {
    pub(super) fn new(max_wait: Duration, remotes: usize) -> Reconnect {
        Reconnect {
            max_wait: max_wait.max(MIN_WAIT),
            backoff: Backoff::new(MIN_WAIT),
            attempts_before_wait: remotes,
        }
    }

    /// Returns the timeout of the next connection attempt.
    pub(super) fn connect_timeout(&self) -> Duration {
        self.backoff.last_delay().max(MIN_WAIT)
    }

    /// Lets each remote be tried again without waiting, after a disconnection that is not a failure.
    pub(super) fn reset(&mut self, remotes: usize) {
        self.attempts_before_wait = remotes + 1;
    }

    /// Returns the wait after a failed attempt.
    pub(super) fn after_failure(&mut self) -> Duration {
        self.next_wait(None)
    }

    /// Returns the wait after the loss of a connection that received data for `active`.
    pub(super) fn after_disconnect(&mut self, active: Duration) -> Duration {
        self.next_wait(Some(active))
    }

    fn next_wait(&mut self, active: Option<Duration>) -> Duration {
        if self.attempts_before_wait > 1 {
            self.attempts_before_wait -= 1;
            self.backoff.reset();
            return Duration::ZERO;
        }
        if active.is_some_and(|active| active >= self.backoff.last_delay()) {
            self.backoff.reset();
        }
        self.backoff.next_delay(self.max_wait)
    }

    /// Returns whether further failures are not logged, as the wait has reached its maximum.
    pub(super) fn is_log_suppressed(&self) -> bool {
        self.backoff.last_delay() >= self.max_wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(waits: impl IntoIterator<Item = Duration>) -> Vec<u64> {
        waits.into_iter().map(|wait| wait.as_secs()).collect()
    }

    #[test]
    fn wait_doubles_up_to_maximum() {
        let mut reconnect = Reconnect::new(Duration::from_secs(8), 1);
        let waits: Vec<_> = (0..6).map(|_| reconnect.after_failure()).collect();
        assert_eq!(seconds(waits), [1, 2, 4, 8, 8, 8]);
        assert!(reconnect.is_log_suppressed());
        assert_eq!(reconnect.connect_timeout().as_secs(), 8);
        // A connection that is shorter than the last wait counts as a failure.
        assert_eq!(
            reconnect.after_disconnect(Duration::from_secs(1)).as_secs(),
            8
        );
        assert_eq!(
            reconnect.after_disconnect(Duration::from_secs(8)).as_secs(),
            1
        );
        let mut reconnect = Reconnect::new(Duration::from_millis(5), 1);
        let waits: Vec<_> = (0..2).map(|_| reconnect.after_failure()).collect();
        assert_eq!(seconds(waits), [1, 1]);
    }

    #[test]
    fn each_remote_is_tried_before_first_wait() {
        let mut reconnect = Reconnect::new(Duration::from_secs(8), 3);
        let waits: Vec<_> = (0..5).map(|_| reconnect.after_failure()).collect();
        assert_eq!(seconds(waits), [0, 0, 1, 2, 4]);
        reconnect.reset(1);
        assert_eq!(reconnect.after_disconnect(Duration::ZERO).as_secs(), 0);
        assert_eq!(reconnect.after_failure().as_secs(), 1);
    }
}
