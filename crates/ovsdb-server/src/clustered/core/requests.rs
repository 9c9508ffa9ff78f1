//! The leader's record of the transactions that followers have forwarded.
//!
//! A follower repeats its requests until it has the replies (see [`forwarding`](super::forwarding)). This record makes
//! the leader execute each transaction at most once in a term, and a follower's transactions in their order:
//!
//! - The leader remembers the numbers of a follower's transactions, and keeps their results. Each request contains the
//!   first number without a received result, so the leader can forget all smaller ones.
//! - The leader rejects transactions while it cannot accept them. It then rejects all later ones of the same follower
//!   too, until the first rejected one arrives again.
//! - Numbers belong to one incarnation of a follower, which is one run of its process, and to one term.
//!
//! # Events and decisions
//!
//! | Event | Method | Decision |
//! |---|---|---|
//! | a request, and this server can execute it | `receive` | the numbers to execute now |
//! | a request that this server cannot execute now | `reject` | none |
//! | such a request from a server that is not a member | `reject_nonmember` | none |
//! | any of these | `has_rejected` | whether to send a reply without results, which asks for a repetition |
//! | a result | `add_result` | whether there is a reply to send |
//! | this server can send replies | `next_reply` | the next reply, and the follower that it is for |
//! | a reply did not fit into the send queue | `pause` | whether to call `resume` after a delay |

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

use ovsdb::Uuid;

use super::super::protocol::{ForwardOutcome, ForwardReply, ForwardRequest, ForwardResult};

/// Maximum number of results in a reply. Further ones are in the next reply.
const MAX_REPLY_RESULTS: usize = 512;
/// Length of the results in a reply, in bytes, from which on no further result is added.
const MAX_REPLY_BYTES: usize = 1 << 20;
/// Maximum number of transactions of a follower that are remembered. When reached, further ones are rejected until the
/// follower has received results.
const MAX_REMEMBERED: usize = 1 << 16;
/// Maximum total length of a follower's remembered transactions and their results, in bytes. When reached, further
/// transactions are rejected until the follower has received results.
const MAX_REMEMBERED_BYTES: usize = 256 << 20;
/// Maximum number of incarnations per server. A further one replaces the one with the oldest request.
const MAX_INCARNATIONS: usize = 8;
/// Maximum number of remembered rejections of servers that are not members. A further one replaces the oldest.
const MAX_NONMEMBER_REJECTIONS: usize = 32;

/// A server and its incarnation.
type FollowerKey = (Uuid, Uuid);

/// The transactions of one incarnation of a follower in one term.
#[derive(Debug, Default)]
struct FollowerState {
    term: u64,
    /// Position of the last request among the requests of all followers.
    last_request: u64,
    /// First number whose result the follower may not have.
    first_unanswered: u64,
    /// Lengths of the accepted transactions, by number.
    accepted: BTreeMap<u64, usize>,
    /// Results that the follower may not have, by number.
    results: BTreeMap<u64, ForwardResult>,
    /// Numbers of the results to send.
    unsent: BTreeSet<u64>,
    /// Whether results wait because the send queue was full.
    is_paused: bool,
    /// Total length of the transactions and results.
    bytes: usize,
    /// The first and the last rejected number. A later number than the first is not accepted before the first is.
    rejected: Option<RangeInclusive<u64>>,
}

impl FollowerState {
    /// Forgets the transactions with smaller numbers, as the follower has their results.
    fn forget_before(&mut self, first_unanswered: u64) {
        if first_unanswered <= self.first_unanswered {
            return;
        }
        self.first_unanswered = first_unanswered;
        self.unsent = self.unsent.split_off(&first_unanswered);
        let kept = self.accepted.split_off(&first_unanswered);
        let transactions = std::mem::replace(&mut self.accepted, kept);
        let kept = self.results.split_off(&first_unanswered);
        let results = std::mem::replace(&mut self.results, kept);
        let freed = transactions.into_values().sum::<usize>();
        self.bytes -= freed + results.values().map(length).sum::<usize>();
        debug_assert!(self.bytes == 0 || !self.accepted.is_empty() || !self.results.is_empty());
        // The follower may have dropped the first rejected transaction, but not the later ones.
        let rejected = self.rejected.take();
        let rejected = rejected.filter(|rejected| *rejected.end() >= first_unanswered);
        self.rejected =
            rejected.map(|rejected| first_unanswered.max(*rejected.start())..=*rejected.end());
    }

    fn is_full(&self) -> bool {
        self.accepted.len() >= MAX_REMEMBERED || self.bytes >= MAX_REMEMBERED_BYTES
    }

    /// Records a rejection, unless the transaction was accepted before.
    fn reject(&mut self, number: u64) {
        if number >= self.first_unanswered && !self.accepted.contains_key(&number) {
            let rejected = self.rejected.take().unwrap_or(number..=number);
            self.rejected = Some(number.min(*rejected.start())..=number.max(*rejected.end()));
        }
    }

    /// Returns whether a rejected transaction must be executed before this one.
    fn is_after_rejected(&self, number: u64) -> bool {
        let rejected = self.rejected.as_ref();
        rejected.is_some_and(|rejected| number > *rejected.start())
    }

    fn accept(&mut self, number: u64, length: usize) {
        debug_assert!(
            number >= self.first_unanswered && !self.accepted.contains_key(&number),
            "a number is executed once"
        );
        debug_assert!(
            !self.is_after_rejected(number),
            "no transaction overtakes a rejected one"
        );
        // The follower repeats all rejected transactions in order, so the first one ends the rejection. An earlier
        // transaction does not.
        let rejected = self.rejected.take();
        self.rejected = rejected.filter(|rejected| number < *rejected.start());
        self.accepted.insert(number, length);
        self.bytes += length;
    }
}

fn length(result: &ForwardResult) -> usize {
    match &result.verdict {
        ForwardOutcome::Results(results) => results.len(),
        ForwardOutcome::NotExecuted => 0,
    }
}

/// A range of transactions that a server had sent before it was a member.
#[derive(Debug)]
struct NonmemberRejection {
    from: FollowerKey,
    term: u64,
    numbers: RangeInclusive<u64>,
}

/// The forwarded transactions of all followers.
#[derive(Debug, Default)]
pub struct FollowerRequests {
    /// A request of an ended process can arrive after those of the next one, so a server can have several
    /// incarnations.
    followers: BTreeMap<FollowerKey, FollowerState>,
    /// Number of received requests.
    requests: u64,
    /// Rejections of servers that were not members, oldest first.
    nonmembers: VecDeque<NonmemberRejection>,
}

impl FollowerRequests {
    /// Returns the state of the incarnation that sent a request. A later term resets it.
    fn follower(&mut self, from: Uuid, request: &ForwardRequest) -> &mut FollowerState {
        let key = (from, request.incarnation);
        if !self.followers.contains_key(&key) {
            let known = self
                .followers
                .range((from, Uuid::nil())..=(from, Uuid::max()));
            let known: Vec<_> = known
                .map(|(key, state)| (state.last_request, *key))
                .collect();
            debug_assert!(known.len() <= MAX_INCARNATIONS);
            if known.len() >= MAX_INCARNATIONS
                && let Some((_, oldest)) = known.iter().min()
            {
                self.followers.remove(oldest);
            }
        }
        self.requests += 1;
        let follower = self.followers.entry(key).or_default();
        follower.last_request = self.requests;
        if follower.term < request.term {
            let mut rejections = self.nonmembers.iter();
            let rejection = rejections.find(|one| one.from == key && one.term == request.term);
            *follower = FollowerState {
                term: request.term,
                last_request: self.requests,
                rejected: rejection.map(|rejection| rejection.numbers.clone()),
                ..FollowerState::default()
            };
            follower.forget_before(request.first_unanswered);
        }
        follower
    }

    /// Accepts a request, and returns the numbers of the transactions to execute now. The others are in progress, have
    /// results, or [are rejected](Self::has_rejected).
    pub fn receive(&mut self, from: Uuid, request: &ForwardRequest) -> BTreeSet<u64> {
        let follower = self.follower(from, request);
        if follower.term != request.term {
            return BTreeSet::new();
        }
        follower.forget_before(request.first_unanswered);
        let all = request.all.iter();
        let lengths: BTreeMap<u64, usize> = all.map(|one| (one.number, one.text.len())).collect();
        let mut new = BTreeSet::new();
        for (number, length) in lengths {
            // The leader has forgotten these numbers, so a delayed copy of a request would look new. The follower needs
            // none of them any more.
            if number < follower.first_unanswered {
                continue;
            }
            if follower.accepted.contains_key(&number) {
                if follower.results.contains_key(&number) {
                    // The follower repeats the transaction because it has not received the result.
                    follower.unsent.insert(number);
                }
            } else if follower.is_full() || follower.is_after_rejected(number) {
                follower.reject(number);
            } else {
                follower.accept(number, length);
                new.insert(number);
            }
        }
        new
    }

    /// Rejects a request of a server that is not a member. Such a server can make up its ID, so only the range of its
    /// numbers is kept. That preserves the order of the transactions if the server becomes a member.
    pub fn reject_nonmember(&mut self, from: Uuid, request: &ForwardRequest) {
        let key = (from, request.incarnation);
        let numbers = request.all.iter().map(|one| one.number);
        let (Some(first), Some(last)) = (numbers.clone().min(), numbers.max()) else {
            return;
        };
        let mut known = self.nonmembers.iter_mut();
        if let Some(known) = known.find(|one| one.from == key && one.term == request.term) {
            known.numbers = first.min(*known.numbers.start())..=last.max(*known.numbers.end());
            return;
        }
        if self.nonmembers.len() >= MAX_NONMEMBER_REJECTIONS {
            self.nonmembers.pop_front();
        }
        self.nonmembers.push_back(NonmemberRejection {
            from: key,
            term: request.term,
            numbers: first..=last,
        });
    }

    /// Rejects a request of a member that cannot be accepted now.
    pub fn reject(&mut self, from: Uuid, request: &ForwardRequest) {
        let follower = self.follower(from, request);
        if follower.term == request.term {
            for transaction in &request.all {
                follower.reject(transaction.number);
            }
        }
    }

    /// Returns whether a follower has to send rejected transactions again.
    pub fn has_rejected(&self, from: Uuid, incarnation: Uuid) -> bool {
        let follower = self.followers.get(&(from, incarnation));
        follower.is_some_and(|follower| follower.rejected.is_some())
    }

    /// Adds the result of a transaction. Returns false if the follower does not need it any more.
    pub fn add_result(
        &mut self,
        to: Uuid,
        incarnation: Uuid,
        term: u64,
        result: ForwardResult,
    ) -> bool {
        let Some(follower) = self.followers.get_mut(&(to, incarnation)) else {
            return false;
        };
        if follower.term != term || result.number < follower.first_unanswered {
            return false;
        }
        follower.unsent.insert(result.number);
        follower.bytes += length(&result);
        if let Some(earlier) = follower.results.insert(result.number, result) {
            follower.bytes -= length(&earlier);
        }
        true
    }

    /// Takes back a reply that could not be sent, and sends that follower no results until [`resume`](Self::resume).
    /// Returns whether this has begun a pause.
    pub fn pause(&mut self, to: Uuid, reply: &ForwardReply) -> bool {
        match self.followers.get_mut(&(to, reply.incarnation)) {
            Some(follower) if follower.term == reply.term && !reply.all.is_empty() => {
                follower
                    .unsent
                    .extend(reply.all.iter().map(|result| result.number));
                !std::mem::replace(&mut follower.is_paused, true)
            }
            _ => false,
        }
    }

    /// Ends the pauses of all followers.
    pub fn resume(&mut self) {
        for follower in self.followers.values_mut() {
            follower.is_paused = false;
        }
    }

    /// Returns the next reply and the follower that it is for, or `None` if there is nothing to send.
    pub fn next_reply(&mut self) -> Option<(Uuid, ForwardReply)> {
        let ((to, incarnation), follower) = self
            .followers
            .iter_mut()
            .find(|(_, follower)| !follower.unsent.is_empty() && !follower.is_paused)?;
        let mut all = Vec::new();
        let mut bytes = 0;
        while all.len() < MAX_REPLY_RESULTS
            && bytes < MAX_REPLY_BYTES
            && let Some(number) = follower.unsent.pop_first()
        {
            if let Some(result) = follower.results.get(&number) {
                bytes += length(result);
                all.push(result.clone());
            }
        }
        let reply = ForwardReply {
            incarnation: *incarnation,
            term: follower.term,
            all,
        };
        Some((*to, reply))
    }
}

#[cfg(test)]
mod tests;
