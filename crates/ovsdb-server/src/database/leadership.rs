//! A replicated database: the leader executes transactions, and the followers forward them.

use std::sync::Arc;

use bytes::Bytes;
use ovsdb::{Error, Schema, Uuid};
use ovsdb_engine::{Changes, Outcome, Version};
use ovsdb_raft::database_snapshot::{self, ApplyOutcome};

use super::execution::WriterGuard;
use super::{Database, ExecutionSite, Writer};
use crate::commit_log::{LossCallback, LossKind, Proposal};
use crate::job::Job;
use crate::locks::SessionId;

impl Database {
    /// Returns whether the database is replicated, see
    /// [`CommitLog`](crate::commit_log::CommitLog::is_replicated).
    pub fn is_replicated(&self) -> bool {
        self.commit_log.is_replicated()
    }

    /// Makes this server the leader in `term`. Starting from the committed version, it proposes `first`, if given, and
    /// then executes the waiting jobs.
    pub fn become_leader(&self, term: u64, first: Option<ExecutedTransaction>) {
        let mut writer = self.writer();
        if !self.enter(&mut writer, ExecutionSite::Local, term) {
            return;
        }
        if let Some(first) = first {
            // No callback is needed: the log shows the outcome.
            self.commit_next(writer, first, |_| {});
            writer = self.writer();
        }
        self.try_blocked(&mut writer);
    }

    /// Makes this server a follower, which forwards transactions to another server.
    pub fn become_follower(&self) {
        self.set_site(ExecutionSite::Forward, 0);
    }

    /// Suspends execution because no leader is known. Jobs wait in the queue.
    pub fn suspend(&self) {
        self.set_site(ExecutionSite::Unknown, 0);
    }

    /// Stops execution permanently. All waiting and future jobs get an unknown outcome, so that their clients
    /// connect to another server.
    pub fn end_work(&self) {
        self.set_site(ExecutionSite::Closed, 0);
    }

    fn set_site(&self, site: ExecutionSite, term: u64) {
        let mut writer = self.writer();
        if self.enter(&mut writer, site, term) {
            self.try_blocked(&mut writer);
        }
    }

    /// Switches the execution site and resets the head to the committed version. Returns false if execution has stopped
    /// permanently.
    fn enter(&self, writer: &mut Writer, site: ExecutionSite, term: u64) -> bool {
        if writer.site == ExecutionSite::Closed {
            return false;
        }
        writer.head = self.committed().version.clone();
        writer.epoch += 1;
        writer.site = site;
        writer.term = term;
        true
    }

    /// Resets the head after the commit of a transaction that this server proposed as the leader of an earlier
    /// term.
    pub fn catch_up(&self) {
        let mut writer = self.writer();
        // If this server is the leader again, its head already follows all committed transactions.
        if writer.site != ExecutionSite::Local {
            writer.head = self.committed().version.clone();
            self.try_blocked(&mut writer);
        }
    }

    /// Executes all blocked jobs again, as the head has changed.
    pub(super) fn try_blocked(&self, writer: &mut Writer) {
        // A conversion handles the blocked jobs at its end.
        if writer.site != ExecutionSite::Unknown && !writer.converting {
            writer.blocked.release_all();
            self.execute_released(writer);
        }
    }

    /// Applies a committed transaction of another server. `session` is the client's session if this server has forwarded
    /// the transaction.
    pub fn apply_remote(&self, version: Version, changes: Changes, session: Option<SessionId>) {
        let mut writer = self.writer();
        if writer.site == ExecutionSite::Local {
            // Another server is the leader now. The new execution site will be set in a moment.
            writer.site = ExecutionSite::Unknown;
        }
        self.publish(writer.advance(version, changes), session);
        self.execute_released(&mut writer);
    }

    /// Replaces all data by a snapshot of another server. Returns whether the schema has changed, so that
    /// sessions must be notified.
    pub fn replace_foreign(&self, version: Version) -> bool {
        let mut writer = self.writer();
        if writer.site == ExecutionSite::Local {
            writer.site = ExecutionSite::Unknown;
        }
        let committed = self.committed();
        let old = &committed.version;
        let version = version.with_sequence(old.sequence() + 1);
        if version.schema() == old.schema() {
            let version = version.with_schema(old.schema().clone());
            let changes = old.changes_to(&version);
            self.history.lock().clear();
            self.publish(writer.advance(version, changes), None);
            self.execute_released(&mut writer);
            return false;
        }
        writer.head = version.clone();
        self.history.lock().clear();
        self.set_committed(version, None);
        (self.watcher)();
        for job in writer.blocked.take() {
            job.answer.canceled();
        }
        true
    }

    /// Commits a transaction that another server has executed. `done` is called with the outcome.
    pub fn commit_executed(
        &self,
        executed: ExecutedTransaction,
        done: impl FnOnce(CommitOutcome) + Send + 'static,
    ) {
        self.commit_next(self.writer(), executed, done);
    }

    fn commit_next(
        &self,
        mut writer: WriterGuard<'_>,
        executed: ExecutedTransaction,
        done: impl FnOnce(CommitOutcome) + Send + 'static,
    ) {
        let ExecutedTransaction {
            prerequisite,
            id,
            data,
        } = executed;
        if writer.site != ExecutionSite::Local || writer.converting {
            drop(writer);
            return done(CommitOutcome::NotHere);
        }
        if writer.head.id() != prerequisite {
            drop(writer);
            return done(CommitOutcome::Mismatch);
        }
        let (version, changes) = match database_snapshot::apply(Some(&writer.head), &data, id) {
            Ok(ApplyOutcome::Changed(version, changes)) => (version, changes),
            Ok(ApplyOutcome::Replaced(version)) => {
                let version = version.with_sequence(writer.head.sequence() + 1);
                let schema = version.schema().clone();
                let done = Box::new(move |result| {
                    done(match result {
                        Ok(()) => CommitOutcome::Converted(schema),
                        Err(_) => CommitOutcome::Lost,
                    });
                });
                return self.replace(writer, version, done);
            }
            Err(error) => {
                drop(writer);
                return done(CommitOutcome::Wrong(error));
            }
        };
        let version = if changes.is_empty() {
            version.with_sequence(writer.head.sequence() + 1)
        } else {
            version
        };
        let commit = writer.advance(version, changes);
        let finish = Arc::new(parking_lot::Mutex::new(Some(done)));
        let lost = finish.clone();
        let proposal = self.proposal(&writer, Some(commit), None, move |result| {
            if let Some(done) = finish.lock().take() {
                done(match result {
                    Ok(()) => CommitOutcome::Kept,
                    Err(error) => CommitOutcome::Wrong(error),
                });
            }
        });
        self.commit_log.propose(Proposal {
            lost: Some(Box::new(move |_| {
                if let Some(done) = lost.lock().take() {
                    done(CommitOutcome::Lost);
                }
                None
            })),
            ..proposal
        });
        self.execute_released(&mut writer);
    }

    /// Forwards a job, unless this server can or must answer it locally. Only this server can check the client's locks.
    /// It must also check the client's permissions if the other server does not enforce them.
    pub(super) fn try_forward(&self, writer: &mut Writer, job: Job) {
        let mut locks = job.transaction.asserted_locks();
        let misses_lock = locks.any(|lock| !(job.owns_lock)(lock));
        drop(locks);
        // If an earlier job of the session is in flight, the local data is too old for this one.
        let is_behind = self.commit_log.has_forwarded_before(&job);
        let target = self.commit_log.forward_target();
        let trial = job.transaction.may_block() || target.needs_trial(&job.transaction);
        let must_try = job.text.is_empty() || job.is_limited() && !target.enforces_permissions();
        if !misses_lock && !must_try && (is_behind || !trial) {
            return self.commit_log.forward(job);
        }
        match job.execute(&writer.head) {
            Outcome::Blocked { timeout } => {
                job.answer.blocked(timeout);
                writer.blocked.insert(job);
            }
            Outcome::Done {
                changes,
                reply,
                failure,
                ..
            } if changes.is_empty() && target.accepts_trial(&job.transaction, failure) => {
                job.answer.done(reply.finish());
            }
            Outcome::Done { .. } => self.commit_log.forward(job),
        }
    }

    /// Returns the callback for the loss of a job's proposal.
    pub(super) fn loss_callback(job: Job) -> LossCallback {
        Box::new(move |loss| match loss {
            // The server that has forwarded the job detects the loss itself.
            _ if job.forwarded_in_term.is_some() => None,
            LossKind::NotKept => Some(job),
            LossKind::Unknown => {
                job.answer.unknown();
                None
            }
        })
    }

    /// Requeues a job that was not executed, or whose proposal was lost. The job keeps its place ahead of later jobs.
    pub fn requeue(&self, job: Job) {
        let replaced = self.queue.lock().jobs.insert(job.order, job);
        debug_assert!(replaced.is_none(), "each job has an order of its own");
    }
}

/// A transaction that was executed by a server that is not the leader.
#[derive(Debug, Clone)]
pub struct ExecutedTransaction {
    /// ID of the transaction before it. The transaction is only valid directly after that one.
    pub prerequisite: Uuid,
    pub id: Uuid,
    /// Changes in the format of the log.
    pub data: Bytes,
}

/// The outcome of a transaction that another server has executed.
#[derive(Debug)]
pub enum CommitOutcome {
    /// The transaction is committed.
    Kept,
    /// The transaction is committed, and the database has this schema now.
    Converted(Arc<Schema>),
    /// This server is not the leader.
    NotHere,
    /// The transaction was not executed on the newest version.
    Mismatch,
    /// The transaction was not committed, or the outcome is unknown.
    Lost,
    /// The transaction cannot be applied.
    Wrong(Error),
}
