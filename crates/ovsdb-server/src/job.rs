//! Jobs for the writer of a database, and the callbacks for their results.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ovsdb::Uuid;
use ovsdb_engine::{
    ExecutionContext, Meter, Outcome, Proposed, RbacRole, Supervision, Transaction, Version,
};
use ovsdb_util::blocking::{block_if_large, block_if_many_rows};

use crate::locks::{NO_SESSION, SessionId};
use crate::memory::JobMemory;
use crate::policy::{Oversight, Policy, filter_for};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct JobKey {
    /// Session that submitted the job.
    pub session: SessionId,
    /// Number of the request within the session.
    pub number: u64,
}

impl JobKey {
    /// Returns the session, or `None` if the job belongs to no session of this server.
    pub(crate) fn client_session(self) -> Option<SessionId> {
        (self.session != NO_SESSION).then_some(self.session)
    }
}

/// A transaction for the writer.
pub struct Job {
    /// Key for retrying or removing the job.
    pub key: JobKey,
    /// Position among all jobs of the database, set by [`Database::submit`](crate::database::Database::submit). A
    /// requeued job keeps it, and so precedes later jobs.
    pub order: u64,
    /// Transaction, parsed with the schema of the committed version.
    pub transaction: Transaction,
    /// Whether the client may only read.
    pub read_only: bool,
    /// RBAC role of the client. `None` means that it may change everything.
    pub role: Option<Arc<RbacRole>>,
    pub oversight: Oversight,
    /// Time when the request arrived.
    pub arrived: Instant,
    /// Function that returns whether the session owns the lock with a name.
    pub owns_lock: Arc<dyn Fn(&str) -> bool + Send + Sync>,
    pub answer: Arc<dyn JobCallbacks>,
    /// Text of the request's `params`, for forwarding. Empty if the database is not replicated, or if the transaction
    /// can only fail and is therefore executed locally.
    pub text: Bytes,
    /// Transaction ID, if the submitter has chosen one.
    pub id: Option<Uuid>,
    /// Term in which another server has forwarded the job, if any. The job is executed only in this term. It is
    /// not kept if it is blocked, as the other server then handles that.
    pub forwarded_in_term: Option<u64>,
}

/// Age above which a queued job is dropped if its client has disconnected.
const MAX_ABANDONED_AGE: Duration = Duration::from_secs(1);

impl Job {
    /// Returns whether the client's permissions are limited.
    pub(crate) fn is_limited(&self) -> bool {
        self.read_only || self.role.is_some()
    }

    /// Returns whether the job should be dropped instead of executed. A job is still executed if its client disconnects
    /// right after the request. After a longer delay the client may have sent the transaction to another server. The
    /// caller that drops the job must report an [unknown](JobCallbacks::unknown) outcome, which ends a session that
    /// still waits for it.
    pub(crate) fn is_abandoned(&self, now: Instant) -> bool {
        self.answer.is_over(now) || self.answer.is_gone() && now - self.arrived > MAX_ABANDONED_AGE
    }

    /// Executes the transaction on a version of the database, which stays unchanged.
    pub(crate) fn execute(&self, version: &Version) -> Outcome {
        self.execute_under(version, false)
    }

    /// Executes the transaction on a version of the database. If `read_only` is set, writes are rejected.
    pub(crate) fn execute_under(&self, version: &Version, read_only: bool) -> Outcome {
        self.execute_as(&self.transaction, version, read_only)
    }

    /// Executes another transaction with the permissions of this job.
    pub(crate) fn execute_as(
        &self,
        transaction: &Transaction,
        version: &Version,
        read_only: bool,
    ) -> Outcome {
        let elapsed = self.arrived.elapsed().as_millis();
        let mut context = ExecutionContext {
            read_only: self.read_only || read_only,
            role: self.role.as_deref(),
            elapsed: u64::try_from(elapsed).unwrap_or(u64::MAX),
            owns_lock: &*self.owns_lock,
            new_uuid: &mut Uuid::new_v4,
        };
        // The thread that executes the queue may also have to send heartbeats.
        let rows = transaction.rows_scanned(version);
        let (policy, sender) = (
            self.oversight.policy.as_deref(),
            self.oversight.sender.as_ref(),
        );
        let filter = policy
            .zip(sender)
            .and_then(|(policy, it)| filter_for(policy, version, &it.peer));
        let review = policy.map(|policy| move |it: Proposed<'_>| policy.review(it, sender));
        let supervision = Supervision {
            filter: filter.as_ref(),
            review: review.as_ref().map(|review| review as _),
            placeholder: policy.and_then(Policy::placeholder),
        };
        let mut execute = |meter: &mut Meter<'_>| {
            transaction.execute_supervised(version, &mut context, meter, supervision)
        };
        block_if_large(transaction.length(), || {
            block_if_many_rows(rows, || match self.answer.memory() {
                Some(memory) => memory.execute(execute),
                None => execute(&mut Meter::unlimited()),
            })
        })
    }
}

pub trait JobCallbacks: Send + Sync {
    /// Called when the job is finished with these results, and its changes are committed.
    fn done(&self, results: Vec<u8>);

    /// Called instead of [`done`](Self::done) if another server has executed the job.
    fn done_by_leader(&self, results: Vec<u8>) {
        self.done(results);
    }

    /// Called when another server has rejected the job with this error. This only happens in a relay.
    fn refused(&self, error: Vec<u8>) {
        let _ = error;
        self.unknown();
    }

    /// Called after each execution that ends blocked in a `wait`, which may be another `wait` than before. The job is
    /// executed again when one of its tables changes, and by [`Database::retry`](crate::database::Database::retry).
    /// `timeout` replaces any earlier one. It is in milliseconds after the arrival of the request; `None` means no
    /// timeout.
    fn blocked(&self, timeout: Option<u64>);

    /// Called when the job was not executed and never will be, because the schema has changed.
    fn canceled(&self);

    /// Called when this server cannot know whether the job was executed. The client has to find out.
    fn unknown(&self);

    /// Returns the memory of the job, or `None` if it is not a client's and has no limit.
    fn memory(&self) -> Option<&JobMemory> {
        None
    }

    /// Returns whether the submitter was notified of an unknown outcome, or has [abandoned](crate::abandonment) the job.
    /// Nothing more is executed for it then.
    fn is_over(&self, _now: Instant) -> bool {
        false
    }

    /// Returns whether the submitter has disconnected.
    fn is_gone(&self) -> bool {
        false
    }
}
