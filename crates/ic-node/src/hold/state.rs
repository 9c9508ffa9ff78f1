//! Tracks a marked database: its transaction IDs, the switches that clients add, and the held hosts.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use ic_files::hold_mark;
use ic_observer::hold::{HoldReport, MAX_HELD_HOSTS, MAX_SWITCHES};
use ic_observer::reports::clients::HeldHost;
use ic_observer::reports::member::KnownTransactions;
use ic_view::view::Timestamp;
use ovsdb::{ColumnId, Uuid};
use ovsdb_engine::{History, Row, Version};

use crate::transit_switches::plan::generated_uuid;

/// Maximum number of transaction IDs that are kept. The oldest ones are dropped.
pub(super) const MAX_TRANSACTIONS: usize = 2_048;

/// The state for one mark.
#[derive(Default)]
pub(super) struct HoldState {
    /// The database's own history is not enough: it holds at most 100 commits, and is reset by a conversion, by a
    /// member's snapshot, and when a single node becomes a cluster.
    pub(super) known: KnownTransactions,
    held: BTreeMap<String, HeldHost>,
    /// The version at the last report.
    reported: Option<Version>,
    last_addition: Option<Timestamp>,
}

/// Returns the part of a transaction's ID that is kept.
pub(super) fn short_id(id: Uuid) -> u64 {
    id.as_u64_pair().1
}

fn name_of(row: &Row, column: Option<ColumnId>) -> Option<&str> {
    row.get(column?).atoms().first()?.as_str()
}

impl HoldState {
    pub(super) fn new(known: KnownTransactions) -> HoldState {
        HoldState {
            known,
            ..HoldState::default()
        }
    }

    /// Adds the IDs of a history, and that of the committed version.
    pub(super) fn learn(&mut self, history: &History, committed: Uuid) {
        let ids = &mut self.known.ids;
        if ids.last() == Some(&short_id(committed)) {
            return;
        }
        let oldest = history.backwards().last().map(|(_, before)| before);
        let all = oldest.into_iter().chain(history.iter().map(|it| it.id));
        for id in all.chain([committed]).map(short_id) {
            if !ids.contains(&id) {
                ids.push(id);
            }
        }
        ids.drain(..ids.len().saturating_sub(MAX_TRANSACTIONS));
    }

    /// Adds a standalone file's transaction IDs, oldest first. The file had `former_mark` when it was opened, and now has
    /// `mark`.
    pub(super) fn learn_from_file(&mut self, former_mark: Option<&str>, mark: &str, ids: &[Uuid]) {
        let known = &mut self.known;
        let in_file: HashSet<u64> = ids.iter().copied().map(short_id).collect();
        if former_mark != Some(&known.mark) {
            *known = KnownTransactions::default();
        } else if mark != known.mark {
            // The IDs after the file's last one belong to its dropped tail.
            let last = known.ids.iter().rposition(|id| in_file.contains(id));
            known.ids.truncate(last.map_or(0, |last| last + 1));
        }
        mark.clone_into(&mut known.mark);
        known.ids.retain(|id| !in_file.contains(id));
        known.ids.extend(ids.iter().copied().map(short_id));
        known
            .ids
            .drain(..known.ids.len().saturating_sub(MAX_TRANSACTIONS));
    }

    /// Adds another member's IDs of the same database. They count as older, so they never displace this member's own.
    pub(super) fn learn_from(&mut self, other: &KnownTransactions) {
        if other.mark != self.known.mark {
            return;
        }
        let own: HashSet<u64> = self.known.ids.iter().copied().collect();
        let room = MAX_TRANSACTIONS.saturating_sub(self.known.ids.len());
        let unknown = other.ids.iter().rev().filter(|id| !own.contains(id));
        let unknown: Vec<u64> = unknown.take(room).copied().collect();
        self.known.ids.splice(..0, unknown.into_iter().rev());
    }

    pub(super) fn has_had(&self, transaction: u64) -> bool {
        self.known.ids.contains(&transaction)
    }

    /// Records a closed session. Returns whether it is the first one of its host.
    pub(super) fn hold(&mut self, attempt: HeldHost) -> bool {
        if let Some(held) = self.held.get_mut(&attempt.host) {
            held.merge(&attempt);
            return false;
        }
        let has_room = self.held.len() < MAX_HELD_HOSTS;
        if has_room {
            self.held.insert(attempt.host.clone(), attempt);
        }
        has_room
    }

    /// Returns what the observer needs to know.
    pub(super) fn report(&mut self, now: Timestamp, version: &Version) -> HoldReport {
        // Release hosts that were held only because this member lagged and did not know their transaction yet.
        let is_own = |id| self.known.ids.contains(&id);
        self.held
            .retain(|_, it| !it.transaction.is_some_and(is_own) && !it.is_expired(now));
        self.follow_switches(now, version);
        HoldReport {
            held: self.held.values().cloned().collect(),
            last_addition: self.last_addition,
            is_of_backup: hold_mark::is_of_backup(version),
            deleted_switches: self.known.deleted_switches.clone(),
        }
    }

    /// Records when a client last added a switch or router. Rows that exist at startup count as added at startup. So
    /// does a restored backup, even if it has only generated switches. Also records the names of deleted ones.
    fn follow_switches(&mut self, now: Timestamp, version: &Version) {
        let schema = version.schema();
        let before = self.reported.replace(version.clone());
        let before = before.filter(|it| Arc::ptr_eq(it.schema(), schema));
        let (mut has_any, mut has_new) = (hold_mark::is_of_backup(version), before.is_none());
        for name in ["Transit_Switch", "Transit_Router"] {
            let Some(id) = schema.find(name) else {
                continue;
            };
            let column = schema.table(id).find("name");
            let is_of_client = |row: &Arc<Row>| {
                name_of(row, column).is_none_or(|name| generated_uuid(name) != row.uuid())
            };
            let table = version.table(id);
            has_any |= table.rows().any(is_of_client);
            for change in before.iter().flat_map(|it| it.table(id).changes_to(table)) {
                has_new |= change.old.is_none() && change.new.iter().any(is_of_client);
                let deleted = &mut self.known.deleted_switches;
                if change.new.is_none() && deleted.len() < MAX_SWITCHES {
                    let names = change.old.iter().filter_map(|row| name_of(row, column));
                    deleted.extend(names.map(str::to_owned));
                }
            }
        }
        let unchanged = self.last_addition.filter(|_| !has_new);
        self.last_addition = has_any.then(|| unchanged.unwrap_or(now));
    }
}

#[cfg(test)]
mod tests {
    use ic_schemas::IcDatabase;
    use ovsdb::Schema;
    use ovsdb::json::Document;
    use ovsdb_engine::record::{Strictness, replay};
    use serde_json::json;

    use super::*;

    fn empty() -> Version {
        let schema = Schema::from_text(IcDatabase::Northbound.schema().as_bytes());
        Version::empty(Arc::new(schema.expect("a schema")))
    }

    #[test]
    fn only_switches_of_clients_count_as_additions() {
        let (mut state, mut version) = (HoldState::default(), empty());
        let [blue, red] = [1, 2].map(Uuid::from_u128);
        for (now, uuid, row, expected) in [
            (1, generated_uuid("ts"), json!({"name": "ts"}), None),
            (2, blue, json!({"name": "blue"}), Some(2)),
            (3, generated_uuid("ts1"), json!({"name": "ts1"}), Some(2)),
            (4, red, json!({"name": "red"}), Some(4)),
            (5, red, json!(null), Some(4)),
            (6, blue, json!(null), None),
        ] {
            let record = json!({"Transit_Switch": {uuid.to_string(): row}});
            let record = Document::parse(record.to_string()).expect("JSON");
            let replayed = replay(version, record.root(), Strictness::Exact, &mut Uuid::new_v4);
            version = replayed.expect("a record").0;
            assert_eq!(state.report(now, &version).last_addition, expected);
        }
        let mut restarted = HoldState::new(state.known);
        let deleted = restarted.report(7, &version).deleted_switches;
        assert_eq!(Vec::from_iter(deleted), ["blue", "red"]);
    }

    #[test]
    fn member_learns_the_transactions_of_its_own_database_only() {
        let known = |mark: &str, ids: &[u64]| KnownTransactions {
            mark: mark.to_owned(),
            ids: ids.to_vec(),
            ..KnownTransactions::default()
        };
        let mut state = HoldState::new(known("a", &[3, 4]));
        state.learn_from(&known("b", &[9]));
        state.learn_from(&known("a", &[1, 2, 3]));
        assert_eq!(state.known.ids, [1, 2, 3, 4]);
        state.learn_from(&known("a", &Vec::from_iter(10..10_000)));
        assert_eq!(state.known.ids.len(), MAX_TRANSACTIONS);
        assert!(state.has_had(1) && state.has_had(9_999));
    }

    #[test]
    fn saved_transactions_stay_known_unless_they_were_dropped() {
        for (former_mark, mark, in_file, expected) in [
            (Some("a"), "a", [8, 9], &[1, 2, 3, 8, 9][..]),
            (Some("a"), "b", [2, 9], &[1, 2, 9]),
            (Some("a"), "b", [8, 9], &[8, 9]),
            (Some("b"), "b", [2, 9], &[2, 9]),
            (None, "b", [2, 9], &[2, 9]),
        ] {
            let mut state = HoldState::default();
            state.learn_from_file(None, "a", &[1, 2, 3].map(Uuid::from_u128));
            state.learn_from_file(former_mark, mark, &in_file.map(Uuid::from_u128));
            assert_eq!((&*state.known.mark, &*state.known.ids), (mark, expected));
        }
    }

    #[test]
    fn host_is_no_longer_held_when_its_transaction_arrives() {
        let (mut state, id) = (HoldState::default(), Uuid::from_u128(7));
        state.hold(HeldHost {
            transaction: Some(short_id(id)),
            ..HeldHost::default()
        });
        assert_eq!(state.report(1, &empty()).held.len(), 1);
        state.learn(&History::default(), id);
        assert_eq!(state.report(2, &empty()).held, []);
    }
}
