//! The node's half of the hold, without I/O. This file follows the mark and the known transactions. `requests` judges
//! the clients, and `switch_changes` follows the switches that they add and delete.

mod requests;
mod switch_changes;

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};

use ic_files::hold_mark;
use ic_observer::hold::admission::LossEvidence;
use ic_observer::hold::issue::GRACE;
use ic_observer::hold::phase::{Event, Phase, TRUST_TIME};
use ic_observer::hold::{HoldReport, MAX_PAUSE, add_switches};
use ic_observer::observer::Observer;
use ic_observer::reports::clients::HeldHost;
use ic_observer::reports::member::{KnownTransactions, UnknownTransaction};
use ic_view::view::Timestamp;
use ovsdb::Uuid;
use ovsdb_engine::{History, Version};

pub(super) use self::requests::Attempt;
#[cfg(test)]
pub(super) use self::requests::Verdict;
use super::known::{self, StartFile, short_id};
use super::members::{IdCheck, OtherMembers};
use super::sessions::ServedSessions;
use super::switches::switch_names;
use crate::clock::milliseconds;

/// Number of commits between two passes from which the state is saved at once. After a crash, the file must still have
/// the last saved ID among those that the start reads.
const MANY_COMMITS: usize = 128;
/// Time that another member's report can take to arrive, in milliseconds.
const MAX_REPORT_DELAY: u64 = 15_000;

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
    /// Whether this server leads the database, as a standalone one does.
    pub(super) is_leader: bool,
    /// Whether the server has loaded the database since that call, as at its start or when it joins another cluster.
    pub(super) is_newly_loaded: bool,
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
    /// See [`HoldReport::controllers`].
    controllers: BTreeMap<String, HeldHost>,
    /// The IDs that count as known for their hosts alone. Those hosts showed no switches during the last hold.
    standbys: BTreeSet<UnknownTransaction>,
    sessions: ServedSessions,
    members: OtherMembers,
    is_standalone: bool,
    is_leader: bool,
    /// When this server first saw the database served, if it has.
    serving_since: Option<Timestamp>,
    evidence: LossEvidence,
    /// From when the lost switch in the evidence calls for a mark. `None` if there is none.
    loss_due: Option<Timestamp>,
    /// The version at the last report.
    reported: Option<Version>,
    last_addition: Option<Timestamp>,
}

/// Returns whether the rows are from a backup. A restore into an empty database leaves its mark as it is.
fn has_rows_of_backup(version: &Version) -> bool {
    hold_mark::is_of_backup(version) || hold_mark::restored_transaction(version).is_some()
}

/// Returns the transactions of a history, oldest first, up to that of `version`.
fn history_ids(history: &History, version: &Version) -> Vec<Uuid> {
    let oldest = history.backwards().last().map(|(_, before)| before);
    let all = oldest.into_iter().chain(history.iter().map(|it| it.id));
    all.chain([version.id()]).collect()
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

    fn has_opaque_zone(&self) -> bool {
        self.known.unknown.iter().any(|it| it.is_opaque)
    }

    fn id_check(&self, now: Timestamp) -> IdCheck {
        if self.is_standalone || self.is_marked() {
            IdCheck::Certain
        } else {
            self.members.id_check(now)
        }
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
        let event = if self.is_marked() && self.known.is_founding {
            Event::Founded { has_looked: true }
        } else {
            Event::Loaded {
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

    /// Learns the IDs of a standalone file at startup. Returns the state to save at once, if any.
    pub(super) fn start_with(
        &mut self,
        now: Timestamp,
        file: &StartFile<'_>,
    ) -> Option<KnownTransactions> {
        let is_related = known::learn_from_file(&mut self.known, file);
        self.enter_stored_phase(now);
        (self.is_marked() || is_related).then(|| self.known.clone())
    }

    /// Brings the state up to date with the committed version.
    pub(super) fn catch_up(&mut self, now: Timestamp, committed: Committed<'_>) {
        let Committed {
            version,
            history,
            new_ids,
            is_standalone,
            is_leader,
            is_newly_loaded,
        } = committed;
        (self.is_standalone, self.is_leader) = (is_standalone, is_leader);
        self.apply(now, Event::Tick);
        if is_newly_loaded && !is_standalone {
            self.load_as_member(now, version, history);
        }
        let own_ids = new_ids.iter().filter(|_| !is_newly_loaded);
        let has_other_contents = self.follow_mark(now, version, own_ids);
        // The history also has the commits that the file brought.
        let is_behind =
            new_ids.is_empty() && self.known.ids.last() != Some(&short_id(version.id()));
        if has_other_contents || is_behind || is_newly_loaded {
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
    }

    /// Forgets what a member knows of other contents. It may have joined another cluster, or one from an older file.
    fn load_as_member(&mut self, now: Timestamp, version: &Version, history: &History) {
        self.members = OtherMembers::default();
        self.serving_since = None;
        let mark = hold_mark::value(version).unwrap_or_default();
        // `follow_mark` handles a new mark.
        if !mark.is_empty() && mark != self.known.mark {
            return;
        }
        if let Some(former) = self.reported.take() {
            self.known.switches = switch_names(&former);
        }
        // A client may have deleted a switch between the load and this call.
        let mut switches = switch_names(version);
        switches.extend(switch_changes::deletions(history, |_| true));
        if mark != self.known.mark || !self.known.switches.is_subset(&switches) {
            let file = StartFile {
                mark,
                ids: &history_ids(history, version),
                switches: &switches,
            };
            known::learn_from_file(&mut self.known, &file);
            self.sessions.keep_only(&self.known.ids);
        }
        self.forget_judgements();
        self.held.clear();
        self.standbys.clear();
        self.enter_stored_phase(now);
    }

    /// Forgets what was concluded under the last mark. Returns its evidence.
    fn forget_judgements(&mut self) -> LossEvidence {
        self.has_news = true;
        self.waiting.clear();
        self.last_addition = None;
        self.loss_due = None;
        std::mem::take(&mut self.evidence)
    }

    fn learn_history(&mut self, history: &History, version: &Version) {
        let all = history_ids(history, version);
        // The sessions that a crash has ended may resume from the last saved transaction, or any later one. Those of
        // another program may resume from any.
        let saved = self.known.ids.last().copied();
        let first = all.iter().position(|id| Some(short_id(*id)) == saved);
        let newer = all[first.unwrap_or(0)..].iter().copied().map(short_id);
        known::admit(&mut self.known, newer);
        known::learn(&mut self.known, all);
    }

    /// Follows the mark of the committed version. Returns whether it has a new one that may stand for other contents.
    /// `new_ids` have led from the known contents to these.
    fn follow_mark<'a>(
        &mut self,
        now: Timestamp,
        version: &Version,
        mut new_ids: impl Iterator<Item = &'a Uuid>,
    ) -> bool {
        let mark = hold_mark::value(version).unwrap_or_default();
        if self.known.mark == mark {
            return false;
        }
        let evidence = self.forget_judgements();
        if mark.is_empty() {
            self.end_hold(now, &evidence);
            return false;
        }
        let is_continued = hold_mark::named_transaction(version).is_some_and(|named| {
            self.known.ids.contains(&short_id(named)) || new_ids.any(|id| *id == named)
        });
        let has_other_contents = !is_continued && self.own_change != Some(MarkChange::Addition);
        if has_other_contents {
            let former = std::mem::take(&mut self.known);
            // An opaque zone that has restarted since cannot show its ID again.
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
            Event::Loaded { is_new: true }
        };
        self.apply(now, event);
        has_other_contents
    }

    fn end_hold(&mut self, now: Timestamp, evidence: &LossEvidence) {
        let held = std::mem::take(&mut self.held);
        if self.own_change == Some(MarkChange::Removal) {
            // A zone that has left may not have shown its switches. It starts the next hold when it returns.
            let is_trying = |it: &HeldHost| now.saturating_sub(it.last) <= milliseconds(MAX_PAUSE);
            self.known.unknown.retain(|it| {
                evidence.shown_hosts.contains(&it.host) && held.get(&it.host).is_some_and(is_trying)
            });
            // A standby writes no rows, so its ID says nothing of a zone that is away with the same one.
            (self.known.unknown, self.standbys) = std::mem::take(&mut self.known.unknown)
                .into_iter()
                .partition(|it| evidence.unaffected_hosts.contains(&it.host));
            self.apply(now, Event::Unmarked);
        } else {
            self.count_as_deleted(&evidence.missing_switches);
            if self.is_leader {
                // A release also covers the zones that have not made their first attempt.
                let until = now + milliseconds(TRUST_TIME);
                self.apply(now, Event::Released { until });
            } else {
                // The leader may have ended the hold by itself, and will report what it has admitted. Only a release
                // ends the hold of an opaque zone.
                self.known.unknown.retain(|it| it.is_opaque);
                self.apply(now, Event::Unmarked);
            }
        }
        self.members.await_again(now);
        known::end_hold(&mut self.known);
    }

    /// Returns whether the caller is to commit a change now. It must then call [`HoldState::end_change`]. A removal also
    /// needs the observer's consent.
    pub(super) fn begin_change(&mut self, now: Timestamp, change: MarkChange) -> bool {
        let is_due = match change {
            MarkChange::Addition => self.needs_mark(now),
            // An opaque zone may have arrived since the observer's tick.
            MarkChange::Removal => {
                self.is_marked()
                    && self.is_leader
                    && self.phase.may_end()
                    && !self.has_opaque_zone()
            }
        };
        is_due && self.force_change(change)
    }

    /// Returns whether a database without a mark holds zones. The mark tells the other members and the commands of that,
    /// and its removal is the way out.
    fn needs_mark(&self, now: Timestamp) -> bool {
        if self.is_marked() || matches!(self.phase, Phase::Repairing | Phase::Released { .. }) {
            return false;
        }
        // An opaque zone may have restarted since, and then shows its ID no more.
        let has_opaque_zone = self.has_opaque_zone() && self.id_check(now) == IdCheck::Certain;
        let is_loss_due = self
            .loss_due
            .is_some_and(|due| now >= due || !self.waiting.is_empty());
        !self.held.is_empty() || self.is_leader && (has_opaque_zone || is_loss_due)
    }

    /// Like [`HoldState::begin_change`], but in any phase.
    pub(super) fn force_change(&mut self, change: MarkChange) -> bool {
        let is_free = self.own_change.is_none();
        self.own_change.get_or_insert(change);
        is_free
    }

    /// Ends a change, whether or not it was committed. The state must have caught up with it.
    pub(super) fn end_change(&mut self) {
        self.own_change = None;
    }

    /// Takes what the observer has found in its last tick. `has_all_rows` tells whether it had both databases.
    pub(super) fn learn_from_observer(&mut self, observer: &Observer, has_all_rows: bool) {
        if let Some((mark, evidence)) = observer.loss_evidence()
            && mark == self.known.mark
        {
            self.note_evidence(evidence);
            let has_opaque_zone = self.has_opaque_zone();
            self.apply(
                evidence.time,
                Event::Observed {
                    evidence,
                    has_opaque_zone,
                    has_all_rows,
                },
            );
            self.evidence = evidence.clone();
        }
        if has_all_rows {
            self.forget_deletions(|name| observer.has_rows_of(name));
        }
    }

    /// Updates what depends on new evidence, before the phase follows it.
    fn note_evidence(&mut self, evidence: &LossEvidence) {
        if evidence.is_northbound_served {
            self.serving_since.get_or_insert(evidence.time);
        }
        if matches!(self.phase, Phase::Released { .. }) {
            self.count_as_deleted(&evidence.missing_switches);
            return;
        }
        // At a running server, a restore or a returning zone can show a loss for a few seconds.
        let is_of_files = matches!(self.phase, Phase::Loading { .. });
        let due = evidence.time + if is_of_files { 0 } else { milliseconds(GRACE) };
        self.loss_due = evidence
            .is_switch_lost
            .then(|| self.loss_due.unwrap_or(due));
    }

    /// Sets the hosts of the other members.
    pub(super) fn set_members(&mut self, now: Timestamp, hosts: BTreeSet<String>) {
        for host in self.members.set_hosts(now, hosts) {
            self.sessions.admit_lost_member(&mut self.known, &host);
        }
    }

    /// Adds what another member knows, or `None` if it shares nothing.
    pub(super) fn learn_from_member(
        &mut self,
        now: Timestamp,
        host: &str,
        other: Option<KnownTransactions>,
    ) {
        // One of the two members has yet to see the last change of the mark.
        if other.as_ref().is_some_and(|it| it.mark != self.known.mark) {
            return;
        }
        self.members.record(now, host, other.is_some());
        let Some(mut other) = other else {
            return self.sessions.admit_lost_member(&mut self.known, host);
        };
        // The report may be old, and the members must not extend a release by passing it around.
        let rest = other
            .released_for
            .unwrap_or(0)
            .min(milliseconds(TRUST_TIME));
        let rest = rest.saturating_sub(MAX_REPORT_DELAY);
        if rest > 0 && !self.is_marked() && !matches!(self.phase, Phase::Released { .. }) {
            self.apply(now, Event::Released { until: now + rest });
        }
        self.sessions
            .set_member(host, std::mem::take(&mut other.in_use));
        known::learn_from(&mut self.known, other);
    }

    /// Returns the state to persist across a restart, which ends all sessions.
    pub(super) fn state_to_save(&mut self, version: &Version) -> KnownTransactions {
        self.has_news = false;
        let mut known = self.known.clone();
        known::admit(&mut known, self.sessions.all_ids());
        let switches = switch_names(version);
        // A stop can follow a deletion before the next report has noted it.
        let reported = self.reported.iter().flat_map(switch_names);
        let deleted = reported.filter(|name| !switches.contains(name));
        add_switches(&mut known.deleted_switches, deleted);
        known.switches.clear();
        add_switches(&mut known.switches, switches);
        known
    }

    /// Returns the state for the other members.
    pub(super) fn state_to_share(&self, now: Timestamp) -> KnownTransactions {
        KnownTransactions {
            released_for: match self.phase {
                Phase::Released { until } => until.checked_sub(now),
                _ => None,
            },
            switches: BTreeSet::new(),
            in_use: self.sessions.own_ids(),
            ..self.known.clone()
        }
    }

    /// Returns what the observer needs to know.
    pub(super) fn report(
        &mut self,
        now: Timestamp,
        version: &Version,
        history: &History,
    ) -> HoldReport {
        self.forget_hosts(now);
        self.note_deletions(history, version);
        self.follow_switches(now, version);
        let opaque = self.known.unknown.iter().filter(|it| it.is_opaque);
        HoldReport {
            mark: self.known.mark.clone(),
            phase: self.phase,
            held: self.held.values().cloned().collect(),
            waiting: self.waiting.values().cloned().collect(),
            controllers: self.controllers.values().cloned().collect(),
            opaque_hosts: opaque.map(|it| it.host.clone()).collect(),
            served_hosts: self.known.served_hosts.clone(),
            last_addition: self.last_addition,
            is_of_backup: has_rows_of_backup(version),
            deleted_switches: self.known.deleted_switches.clone(),
        }
    }

    /// Forgets the hosts that have left, that were held only because this member lagged, or whose backup has been restored.
    fn forget_hosts(&mut self, now: Timestamp) {
        self.waiting.retain(|_, it| !it.is_expired(now));
        self.controllers.retain(|_, it| !it.is_expired(now));
        if !self.is_marked() {
            let is_released = matches!(self.phase, Phase::Released { .. });
            if is_released || self.id_check(now) == IdCheck::Impossible {
                self.held.clear();
                self.known.unknown.clear();
            }
            // What an earlier hold has left must neither mark the database nor name a served host.
            if self.held.is_empty() {
                self.known.unknown.retain(|it| it.is_opaque);
            }
            if !self.evidence.is_switch_lost {
                self.waiting.clear();
            }
        }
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
}

#[cfg(test)]
mod tests;
