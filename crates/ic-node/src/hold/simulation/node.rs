//! A server's process, with the calls that `Hold` and the view make.

use std::collections::BTreeSet;

use ic_files::hold_mark;
use ic_observer::hold::admission::Reason;
use ic_observer::observer::Observer;
use ic_observer::remembered::SavedState;
use ic_observer::reports::clients::HeldHost;
use ic_observer::reports::member::Commit;
use ic_view::view::Timestamp;
use ovsdb::Uuid;
use ovsdb_server::database::MAX_TRANSACTION_IDS;

use super::data::{Data, Northbound, changes};
use crate::hold::known::{StartFile, short_id};
use crate::hold::state::{Attempt, Committed, HoldState, MarkChange};
use crate::hold::switch_names;

/// Minimum time between two writes of the zones file without news, in milliseconds.
const WRITE_INTERVAL: u64 = 10_000;

pub(super) struct Node {
    pub(super) host: String,
    pub(super) is_member: bool,
    /// The zones file.
    pub(super) saved: Option<SavedState>,
    /// `None` while the server is stopped.
    pub(super) process: Option<Process>,
}

pub(super) struct Process {
    pub(super) state: HoldState,
    pub(super) observer: Observer,
    is_standalone: bool,
    /// Number of the northbound commits that the state has got.
    taken: usize,
    saved_at: Timestamp,
}

fn last_ids(northbound: &Northbound, from: usize) -> impl Iterator<Item = Uuid> {
    let first = from.max(northbound.log.len().saturating_sub(MAX_TRANSACTION_IDS));
    northbound.log[first..].iter().map(|it| it.id)
}

impl Node {
    /// Starts the server. `file` is the standalone file that it has found, which may since have become `data`.
    pub(super) fn start(
        &mut self,
        now: Timestamp,
        data: &Data,
        file: Option<&Northbound>,
        is_standalone: bool,
    ) {
        let known = self.saved.as_ref().and_then(|it| it.transactions.clone());
        let mut state = HoldState::new(known.unwrap_or_default());
        if let Some(file) = file {
            let start = StartFile {
                mark: hold_mark::value(&file.version).unwrap_or_default(),
                ids: &Vec::from_iter(last_ids(file, 0)),
                switches: &switch_names(&file.version),
            };
            if let Some(known) = state.start_with(now, &start, false) {
                self.saved.get_or_insert_default().transactions = Some(known);
            }
        }
        self.process = Some(Process {
            state,
            observer: Observer::default(),
            is_standalone,
            taken: 0,
            saved_at: 0,
        });
        self.load(now, data);
    }

    /// Gives the process other databases, as after its start or when it joins another cluster.
    pub(super) fn load(&mut self, now: Timestamp, data: &Data) {
        let Some(process) = &mut self.process else {
            return;
        };
        process.taken = data.northbound.log.len();
        process.observer = Observer::new(self.host.clone());
        if let Some(saved) = &self.saved {
            process.observer.restore_state(now, saved.clone());
        }
        process.observer.commit(Commit {
            time: now,
            origin: None,
            rows: changes(&BTreeSet::new(), &data.rows()),
        });
    }

    /// Writes the zones file if that is due, or if the server is stopping.
    pub(super) fn save(&mut self, now: Timestamp, northbound: &Northbound, is_stopping: bool) {
        let Some(process) = &mut self.process else {
            return;
        };
        if is_stopping || process.state.has_news || now >= process.saved_at + WRITE_INTERVAL {
            process.saved_at = now;
            process.catch_up(now, northbound);
            self.saved = Some(SavedState {
                transactions: Some(process.state.state_to_save(&northbound.version)),
                ..process.observer.remembered()
            });
        }
    }
}

impl Process {
    pub(super) fn catch_up(&mut self, now: Timestamp, northbound: &Northbound) {
        let committed = Committed {
            version: &northbound.version,
            history: &northbound.history,
            new_ids: last_ids(northbound, self.taken).collect(),
        };
        self.taken = northbound.log.len();
        self.state.catch_up(now, committed);
    }

    pub(super) fn judge(&self, now: Timestamp, attempt: &Attempt<'_>) -> Option<Reason> {
        self.state.judge(now, attempt, self.is_standalone)
    }

    /// Judges and records the request of an `ovn-ic`.
    pub(super) fn admit(
        &mut self,
        now: Timestamp,
        northbound: &Northbound,
        attempt: &Attempt<'_>,
    ) -> Option<Reason> {
        self.catch_up(now, northbound);
        let reason = self.judge(now, attempt);
        if reason == Some(Reason::OtherData) && !self.state.is_marked() {
            self.state.own_change = Some(MarkChange::Addition);
        }
        let held = HeldHost {
            host: attempt.host.to_owned(),
            last: now,
            transaction: attempt.since.map(short_id),
            is_silent: attempt.is_silent,
        };
        self.state.record(held, reason);
        reason
    }

    pub(super) fn report_hold(&mut self, now: Timestamp, northbound: &Northbound) {
        self.catch_up(now, northbound);
        self.state
            .note_deletions(&northbound.history, &northbound.version);
        let report = self.state.report(now, &northbound.version);
        self.observer.set_hold_report(report);
    }

    /// Commits the change of the mark that is due, if any. Only the leader calls this.
    pub(super) fn change_mark(
        &mut self,
        now: Timestamp,
        northbound: &mut Northbound,
        id: Uuid,
    ) -> Option<MarkChange> {
        let is_marked = self.state.is_marked();
        if self.state.has_silent_zone() && self.is_standalone && !is_marked {
            self.state.own_change = Some(MarkChange::Addition);
        }
        if is_marked && self.observer.hold_end().is_some() && !self.state.has_silent_zone() {
            self.state.own_change = Some(MarkChange::Removal);
        }
        let change = self.state.own_change?;
        let version = match change {
            MarkChange::Addition => hold_mark::renewed(&northbound.version),
            MarkChange::Removal => hold_mark::removed_from(&northbound.version),
        };
        northbound.commit(id, version.expect("rows"));
        self.catch_up(now, northbound);
        self.state.own_change = None;
        Some(change)
    }
}
