//! The interface to the log that orders transactions and makes them durable.

use std::sync::Arc;

use ovsdb::{Error, Schema, Tag};
use ovsdb_engine::{Commit, History, Transaction, Version};

use crate::abandonment::{AbandonmentCheck, SharedInterruptions};
use crate::job::{Job, JobKey};
use crate::locks::SessionId;

/// Called once, when a proposal is durable or has failed.
pub type CommitCallback = Box<dyn FnOnce(Result<(), Error>) + Send>;

/// I/O for a proposal, to be called by the proposer. If it is dropped instead, another thread does the I/O.
pub type DeferredIo = Box<dyn FnOnce() + Send>;

/// An executed transaction for the log.
pub struct Proposal {
    /// Term in which the transaction was executed; 0 if the database is not replicated.
    pub term: u64,
    /// The commit. `None` if the transaction changes nothing, but its reply must wait for earlier proposals.
    pub commit: Option<Arc<Commit>>,
    /// Comments of the transaction, for the log.
    pub comment: Option<String>,
    /// Whether the request demands durability (`commit` with `durable`).
    pub durable: bool,
    /// Callback for success or failure.
    pub done: CommitCallback,
    /// Callback for a lost proposal, called instead of `done`. Only used if the log [is
    /// replicated](CommitLog::is_replicated).
    pub lost: Option<LossCallback>,
}

/// What is known about a proposal that was lost when another server became the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LossKind {
    /// The proposal was not committed and never will be.
    NotKept,
    /// This server cannot know whether the proposal was committed.
    Unknown,
}

/// Called once if a proposal is lost, instead of the [`CommitCallback`]. Returns the job if it must be executed again.
pub type LossCallback = Box<dyn FnOnce(LossKind) -> Option<Job> + Send>;

/// A log of transactions: the file of a standalone database, or the Raft log of a cluster.
///
/// Each proposal was executed on the version of the preceding one, and callbacks are called in the order of the
/// proposals. If one fails, all later ones fail too, until [`CommitLog::resume`].
pub trait CommitLog: Send + Sync {
    /// Accepts a proposal. Must not block on I/O. `done` may be called before this returns.
    fn propose(&self, proposal: Proposal);

    /// Like [`propose`](Self::propose), for a caller that can do I/O. Returns the I/O if doing it inline is faster than
    /// handing it to another thread. The caller must run it immediately and without holding a lock. The I/O may call
    /// the callbacks of several proposals.
    fn propose_inline(&self, proposal: Proposal, _session: SessionId) -> Option<DeferredIo> {
        self.propose(proposal);
        None
    }

    /// Accepts proposals again after a failure. The writer has returned to the last committed version.
    fn resume(&self);

    /// Replaces the whole log by `version`, which is the state after all proposals and conversions so far. `done` is
    /// called once. On an error, the log is unchanged. The default is for a log that has no file or compacts it itself.
    fn compact(&self, _version: Version, done: CommitCallback) {
        done(Ok(()));
    }

    /// Replaces all data by `version`, which was converted from the state after all proposals so far. `term` is as in a
    /// [`Proposal`]. `done` is called once, possibly before this returns. On an error, the log is unchanged.
    fn convert(&self, term: u64, version: Version, done: CommitCallback);

    /// Returns the most recent commits that led to the database's initial version.
    fn history(&self) -> History {
        History::default()
    }

    /// Returns whether the log is shared with other servers. Transactions then can be lost, and may
    /// have to be forwarded.
    fn is_replicated(&self) -> bool {
        false
    }

    /// Returns the record of interruptions in contact with the leader, or `None` if this kind of log has no leader.
    fn interruptions(&self) -> Option<SharedInterruptions> {
        None
    }

    /// Brings the log's index in `_Server` up to date, without waking any session. Returns false if there is none.
    fn refresh_index(&self) -> bool {
        false
    }

    /// Returns the server that executes forwarded transactions.
    fn forward_target(&self) -> ForwardTarget {
        ForwardTarget::Leader
    }

    /// Returns whether earlier transactions of the job's session are forwarded and wait for a reply.
    fn has_forwarded_before(&self, _job: &Job) -> bool {
        false
    }

    /// Forwards a job to the server that executes transactions. Only called while this server does not execute
    /// them.
    fn forward(&self, job: Job) {
        job.answer.unknown();
    }

    /// Removes the jobs that `which` selects from those to be forwarded, unless they were sent already. Returns
    /// whether there were any.
    fn forget(&self, _which: &mut dyn FnMut(JobKey) -> bool) -> bool {
        false
    }

    /// Removes the jobs of a session that has ended.
    fn leave(&self, _session: SessionId) {}

    /// Requests a conversion from the leader, which may be this server, or from the source of a relay. `done`
    /// is called when this server has the converted data. Only called if the log [is
    /// replicated](CommitLog::is_replicated).
    fn have_converted(
        &self,
        _schema: Arc<Schema>,
        _abandonment: Option<AbandonmentCheck>,
        done: CommitCallback,
    ) {
        done(Err(Error::new(
            Tag::NotAllowed,
            "the database is not replicated",
        )));
    }
}

/// The server that executes forwarded transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForwardTarget {
    Leader,
    Source {
        /// Whether this server is connected to the source.
        reached: bool,
    },
}

impl ForwardTarget {
    /// Returns whether a transaction is first executed on the local data, which may be old. It is forwarded
    /// only if it has writes and succeeds.
    pub(crate) fn needs_trial(self, transaction: &Transaction) -> bool {
        match self {
            ForwardTarget::Leader => false,
            ForwardTarget::Source { reached } => !reached || !transaction.has_writes(),
        }
    }

    /// Returns whether the target enforces the client's permissions. Otherwise, transactions of a client with
    /// limited permissions are always executed on the local data first.
    pub(crate) fn enforces_permissions(self) -> bool {
        self == ForwardTarget::Leader
    }

    /// Returns whether the local result is final for a transaction that has changed nothing.
    pub(crate) fn accepts_trial(self, transaction: &Transaction, failure: Option<Tag>) -> bool {
        match self {
            ForwardTarget::Leader => true,
            ForwardTarget::Source { .. } => failure.is_some() || !transaction.has_writes(),
        }
    }
}

/// A log that stores nothing, for in-memory databases such as `_Server`.
#[derive(Debug, Default)]
pub struct InMemoryLog;

impl CommitLog for InMemoryLog {
    fn propose(&self, proposal: Proposal) {
        (proposal.done)(Ok(()));
    }

    fn resume(&self) {}

    fn convert(&self, _: u64, _: Version, done: CommitCallback) {
        done(Ok(()));
    }
}
