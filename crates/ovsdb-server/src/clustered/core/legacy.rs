//! A follower's transactions for a leader that is an `ovsdb-server`.
//!
//! Such a leader does not execute transactions of followers. The follower executes one at a time, and sends its changes
//! with the id of the version that it was executed on. The leader appends it to the log only directly after that version.
//! So the same transaction can be sent any number of times, and the next transaction of the log decides: it is this one,
//! or this one will never be in the log.

use std::collections::BTreeMap;

use ovsdb::Uuid;
use ovsdb_raft::wire::message::{CommandStatus, ExecuteCommandReply, ExecuteCommandRequest};

use crate::database::ExecutedTransaction;
use crate::job::Job;
use crate::locks::SessionId;

/// A transaction that was executed here, and is in flight to the leader.
pub struct ExecutedForLeader {
    /// The job, which is executed again if the log has another transaction instead.
    pub job: Job,
    /// The changes, and the versions before and after them.
    pub executed: ExecutedTransaction,
    pub results: Vec<u8>,
}

/// The transactions of a follower, at most one of which is in flight.
#[derive(Default)]
pub struct LegacyQueue {
    /// Jobs to execute, by their order.
    queue: BTreeMap<u64, Job>,
    in_flight: Option<ExecutedForLeader>,
    /// Whether the in-flight transaction must be sent to the leader, for the first time or again.
    is_unsent: bool,
    /// Whether the leader has rejected the transaction in flight.
    is_rejected: bool,
}

impl LegacyQueue {
    pub fn push(&mut self, job: Job) {
        debug_assert!(!self.queue.contains_key(&job.order));
        self.queue.insert(job.order, job);
    }

    /// Removes and returns the next job to execute, if no transaction is in flight.
    pub fn next(&mut self) -> Option<Job> {
        match self.in_flight {
            Some(_) => None,
            None => self.queue.pop_first().map(|(_, job)| job),
        }
    }

    /// Puts an executed transaction in flight.
    pub fn executed(&mut self, transaction: ExecutedForLeader) {
        debug_assert!(
            self.in_flight.is_none(),
            "one transaction is in flight at most"
        );
        self.in_flight = Some(transaction);
        self.is_unsent = true;
    }

    /// Returns whether later transactions must wait, so that they do not overtake these.
    pub fn is_busy(&self) -> bool {
        self.in_flight.is_some() || !self.queue.is_empty()
    }

    /// Returns whether there is something to execute or to send.
    pub fn has_unsent(&self) -> bool {
        match self.in_flight {
            Some(_) => self.is_unsent,
            None => !self.queue.is_empty(),
        }
    }

    /// Removes and returns the queued jobs, in their order.
    pub fn take_queued(&mut self) -> Vec<Job> {
        std::mem::take(&mut self.queue).into_values().collect()
    }

    /// Removes and returns the transaction in flight.
    pub fn take_in_flight(&mut self) -> Option<Job> {
        self.in_flight.take().map(|transaction| transaction.job)
    }

    pub fn in_flight(&self) -> Option<&ExecutedTransaction> {
        self.in_flight.as_ref().map(|it| &it.executed)
    }

    /// Returns the session whose transaction in flight has this ID.
    pub fn session_of(&self, id: Uuid) -> Option<SessionId> {
        let transaction = self.in_flight.as_ref()?;
        let job = (transaction.executed.id == id).then_some(&transaction.job)?;
        job.key.client_session()
    }

    /// Returns the message for the in-flight transaction, if it must be sent.
    pub fn next_message(&mut self) -> Option<ExecuteCommandRequest> {
        if !std::mem::take(&mut self.is_unsent) {
            return None;
        }
        self.in_flight().map(|executed| ExecuteCommandRequest {
            data: executed.data.clone(),
            prereq: executed.prerequisite,
            result: executed.id,
        })
    }

    /// Schedules the transaction in flight to be sent again, as the leader has changed or the connection was lost.
    pub fn send_again(&mut self) {
        self.is_unsent = self.in_flight.is_some();
    }

    /// Resolves the in-flight transaction, given the ID of the next transaction in the log. If the IDs match, returns
    /// the job and its results. Otherwise requeues the job.
    pub fn applied(&mut self, id: Uuid) -> Option<(Job, Vec<u8>)> {
        let transaction = self.in_flight.take()?;
        self.is_unsent = false;
        self.is_rejected = false;
        if transaction.executed.id == id {
            return Some((transaction.job, transaction.results));
        }
        self.push(transaction.job);
        None
    }

    /// Handles the leader's reply. Only the log determines the outcome, but a rejection is recorded for a retry,
    /// because the leader may accept the transaction later.
    pub fn reply(&mut self, reply: &ExecuteCommandReply) {
        let is_rejected = !matches!(
            reply.status,
            CommandStatus::Success | CommandStatus::Incomplete | CommandStatus::BadPrerequisite
        );
        let is_current = self.in_flight().is_some_and(|it| it.id == reply.result);
        self.is_rejected |= is_rejected && is_current;
    }

    /// Returns whether the leader has rejected the transaction in flight.
    pub fn has_rejection(&self) -> bool {
        self.is_rejected
    }

    /// Schedules a rejected transaction to be sent again.
    pub fn retry_rejected(&mut self) {
        if std::mem::take(&mut self.is_rejected) {
            self.send_again();
        }
    }
}
