//! Tracks the northbound database: its mark, the switches that clients add and delete, and the held hosts.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ic_files::hold_mark;
use ic_observer::hold::admission::{LossEvidence, Reason, Situation, Transaction, reason_to_hold};
use ic_observer::hold::{HoldReport, MAX_HELD_HOSTS, MAX_SWITCHES, add_switches};
use ic_observer::observer::Observer;
use ic_observer::reports::clients::HeldHost;
use ic_observer::reports::member::{KnownTransactions, UnknownTransaction};
use ic_view::view::Timestamp;
use ovsdb::Uuid;
use ovsdb_engine::{History, Row, Version};

use super::known::{self, StartFile, short_id};
use super::switches::{SWITCH_TABLES, name_of, switch_names};
use crate::clock::milliseconds;
use crate::transit_switches::plan::generated_uuid;

/// Time for which unknown IDs start no hold, once there is a harmless explanation for them.
const TRUST_TIME: Duration = Duration::from_secs(600);

/// A change of the mark that this server is committing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MarkChange {
    Addition,
    Removal,
}

/// The northbound database as this server has it.
pub(super) struct Committed<'a> {
    pub(super) version: &'a Version,
    pub(super) history: &'a History,
    /// The IDs of the commits since the last call of [`HoldState::catch_up`], oldest first.
    pub(super) new_ids: VecDeque<Uuid>,
}

/// A request for the northbound rows.
pub(super) struct Attempt<'a> {
    pub(super) host: &'a str,
    pub(super) since: Option<Uuid>,
    /// See [`HeldHost::is_silent`].
    pub(super) is_silent: bool,
}

#[derive(Default)]
pub(super) struct HoldState {
    pub(super) known: KnownTransactions,
    pub(super) own_change: Option<MarkChange>,
    /// Whether `known` has a change that must be saved at once.
    pub(super) has_news: bool,
    /// See [`HoldReport::held`] and [`HoldReport::waiting`].
    held: BTreeMap<String, HeldHost>,
    waiting: BTreeMap<String, HeldHost>,
    evidence: Option<LossEvidence>,
    /// The end of the [`TRUST_TIME`], or 0 if there was none.
    trusts_until: Timestamp,
    /// The version at the last report.
    reported: Option<Version>,
    last_addition: Option<Timestamp>,
}

/// Returns whether the rows are from a backup. A restore into an empty database leaves its mark as it is.
fn has_rows_of_backup(version: &Version) -> bool {
    hold_mark::is_of_backup(version) || hold_mark::restored_transaction(version).is_some()
}

impl HoldState {
    pub(super) fn new(known: KnownTransactions) -> HoldState {
        HoldState {
            known,
            ..HoldState::default()
        }
    }

    pub(super) fn is_marked(&self) -> bool {
        !self.known.mark.is_empty()
    }

    pub(super) fn has_silent_zone(&self) -> bool {
        self.known.unknown.iter().any(|it| it.is_silent)
    }

    pub(super) fn trust_unknown_ids(&mut self, now: Timestamp) {
        self.trusts_until = now.saturating_add(milliseconds(TRUST_TIME));
    }

    /// Learns the IDs of a standalone file at startup. `may_be_foreign` tells whether another program may have written
    /// it. Returns the state to save at once, if any.
    pub(super) fn start_with(
        &mut self,
        now: Timestamp,
        file: &StartFile<'_>,
        may_be_foreign: bool,
    ) -> Option<KnownTransactions> {
        let is_related = known::learn_from_file(&mut self.known, file);
        // Sound zones have other IDs if a cluster has served these rows, or if another program has rewritten the file.
        if !is_related && may_be_foreign {
            self.trust_unknown_ids(now);
        }
        (self.is_marked() || is_related).then(|| self.known.clone())
    }

    /// Brings the state up to date with the committed version.
    pub(super) fn catch_up(&mut self, now: Timestamp, committed: Committed<'_>) {
        let Committed {
            version,
            history,
            new_ids,
        } = committed;
        let is_other_mark = self.follow_mark(now, version);
        // The history also has the commits that the file brought.
        if is_other_mark
            || new_ids.is_empty() && self.known.ids.last() != Some(&short_id(version.id()))
        {
            let oldest = history.backwards().last().map(|(_, before)| before);
            let all = oldest.into_iter().chain(history.iter().map(|it| it.id));
            known::learn(&mut self.known, all.chain([version.id()]));
        }
        known::learn(&mut self.known, new_ids);
    }

    /// Returns why an `ovn-ic` must be held back, or `None` if it is served.
    pub(super) fn judge(
        &self,
        now: Timestamp,
        attempt: &Attempt<'_>,
        is_standalone: bool,
    ) -> Option<Reason> {
        let situation = self.situation(now, is_standalone);
        reason_to_hold(
            now,
            attempt.host,
            self.transaction(attempt.since),
            situation,
        )
    }

    /// Takes what the observer has found in its last tick. `has_all_rows` tells whether it had both databases.
    pub(super) fn learn_from_observer(&mut self, observer: &Observer, has_all_rows: bool) {
        if let Some((mark, evidence)) = observer.loss_evidence() {
            self.set_evidence(mark, evidence);
        }
        if has_all_rows {
            self.forget_deletions(|name| observer.has_rows_of(name));
        }
    }

    /// Returns the state to persist across a restart.
    pub(super) fn state_to_save(&mut self, version: &Version) -> KnownTransactions {
        self.has_news = false;
        let mut known = self.known.clone();
        known.switches.clear();
        add_switches(&mut known.switches, switch_names(version));
        known
    }

    /// Returns the state for the other members, or `None` if the database has no mark.
    pub(super) fn state_to_share(&self) -> Option<KnownTransactions> {
        self.is_marked().then(|| KnownTransactions {
            switches: BTreeSet::new(),
            ..self.known.clone()
        })
    }

    /// Follows the mark of the committed version. Returns whether the IDs of its history must be learned again.
    pub(super) fn follow_mark(&mut self, now: Timestamp, version: &Version) -> bool {
        let mark = hold_mark::value(version).unwrap_or_default();
        let has_changed = self.known.mark != mark;
        if has_changed {
            let former = std::mem::take(self);
            (self.own_change, self.has_news) = (former.own_change, true);
            if mark.is_empty() {
                (self.known, self.reported) = (former.known, former.reported);
                known::end_hold(&mut self.known);
                // A release also covers the zones that have not made their first attempt.
                if self.own_change != Some(MarkChange::Removal) {
                    self.trust_unknown_ids(now);
                }
            } else {
                // Any other new mark may stand for other contents.
                if self.own_change == Some(MarkChange::Addition) {
                    (self.known, self.held) = (former.known, former.held);
                    self.reported = former.reported;
                } else {
                    // A silent zone that has restarted since cannot show its ID again.
                    self.known.unknown = former.known.unknown;
                    if has_rows_of_backup(version) {
                        self.known.deleted_switches = former.known.deleted_switches;
                    }
                }
                (self.known.mark, self.known.is_new) = (mark.to_owned(), true);
            }
        }
        if let Some(restored) = hold_mark::restored_transaction(version) {
            known::admit(&mut self.known, short_id(restored));
        }
        has_changed
    }

    pub(super) fn transaction(&self, since: Option<Uuid>) -> Transaction {
        match since {
            None => Transaction::Missing,
            Some(id) if known::has_had(&self.known, short_id(id)) => Transaction::Known,
            Some(_) => Transaction::Unknown,
        }
    }

    /// A cluster needs no check without a mark: a member catches up, and zones compare the log index.
    pub(super) fn situation(&self, now: Timestamp, is_standalone: bool) -> Situation<'_> {
        let needs_mark = self.own_change == Some(MarkChange::Addition)
            || is_standalone && self.has_silent_zone();
        if !self.is_marked() && !needs_mark {
            let knows_transactions = is_standalone && now >= self.trusts_until;
            return Situation::Unmarked { knows_transactions };
        }
        Situation::Marked {
            is_new: self.known.is_new,
            has_silent_zone: self.has_silent_zone(),
            evidence: self.evidence.as_ref(),
        }
    }

    /// Records the decision about an `ovn-ic`. Returns whether it is the first one of its kind for the host.
    pub(super) fn record(&mut self, attempt: HeldHost, reason: Option<Reason>) -> bool {
        let hosts = match (reason, attempt.transaction) {
            (Some(Reason::OtherData), Some(id)) => {
                let (host, is_silent) = (attempt.host.clone(), attempt.is_silent);
                let transaction = UnknownTransaction {
                    id,
                    host,
                    is_silent,
                };
                self.has_news |= known::add_unknown(&mut self.known, transaction);
                &mut self.held
            }
            (Some(Reason::Loss), _) => &mut self.waiting,
            (None, None) => return self.waiting.remove(&attempt.host).is_some(),
            _ => return false,
        };
        if let Some(held) = hosts.get_mut(&attempt.host) {
            held.merge(&attempt);
            return false;
        }
        let has_room = hosts.len() < MAX_HELD_HOSTS;
        if has_room {
            hosts.insert(attempt.host.clone(), attempt);
        }
        has_room
    }

    /// Takes the observer's evidence, unless it belongs to another mark.
    pub(super) fn set_evidence(&mut self, mark: &str, evidence: &LossEvidence) {
        if mark == self.known.mark {
            self.known.is_new &= !evidence.has_met_zones;
            self.evidence = Some(evidence.clone());
        }
    }

    /// Forgets the deleted switches that have left no rows. Under a mark, they stay while there is room, because a zone
    /// that was cut off may yet write their rows.
    pub(super) fn forget_deletions(&mut self, has_rows: impl Fn(&str) -> bool) {
        if !self.is_marked() || self.known.deleted_switches.len() >= MAX_SWITCHES {
            self.known.deleted_switches.retain(|it| has_rows(it));
        }
    }

    /// Records the switches that commits have deleted since the last report. Comparing the versions alone would miss
    /// one that was also added in that time.
    pub(super) fn note_deletions(&mut self, history: &History, version: &Version) {
        let seen = self.reported.as_ref().map(Version::sequence);
        let is_new = |sequence| seen < Some(sequence) && sequence <= version.sequence();
        for commit in history.iter().filter(|it| is_new(it.sequence)) {
            let schema = &commit.changes.schema;
            let tables = commit.changes.tables.iter();
            for changes in
                tables.filter(|it| SWITCH_TABLES.contains(&&*schema.table(it.table).name))
            {
                let column = schema.table(changes.table).find("name");
                let deleted = changes.rows.iter().filter(|it| it.new.is_none());
                let names = deleted.filter_map(|it| name_of(it.old.as_deref()?, column));
                add_switches(&mut self.known.deleted_switches, names.map(str::to_owned));
            }
        }
    }

    /// Returns what the observer needs to know, or `None` if the database has no mark.
    pub(super) fn report(&mut self, now: Timestamp, version: &Version) -> Option<HoldReport> {
        // Release hosts that were held only because this member lagged, or whose backup has been restored.
        let is_own = |id| known::has_had(&self.known, id);
        self.held
            .retain(|_, it| !it.transaction.is_some_and(is_own) && !it.is_expired(now));
        self.waiting.retain(|_, it| !it.is_expired(now));
        self.follow_switches(now, version);
        let silent = self.known.unknown.iter().filter(|it| it.is_silent);
        self.is_marked().then(|| HoldReport {
            mark: self.known.mark.clone(),
            is_new: self.known.is_new,
            held: self.held.values().cloned().collect(),
            waiting: self.waiting.values().cloned().collect(),
            silent_hosts: silent.map(|it| it.host.clone()).collect(),
            last_addition: self.last_addition,
            is_of_backup: has_rows_of_backup(version),
            deleted_switches: self.known.deleted_switches.clone(),
        })
    }

    /// Records when a client last added a switch or router. Rows that exist at startup count as added at startup. So
    /// does a restored backup, even if it has only generated switches. Also records the names of deleted ones.
    fn follow_switches(&mut self, now: Timestamp, version: &Version) {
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
            self.has_news |= self.is_marked() && !deleted.is_empty();
            add_switches(&mut self.known.deleted_switches, deleted);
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

    fn marked() -> HoldState {
        HoldState::new(KnownTransactions {
            mark: "a".to_owned(),
            ..KnownTransactions::default()
        })
    }

    #[test]
    fn only_switches_of_clients_count_as_additions() {
        let (mut state, mut version) = (marked(), empty());
        let [blue, red] = [1, 2].map(Uuid::from_u128);
        for (now, uuid, row, expected) in [
            (1, generated_uuid("ts"), json!({"name": "ts"}), None),
            (2, blue, json!({"name": "blue"}), Some(2)),
            (3, generated_uuid("ts1"), json!({"name": "ts1"}), Some(2)),
            (4, red, json!({"name": "red"}), Some(4)),
            (5, red, json!(null), Some(4)),
            (6, blue, json!(null), None),
            (7, generated_uuid("red"), json!({"name": "red"}), None),
        ] {
            let record = json!({"Transit_Switch": {uuid.to_string(): row}});
            let record = Document::parse(record.to_string()).expect("JSON");
            let replayed = replay(version, record.root(), Strictness::Exact, &mut Uuid::new_v4);
            version = replayed.expect("a record").0;
            assert_eq!(
                state.report(now, &version).and_then(|it| it.last_addition),
                expected
            );
        }
        let mut restarted = HoldState::new(state.known);
        let deleted = restarted
            .report(8, &version)
            .expect("a mark")
            .deleted_switches;
        assert_eq!(Vec::from_iter(deleted), ["blue"]);
    }

    #[test]
    fn host_is_no_longer_held_when_its_transaction_arrives() {
        let (mut state, id) = (marked(), Uuid::from_u128(7));
        let attempt = HeldHost {
            transaction: Some(short_id(id)),
            is_silent: true,
            ..HeldHost::default()
        };
        state.record(attempt, Some(Reason::OtherData));
        let counts = |state: &mut HoldState| {
            let report = state.report(1, &empty()).expect("a mark");
            (report.held.len(), report.silent_hosts.len())
        };
        assert_eq!(counts(&mut state), (1, 1));
        known::learn(&mut state.known, [id]);
        assert_eq!(counts(&mut state), (0, 0));
    }

    #[test]
    fn silent_zone_outlasts_a_new_mark_and_a_missing_one() -> anyhow::Result<()> {
        let attempt = HeldHost {
            transaction: Some(7),
            is_silent: true,
            ..HeldHost::default()
        };
        let is_held = |state: &HoldState| {
            matches!(
                state.situation(1, true),
                Situation::Marked {
                    has_silent_zone: true,
                    ..
                }
            )
        };
        // The disk is full, so the mark cannot be written.
        let mut state = HoldState::default();
        state.record(attempt, Some(Reason::OtherData));
        assert!(is_held(&state));
        for mark in ["backup-a", "backup-b"] {
            state.known.deleted_switches.insert(mark.to_owned());
            state.follow_mark(1, &hold_mark::added_to(&empty(), mark)?);
            assert!(is_held(&state) && state.known.deleted_switches.contains("backup-a"));
        }
        state.follow_mark(1, &empty());
        assert!(!is_held(&state));
        Ok(())
    }

    #[test]
    fn only_a_release_admits_zones_that_come_later() {
        let checks = |state: &HoldState, now| {
            matches!(
                state.situation(now, true),
                Situation::Unmarked {
                    knows_transactions: true
                }
            )
        };
        for own_change in [None, Some(MarkChange::Removal)] {
            let mut state = HoldState {
                own_change,
                ..marked()
            };
            state.follow_mark(1, &empty());
            assert_eq!(checks(&state, 2), own_change.is_some());
            assert!(checks(&state, 1 + milliseconds(TRUST_TIME)));
        }
    }
}
