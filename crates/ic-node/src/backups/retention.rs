//! Decides which backups are removed.
//!
//! It never reads the clock, so a clock that jumps ahead expires nothing. Instead of the last 30 midnights, it counts the
//! last 30 days that ended with a new backup. These include the backup that was current at each of those midnights.

use ic_view::view::Timestamp;

use super::schedule::DAY;

/// Number of backups that are kept because they are the latest.
const LATEST: usize = 24;
/// Number of backups that are kept because they were current at a midnight, in UTC.
const MIDNIGHTS: usize = 30;
/// Number of backups that are kept because they were the last before a loss.
const LOSSES: usize = 3;
/// Maximum size of all backups in bytes. Only the newest may exceed it.
pub const MAX_BYTES: u64 = 256 << 20;

/// What the decision needs to know of a backup.
#[derive(Debug, Clone, Copy)]
pub struct Candidate {
    pub time: Timestamp,
    pub bytes: u64,
    /// Whether the data after it is that of another database.
    pub precedes_loss: bool,
}

/// Why a backup is kept. At the size limit, the earlier variants go first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    Latest,
    Midnight,
    Loss,
}

/// Returns the positions of the backups to remove, so that the rest has at most `max_bytes`. `backups` are in the order
/// in which they were made. The newest always stays.
pub fn surplus(backups: &[Candidate], max_bytes: u64) -> Vec<usize> {
    let (mut surplus, mut kept) = (Vec::new(), Vec::new());
    let (mut midnights, mut losses) = (0, 0);
    for (position, pair) in backups.windows(2).enumerate().rev() {
        let (backup, next) = (pair[0], pair[1]);
        let ends_day = backup.time / DAY != next.time / DAY;
        midnights += usize::from(ends_day);
        losses += usize::from(backup.precedes_loss);
        if backup.precedes_loss && losses <= LOSSES {
            kept.push((Reason::Loss, position));
        } else if ends_day && midnights <= MIDNIGHTS {
            kept.push((Reason::Midnight, position));
        } else if backups.len() - position <= LATEST {
            kept.push((Reason::Latest, position));
        } else {
            surplus.push(position);
        }
    }
    let sizes = kept.iter().map(|(_, position)| backups[*position].bytes);
    let mut bytes = sizes.sum::<u64>() + backups.last().map_or(0, |newest| newest.bytes);
    kept.sort();
    for (_, position) in kept {
        if bytes > max_bytes {
            bytes -= backups[position].bytes;
            surplus.push(position);
        }
    }
    surplus.sort_unstable();
    surplus
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = DAY / 24;

    fn backup(time: Timestamp, bytes: u64) -> Candidate {
        Candidate {
            time,
            bytes,
            precedes_loss: false,
        }
    }

    /// Adds backups one after the other, and returns the times of those that remain.
    fn remaining(new: impl IntoIterator<Item = Candidate>) -> Vec<Timestamp> {
        let mut backups = Vec::new();
        for backup in new {
            backups.push(backup);
            for position in surplus(&backups, MAX_BYTES).into_iter().rev() {
                backups.remove(position);
            }
        }
        backups.iter().map(|backup| backup.time).collect()
    }

    fn hourly(days: u64) -> impl Iterator<Item = Candidate> {
        (0..days * 24).map(|hour| backup(hour * HOUR, 1))
    }

    #[test]
    fn latest_backups_and_those_of_midnights_stay() {
        let midnights = (70..100).map(|day| day * DAY - HOUR);
        let latest = (0..24).map(|hour| 99 * DAY + hour * HOUR);
        assert_eq!(
            remaining(hourly(100)),
            Vec::from_iter(midnights.chain(latest))
        );
    }

    #[test]
    fn backup_that_was_current_at_midnight_stays_however_old() {
        let busy_day = (0..500).map(|minute| backup(900 * DAY + minute * 60_000, 1));
        let times = remaining([backup(0, 1), backup(HOUR, 1)].into_iter().chain(busy_day));
        assert_eq!((times[0], times.len()), (HOUR, 25));
    }

    #[test]
    fn clock_that_jumps_costs_one_midnight_and_never_the_newest() {
        for wrong in [0, 30_000 * DAY] {
            let jumped = (0..50).map(|number| backup(wrong + number, 1));
            let corrected = (0..50).map(|number| backup(100 * DAY + number, 1));
            let times = remaining(hourly(100).chain(jumped).chain(corrected));
            let midnights = (72..=100).map(|day| day * DAY - HOUR);
            let latest = (26..50).map(|number| 100 * DAY + number);
            let expected = midnights.chain([wrong + 49]).chain(latest);
            assert_eq!(times, Vec::from_iter(expected));
        }
    }

    #[test]
    fn at_the_size_limit_the_latest_go_first_and_never_the_newest() {
        let times = [1, DAY + 1, 2 * DAY + 1, 2 * DAY + 2, 2 * DAY + 3];
        let mut backups = times.map(|time| backup(time, 10));
        assert_eq!(surplus(&backups, 50), [0; 0]);
        assert_eq!(surplus(&backups, 49), [2]);
        assert_eq!(surplus(&backups, 20), [0, 2, 3]);
        assert_eq!(surplus(&backups, 0), [0, 1, 2, 3]);
        backups[2].precedes_loss = true;
        assert_eq!(surplus(&backups, 20), [0, 1, 3]);
    }

    #[test]
    fn last_backup_before_a_loss_outlasts_all_that_follow() {
        let good = Candidate {
            precedes_loss: true,
            ..backup(0, 1)
        };
        let times = remaining([good].into_iter().chain(hourly(100).skip(1)));
        assert_eq!((times[0], times.len()), (0, 55));
    }
}
