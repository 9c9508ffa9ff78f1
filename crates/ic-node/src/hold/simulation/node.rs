//! A server's process, with the calls that `Hold` and the view make.

use std::collections::BTreeSet;
use std::time::Duration;

use ic_files::hold_mark;
use ic_observer::hold::HoldEnd;
use ic_observer::hold::issue::HELD_KEY;
use ic_observer::observer::Observer;
use ic_observer::remembered::SavedState;
use ic_observer::reports::member::{Commit, KnownTransactions};
use ic_view::finding::Issue;
use ic_view::view::Timestamp;
use ovsdb::Uuid;
use ovsdb_server::database::MAX_TRANSACTION_IDS;

use super::data::{Data, Northbound, changes};
use crate::hold::known::StartFile;
use crate::hold::state::{Attempt, Committed, HoldState, MarkChange, Verdict};
use crate::hold::switch_names;
use crate::view::pass::{self, Pass};

/// Minimum time between two writes of the zones file without news, in milliseconds.
const WRITE_INTERVAL: u64 = 10_000;

pub(super) struct Node {
    pub(super) host: String,
    pub(super) is_member: bool,
    /// Whether its program is 0.12.0. That lets no controller wait. Without a mark, it shares no IDs, checks no loss, and
    /// checks IDs only as a standalone server.
    pub(super) is_earlier: bool,
    /// Whether a detector panics in each pass.
    pub(super) has_broken_detector: bool,
    /// The zones file.
    pub(super) saved: Option<SavedState>,
    /// `None` while the server is stopped.
    pub(super) process: Option<Process>,
}

pub(super) struct Process {
    pub(super) state: HoldState,
    pub(super) observer: Observer,
    is_standalone: bool,
    is_earlier: bool,
    pub(super) is_leader: bool,
    is_newly_loaded: bool,
    /// When it loaded its databases.
    pub(super) loaded: Timestamp,
    /// The time until which its detectors rest.
    paused_until: Timestamp,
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
            if let Some(known) = state.start_with(now, &start) {
                self.saved.get_or_insert_default().transactions = Some(known);
            }
        }
        self.process = Some(Process {
            state,
            observer: Observer::default(),
            is_standalone,
            is_earlier: self.is_earlier,
            is_leader: is_standalone,
            is_newly_loaded: true,
            loaded: now,
            paused_until: 0,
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
        (process.is_newly_loaded, process.loaded) = (true, now);
        self.reset_observer(now, data);
    }

    /// Replaces the observer by one that has read the rows. Returns the former one.
    fn reset_observer(&mut self, now: Timestamp, data: &Data) -> Observer {
        let process = self.process.as_mut().expect("a process");
        let former = std::mem::replace(&mut process.observer, Observer::new(self.host.clone()));
        if let Some(saved) = &self.saved {
            process.observer.restore_state(now, saved.clone());
        }
        process.observer.commit(Commit {
            time: now,
            origin: None,
            rows: changes(&BTreeSet::new(), &data.rows()),
        });
        former
    }

    /// Makes the server's pass. `id` is that of its commit. Returns the change of the mark, if it has made one.
    pub(super) fn run_pass(
        &mut self,
        now: Timestamp,
        data: &mut Data,
        id: Uuid,
    ) -> Option<MarkChange> {
        let paused_until = self.process.as_ref()?.paused_until;
        let mut pass = NodePass {
            node: self,
            data,
            id,
            change: None,
        };
        let paused_until = pass::run(&mut pass, now, paused_until);
        let process = pass.process();
        (process.paused_until, process.last_pass) = (paused_until, now);
        pass.change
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
            is_leader: self.is_leader,
            is_newly_loaded: std::mem::take(&mut self.is_newly_loaded),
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
        if self.is_unchecked() && !(self.is_standalone && attempt.since.is_some()) {
            return Verdict {
                admission: self.state.serve(attempt),
                reason: None,
                is_first: false,
            };
        }
        self.state.admit(now, attempt)
    }

    pub(super) fn admit_controller(
        &mut self,
        now: Timestamp,
        northbound: &Northbound,
        host: &str,
    ) -> bool {
        self.catch_up(now, northbound);
        self.is_earlier || self.state.admit_controller(now, host)
    }

    /// Returns whether it runs 0.12.0 on a database without a mark.
    pub(super) fn is_unchecked(&self) -> bool {
        self.is_earlier && !self.state.is_marked()
    }

    pub(super) fn state_to_share(&self, now: Timestamp) -> Option<KnownTransactions> {
        (!self.is_unchecked()).then(|| self.state.state_to_share(now))
    }

    pub(super) fn report_hold(&mut self, now: Timestamp, northbound: &Northbound) {
        self.catch_up(now, northbound);
        let report = self
            .state
            .report(now, &northbound.version, &northbound.history);
        let is_shown = !self.is_unchecked();
        self.observer.set_hold_report(is_shown.then_some(report));
    }

    /// Returns the hold's issue if it has lasted long enough to be a finding.
    pub(super) fn finding(&self, now: Timestamp) -> Option<&Issue> {
        let (since, issue) = self.issue.as_ref()?;
        (Duration::from_millis(now - since) >= issue.grace).then_some(issue)
    }
}

struct NodePass<'a> {
    node: &'a mut Node,
    data: &'a mut Data,
    id: Uuid,
    change: Option<MarkChange>,
}

impl NodePass<'_> {
    fn process(&mut self) -> &mut Process {
        self.node.process.as_mut().expect("a process")
    }
}

impl Pass for NodePass<'_> {
    fn observe_hold(&mut self, now: Timestamp) -> Option<HoldEnd> {
        let process = self.process();
        process.observer.tick_hold(now);
        process.state.learn_from_observer(&process.observer, true);
        process.observer.hold_end()
    }

    fn change_mark(&mut self, now: Timestamp, end: Option<HoldEnd>) {
        let process = self.node.process.as_mut().expect("a process");
        let northbound = &mut self.data.northbound;
        let change = end.map_or(MarkChange::Addition, |_| MarkChange::Removal);
        // Only the leader has clients, and a quorum.
        if !process.is_leader || !process.state.begin_change(now, change) {
            return;
        }
        let version = &northbound.version;
        let version = match change {
            MarkChange::Addition => {
                hold_mark::added_to(version, &hold_mark::continuing_value(version))
            }
            MarkChange::Removal => hold_mark::removed_from(version),
        };
        northbound.commit(self.id, version.expect("rows"));
        process.catch_up(now, northbound);
        process.state.end_change();
        self.change = Some(change);
    }

    fn has_news(&self) -> bool {
        self.node.process.iter().any(|it| it.state.has_news())
    }

    fn save(&mut self, now: Timestamp) {
        self.node.save(now, &self.data.northbound, false);
    }

    /// Runs only the hold's detector, as the others would take most of a seed's time.
    fn diagnose(&mut self, now: Timestamp) {
        if self.node.has_broken_detector {
            // Unlike `panic!`, this prints nothing.
            std::panic::resume_unwind(Box::new("a broken detector"));
        }
        let process = self.process();
        let issue = process
            .observer
            .hold_issue()
            .filter(|it| it.key == HELD_KEY);
        let since = process.issue.as_ref().map_or(now, |it| it.0);
        process.issue = issue.map(|it| (since, it));
    }

    fn discard_diagnostics(&mut self, now: Timestamp) {
        let mut former = self.node.reset_observer(now, self.data);
        let process = self.process();
        process.observer.take_hold_of(&mut former);
        process.issue = None;
    }
}
