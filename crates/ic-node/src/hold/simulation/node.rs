//! A server's process, with the calls that `Hold` and the view make.

use std::collections::BTreeSet;
use std::time::Duration;

use ic_files::hold_mark;
use ic_observer::hold::issue::HELD_KEY;
use ic_observer::observer::Observer;
use ic_observer::remembered::SavedState;
use ic_observer::reports::member::Commit;
use ic_view::finding::Issue;
use ic_view::view::Timestamp;
use ovsdb::Uuid;
use ovsdb_server::database::MAX_TRANSACTION_IDS;

use super::data::{Data, Northbound, changes};
use crate::hold::known::StartFile;
use crate::hold::state::{Attempt, Committed, HoldState, MarkChange, Verdict};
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
    /// The time of its last pass, or 0 before the first.
    pub(super) last_pass: Timestamp,
    /// The hold's issue, and since when it has been present.
    issue: Option<(Timestamp, Issue)>,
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
        let mut state = HoldState::new(now, known.unwrap_or_default());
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
            last_pass: 0,
            issue: None,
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
        if is_stopping || process.state.has_news() || now >= process.saved_at + WRITE_INTERVAL {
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
            is_standalone: self.is_standalone,
        };
        self.taken = northbound.log.len();
        self.state.catch_up(now, committed);
    }

    pub(super) fn admit(
        &mut self,
        now: Timestamp,
        northbound: &Northbound,
        attempt: &Attempt<'_>,
    ) -> Verdict {
        self.catch_up(now, northbound);
        self.state.admit(now, attempt)
    }

    pub(super) fn report_hold(&mut self, now: Timestamp, northbound: &Northbound) {
        self.catch_up(now, northbound);
        let report = self
            .state
            .report(now, &northbound.version, &northbound.history);
        self.observer.set_hold_report(report);
    }

    pub(super) fn tick(&mut self, now: Timestamp) {
        self.last_pass = now;
        let issue = self.observer.tick_hold(now).filter(|it| it.key == HELD_KEY);
        let since = self.issue.as_ref().map_or(now, |it| it.0);
        self.issue = issue.map(|it| (since, it));
        self.state.learn_from_observer(&self.observer, true);
    }

    /// Returns the hold's issue if it has lasted long enough to be a finding.
    pub(super) fn finding(&self, now: Timestamp) -> Option<&Issue> {
        let (since, issue) = self.issue.as_ref()?;
        (Duration::from_millis(now - since) >= issue.grace).then_some(issue)
    }

    /// Commits the change of the mark that is due, if any. Only the leader calls this.
    pub(super) fn change_mark(
        &mut self,
        now: Timestamp,
        northbound: &mut Northbound,
        id: Uuid,
    ) -> Option<MarkChange> {
        let change = match self.observer.hold_end() {
            Some(_) => MarkChange::Removal,
            None => MarkChange::Addition,
        };
        if !self.state.begin_change(change) {
            return None;
        }
        let version = match change {
            MarkChange::Addition => hold_mark::renewed(&northbound.version),
            MarkChange::Removal => hold_mark::removed_from(&northbound.version),
        };
        northbound.commit(id, version.expect("rows"));
        self.catch_up(now, northbound);
        self.state.end_change(now);
        Some(change)
    }
}
