//! Execution of queued and blocked jobs by the thread that holds the writer's lock.

use std::ops::{Deref, DerefMut};
use std::sync::{Arc, atomic};
use std::time::Instant;

use ovsdb::{Error, Uuid};
use ovsdb_engine::{Changes, Commit, Outcome, Version};
use ovsdb_util::blocking::{self, TimeSlice};
use ovsdb_util::panics::PanicScope;
use parking_lot::MutexGuard;
use tokio::runtime::Handle;

use super::{Database, ExecutionSite, Writer};
use crate::commit_log::{DeferredIo, Proposal};
use crate::job::Job;
use crate::locks::SessionId;
use crate::standalone::transaction_id;

/// A guard for the writer's lock. Threads that find the lock taken leave their jobs in the queue, so dropping the guard
/// executes the queued jobs.
pub(super) struct WriterGuard<'a> {
    writer: MutexGuard<'a, Writer>,
    _after_unlock: QueueRunner<'a>,
    _fatal: PanicScope,
}

struct QueueRunner<'a>(&'a Database);

impl Drop for QueueRunner<'_> {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.0.run_queue();
        }
    }
}

impl Deref for WriterGuard<'_> {
    type Target = Writer;

    fn deref(&self) -> &Writer {
        &self.writer
    }
}

impl DerefMut for WriterGuard<'_> {
    fn deref_mut(&mut self) -> &mut Writer {
        &mut self.writer
    }
}

impl Database {
    /// Waits for the writer's lock. Its holder may be executing a long transaction.
    pub(super) fn writer(&self) -> WriterGuard<'_> {
        WriterGuard {
            writer: blocking::lock(&self.writer),
            _after_unlock: QueueRunner(self),
            _fatal: PanicScope::fatal(),
        }
    }

    /// Executes queued and requeued jobs, if that is possible now.
    pub fn run_queue(&self) {
        self.execute_queue(false);
    }

    /// Executes queued jobs for one time slice. `can_do_io` is whether the caller can do I/O for them. Other sessions may
    /// fill the queue constantly, and the caller has its own client to serve: a separate task executes the rest.
    pub(super) fn execute_queue(&self, can_do_io: bool) -> Option<DeferredIo> {
        // A session executes the jobs of others too, and a panic could leave the head ahead of the log.
        let _fatal = PanicScope::fatal();
        let time_slice = TimeSlice::begin();
        let mut deferred_io = None;
        while let Some(mut writer) = self.writer.try_lock() {
            if writer.converting || writer.site == ExecutionSite::Unknown {
                break;
            }
            while let Some(job) = self.next_job() {
                let session = job.key.session;
                match self.execute(&mut writer, job) {
                    Some(proposal) if can_do_io && deferred_io.is_none() => {
                        deferred_io = self.commit_log.propose_inline(proposal, session)
                    }
                    Some(proposal) => self.commit_log.propose(proposal),
                    None => {}
                }
                self.execute_released(&mut writer);
                if time_slice.is_over() {
                    break;
                }
            }
            drop(writer);
            if self.queue.lock().jobs.is_empty() {
                break;
            }
            if time_slice.is_over() {
                self.schedule_continuation();
                break;
            }
        }
        deferred_io
    }

    /// Schedules a task that executes the rest of the queue.
    fn schedule_continuation(&self) {
        // One such task is enough: it resets the flag before it checks the queue.
        if self
            .is_continuation_scheduled
            .swap(true, atomic::Ordering::AcqRel)
        {
            return;
        }
        let Some(database) = self.weak_self.upgrade() else {
            return;
        };
        let continue_queue = move || {
            // A swap instead of a store synchronizes with threads that found the flag set, so that their jobs
            // are visible.
            database
                .is_continuation_scheduled
                .swap(false, atomic::Ordering::AcqRel);
            if database.is_replicated() {
                // All tasks of a cluster member share one thread, which must not be blocked.
                blocking::run_blocking(|| database.run_queue())
            } else {
                database.run_queue()
            }
        };
        match Handle::try_current() {
            Ok(runtime) => drop(runtime.spawn(async move {
                // Other tasks that are ready run first.
                tokio::task::yield_now().await;
                continue_queue();
            })),
            Err(_) => self.spawn_blocking(continue_queue),
        }
    }

    fn next_job(&self) -> Option<Job> {
        self.queue.lock().jobs.pop_first().map(|(_, job)| job)
    }

    /// Executes the blocked jobs that may be unblocked, and those that they unblock.
    pub(super) fn execute_released(&self, writer: &mut Writer) {
        if !writer.blocked.has_released() {
            return;
        }
        let mut execute_next = || {
            let job = writer.blocked.next_released()?;
            if let Some(proposal) = self.execute(writer, job) {
                self.commit_log.propose(proposal);
            }
            Some(())
        };
        // There may be many, and each may scan a table without result.
        let time_slice = TimeSlice::begin();
        while execute_next().is_some() {
            if time_slice.is_over() {
                blocking::run_blocking(|| while execute_next().is_some() {});
            }
        }
    }

    /// Executes a job once. Returns its proposal, if it is finished.
    fn execute(&self, writer: &mut Writer, job: Job) -> Option<Proposal> {
        match writer.site {
            _ if job.is_abandoned(Instant::now()) => job.answer.unknown(),
            _ if !Arc::ptr_eq(job.transaction.schema(), writer.head.schema()) => {
                job.answer.canceled()
            }
            ExecutionSite::Local
                if job.forwarded_in_term.is_none_or(|term| term == writer.term) =>
            {
                return self.execute_here(writer, job);
            }
            // The job was forwarded in an earlier term. Its server learns from the log that it was not executed, and
            // sends it again. Executing it in this term too would apply it twice.
            ExecutionSite::Local => {}
            _ if job.forwarded_in_term.is_some() => {}
            ExecutionSite::Forward => self.try_forward(writer, job),
            ExecutionSite::Unknown => self.requeue(job),
            ExecutionSite::Closed => job.answer.unknown(),
        }
        None
    }

    fn execute_here(&self, writer: &mut Writer, job: Job) -> Option<Proposal> {
        debug_assert!(
            !writer.converting,
            "the conversion would overwrite the changes"
        );
        match job.execute_under(&writer.head, writer.read_only) {
            Outcome::Blocked { timeout } => {
                job.answer.blocked(timeout);
                if job.forwarded_in_term.is_none() {
                    writer.blocked.insert(job);
                }
                None
            }
            Outcome::Done {
                mut version,
                changes,
                mut reply,
                durable,
                comment,
                ..
            } => {
                debug_assert!(
                    changes.is_empty() || version.sequence() == writer.head.sequence() + 1
                );
                if self.is_replicated() && !changes.is_empty() {
                    version = version.with_id(job.id.unwrap_or_else(Uuid::new_v4));
                } else if transaction_id::has_ids(&writer.head) && !changes.is_empty() {
                    version =
                        version.with_id(transaction_id::after_changes(writer.head.id(), &changes));
                }
                let commit = (!changes.is_empty()).then(|| writer.advance(version, changes));
                let answer = job.answer.clone();
                let proposal =
                    self.proposal(writer, commit, job.key.client_session(), move |result| {
                        if let Err(error) = result {
                            reply.error(&error);
                        }
                        answer.done(reply.finish());
                    });
                let lost = self.is_replicated().then(|| Database::loss_callback(job));
                Some(Proposal {
                    comment,
                    durable,
                    lost,
                    ..proposal
                })
            }
        }
    }

    /// Returns a durable proposal that publishes the commit, or rolls it back, and then calls `done`.
    pub(super) fn proposal(
        &self,
        writer: &Writer,
        commit: Option<Arc<Commit>>,
        session: Option<SessionId>,
        done: impl FnOnce(Result<(), Error>) + Send + 'static,
    ) -> Proposal {
        let (database, epoch) = (self.weak_self.clone(), writer.epoch);
        Proposal {
            term: writer.term,
            commit: commit.clone(),
            comment: None,
            durable: true,
            lost: None,
            done: Box::new(move |result| {
                match (database.upgrade(), &result, commit) {
                    (Some(database), Ok(()), Some(commit)) => database.publish(commit, session),
                    (Some(database), Err(_), _) => database.roll_back_later(epoch),
                    _ => {}
                }
                done(result);
            }),
        }
    }
}

impl Writer {
    /// Makes a version the head, and marks the blocked jobs that its changes may unblock.
    pub(super) fn advance(&mut self, version: Version, changes: Changes) -> Arc<Commit> {
        self.head = version.clone();
        // At worst, each row is compared with each job.
        let comparisons = changes.row_count().saturating_mul(self.blocked.len());
        blocking::block_if_large(comparisons, || self.blocked.release(&changes));
        let changes = changes.into();
        Arc::new(Commit { version, changes })
    }
}
