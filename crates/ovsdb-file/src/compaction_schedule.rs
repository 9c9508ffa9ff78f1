//! Decides when to compact, by the rules of `ovsdb-server`, as a pure function of time and sizes:
//!
//! * No compaction in the first 10 to 20 minutes after startup and after each compaction. The exact time is random, so
//!   that servers and databases do not all compact at once.
//! * Then a compaction is due if there are at least 100 records and the file is larger than 10 MiB
//!   and more than twice its size after the last compaction.
//! * A compaction is due after a day in any case.
//! * After a failed compaction, the next attempt follows after 1 to 2 minutes.
//! * If no compaction is due, a clustered server checks again only after 1 to 2 minutes. So members
//!   whose files reach the size at the same time still compact at different times.

use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const MIN_RECORDS: u64 = 100;
const MIN_SIZE: u64 = 10 * 1024 * 1024;

/// The service model of a database. The rules of the two models differ slightly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Model {
    Standalone,
    Clustered,
}

/// The time window for the next compaction. In all methods, `now` is the monotonic time since an arbitrary origin, and
/// `random` is a uniformly distributed number.
#[derive(Clone, Debug)]
pub struct CompactionSchedule {
    model: Model,
    earliest: Duration,
    /// The time at which a compaction is due whatever the file's size.
    latest: Duration,
}

impl CompactionSchedule {
    /// Creates the schedule of a database that is opened now.
    pub fn new(model: Model, now: Duration, random: u64) -> CompactionSchedule {
        CompactionSchedule {
            model,
            earliest: now + randomize(10 * MINUTE, random),
            latest: now + DAY,
        }
    }

    /// Returns whether to compact now. This is cheap; call it every few seconds. [`Status`](crate::Status) provides
    /// these arguments:
    ///
    /// * `records`: the number of records read and written since the database was opened. As in
    ///   `ovsdb-server`, a compaction does not reset it.
    /// * `size`: the file's length in bytes.
    /// * `base`: the file's length after the last compaction, in bytes.
    pub fn is_due(
        &mut self,
        now: Duration,
        records: u64,
        size: u64,
        base: u64,
        random: u64,
    ) -> bool {
        if now < self.earliest {
            return false;
        }
        let is_due = if now < self.latest {
            records >= MIN_RECORDS && size > MIN_SIZE && size / 2 > base
        } else {
            records > 0
        };
        if !is_due && self.model == Model::Clustered {
            self.earliest = now + randomize(MINUTE, random);
        }
        is_due
    }

    /// Updates the schedule after a compaction. A failed one is retried soon, and does not postpone
    /// the daily one.
    pub fn finished(&mut self, now: Duration, succeeded: bool, random: u64) {
        self.earliest = now + randomize(if succeeded { 10 * MINUTE } else { MINUTE }, random);
        if succeeded {
            self.latest = now + DAY;
        }
    }
}

/// Returns a random duration between `base` and twice that.
fn randomize(base: Duration, random: u64) -> Duration {
    let range = u64::try_from(base.as_millis()).unwrap_or(u64::MAX).max(1);
    base + Duration::from_millis(random % range)
}

#[cfg(test)]
mod tests {
    use super::*;

    const BIG: u64 = MIN_SIZE + 1;

    fn minutes(n: u64) -> Duration {
        Duration::from_secs(60 * n)
    }

    #[test]
    fn nothing_is_due_before_the_random_minimum() {
        let mut at_once = CompactionSchedule::new(Model::Standalone, Duration::ZERO, 0);
        assert!(!at_once.is_due(minutes(10) - Duration::from_millis(1), 100, BIG, 0, 0));
        assert!(at_once.is_due(minutes(10), 100, BIG, 0, 0));
        let mut late = CompactionSchedule::new(Model::Standalone, Duration::ZERO, 599_999);
        assert!(!late.is_due(minutes(20) - Duration::from_millis(2), 100, BIG, 0, 0));
        assert!(late.is_due(minutes(20), 100, BIG, 0, 0));
    }

    #[test]
    fn compaction_is_due_after_the_file_has_doubled() {
        let mut schedule = CompactionSchedule::new(Model::Standalone, Duration::ZERO, 0);
        let now = minutes(30);
        assert!(!schedule.is_due(now, 99, BIG, 0, 0));
        assert!(!schedule.is_due(now, 100, MIN_SIZE, 0, 0));
        assert!(!schedule.is_due(now, 100, 2 * BIG, BIG, 0));
        assert!(schedule.is_due(now, 100, 2 * BIG + 2, BIG, 0));
    }

    #[test]
    fn compaction_is_due_daily_whatever_the_size() {
        let mut schedule = CompactionSchedule::new(Model::Standalone, Duration::ZERO, 0);
        assert!(!schedule.is_due(DAY - minutes(1), 1, 100, 100, 0));
        assert!(schedule.is_due(DAY, 1, 100, 100, 0));
        assert!(!schedule.is_due(DAY, 0, 100, 100, 0));
    }

    #[test]
    fn failed_compaction_is_retried_soon() {
        let mut schedule = CompactionSchedule::new(Model::Standalone, Duration::ZERO, 0);
        schedule.finished(DAY, false, 0);
        assert!(!schedule.is_due(DAY + minutes(1) - Duration::from_millis(1), 1, 0, 0, 0));
        assert!(
            schedule.is_due(DAY + minutes(1), 1, 0, 0, 0),
            "the daily compaction is still due"
        );
        schedule.finished(DAY + minutes(1), true, 0);
        assert_eq!(schedule.earliest, DAY + minutes(11));
        assert!(!schedule.is_due(DAY + minutes(20), 1, 0, 0, 0));
    }

    #[test]
    fn clustered_server_checks_again_at_random_times() {
        let mut schedule = CompactionSchedule::new(Model::Clustered, Duration::ZERO, 0);
        assert!(!schedule.is_due(minutes(10), 1, 0, 0, 30_000));
        assert_eq!(schedule.earliest, minutes(11) + Duration::from_secs(30));
        assert!(!schedule.is_due(minutes(11), 100, BIG, 0, 0));
        assert!(schedule.is_due(minutes(12), 100, BIG, 0, 0));
    }
}
