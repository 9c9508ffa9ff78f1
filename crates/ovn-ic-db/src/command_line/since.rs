//! The value of `events --since` and `restore --at`.

use std::time::Duration;

use ic_view::view::Timestamp;
use jiff::tz::Offset;
use jiff::{Span, SpanRelativeTo};

const ERROR: &str = "must be a time span, such as 30m, 2h or 1d, or a date in UTC, such as 2026-12-25 or '2026-12-25 13:30'";

/// The beginning of a period that lasts until now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Since {
    Age(Duration),
    Time(Timestamp),
}

impl Since {
    /// Parses a time span, or a date with an optional time. Without an offset it is in UTC, as events are shown.
    pub fn parse(text: &str) -> Result<Since, &'static str> {
        let since = age(text).map(Since::Age);
        since.or_else(|| time(text).map(Since::Time)).ok_or(ERROR)
    }

    /// Returns the first time of the period. `now` is the server's time, which may differ from this machine's.
    pub fn start(self, now: Timestamp) -> Timestamp {
        match self {
            Since::Age(age) => {
                now.saturating_sub(Timestamp::try_from(age.as_millis()).unwrap_or(Timestamp::MAX))
            }
            Since::Time(time) => time,
        }
    }
}

pub(super) fn age(text: &str) -> Option<Duration> {
    let span: Span = text.parse().ok()?;
    let duration = span.to_duration(SpanRelativeTo::days_are_24_hours());
    Duration::try_from(duration.ok()?).ok()
}

fn time(text: &str) -> Option<Timestamp> {
    let text = text.trim_end_matches("UTC").trim_end_matches([' ', ',']);
    let in_utc = || Offset::UTC.to_timestamp(text.parse().ok()?).ok();
    let time = text.parse::<jiff::Timestamp>().ok().or_else(in_utc)?;
    Some(Timestamp::try_from(time.as_millisecond()).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-12-25, 00:00 UTC, in seconds.
    const DAY: u64 = 1_798_156_800;

    #[test]
    fn spans_count_back_and_dates_are_in_utc() {
        for (text, seconds) in [
            ("30m", DAY - 1800),
            ("90 s", DAY - 90),
            ("1h30m", DAY - 5400),
            ("2 days", DAY - 172_800),
            ("1w", DAY - 604_800),
            ("0s", DAY),
            ("2026-12-25", DAY),
            ("2026-12-25, UTC", DAY),
            ("2026-12-25 13:30", DAY + 48_600),
            ("2026-12-25T13:30:05", DAY + 48_605),
            ("2026-12-25T13:30:05.000Z", DAY + 48_605),
            ("2026-12-25 13:30+01:00", DAY + 45_000),
            ("1969-01-01", 0),
        ] {
            let start = Since::parse(text).map(|it| it.start(DAY * 1000));
            assert_eq!(start, Ok(seconds * 1000), "{text}");
        }
    }

    #[test]
    fn ambiguous_and_impossible_times_are_rejected() {
        for text in [
            "",
            "30",
            "m",
            "-5m",
            "5m ago",
            "1 month",
            "99999999999999999h",
            "13:30",
            "2026-02-30",
            "12/11/2026",
        ] {
            assert_eq!(Since::parse(text), Err(ERROR), "{text}");
        }
    }
}
