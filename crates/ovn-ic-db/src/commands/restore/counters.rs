//! Decides whether a restore can keep the counters of `ovn-ic-nbctl --wait=sb`.
//!
//! While the global counters of the two databases differ, each `ovn-ic` increments its zone's counter until it equals
//! the northbound counter. A zone whose counter is already higher never stops. So the live counters are valid only if
//! no southbound counter exceeds the northbound one, which is no longer true once the northbound database has been
//! lost.

use ovsdb_engine::Version;

use super::live_values::{NB_GLOBAL, SB_GLOBAL, ZONES};
use crate::commands::named_rows::rows;

/// The column of the counters.
pub const COUNTER: &str = "nb_ic_cfg";

/// The counters of both running databases. A missing row counts as 0.
#[derive(Debug, Clone, Copy)]
pub struct Counters {
    /// The northbound counter.
    requested: i64,
    /// The global southbound counter.
    reached: i64,
    /// The highest counter of a zone.
    highest_zone: i64,
}

/// Returns whether the schema of either database has the counters.
pub fn are_in(version: &Version) -> bool {
    let schema = version.schema();
    let mut tables = [NB_GLOBAL, SB_GLOBAL].into_iter();
    tables.any(|name| {
        schema
            .find(name)
            .is_some_and(|it| schema.table(it).find(COUNTER).is_some())
    })
}

/// Returns the northbound counter.
pub fn requested(northbound: &Version) -> i64 {
    highest(northbound, NB_GLOBAL)
}

fn highest(version: &Version, table: &str) -> i64 {
    let values = rows(version, table).filter_map(|row| row.integer(COUNTER));
    values.max().unwrap_or(0)
}

impl Counters {
    /// Returns `None` if a schema has no counters.
    pub fn read(northbound: &Version, southbound: &Version) -> Option<Counters> {
        (are_in(northbound) && are_in(southbound)).then(|| Counters {
            requested: requested(northbound),
            reached: highest(southbound, SB_GLOBAL),
            highest_zone: highest(southbound, ZONES),
        })
    }

    /// Returns the value that the restore gives to the global counters, or `None` if it keeps the live ones. `saved` is
    /// the counter of the northbound backup, or `None` if that database is not restored. `awaits_zones` tells whether
    /// zones may return that have used the backup's data, and not these databases.
    pub fn correction(self, saved: Option<i64>, awaits_zones: bool) -> Option<i64> {
        let highest = self.reached.max(self.highest_zone);
        let value = match saved {
            // The zones may be counting without end. They stop when the global counters are equal.
            Some(_) if self.requested < self.reached => self.reached,
            Some(_) if self.requested == self.reached => highest,
            _ => self.requested,
        };
        // Each `ovn-ic` remembers its last value, and writes it back when it is served.
        let are_new = self.requested == 0 && self.reached == 0;
        let remembered = saved.filter(|_| awaits_zones || are_new);
        let value = value.max(remembered.unwrap_or(0));
        (value != self.requested || highest > value).then_some(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_corrected_only_if_a_zone_could_be_ahead() {
        for (case, (requested, reached, highest_zone), saved, expected) in [
            ("never used", (0, 0, 0), Some(0), None),
            ("all have confirmed", (7, 7, 7), Some(20), None),
            ("a zone is late", (7, 6, 7), Some(3), None),
            ("northbound lost", (0, 25, 25), Some(20), Some(25)),
            ("zones run away", (0, 25, 9000), Some(20), Some(25)),
            ("both lost", (0, 0, 0), Some(20), Some(20)),
            ("both lost, zones back", (0, 0, 25), Some(20), Some(25)),
            ("a zone is ahead", (7, 7, 9), Some(3), Some(9)),
            ("a zone runs away", (7, 6, 9000), Some(3), Some(7)),
            ("only southbound, valid", (7, 6, 7), None, None),
            ("only southbound, ahead", (3, 25, 25), None, Some(3)),
        ] {
            let counters = Counters {
                requested,
                reached,
                highest_zone,
            };
            assert_eq!(counters.correction(saved, false), expected, "{case}");
        }
    }

    #[test]
    fn counters_reach_the_value_that_awaited_zones_remember() {
        let counters = Counters {
            requested: 7,
            reached: 7,
            highest_zone: 7,
        };
        assert_eq!(counters.correction(Some(20), true), Some(20));
        assert_eq!(counters.correction(Some(3), true), None);
    }
}
