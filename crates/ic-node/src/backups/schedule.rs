//! Decides when the data is compared with the last backup. All times are those of the monotonic clock.

use ic_view::view::Timestamp;

/// Time from an important change to its backup, and between two attempts, in milliseconds. The changes of one task thus
/// share a backup, and constant changes cause at most one a minute.
pub const MINUTE: u64 = 60_000;
pub const DAY: u64 = 86_400_000;

/// The differences from the last backup that call for a new one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Those in transit switches, routers, ports and guard rules.
    Important,
    Anything,
}

#[derive(Debug)]
pub struct Schedule {
    /// When an important change is due, or `None` if there has been none since the last comparison.
    important: Option<Timestamp>,
    daily: Timestamp,
    /// The time before which nothing is due.
    earliest: Timestamp,
}

impl Schedule {
    /// Creates the schedule of a server that has begun to serve. `age` is that of the last backup in milliseconds, or
    /// `None` if there is none or its date is in the future.
    pub fn new(now: Timestamp, age: Option<u64>) -> Schedule {
        Schedule {
            // The data may have changed since the last backup.
            important: Some(now),
            daily: now + age.map_or(0, |age| DAY.saturating_sub(age)),
            earliest: now + MINUTE,
        }
    }

    pub fn note_important_change(&mut self, time: Timestamp) {
        self.important.get_or_insert(time + MINUTE);
    }

    /// Returns the comparison that is due, if any.
    pub fn due(&self, now: Timestamp) -> Option<Scope> {
        if now < self.earliest {
            None
        } else if now >= self.daily {
            Some(Scope::Anything)
        } else if self.important.is_some_and(|due| now >= due) {
            Some(Scope::Important)
        } else {
            None
        }
    }

    /// Records that the last backup has the data of `time`, as far as `scope` goes.
    pub fn note_current(&mut self, time: Timestamp, scope: Scope) {
        self.important = None;
        if scope == Scope::Anything {
            self.daily = time + DAY;
        }
    }

    /// Records that what is due has to be tried again.
    pub fn postpone(&mut self, now: Timestamp) {
        self.earliest = now + MINUTE;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_comparison_is_a_minute_after_the_start() {
        for (age, scope) in [
            (None, Scope::Anything),
            (Some(2 * DAY), Scope::Anything),
            (Some(DAY / 2), Scope::Important),
        ] {
            let schedule = Schedule::new(0, age);
            assert_eq!(schedule.due(MINUTE - 1), None);
            assert_eq!(schedule.due(MINUTE), Some(scope));
        }
    }

    #[test]
    fn restart_does_not_put_the_daily_backup_off() {
        let mut schedule = Schedule::new(0, Some(DAY / 2));
        schedule.note_current(MINUTE, Scope::Important);
        assert_eq!(schedule.due(DAY / 2 - 1), None);
        assert_eq!(schedule.due(DAY / 2), Some(Scope::Anything));
        schedule.note_current(DAY / 2, Scope::Anything);
        assert_eq!(schedule.due(DAY), None);
    }

    #[test]
    fn further_changes_do_not_put_the_backup_off_and_a_failure_is_retried() {
        let mut schedule = Schedule::new(0, None);
        schedule.note_current(MINUTE, Scope::Anything);
        schedule.note_important_change(5 * MINUTE);
        schedule.note_important_change(6 * MINUTE - 1);
        assert_eq!(schedule.due(6 * MINUTE - 1), None);
        assert_eq!(schedule.due(6 * MINUTE), Some(Scope::Important));
        schedule.postpone(6 * MINUTE);
        assert_eq!(schedule.due(7 * MINUTE - 1), None);
        assert_eq!(schedule.due(7 * MINUTE), Some(Scope::Important));
    }
}
