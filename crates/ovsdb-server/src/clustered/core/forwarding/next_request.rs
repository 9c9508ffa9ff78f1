//! Selects and numbers the transactions of a follower's next request.

use std::sync::Arc;
use std::time::Instant;

use ovsdb::{Error, Schema, Tag};

use super::{ForwardQueue, ForwardResolution, QueuedForward};
use crate::clustered::protocol::{ClientPermissions, ForwardRequest, ForwardedTransaction};

/// Maximum number of transactions in a request. Further ones are in the next request.
const MAX_REQUEST_TRANSACTIONS: usize = 512;
/// Maximum total length of the transactions in a request, in bytes. A longer transaction has a request of its own.
const MAX_REQUEST_BYTES: usize = 1 << 20;

impl ForwardQueue {
    /// Returns the next request for the leader of `term`, or `None` if there is nothing to send now.
    ///
    /// Also returns the transactions that must not be sent:
    ///
    /// - those that need a lock which their session has lost;
    /// - those that were parsed for another schema than `schema`. An earlier leader may have canceled them because of a
    ///   conversion, and may have executed later ones of the same session;
    /// - those that their client has abandoned.
    ///
    /// The request ends before a transaction for [`take_local`](Self::take_local).
    pub fn next_message(
        &mut self,
        term: u64,
        schema: &Arc<Schema>,
        now: Instant,
    ) -> (Option<ForwardRequest>, Vec<ForwardResolution>) {
        let acknowledges = self.must_acknowledge() && term == self.sent_term;
        self.unacknowledged = 0;
        let first_sent = self.numbers.keys().next().copied();
        let mut request = ForwardRequest {
            incarnation: self.incarnation,
            term,
            first_unanswered: first_sent.unwrap_or(self.next_number),
            all: Vec::new(),
        };
        let mut resolutions = Vec::new();
        let mut bytes = 0;
        while let Some(number) = self.resend.first().copied() {
            let order = self.numbers.get(&number).copied();
            if let Some(order) = order
                && let Some(entry) = self.entries.get(&order)
                && entry.job.is_abandoned(now)
            {
                let entry = self.remove(order);
                resolutions.extend(entry.map(|entry| ForwardResolution::Unknown(entry.job)));
                continue;
            }
            let entry = order.and_then(|order| self.entries.get(&order));
            // A transaction from another term is not sent again until `term_ended` has resolved it.
            if let Some(entry) = entry.filter(|entry| entry.sent == Some((term, number))) {
                if !fits(&request, bytes, entry) {
                    return (Some(request), resolutions);
                }
                bytes += entry.job.text.len();
                request.all.push(forwarded_transaction(entry, number, now));
            }
            self.resend.remove(&number);
        }
        // Transactions that another leader received may have to be executed again, before all later ones.
        let must_wait = self.has_sent() && self.sent_term != term || term < self.applied_term;
        while !must_wait && let Some(order) = self.unsent.first().copied() {
            let Some(entry) = self.entries.get_mut(&order) else {
                self.unsent.remove(&order);
                continue;
            };
            let job = &entry.job;
            let misses_lock = job
                .transaction
                .asserted_locks()
                .any(|lock| !(job.owns_lock)(lock));
            let has_other_schema = !Arc::ptr_eq(job.transaction.schema(), schema);
            if misses_lock || has_other_schema || job.is_abandoned(now) {
                let entry = self.remove(order);
                resolutions.extend(entry.map(|entry| ForwardResolution::Again(entry.job)));
                continue;
            }
            if job.transaction.uses_row_versions() || !fits(&request, bytes, entry) {
                break;
            }
            self.unsent.remove(&order);
            let number = self.next_number;
            self.next_number += 1;
            debug_assert_eq!(entry.sent, None, "a transaction has one number at a time");
            debug_assert!(
                self.numbers.is_empty() || self.sent_term == term,
                "transactions are open at one leader only"
            );
            entry.sent = Some((term, number));
            self.numbers.insert(number, order);
            self.is_leader_gone &= self.sent_term == term;
            self.sent_term = term;
            bytes += entry.job.text.len();
            request.all.push(forwarded_transaction(entry, number, now));
        }
        debug_assert!(request.all.is_sorted_by(|a, b| a.number < b.number));
        debug_assert!(
            request
                .all
                .first()
                .is_none_or(|first| first.number >= request.first_unanswered),
            "the leader would skip the transaction"
        );
        self.debug_check();
        let is_due = acknowledges || !request.all.is_empty();
        (is_due.then_some(request), resolutions)
    }

    /// Removes the transaction of a request that exceeds the message size limit, and fails it with an error. Such a
    /// request has only one transaction; see `MAX_REQUEST_BYTES`.
    pub fn too_long(&mut self, message: &ForwardRequest, length: usize) -> Vec<ForwardResolution> {
        let details = format!("a transaction of {length} bytes is too long for the leader");
        let error = Error::new(Tag::ResourcesExhausted, details);
        let mut resolutions = Vec::new();
        for transaction in &message.all {
            let order = self.numbers.get(&transaction.number).copied();
            if let Some(entry) = order.and_then(|order| self.remove(order)) {
                resolutions.push(ForwardResolution::Refused(entry.job, error.clone()));
            }
        }
        resolutions
    }
}

/// Returns whether a request with transactions of `bytes` in total has room for another one.
fn fits(request: &ForwardRequest, bytes: usize, entry: &QueuedForward) -> bool {
    let all = &request.all;
    all.is_empty()
        || all.len() < MAX_REQUEST_TRANSACTIONS && bytes + entry.job.text.len() <= MAX_REQUEST_BYTES
}

fn forwarded_transaction(entry: &QueuedForward, number: u64, now: Instant) -> ForwardedTransaction {
    let elapsed = (now - entry.job.arrived).as_millis();
    ForwardedTransaction {
        number,
        id: entry.id,
        elapsed: u64::try_from(elapsed).unwrap_or(u64::MAX),
        permissions: ClientPermissions {
            read_only: entry.job.read_only,
            role: entry.job.role.clone(),
            sender: entry.job.oversight.sender.clone(),
        },
        text: entry.job.text.clone(),
    }
}
