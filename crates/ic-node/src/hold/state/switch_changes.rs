//! Follows the switches and routers that clients add and delete. A deleted one is never missing.

use std::collections::BTreeSet;
use std::sync::Arc;

use ic_observer::hold::{MAX_SWITCHES, add_switches};
use ic_view::view::Timestamp;
use ovsdb_engine::{History, Row, Version};

use super::{HoldState, has_rows_of_backup};
use crate::hold::switches::{SWITCH_TABLES, name_of, switch_names};
use crate::transit_switches::plan::generated_uuid;

/// Returns the switches that the commits with a selected sequence number have deleted.
pub(super) fn deletions(history: &History, is_selected: impl Fn(u64) -> bool) -> Vec<String> {
    let mut all = Vec::new();
    for commit in history.iter().filter(|it| is_selected(it.sequence)) {
        let schema = &commit.changes.schema;
        let tables = commit.changes.tables.iter();
        for changes in tables.filter(|it| SWITCH_TABLES.contains(&&*schema.table(it.table).name)) {
            let column = schema.table(changes.table).find("name");
            let deleted = changes.rows.iter().filter(|it| it.new.is_none());
            let names = deleted.filter_map(|it| name_of(it.old.as_deref()?, column));
            all.extend(names.map(str::to_owned));
        }
    }
    all
}

impl HoldState {
    /// Gives up missing switches after a release. Their rows would otherwise start the next hold.
    pub(super) fn count_as_deleted(&mut self, switches: &[String]) {
        let count = self.known.deleted_switches.len();
        add_switches(&mut self.known.deleted_switches, switches.iter().cloned());
        self.has_news |= self.known.deleted_switches.len() > count;
    }

    /// Forgets the deleted switches that have left no rows. They stay while there is room, because a zone that was cut
    /// off may yet write their rows.
    pub(super) fn forget_deletions(&mut self, has_rows: impl Fn(&str) -> bool) {
        if self.known.deleted_switches.len() >= MAX_SWITCHES {
            self.known.deleted_switches.retain(|it| has_rows(it));
        }
    }

    /// Records the switches that commits have deleted since the last report. Comparing the versions alone would miss
    /// one that was also added in that time.
    pub(super) fn note_deletions(&mut self, history: &History, version: &Version) {
        let seen = self.reported.as_ref().map(Version::sequence);
        let is_new = |sequence| seen < Some(sequence) && sequence <= version.sequence();
        add_switches(&mut self.known.deleted_switches, deletions(history, is_new));
    }

    /// Records when a client last added a switch or router. Rows that exist at startup count as added at startup. So
    /// does a restored backup, even if it has only generated switches. Also records the names of deleted ones.
    pub(super) fn follow_switches(&mut self, now: Timestamp, version: &Version) {
        let schema = version.schema();
        let before = self.reported.replace(version.clone());
        let before = before.filter(|it| Arc::ptr_eq(it.schema(), schema));
        let (mut has_any, mut has_new) = (has_rows_of_backup(version), before.is_none());
        let mut deleted = BTreeSet::new();
        for id in SWITCH_TABLES.into_iter().filter_map(|it| schema.find(it)) {
            let column = schema.table(id).find("name");
            let is_of_client = |row: &Arc<Row>| {
                name_of(row, column).is_none_or(|name| generated_uuid(name) != row.uuid())
            };
            let table = version.table(id);
            has_any |= table.rows().any(is_of_client);
            for change in before.iter().flat_map(|it| it.table(id).changes_to(table)) {
                has_new |= change.old.is_none() && change.new.iter().any(is_of_client);
                // For the zones, a new name deletes the switch too.
                let names = change.old.iter().filter_map(|row| name_of(row, column));
                deleted.extend(names.map(str::to_owned));
            }
        }
        if !deleted.is_empty() || !self.known.deleted_switches.is_empty() {
            for name in &switch_names(version) {
                deleted.remove(name);
                self.has_news |= self.known.deleted_switches.remove(name);
            }
            self.has_news |= !deleted.is_empty();
            add_switches(&mut self.known.deleted_switches, deleted);
        }
        let unchanged = self.last_addition.filter(|_| !has_new);
        self.last_addition = has_any.then(|| unchanged.unwrap_or(now));
    }
}
