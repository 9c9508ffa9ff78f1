//! Timestamp arithmetic. It saturates, because members' reports may contain any value.

use std::time::Duration;

use ic_view::view::Timestamp;

/// The operations that relate a [`Timestamp`] to a [`Duration`].
pub trait Time {
    /// Returns the time from `earlier` to this one, or zero if `earlier` is later.
    fn since(self, earlier: Timestamp) -> Duration;
    fn apart(self, other: Timestamp) -> Duration;
    fn plus(self, duration: Duration) -> Timestamp;
    fn minus(self, duration: Duration) -> Timestamp;
}

impl Time for Timestamp {
    fn since(self, earlier: Timestamp) -> Duration {
        Duration::from_millis(self.saturating_sub(earlier))
    }

    fn apart(self, other: Timestamp) -> Duration {
        Duration::from_millis(self.abs_diff(other))
    }

    fn plus(self, duration: Duration) -> Timestamp {
        self.saturating_add(duration.as_millis().try_into().unwrap_or(u64::MAX))
    }

    fn minus(self, duration: Duration) -> Timestamp {
        self.saturating_sub(0.plus(duration))
    }
}
