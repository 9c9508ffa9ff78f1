//! The log of a standalone database: submits proposals to the file's log and calls their callbacks in order.
//!
//! A proposal succeeds only when the file's log has reported its write. So no client sees a change that the end of the
//! process or a full disk could undo.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use ovsdb::{Error, Schema, Tag};
use ovsdb_engine::{History, Version};
use ovsdb_file::{CommitPermit, CompactionSchedule, Log, LogError, Model, Status, SyncPolicy};
use parking_lot::{Condvar, Mutex, MutexGuard};

use super::completion_queue::CompletionKind;
use super::record::TransactionRecord;
use super::snapshot::Snapshot;
use super::state::{CallerKind, LogTask, State, Write};
use super::transaction_id::has_ids;
use crate::commit_log::{CommitCallback, CommitLog, DeferredIo, Proposal};
use crate::locks::{NO_SESSION, SessionId};

/// The log of a database in a file.
pub struct StandaloneLog {
    pub(super) log: Log,
    policy: SyncPolicy,
    /// The last session that has offered to commit on its own thread.
    last_writer: AtomicU64,
    state: Mutex<State>,
    /// Notified when no write is in flight.
    idle: Condvar,
    schedule: Mutex<Schedule>,
    weak_self: Weak<StandaloneLog>,
}

struct Schedule {
    rules: CompactionSchedule,
    opened: Instant,
    is_requested: bool,
    last: Option<Instant>,
}

impl std::fmt::Debug for StandaloneLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Standalone")
            .field("log", &self.log)
            .finish_non_exhaustive()
    }
}

impl StandaloneLog {
    pub(super) fn new(
        log: Log,
        policy: SyncPolicy,
        schema: Arc<Schema>,
        history: History,
    ) -> Arc<StandaloneLog> {
        let opened = Instant::now();
        let rules = CompactionSchedule::new(Model::Standalone, opened.elapsed(), fastrand::u64(..));
        let file = log.path().to_path_buf();
        Arc::new_cyclic(|weak_self| StandaloneLog {
            log,
            policy,
            last_writer: AtomicU64::new(NO_SESSION),
            state: Mutex::new(State::new(schema, history, file)),
            idle: Condvar::new(),
            schedule: Mutex::new(Schedule {
                rules,
                opened,
                is_requested: false,
                last: None,
            }),
            weak_self: weak_self.clone(),
        })
    }

    /// Returns the absolute path of the file, with symbolic links resolved.
    pub fn path(&self) -> &Path {
        self.log.path()
    }

    /// Returns the status of the file. After a failed write, the file counts as failed until the disk accepts a write
    /// of that size.
    pub fn status(&self) -> Status {
        let status = self.log.status();
        let failed = self.state.lock().disk.failure().cloned();
        // A disk that hangs matters more than an earlier failure.
        let failed = failed.filter(|_| !self.counters().is_stalled());
        Status {
            failed: self.counters().loss().or(failed).or(status.failed),
            ..status
        }
    }

    pub fn counters(&self) -> &Arc<ovsdb_file::Counters> {
        self.log.counters()
    }

    /// Returns whether the file should be compacted now by the rules of `ovsdb-server`. This is cheap and
    /// should be called every few seconds. After returning true, it returns false until the caller reports the
    /// result with [`StandaloneLog::compacted`].
    pub fn compaction_due(&self) -> bool {
        let status = self.log.status();
        let mut schedule = self.schedule.lock();
        if schedule.is_requested || status.compacting {
            return false;
        }
        let now = schedule.opened.elapsed();
        // Only a compaction can save the data of an overwritten file, so start one immediately. If it fails, the normal
        // schedule applies.
        let is_overwritten = matches!(status.failed.as_deref(), Some(LogError::Overwritten { .. }));
        schedule.is_requested = (is_overwritten && self.counters().rewriting_failure().is_none())
            || schedule.rules.is_due(
                now,
                status.records,
                status.size,
                status.base,
                fastrand::u64(..),
            );
        schedule.is_requested
    }

    /// Reports the result of a compaction, requested or scheduled.
    pub fn compacted(&self, succeeded: bool) {
        let mut schedule = self.schedule.lock();
        let now = schedule.opened.elapsed();
        schedule.rules.finished(now, succeeded, fastrand::u64(..));
        schedule.is_requested = false;
        if succeeded {
            schedule.last = Some(Instant::now());
        }
    }

    /// Returns the time since the last compaction, or `None` if there was none since the file was opened.
    pub fn last_compaction(&self) -> Option<Duration> {
        self.schedule.lock().last.map(|last| last.elapsed())
    }

    /// Checks the file and, after a failed write, whether the disk has recovered. Should be called about once a second.
    /// Blocks.
    pub fn tick(&self) {
        self.log.check();
        let end = self.log.status().size;
        let probe_range = self.state.lock().disk.probe_range(end);
        if let Some(range) = probe_range
            && self.log.probe(range).is_ok()
        {
            self.change(|state| {
                state.disk.recovered();
                // Otherwise the log would resume with the next transaction and report a failure until then.
                if state.log_failed && state.in_log == 0 {
                    self.log.resume();
                    state.log_failed = false;
                }
            });
        }
    }

    /// Writes pending transactions, syncs, and closes the file. A compaction or conversion in progress is
    /// canceled, with all that waits for it. Blocks. Must not be called by a callback.
    pub fn close(&self) -> Result<(), LogError> {
        let mut state = self.state.lock();
        while !state.is_idle() {
            self.idle.wait(&mut state);
        }
        drop(state);
        self.log.close()
    }

    /// Changes the state, then submits the tasks and runs the callbacks that the change has unblocked.
    pub(super) fn change(&self, change: impl FnOnce(&mut State)) {
        self.change_on(CallerKind::Any, change);
    }

    fn change_on(
        &self,
        caller: CallerKind,
        change: impl FnOnce(&mut State),
    ) -> Option<CommitPermit> {
        let mut state = self.state.lock();
        change(&mut state);
        self.submit_and_complete(caller, state)
    }

    fn submit_and_complete(
        &self,
        caller: CallerKind,
        mut state: MutexGuard<'_, State>,
    ) -> Option<CommitPermit> {
        let log = self.weak_self.upgrade()?;
        let permit = log.submit_all(caller, &mut state);
        run_callbacks(&mut state);
        if state.is_idle() {
            self.idle.notify_all();
        }
        let space_wanted = state.space_wanted.take();
        drop(state);
        // The mutex must be released, as the callback may be called at once.
        if let Some(size) = space_wanted {
            self.log
                .on_space(size, Box::new(move || log.space_available()));
        }
        permit
    }

    fn space_available(&self) {
        let mut state = self.state.lock();
        state.no_space = false;
        self.submit_and_complete(CallerKind::Any, state);
    }

    fn propose_on(&self, caller: CallerKind, proposal: Proposal) -> Option<CommitPermit> {
        let Proposal {
            commit,
            comment,
            durable,
            done,
            ..
        } = proposal;
        let Some(commit) = commit else {
            return self.change_on(caller, |state| {
                let outcome = state.failed.clone().map(Err);
                state
                    .completions
                    .push(CompletionKind::Barrier, outcome, done);
            });
        };
        let schema = commit.changes.schema.clone();
        let record = Arc::new(TransactionRecord::new(&commit, comment));
        let size = record.size_hint();
        self.change_on(caller, |state| {
            let outcome = state.failed.clone().map(Err);
            let fails = outcome.is_some();
            let number = state.completions.push(CompletionKind::Write, outcome, done);
            if fails {
                return;
            }
            if same_schema(&schema, &state.schema) {
                if has_ids(&commit.version) {
                    state.history.roll_back_to(commit.version.sequence() - 1);
                    state.history.push(&commit, None);
                }
                state.overflow.push_back(LogTask::Write(Write {
                    number,
                    record,
                    size,
                    durable,
                }));
            } else {
                let error = "the transaction follows a schema that the database does not have";
                state.fail(number, Error::new(Tag::OvsdbError, error));
            }
        })
    }
}

impl CommitLog for Arc<StandaloneLog> {
    fn propose(&self, proposal: Proposal) {
        self.propose_on(CallerKind::Any, proposal);
    }

    fn propose_inline(&self, proposal: Proposal, session: SessionId) -> Option<DeferredIo> {
        // A write without a sync ends before the next session gets its turn. So the file's log would take several
        // writers for a single one, and they would never share a write.
        let is_alone = self.last_writer.swap(session, Ordering::Relaxed) == session;
        let caller = if is_alone || proposal.durable || self.policy == SyncPolicy::Always {
            CallerKind::CanDoIo
        } else {
            CallerKind::Any
        };
        let permit = self.propose_on(caller, proposal)?;
        Some(Box::new(move || permit.commit()))
    }

    fn resume(&self) {
        self.change(|state| state.failed = None);
    }

    /// Runs on one of the log's threads and may end at any time. Refuses data of another schema, which later records
    /// would not fit.
    fn compact(&self, version: Version, done: CommitCallback) {
        self.change(|state| {
            if let Some(error) = state.failed.clone() {
                return state.unordered.push((done, Err(error)));
            }
            if !same_schema(version.schema(), &state.schema) {
                let details = "the compaction follows a schema that the database does not have";
                let error = Error::new(Tag::OvsdbError, details);
                return state.unordered.push((done, Err(error)));
            }
            let snapshot = Snapshot::new(version, &mut state.history);
            state.overflow.push_back(LogTask::Compact(snapshot, done));
        });
    }

    /// Is executed in the order of the proposals. Later writes wait for it and must use the new schema. If the
    /// conversion fails, so do they, and only then must the writer call [`resume`](CommitLog::resume). The log cannot
    /// tell reads of the new data from other reads, so they must not be proposed until the conversion has succeeded.
    fn convert(&self, _: u64, version: Version, done: CommitCallback) {
        self.change(|state| {
            if let Some(error) = state.failed.clone() {
                return state.unordered.push((done, Err(error)));
            }
            state.schema = version.schema().clone();
            let snapshot = Snapshot::new(version, &mut state.history);
            let number = state.completions.push(CompletionKind::Write, None, done);
            state.overflow.push_back(LogTask::Convert(snapshot, number));
        });
    }

    fn history(&self) -> History {
        self.state.lock().history.clone()
    }
}

fn same_schema(a: &Arc<Schema>, b: &Arc<Schema>) -> bool {
    Arc::ptr_eq(a, b) || a == b
}

/// Calls the callbacks of all known outcomes. The mutex is released during each call.
fn run_callbacks(state: &mut MutexGuard<'_, State>) {
    for (done, outcome) in std::mem::take(&mut state.unordered) {
        MutexGuard::unlocked(state, || done(outcome));
    }
    if state.is_calling_back {
        return;
    }
    state.is_calling_back = true;
    while let Some((done, outcome)) = state.completions.next() {
        MutexGuard::unlocked(state, || done(outcome));
    }
    state.is_calling_back = false;
}
