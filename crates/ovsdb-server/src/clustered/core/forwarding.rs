//! A follower's queue of transactions that its leader executes.
//!
//! The transactions of a session are executed in the order of their requests, even if the leader changes. So a new
//! leader receives nothing until the outcome of all transactions that an earlier leader received is known. Those that
//! must be executed again are sent first.
//!
//! # Protocol
//!
//! 1. The follower numbers its transactions and gives each an ID. It sends them to the leader in a `ForwardRequest`.
//!    Each number stands for one transaction only.
//! 2. The leader executes each number at most once in its term (see [`requests`](super::requests)). Its reply has a
//!    result for each transaction, and the log index up to which the follower must apply the log first.
//! 3. A reply without results means that the receiver does not accept transactions now. The follower sends all
//!    unanswered ones again after a delay. After a lost connection it sends them again on the next one.
//! 4. After a change of leader, the log decides: see `leader_change`.
//!
//! # Why no transaction takes effect twice
//!
//! A missing reply proves nothing: the request may be lost, or only the reply, or the leader may still be working. So a
//! transaction is repeated in two ways only.
//!
//! *To the same leader*, it keeps its number and its term. The leader recognizes the number and repeats the result. A
//! request is executed only in the term that it names, so a copy that arrives late has no effect in a later term, even
//! at the same server.
//!
//! *Under a new number*, it is sent only after the leader has replied that it did not execute it, or after this server
//! has applied an entry of a later term. Terms never fall along the log. So all entries of the old term that will ever
//! be committed precede that entry, and this server has compared their IDs with the transaction's. Knowing the new
//! leader would not be enough: its log can have the transaction, which it then commits.
//!
//! If a snapshot has hidden those entries, the outcome is unknown, and the client is disconnected.
//!
//! A result is released only when the log is applied up to its index. Otherwise the client could read older data from
//! this server right after its own write, and would get the reply before the monitor updates.
//!
//! The queue holds the jobs, but never calls their callbacks. The caller does that for each [`ForwardResolution`].

mod leader_change;
mod next_request;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use ovsdb::{Error, Uuid};
use ovsdb_raft::wire::transport::ConnectionId;

use self::leader_change::{Attempts, LogEvidence};
use crate::clustered::protocol::DROPPED_RESULTS;
use crate::job::Job;
use crate::locks::SessionId;

pub use self::leader_change::LoggedExecution;

/// Total size of received results, in bytes, at which the follower acknowledges them immediately. Otherwise the leader
/// keeps them until the next request, and they count toward its client memory.
const ACKNOWLEDGE_BYTES: usize = 1 << 20;

/// Position of a job among all jobs of the database, see [`Job::order`].
type JobOrder = u64;

struct QueuedForward {
    job: Job,
    id: Uuid,
    /// Term in which the transaction was sent, and its number. `None` if it is to be sent under a new number.
    sent: Option<(u64, u64)>,
    evidence: LogEvidence,
    attempts: Attempts,
    /// Index up to which the log must be applied before the result is valid, and the results. The results are `None`
    /// if the leader has not executed the transaction.
    answer: Option<(u64, Option<Vec<u8>>)>,
}

/// Outcome of a transaction that has left the queue.
pub enum ForwardResolution {
    /// The leader has executed the transaction, with these results.
    Done(Job, Vec<u8>),
    /// The transaction was not executed. The database must try it again.
    Again(Job),
    /// The leader has executed the transaction, but its results were lost. They must be computed again.
    ResultsLost(Job, Box<LoggedExecution>),
    /// The transaction was not executed and never will be, for this reason.
    Refused(Job, Error),
    /// This server cannot know whether the transaction was executed, or an earlier one of its session.
    Unknown(Job),
}

impl ForwardResolution {
    pub fn job(&self) -> &Job {
        match self {
            ForwardResolution::Done(job, _)
            | ForwardResolution::Again(job)
            | ForwardResolution::ResultsLost(job, _)
            | ForwardResolution::Refused(job, _)
            | ForwardResolution::Unknown(job) => job,
        }
    }
}

/// A follower's transactions for the leader.
pub struct ForwardQueue {
    incarnation: Uuid,
    /// Number of the next transaction that is sent.
    next_number: u64,
    entries: BTreeMap<JobOrder, QueuedForward>,
    ids: HashMap<Uuid, JobOrder>,
    /// Sent transactions by number.
    numbers: BTreeMap<u64, JobOrder>,
    /// Transactions to send under a new number.
    unsent: BTreeSet<JobOrder>,
    /// Numbers to send again to the same leader.
    resend: BTreeSet<u64>,
    /// Transactions with a result, by the log index that the result needs.
    answered: BTreeSet<(u64, JobOrder)>,
    /// Term in which the transactions in `numbers` were sent. Nothing is sent in another term until they are resolved.
    sent_term: u64,
    /// Highest transaction number seen in the applied log, or 0 if there is none.
    last_seen: u64,
    /// Whether the connection to the leader of `sent_term` was lost after its last result.
    is_leader_gone: bool,
    /// Highest term of an applied entry. Leaders of earlier terms receive no new transactions.
    applied_term: u64,
    /// Whether the leader has rejected a request since the last [`retry_rejected`](Self::retry_rejected).
    rejected: bool,
    /// Length of the results that have left the queue since the last request, in bytes.
    unacknowledged: usize,
    /// Connection of the last request.
    connection: Option<ConnectionId>,
}

impl ForwardQueue {
    /// Creates an empty queue. `incarnation` must be new at each start of the server, as the numbers begin again at 1.
    pub fn new(incarnation: Uuid) -> ForwardQueue {
        ForwardQueue {
            incarnation,
            next_number: 1,
            entries: BTreeMap::new(),
            ids: HashMap::new(),
            numbers: BTreeMap::new(),
            unsent: BTreeSet::new(),
            resend: BTreeSet::new(),
            answered: BTreeSet::new(),
            sent_term: 0,
            last_seen: 0,
            is_leader_gone: false,
            applied_term: 0,
            rejected: false,
            unacknowledged: 0,
            connection: None,
        }
    }

    /// Adds a transaction. `id` is its ID in the log, and must be unique.
    pub fn push(&mut self, job: Job, id: Uuid) {
        let order = job.order;
        debug_assert!(!self.entries.contains_key(&order) && !self.ids.contains_key(&id));
        self.ids.insert(id, order);
        self.unsent.insert(order);
        let entry = QueuedForward {
            job,
            id,
            sent: None,
            evidence: LogEvidence::None,
            attempts: Attempts::default(),
            answer: None,
        };
        self.entries.insert(order, entry);
    }

    /// Returns the session whose transaction has this ID, or `None` if this server has not forwarded it.
    pub fn session_of(&self, id: Uuid) -> Option<SessionId> {
        let entry = self.entries.get(self.ids.get(&id)?)?;
        entry.job.key.client_session()
    }

    /// Returns whether a sent transaction has no outcome yet.
    pub fn has_sent(&self) -> bool {
        !self.numbers.is_empty()
    }

    /// Returns whether there are transactions to send, for the first time or again.
    pub fn has_unsent(&self) -> bool {
        !self.unsent.is_empty() || !self.resend.is_empty()
    }

    /// Returns whether a request is due even without transactions, so that the leader can forget large results.
    pub fn must_acknowledge(&self) -> bool {
        self.unacknowledged >= ACKNOWLEDGE_BYTES
    }

    /// Sets the connection for the next requests. If it has changed, all unanswered transactions are sent again, as the
    /// old connection may have lost some of them, and later ones must not overtake those.
    pub fn use_connection(&mut self, link: ConnectionId) {
        if self.connection.replace(link) != Some(link) {
            self.send_again();
        }
    }

    /// Schedules all unanswered transactions to be sent again, because the connection was lost or the leader has
    /// rejected them.
    pub fn send_again(&mut self) {
        let unanswered = self.entries.values().filter(|entry| entry.answer.is_none());
        let numbers = unanswered.filter_map(|entry| entry.sent.map(|(_, number)| number));
        self.resend.extend(numbers);
    }

    /// Records that the leader has rejected a request. It may not know yet that it is the leader.
    pub fn reply_rejected(&mut self, incarnation: Uuid) {
        self.rejected |= incarnation == self.incarnation;
    }

    /// Returns whether the leader has rejected a request. If so, the caller should wait briefly before sending more.
    pub fn has_rejection(&self) -> bool {
        self.rejected
    }

    /// Schedules the rejected transactions to be sent again.
    pub fn retry_rejected(&mut self) {
        if std::mem::take(&mut self.rejected) {
            self.send_again();
        }
    }

    /// Records a result from the leader of `term`. It is valid once the log is applied up to `index`. `results` is
    /// `None` if the leader has not executed the transaction.
    pub fn answer(
        &mut self,
        incarnation: Uuid,
        term: u64,
        number: u64,
        index: u64,
        results: Option<Vec<u8>>,
    ) {
        if incarnation != self.incarnation {
            return;
        }
        if let Some(order) = self.numbers.get(&number)
            && let Some(entry) = self.entries.get_mut(order)
            && entry.sent == Some((term, number))
            && entry.answer.is_none()
        {
            entry.answer = Some((index, results));
            self.answered.insert((index, *order));
            self.resend.remove(&number);
            self.is_leader_gone = false;
        }
    }

    /// Removes the number and the result of a transaction.
    fn clear_sent(&mut self, order: JobOrder) {
        let Some(entry) = self.entries.get_mut(&order) else {
            return;
        };
        if let Some((index, _)) = entry.answer.take() {
            self.answered.remove(&(index, order));
        }
        if let Some((_, number)) = entry.sent.take() {
            self.numbers.remove(&number);
            self.resend.remove(&number);
        }
    }

    /// Removes a transaction and returns it with its result.
    fn remove(&mut self, order: JobOrder) -> Option<QueuedForward> {
        let answer = self.entries.get(&order)?.answer.clone();
        self.clear_sent(order);
        let mut entry = self.entries.remove(&order)?;
        entry.answer = answer;
        self.ids.remove(&entry.id);
        self.unsent.remove(&order);
        self.debug_check();
        Some(entry)
    }

    fn debug_check(&self) {
        debug_assert_eq!(self.ids.len(), self.entries.len());
        debug_assert_eq!(
            self.unsent.len() + self.numbers.len(),
            self.entries.len(),
            "each transaction is either unsent or has a number"
        );
        debug_assert!(
            self.resend.len() + self.answered.len() <= self.numbers.len(),
            "only a sent transaction is repeated or answered, and never both"
        );
    }

    /// Returns the transactions whose result is valid now that the log is applied up to `index`, ordered by the index
    /// that the result needs.
    pub fn take_resolved(&mut self, index: u64) -> Vec<ForwardResolution> {
        let mut resolutions = Vec::new();
        while let Some(&(needed, order)) = self.answered.first()
            && needed <= index
        {
            self.answered.pop_first();
            let Some(entry) = self.remove(order) else {
                continue;
            };
            let (results, job) = (entry.answer.and_then(|(_, results)| results), entry.job);
            resolutions.push(match (results, entry.evidence) {
                (None, _) => ForwardResolution::Again(job),
                (Some(results), _) if results != DROPPED_RESULTS => {
                    self.unacknowledged += results.len();
                    ForwardResolution::Done(job, results)
                }
                (_, LogEvidence::Executed(execution)) => {
                    ForwardResolution::ResultsLost(job, execution)
                }
                _ => ForwardResolution::Unknown(job),
            });
        }
        resolutions
    }

    /// Removes and returns the first transaction if it uses row versions and no sent transaction is unresolved.
    pub fn take_local(&mut self) -> Option<Job> {
        let (order, first) = self
            .entries
            .first_key_value()
            .filter(|_| !self.has_sent())?;
        let order = first
            .job
            .transaction
            .uses_row_versions()
            .then_some(*order)?;
        self.remove(order).map(|entry| entry.job)
    }

    /// Removes and returns the unsent transactions, so that they can be executed on this server instead.
    pub fn take_unsent(&mut self) -> Vec<Job> {
        self.unacknowledged = 0;
        let unsent: Vec<JobOrder> = self.unsent.iter().copied().collect();
        let removed = unsent.into_iter().filter_map(|order| self.remove(order));
        removed.map(|entry| entry.job).collect()
    }

    /// Removes and returns all transactions, because this server stops and will not receive their results.
    pub fn take_all(&mut self) -> Vec<ForwardResolution> {
        let mut resolutions = self.take_executed();
        resolutions.extend(self.take_as_unknown(|_| true));
        resolutions
    }
}
