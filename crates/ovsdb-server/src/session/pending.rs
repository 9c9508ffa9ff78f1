//! Pending and blocked transactions of a session, and the order of their replies.

use std::cell::LazyCell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ovsdb::Error;
use ovsdb::json::Json;

use super::Request;
use super::blocked::{BlockedTransaction, BlockedTransactions};
use crate::counters::{Executed, TransactionEnd};
use crate::job::JobKey;
use crate::locks::SessionId;
use crate::service::{ServedDatabase, Service};

/// Maximum number of pending transactions per session. At the limit, no more requests are read.
const MAX_PENDING: usize = 512;
/// Total size of a session's pending requests, in bytes, at which no more requests are read.
const MAX_PENDING_BYTES: usize = 16 << 20;
/// Maximum number of blocked transactions per session. Further transactions get an error.
pub(super) const MAX_BLOCKED: usize = 10_000;
/// Delay of the reply to a transaction that the policy has refused. Clients repeat a failed transaction at once, and
/// would keep the writer busy.
const REFUSAL_DELAY: Duration = Duration::from_secs(2);

pub(super) enum ReplyBody {
    Results(Vec<u8>),
    /// Results that several sessions may share.
    SharedResult(Bytes),
    Error(Error),
    /// An error that is already JSON.
    RawError(Vec<u8>),
    /// The error string "canceled" of RFC 7047 section 4.1.4.
    Canceled,
    /// No reply is sent: the client is not change-aware.
    None,
}

impl ReplyBody {
    /// Returns the approximate size in memory in bytes.
    fn size(&self) -> usize {
        match self {
            ReplyBody::Results(json) | ReplyBody::RawError(json) => json.len(),
            ReplyBody::SharedResult(json) => json.len(),
            ReplyBody::Error(_) | ReplyBody::Canceled | ReplyBody::None => 0,
        }
    }
}

/// Returns the memory for a transaction with this request ID in bytes, including the canonical ID.
fn entry_size(id: &[u8]) -> usize {
    size_of::<Pending>() + 2 * id.len()
}

/// Labels for counting a finished transaction: how it ended, and which server executed it.
pub(super) type Counted = (TransactionEnd, Executed);

/// A transaction or conversion in progress.
struct Pending {
    number: u64,
    /// ID of the request as JSON.
    id: Vec<u8>,
    canonical_id: Vec<u8>,
    length: usize,
    served: Arc<ServedDatabase>,
    arrived: Instant,
    answer: Option<ReplyBody>,
    is_transaction: bool,
}

/// The reply to a refused transaction, until it is due.
struct Delayed {
    due: Instant,
    number: u64,
    results: Vec<u8>,
    counted: Counted,
}

/// The transactions of a session that have no reply yet.
#[derive(Default)]
pub(super) struct PendingTransactions {
    next_number: u64,
    pending: VecDeque<Pending>,
    bytes: usize,
    /// Size of the entries and replies of all transactions, in bytes.
    memory: usize,
    blocked: BlockedTransactions,
    /// Replies to transactions that were blocked.
    unblocked: VecDeque<(Vec<u8>, ReplyBody)>,
    /// Refusals in the order in which they are due. Their transactions are among the blocked ones.
    delayed: VecDeque<Delayed>,
}

impl PendingTransactions {
    /// Returns whether every request has its reply, except for blocked transactions.
    pub(super) fn all_answered(&self) -> bool {
        self.pending.is_empty() && self.unblocked.is_empty()
    }

    /// Returns whether requests of other kinds must wait for earlier replies. As with `ovsdb-server`, they need not
    /// wait for transactions of a replicated database. These can take arbitrarily long, and a client that probes the
    /// connection would conclude that this server is dead.
    pub(super) fn is_blocking_requests(&self) -> bool {
        let is_blocking = |pending: &Pending| !pending.served.database.is_replicated();
        !self.unblocked.is_empty() || self.pending.iter().any(is_blocking)
    }

    /// Returns whether reads of this database must wait for earlier replies.
    pub(super) fn is_blocking_reads_of(&self, served: &Arc<ServedDatabase>) -> bool {
        let same = |pending: &Pending| Arc::ptr_eq(&pending.served, served);
        self.is_blocking_requests() || self.pending.iter().any(same)
    }

    /// Returns the number of pending and blocked transactions.
    pub(super) fn count(&self) -> usize {
        self.pending.len() + self.blocked.len()
    }

    /// Returns the size of the request IDs and of the replies that wait, in bytes.
    pub(super) fn memory(&self) -> usize {
        self.memory
    }

    /// Returns whether another transaction can be accepted.
    pub(super) fn has_capacity(&self) -> bool {
        self.pending.len() + self.delayed.len() < MAX_PENDING && self.bytes < MAX_PENDING_BYTES
    }

    pub(super) fn begin(
        &mut self,
        request: &Request<'_>,
        served: &Arc<ServedDatabase>,
        arrived: Instant,
        is_transaction: bool,
    ) -> u64 {
        self.next_number += 1;
        self.bytes += request.length;
        self.memory += entry_size(request.id.source());
        self.pending.push_back(Pending {
            number: self.next_number,
            id: request.id.source().to_vec(),
            canonical_id: request.id.canonical_bytes(),
            length: request.length,
            served: served.clone(),
            arrived,
            answer: None,
            is_transaction,
        });
        self.next_number
    }

    /// Stores a reply. Does nothing if the transaction is not known any more.
    pub(super) fn finish(&mut self, number: u64, answer: ReplyBody, counted: Option<Counted>) {
        if let Some(blocked) = self.blocked.remove(number) {
            count(&blocked.served, counted);
            self.memory += answer.size();
            self.unblocked.push_back((blocked.id, answer));
        } else if let Some(pending) = self.pending.iter_mut().find(|p| p.number == number) {
            self.memory += answer.size();
            self.memory -= pending.answer.replace(answer).map_or(0, |old| old.size());
            count(&pending.served, counted);
        }
    }

    /// Returns the next reply that is due. `now` is filled in on the first call that needs the time.
    pub(super) fn next_answer(
        &mut self,
        now: &mut Option<Instant>,
    ) -> Option<(Vec<u8>, ReplyBody)> {
        let (id, answer) = self.take_answer(now)?;
        self.memory -= entry_size(&id) + answer.size();
        debug_assert!(
            self.memory == 0 || !self.all_answered() || !self.blocked.is_empty(),
            "all memory belongs to a transaction"
        );
        Some((id, answer))
    }

    fn take_answer(&mut self, now: &mut Option<Instant>) -> Option<(Vec<u8>, ReplyBody)> {
        if let Some(unblocked) = self.unblocked.pop_front() {
            return Some(unblocked);
        }
        self.pending.front()?.answer.as_ref()?;
        let pending = self.pending.pop_front()?;
        self.bytes -= pending.length;
        debug_assert!(self.bytes == 0 || !self.pending.is_empty());
        debug_assert!(
            self.pending
                .front()
                .is_none_or(|next| next.number > pending.number),
            "replies leave in the order of the requests"
        );
        if pending.is_transaction {
            let now = *now.get_or_insert_with(Instant::now);
            let took = now.saturating_duration_since(pending.arrived);
            pending.served.database.counters().latency.observe(took);
        }
        Some((pending.id, pending.answer?))
    }

    /// Counts the transactions that get no reply because the session has ended.
    fn count_unanswered(&self) {
        let unanswered = |pending: &&Pending| pending.answer.is_none() && pending.is_transaction;
        let pending = self.pending.iter().filter(unanswered);
        let served = pending.map(|pending| &pending.served);
        for served in served.chain(self.blocked.iter().map(|(_, blocked)| &blocked.served)) {
            count(served, Some((TransactionEnd::Unanswered, Executed::Here)));
        }
    }

    /// Marks a transaction as blocked, or replaces its timeout if it is blocked already. Later transactions no longer
    /// wait for its reply.
    pub(super) fn block(&mut self, number: u64, timeout: Option<u64>) {
        let position = self.pending.iter().position(|p| p.number == number);
        if let Some(pending) = position.and_then(|position| self.pending.remove(position)) {
            self.bytes -= pending.length;
            debug_assert!(
                pending.answer.is_none(),
                "a finished transaction does not block"
            );
            let blocked = BlockedTransaction::new(pending.id, pending.served, pending.arrived);
            self.blocked.insert(number, blocked);
        }
        self.blocked.set_timeout(number, timeout);
    }

    /// Delays the reply to a refused transaction. Like a blocked transaction, it does not hold up other replies.
    pub(super) fn delay(&mut self, number: u64, results: Vec<u8>, counted: Counted) {
        self.block(number, None);
        self.memory += results.len();
        self.delayed.push_back(Delayed {
            due: Instant::now() + REFUSAL_DELAY,
            number,
            results,
            counted,
        });
    }

    /// Releases the delayed replies that are due, or `all` of them.
    pub(super) fn release_delayed(&mut self, all: bool) {
        while let Some(next) = self
            .delayed
            .pop_front_if(|it| all || it.due <= Instant::now())
        {
            self.memory -= next.results.len();
            self.finish(
                next.number,
                ReplyBody::Results(next.results),
                Some(next.counted),
            );
        }
    }

    /// Returns when the first blocked transaction times out, or a delayed reply is due.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let delayed = self.delayed.front().map(|delayed| delayed.due);
        self.blocked
            .next_deadline()
            .into_iter()
            .chain(delayed)
            .min()
    }

    /// Returns whether the limit of blocked transactions is reached.
    pub(super) fn has_max_blocked(&self) -> bool {
        self.blocked.len() >= MAX_BLOCKED
    }

    /// Returns whether exactly one transaction is pending.
    pub(super) fn is_single(&self) -> bool {
        self.pending.len() == 1
    }

    /// Returns the blocked transaction with this request ID.
    pub(super) fn find_blocked(&self, id: Json<'_>) -> Option<(Arc<ServedDatabase>, u64)> {
        let (number, found) = self.blocked.find(id)?;
        Some((found.served.clone(), number))
    }

    pub(super) fn blocked_in_removed(&self) -> Vec<(Arc<ServedDatabase>, u64)> {
        let gone = self.blocked.iter();
        let gone = gone.filter(|(_, blocked)| blocked.served.removed.load(Ordering::Acquire));
        gone.map(|(number, blocked)| (blocked.served.clone(), number))
            .collect()
    }

    /// Returns whether a transaction with this request ID is pending, however the ID is spelled.
    pub(super) fn is_pending(&self, id: Json<'_>) -> bool {
        let id = LazyCell::new(|| id.canonical_bytes());
        self.pending.iter().any(|p| p.canonical_id == *id)
    }

    /// Re-executes the blocked transactions whose timeout has expired. They end with "timed out".
    pub(super) fn retry_expired(&mut self, now: Instant, session: SessionId) {
        while let Some((number, blocked)) = self.blocked.next_expired(now) {
            blocked.served.database.retry(JobKey { session, number });
        }
    }

    /// Removes the transactions of a session that has ended from all databases.
    pub(super) fn forget(&mut self, service: &Service, session: SessionId) {
        if self.blocked.is_empty() && self.pending.is_empty() {
            return;
        }
        self.count_unanswered();
        for served in service.all_served() {
            served.database.leave(session);
        }
    }
}

/// Counts a finished transaction, if `counted` has labels.
pub(super) fn count(served: &ServedDatabase, counted: Option<Counted>) {
    if let Some((end, executed)) = counted {
        served.database.counters().count(end, executed);
    }
}
