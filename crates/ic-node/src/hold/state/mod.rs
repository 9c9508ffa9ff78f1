//! The node's half of the hold, without I/O: the mark, the known transactions, the switches that clients add and delete,
//! and the held hosts.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};
use std::sync::Arc;

use ic_files::hold_mark;
use ic_observer::hold::admission::{LossEvidence, Reason, Situation, Transaction, reason_to_hold};
use ic_observer::hold::phase::{Event, Phase};
use ic_observer::hold::{HoldReport, MAX_HELD_HOSTS, MAX_PAUSE, MAX_SWITCHES, add_switches};
use ic_observer::observer::Observer;
use ic_observer::reports::clients::HeldHost;
use ic_observer::reports::member::{KnownTransactions, UnknownTransaction};
use ic_view::view::Timestamp;
use ovsdb::Uuid;
use ovsdb_engine::{History, Row, Version};
use ovsdb_server::resume_check::Admission;

use super::known::{self, StartFile, short_id};
use super::sessions::ServedSessions;
use super::switches::{SWITCH_TABLES, name_of, switch_names};
use crate::clock::milliseconds;
use crate::transit_switches::plan::generated_uuid;

/// Number of commits between two passes from which the state is saved at once. After a crash, the file must still have
/// the last saved ID among those that the start reads.
const MANY_COMMITS: usize = 128;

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
    pub(super) is_standalone: bool,
}

/// A request for the northbound rows.
pub(super) struct Attempt<'a> {
    pub(super) host: &'a str,
    pub(super) since: Option<Uuid>,
    /// Whether the client is known to be a daemon. Nothing is recorded of any other.
    pub(super) is_daemon: bool,
    /// See [`HeldHost::is_silent`].
    pub(super) is_silent: bool,
    /// Whether the database is standalone.
    pub(super) is_standalone: bool,
}

/// The answer to an [`Attempt`].
pub(super) struct Verdict {
    pub(super) admission: Admission,
    /// `None` if the client is served.
    pub(super) reason: Option<Reason>,
    /// Whether the host has just become one of the held or waiting ones.
    pub(super) is_first: bool,
}

#[derive(Default)]
pub(super) struct HoldState {
    phase: Phase,
    known: KnownTransactions,
    own_change: Option<MarkChange>,
    /// Whether `known` has a change that must be saved at once.
    has_news: bool,
    /// See [`HoldReport::held`] and [`HoldReport::waiting`].
    held: BTreeMap<String, HeldHost>,
    waiting: BTreeMap<String, HeldHost>,
    /// The IDs that count as known for their hosts alone. Those hosts showed no switches during the last hold.
    standbys: BTreeSet<UnknownTransaction>,
    sessions: ServedSessions,
    evidence: LossEvidence,
    /// The version at the last report.
    reported: Option<Version>,
    last_addition: Option<Timestamp>,
}

/// Returns whether the rows are from a backup. A restore into an empty database leaves its mark as it is.
fn has_rows_of_backup(version: &Version) -> bool {
    hold_mark::is_of_backup(version) || hold_mark::restored_transaction(version).is_some()
}

impl HoldState {
    pub(super) fn new(now: Timestamp, known: KnownTransactions) -> HoldState {
        let mut state = HoldState {
            known,
            ..HoldState::default()
        };
        state.enter_stored_phase(now);
        state
    }

    pub(super) fn is_marked(&self) -> bool {
        !self.known.mark.is_empty()
    }

    pub(super) fn has_news(&self) -> bool {
        self.has_news
    }

    fn has_silent_zone(&self) -> bool {
        self.known.unknown.iter().any(|it| it.is_silent)
    }

    /// Changes the phase, and the flags from which a restart derives it.
    fn apply(&mut self, now: Timestamp, event: Event<'_>) {
        self.phase = self.phase.after(now, event);
        if self.phase != Phase::Repairing {
            self.has_news |= self.known.is_founding != self.phase.is_founding();
            self.known.is_founding = self.phase.is_founding();
            self.known.is_new = self.phase.is_new();
        }
    }

    fn enter_stored_phase(&mut self, now: Timestamp) {
        let event = if !self.is_marked() {
            Event::Unmarked
        } else if self.known.is_founding {
            Event::Founded { has_looked: true }
        } else {
            Event::Marked {
                is_new: self.known.is_new,
            }
        };
        self.apply(now, event);
    }

    /// Holds all zones until [`HoldState::settle_repair`].
    pub(super) fn suspect_repair(&mut self, now: Timestamp) {
        self.apply(now, Event::RepairSuspected);
    }

    pub(super) fn settle_repair(&mut self, now: Timestamp) {
        if self.phase == Phase::Repairing {
            self.phase = self.phase.after(now, Event::RepairSettled);
            self.enter_stored_phase(now);
        }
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
        self.enter_stored_phase(now);
        // Sound zones have other IDs if a cluster has served these rows, or if another program has rewritten the file.
        if !is_related && may_be_foreign && !self.is_marked() {
            self.apply(now, Event::Released);
        }
        (self.is_marked() || is_related).then(|| self.known.clone())
    }

    /// Brings the state up to date with the committed version.
    pub(super) fn catch_up(&mut self, now: Timestamp, committed: Committed<'_>) {
        let Committed {
            version,
            history,
            new_ids,
            is_standalone,
        } = committed;
        self.apply(now, Event::Tick);
        let has_other_contents = self.follow_mark(now, version);
        // The history also has the commits that the file brought.
        let is_behind =
            new_ids.is_empty() && self.known.ids.last() != Some(&short_id(version.id()));
        if has_other_contents || is_behind {
            self.learn_history(history, version);
        }
        self.has_news |= new_ids.len() >= MANY_COMMITS;
        known::learn(&mut self.known, new_ids);
        if has_other_contents {
            self.sessions.keep_only(&self.known.ids);
        }
        self.sessions.admit_ended(&mut self.known);
        if let Some(restored) = hold_mark::restored_transaction(version).map(short_id) {
            self.apply(now, Event::Restored);
            if !self.known.admitted.contains(&restored) {
                known::admit(&mut self.known, [restored]);
            }
        }
        // Such a zone may have restarted since, and then shows its ID no more.
        if is_standalone && self.has_silent_zone() {
            self.apply(now, Event::UnknownId);
        }
    }

    fn learn_history(&mut self, history: &History, version: &Version) {
        let oldest = history.backwards().last().map(|(_, before)| before);
        let all = oldest.into_iter().chain(history.iter().map(|it| it.id));
        let all = Vec::from_iter(all.chain([version.id()]));
        // The sessions that a crash has ended may resume from any transaction since the last save.
        if let Some(saved) = self.known.ids.last().copied() {
            let newer = all
                .iter()
                .copied()
                .map(short_id)
                .skip_while(|id| *id != saved);
            known::admit(&mut self.known, newer.skip(1));
        }
        known::learn(&mut self.known, all);
    }

    /// Follows the mark of the committed version. Returns whether it has a new one that may stand for other contents.
    fn follow_mark(&mut self, now: Timestamp, version: &Version) -> bool {
        let mark = hold_mark::value(version).unwrap_or_default();
        if self.known.mark == mark {
            return false;
        }
        self.has_news = true;
        let evidence = std::mem::take(&mut self.evidence);
        self.waiting.clear();
        self.last_addition = None;
        if mark.is_empty() {
            self.end_hold(now, &evidence);
            return false;
        }
        let has_other_contents = self.own_change != Some(MarkChange::Addition);
        if has_other_contents {
            let former = std::mem::take(&mut self.known);
            // A silent zone that has restarted since cannot show its ID again.
            self.known.unknown = former.unknown;
            if has_rows_of_backup(version) {
                self.known.deleted_switches = former.deleted_switches;
            }
            self.held.clear();
            self.standbys.clear();
            self.reported = None;
        }
        self.known.mark = mark.to_owned();
        self.known.is_new = true;
        self.known.is_founding = hold_mark::was_founded(version);
        let event = if self.known.is_founding {
            Event::Founded { has_looked: false }
        } else {
            Event::Marked { is_new: true }
        };
        self.apply(now, event);
        has_other_contents
    }

    fn end_hold(&mut self, now: Timestamp, evidence: &LossEvidence) {
        let held = std::mem::take(&mut self.held);
        if self.own_change == Some(MarkChange::Removal) {
            // A zone that has left may not have shown its switches. It starts the next hold when it returns.
            let is_trying = |it: &HeldHost| now.saturating_sub(it.last) <= milliseconds(MAX_PAUSE);
            self.known
                .unknown
                .retain(|it| held.get(&it.host).is_some_and(is_trying));
            // A standby writes no rows, so its ID says nothing of a zone that is away with the same one.
            (self.known.unknown, self.standbys) = std::mem::take(&mut self.known.unknown)
                .into_iter()
                .partition(|it| evidence.unaffected_hosts.contains(&it.host));
            self.apply(now, Event::Unmarked);
        } else {
            // A release also covers the zones that have not made their first attempt.
            self.apply(now, Event::Released);
        }
        known::end_hold(&mut self.known);
    }

    /// Returns why an `ovn-ic` must be held back, or `None` if it is served.
    pub(super) fn judge(&self, now: Timestamp, attempt: &Attempt<'_>) -> Option<Reason> {
        let mut standbys = self.standbys.iter().filter(|it| it.host == attempt.host);
        let transaction = match attempt.since.map(short_id) {
            None => Transaction::Missing,
            Some(id) if known::has_had(&self.known, id) => Transaction::Known,
            // A zone can return before the server has noticed the end of its last session.
            Some(id) if self.sessions.all_ids().contains(&id) => Transaction::Known,
            Some(id) if standbys.any(|it| it.id == id) => Transaction::Known,
            Some(_) => Transaction::Unknown,
        };
        let situation = Situation {
            phase: self.phase,
            is_standalone: attempt.is_standalone,
            has_silent_zone: self.has_silent_zone(),
            served_hosts: &self.known.served_hosts,
            evidence: &self.evidence,
        };
        reason_to_hold(now, attempt.host, transaction, situation)
    }

    /// Judges a request, and records the result.
    pub(super) fn admit(&mut self, now: Timestamp, attempt: &Attempt<'_>) -> Verdict {
        let reason = self.judge(now, attempt);
        let is_first = attempt.is_daemon && self.record(now, attempt, reason);
        let admission = match reason {
            None => Admission::Served(Some(self.sessions.add(attempt.host, attempt.is_daemon))),
            Some(Reason::FirstContact) => Admission::Waiting,
            Some(_) => Admission::Refused,
        };
        Verdict {
            admission,
            reason,
            is_first,
        }
    }

    /// Returns [`Verdict::is_first`].
    fn record(&mut self, now: Timestamp, attempt: &Attempt<'_>, reason: Option<Reason>) -> bool {
        let held = HeldHost {
            host: attempt.host.to_owned(),
            last: now,
            transaction: attempt.since.map(short_id),
            is_silent: attempt.is_silent,
        };
        let hosts = match (reason, held.transaction) {
            (Some(Reason::OtherData), Some(id)) => {
                self.add_unknown(UnknownTransaction {
                    id,
                    host: held.host.clone(),
                    is_silent: held.is_silent,
                });
                self.apply(now, Event::UnknownId);
                &mut self.held
            }
            (Some(Reason::Loss | Reason::Founding), _) => &mut self.waiting,
            (None, None) => {
                self.waiting.remove(&held.host);
                return false;
            }
            _ => return false,
        };
        if let Some(former) = hosts.get_mut(&held.host) {
            former.merge(&held);
            return false;
        }
        let has_room = hosts.len() < MAX_HELD_HOSTS;
        if has_room {
            hosts.insert(held.host.clone(), held);
        }
        has_room
    }

    fn add_unknown(&mut self, transaction: UnknownTransaction) {
        self.known.served_hosts.remove(&transaction.host);
        if known::add_unknown(&mut self.known, transaction) {
            // An earlier list does not count: its hosts may since have seen the very data that is now missing.
            known::set_served_hosts(&mut self.known, self.sessions.hosts());
            self.has_news = true;
        }
    }

    /// Returns whether the caller is to commit a change now. It must then call [`HoldState::end_change`]. A removal also
    /// needs the observer's consent.
    pub(super) fn begin_change(&mut self, change: MarkChange) -> bool {
        let is_due = match change {
            MarkChange::Addition => self.phase == Phase::Marking,
            // A silent zone may have arrived since the observer's tick.
            MarkChange::Removal => self.phase.may_end() && !self.has_silent_zone(),
        };
        is_due && self.force_change(change)
    }

    /// Like [`HoldState::begin_change`], but in any phase.
    pub(super) fn force_change(&mut self, change: MarkChange) -> bool {
        let is_free = self.own_change.is_none();
        self.own_change.get_or_insert(change);
        is_free
    }

    /// Ends a change, whether or not it was committed. The state must have caught up with it.
    pub(super) fn end_change(&mut self, now: Timestamp) {
        self.own_change = None;
        if self.phase == Phase::Marking {
            self.apply(now, Event::Unmarked);
        }
    }

    /// Takes what the observer has found in its last tick. `has_all_rows` tells whether it had both databases.
    pub(super) fn learn_from_observer(&mut self, observer: &Observer, has_all_rows: bool) {
        if let Some((mark, evidence)) = observer.loss_evidence()
            && mark == self.known.mark
        {
            let has_silent_zone = self.has_silent_zone();
            self.apply(
                evidence.time,
                Event::Observed {
                    evidence,
                    has_silent_zone,
                    has_all_rows,
                },
            );
            self.evidence = evidence.clone();
        }
        if has_all_rows {
            self.forget_deletions(|name| observer.has_rows_of(name));
        }
    }

    /// Adds what another member knows, or `None` if it does not answer.
    pub(super) fn learn_from_member(&mut self, host: &str, other: Option<KnownTransactions>) {
        let Some(mut other) = other else {
            return self.sessions.admit_lost_member(&mut self.known, host);
        };
        if other.mark == self.known.mark {
            self.sessions
                .set_member(host, std::mem::take(&mut other.in_use));
        }
        known::learn_from(&mut self.known, other);
    }

    /// Returns the state to persist across a restart, which ends all sessions.
    pub(super) fn state_to_save(&mut self, version: &Version) -> KnownTransactions {
        self.has_news = false;
        let mut known = self.known.clone();
        known::admit(&mut known, self.sessions.all_ids());
        known.switches.clear();
        add_switches(&mut known.switches, switch_names(version));
        known
    }

    /// Returns the state for the other members, or `None` if the database has no mark.
    pub(super) fn state_to_share(&self) -> Option<KnownTransactions> {
        self.is_marked().then(|| KnownTransactions {
            switches: BTreeSet::new(),
            in_use: self.sessions.own_ids(),
            ..self.known.clone()
        })
    }

    /// Returns what the observer needs to know, or `None` if the database has no mark.
    pub(super) fn report(
        &mut self,
        now: Timestamp,
        version: &Version,
        history: &History,
    ) -> Option<HoldReport> {
        self.forget_hosts(now);
        self.note_deletions(history, version);
        self.follow_switches(now, version);
        let silent = self.known.unknown.iter().filter(|it| it.is_silent);
        self.is_marked().then(|| HoldReport {
            mark: self.known.mark.clone(),
            phase: self.phase,
            held: self.held.values().cloned().collect(),
            waiting: self.waiting.values().cloned().collect(),
            silent_hosts: silent.map(|it| it.host.clone()).collect(),
            served_hosts: self.known.served_hosts.clone(),
            last_addition: self.last_addition,
            is_of_backup: has_rows_of_backup(version),
            deleted_switches: self.known.deleted_switches.clone(),
        })
    }

    /// Forgets the hosts that have left, that were held only because this member lagged, or whose backup has been restored.
    fn forget_hosts(&mut self, now: Timestamp) {
        self.waiting.retain(|_, it| !it.is_expired(now));
        if !self.held.is_empty() || !self.known.unknown.is_empty() {
            let mut own: HashSet<u64> = self.sessions.all_ids().into_iter().collect();
            own.extend(self.known.ids.iter().chain(&self.known.admitted));
            let is_own = |id| own.contains(&id);
            self.held
                .retain(|_, it| !it.transaction.is_some_and(is_own) && !it.is_expired(now));
            self.known.unknown.retain(|it| !is_own(it.id));
        }
        if self.known.unknown.is_empty() {
            self.known.served_hosts.clear();
        }
    }

    /// Forgets the deleted switches that have left no rows. Under a mark, they stay while there is room, because a zone
    /// that was cut off may yet write their rows.
    fn forget_deletions(&mut self, has_rows: impl Fn(&str) -> bool) {
        if !self.is_marked() || self.known.deleted_switches.len() >= MAX_SWITCHES {
            self.known.deleted_switches.retain(|it| has_rows(it));
        }
    }

    /// Records the switches that commits have deleted since the last report. Comparing the versions alone would miss
    /// one that was also added in that time.
    fn note_deletions(&mut self, history: &History, version: &Version) {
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
mod tests;
