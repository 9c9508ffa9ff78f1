//! Judges a transaction: takes its author and its changes, and returns any violation and the marks to set.
//!
//! The guard judges the changes, not the operations: `ovn-ic` rewrites columns without changing them, and an operation
//! can change rows that it does not name. The verdict depends only on the arguments. A [`Judge`] keeps nothing but
//! indexes, so a follower that re-executes a transaction computes the same marks as the leader.

mod bounds;
mod cells;
mod ledger;
mod marks;
mod ownership;
mod port_index;
mod ports;
pub mod protection;
mod quota;
mod stored_rules;
mod violation;

use std::net::IpAddr;
use std::sync::Arc;

use ovsdb_engine::{Amendments, Proposed, Version};

use self::ledger::Ledger;
use self::marks::RouteTables;
pub use self::marks::{all_marks, withheld_filter};
use self::port_index::PortIndex;
pub use self::stored_rules::{RulesCache, global_table, has_never_had_rules, registered_zones};
pub use self::violation::Violation;
use crate::rules::{Mode, Rules};

/// The lock that `ovn-ic` takes to work on rows that belong to no single zone.
pub const SHARED_WORK_LOCK: &str = "ovn_ic_sb";

/// The comment that makes a local transaction recheck all marks, because a server without the guard may have written
/// routes.
pub const CHECK_MARKS: &str = "guard: check the marks of all routes";

/// A client on the network.
#[derive(Debug, Clone, Copy)]
pub struct Author<'a> {
    pub address: IpAddr,
    /// The common name of its certificate.
    pub certificate: Option<&'a str>,
    /// Whether it owns [`SHARED_WORK_LOCK`], on this connection or another one.
    pub owns_lock: bool,
    /// This server's northbound rows, which tell what the owner of the lock may write. `None` if it has none.
    pub northbound: Option<&'a Version>,
}

/// The guard's decision about a transaction.
#[derive(Debug)]
pub enum Verdict {
    /// It is refused.
    Refused(Violation),
    /// It commits.
    Allowed {
        /// Rows whose mark is set or removed in the same transaction.
        marks: Amendments,
        /// Why it would be refused if the rules were enforced. Only in the mode `report`.
        reported: Option<Violation>,
    },
}

/// Judges the transactions of one database.
#[derive(Debug, Default)]
pub struct Judge {
    /// `None` until it is needed.
    ledger: Option<Ledger>,
    /// `None` until it is needed.
    ports: Option<PortIndex>,
}

impl Judge {
    /// Returns the verdict. `author` is `None` for a local client. `rules_of` returns the rules in a version, as
    /// [`RulesCache::rules_of`] does.
    ///
    /// Takes time proportional to the changes, unless [`Judge::rows_to_read`] says otherwise.
    pub fn judge(
        &mut self,
        proposed: Proposed<'_>,
        author: Option<Author<'_>>,
        rules_of: &dyn Fn(&Version) -> Arc<Rules>,
    ) -> Verdict {
        let rules = rules_of(proposed.before);
        let tables = RouteTables::of(proposed.before.schema());
        let violation = author.and_then(|author| self.violation(proposed, author, &rules, tables));
        let reported = match violation {
            Some(violation) if rules.mode() == Mode::Enforce => return Verdict::Refused(violation),
            reported => reported,
        };
        let new_rules = rules_of(proposed.after);
        let has_other_rules = !Arc::ptr_eq(&rules, &new_rules) && rules != new_rules;
        let is_all = has_other_rules || author.is_none() && is_check_of_marks(proposed);
        let mut marks = match tables {
            None => Amendments::new(),
            Some(_) if is_all => all_marks(proposed.before, proposed.after, &new_rules),
            Some(tables) if rules.mode() != Mode::Enforce => tables.unmark(proposed),
            Some(tables) => self.enforce(proposed, tables, &rules),
        };
        if has_other_rules {
            marks.extend(stored_rules::mark_if_emptied(proposed.after, &new_rules));
        }
        Verdict::Allowed { marks, reported }
    }

    /// Returns the marks for a transaction that leaves the enforced rules as they are.
    fn enforce(
        &mut self,
        proposed: Proposed<'_>,
        tables: RouteTables,
        rules: &Arc<Rules>,
    ) -> Amendments {
        let Proposed { before, after, .. } = proposed;
        if tables.renames_zone(proposed) {
            return all_marks(before, after, rules);
        }
        let mut marks = Amendments::new();
        if tables.changes_ports(proposed) {
            let index = PortIndex::at(&mut self.ports, before, tables.ports);
            let affected = index.affected_by(proposed, tables.ports);
            let [old, new] = [before, after].map(|version| {
                affected
                    .iter()
                    .filter_map(move |id| version.row(tables.ports, id))
            });
            let (of_ports, hops) = tables.mark_ports(before, after, new);
            if hops != tables.withheld_hops(before, old) {
                return all_marks(before, after, rules);
            }
            marks = of_ports;
        }
        if proposed.changes_in(tables.routes).next().is_some() {
            let ledger = Ledger::at(&mut self.ledger, before, tables, rules);
            marks.extend(tables.mark_changed(proposed, rules, ledger));
        }
        marks
    }

    fn violation(
        &mut self,
        proposed: Proposed<'_>,
        author: Author<'_>,
        rules: &Arc<Rules>,
        tables: Option<RouteTables>,
    ) -> Option<Violation> {
        if rules.mode() == Mode::Off {
            return None;
        }
        let zones = match rules.identify(Some(author.address), author.certificate) {
            Some(grant) if grant.is_operator => return None,
            Some(grant) => &grant.zones,
            None => &Default::default(),
        };
        if let Err(violation) = ownership::check(proposed, rules, zones, author) {
            return Some(violation);
        }
        if let Err(violation) = bounds::check(proposed, zones) {
            return Some(violation);
        }
        let tables = tables?;
        let growth = tables.growth(proposed);
        growth.into_iter().find_map(|(zone, added)| {
            let ledger = Ledger::at(&mut self.ledger, proposed.before, tables, rules);
            let stored = ledger.zone(zone).map_or(0, |routes| routes.stored());
            Violation::if_too_many_routes(tables.zone_name(proposed.after, zone), stored + added)
        })
    }

    /// Returns the number of routes and ports that judging a transaction may have to read in addition to the changed
    /// ones.
    pub fn rows_to_read(&self, proposed: Proposed<'_>, rules: &Rules) -> usize {
        let schema = proposed.before.schema();
        let Some(tables) = RouteTables::of(schema) else {
            return 0;
        };
        let is_changed = |table| proposed.changes_in(table).next().is_some();
        let has_ledger = self
            .ledger
            .as_ref()
            .is_some_and(|ledger| ledger.fits(schema, rules));
        let is_all = is_check_of_marks(proposed)
            || global_table(schema).is_some_and(is_changed)
            || rules.mode() != Mode::Off
                && (tables.renames_zone(proposed) || !has_ledger && is_changed(tables.routes));
        // A changed port can change the withheld next hops, and all routes are then marked again.
        if !is_all && (rules.mode() != Mode::Enforce || !tables.changes_ports(proposed)) {
            return 0;
        }
        let rows = |it: &Version| it.table(tables.routes).len() + it.table(tables.ports).len();
        rows(proposed.before).max(rows(proposed.after))
    }

    /// Frees the indexes, which keep the routes and ports of the last judged version in memory.
    pub fn forget(&mut self) {
        *self = Judge::default();
    }
}

fn is_check_of_marks(proposed: Proposed<'_>) -> bool {
    proposed.transaction.comments().next() == Some(CHECK_MARKS)
}
