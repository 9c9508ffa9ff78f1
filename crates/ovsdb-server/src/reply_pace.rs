//! How quickly a service's replies follow each other. This decides about busy polling.
//!
//! Waking an idle processor can take longer than a request. While requests arrive back to back, the session that has
//! replied last polls for the next one instead of letting its thread sleep.

use std::time::{Duration, Instant};

use crate::locks::SessionId;

/// Time after a reply within which the next one continues a series. It is also the maximum time of polling.
const MAX_REPLY_INTERVAL: Duration = Duration::from_micros(150);
/// Number of replies in a series from which polling begins. A series polls in vain only once, at its end.
const MIN_SERIES: u32 = 32;

/// The last replies that sessions of a service had right after handling their input.
#[derive(Debug, Default)]
pub(crate) struct ReplyPace {
    /// Session and time of the last reply. `None` before the first one.
    last: Option<(SessionId, Instant)>,
    series: u32,
}

impl ReplyPace {
    /// Notes that a session has replies. Returns whether the previous replies were those of another session.
    pub(crate) fn note(&mut self, session: SessionId, now: Instant) -> bool {
        let previous = self.last.replace((session, now));
        let continues = previous.is_some_and(|(_, time)| now - time < MAX_REPLY_INTERVAL);
        self.series = if continues {
            self.series.saturating_add(1)
        } else {
            1
        };
        previous.is_some_and(|(other, _)| other != session)
    }

    /// Returns until when a session should poll, or `None` if it should not.
    pub(crate) fn poll_deadline(&self, session: SessionId) -> Option<Instant> {
        let (last, time) = self.last?;
        (last == session && self.series >= MIN_SERIES).then(|| time + MAX_REPLY_INTERVAL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_last_session_of_long_series_polls() {
        let (mut pace, mut now) = (ReplyPace::default(), Instant::now());
        for _ in 1..MIN_SERIES {
            now += MAX_REPLY_INTERVAL / 2;
            assert!(!pace.note(1, now));
            assert_eq!(pace.poll_deadline(1), None);
        }
        assert!(pace.note(2, now));
        assert_eq!(pace.poll_deadline(1), None);
        assert_eq!(pace.poll_deadline(2), Some(now + MAX_REPLY_INTERVAL));
        pace.note(2, now + MAX_REPLY_INTERVAL);
        assert_eq!(pace.poll_deadline(2), None);
    }
}
