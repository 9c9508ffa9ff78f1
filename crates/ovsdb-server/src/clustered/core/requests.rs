//! The leader's record of the transactions that followers have forwarded.
//!
//! A follower repeats its requests until it has the replies (see [`forwarding`](super::forwarding)). This record makes
//! the leader execute each transaction at most once in a term, and a follower's transactions in their order:
//!
//! - The leader remembers the numbers of a follower's transactions, and keeps their results. Each request contains the
//!   first number without a received result, so the leader can forget all smaller ones.
//! - A follower's numbers have no gaps, and the leader accepts them only in sequence. Whatever is rejected, dropped or
//!   lost, no later transaction overtakes it. If the follower withdraws a number, the gap blocks later numbers only
//!   until the earlier ones are answered.
//! - A reply without results asks the follower to resend all unanswered transactions. It is sent after a rejection, and
//!   also after a lost connection: the follower may have noticed the loss first, and resent its requests while the
//!   leader was still replying on the old connection.
//! - Numbers belong to one incarnation of a follower, which is one run of its process, and to one term.
//!
//! # Events and decisions
//!
//! | Event | Method | Decision |
//! |---|---|---|
//! | a request, and this server can execute it | `receive` | the numbers to execute now |
//! | a request that this server cannot execute now | `reject` | none |
//! | a result | `add_result` | whether there is a reply to send |
//! | a connection with a follower is lost | `disconnected` | none |
//! | this server can send replies | `next_reply` | the next reply, and the follower that it is for |
//! | a reply did not fit into the send queue | `pause` | whether to call `resume` after a delay |
//! | a second has passed | `tick` | none |

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ovsdb::Uuid;

use super::super::protocol::{
    DROPPED_RESULTS, ForwardOutcome, ForwardReply, ForwardRequest, ForwardResult,
};

/// Maximum number of results in a reply. Further ones are in the next reply.
const MAX_REPLY_RESULTS: usize = 512;
/// Total size of the results in a reply, in bytes, at which no more are added.
const MAX_REPLY_BYTES: usize = 1 << 20;
/// Maximum number of transactions of a follower that are remembered. When reached, further ones are rejected until the
/// follower has received results.
const MAX_REMEMBERED: usize = 1 << 16;
/// Maximum total length of a follower's remembered transactions and their results, in bytes. When reached, further
/// transactions are rejected until the follower has received results.
const MAX_REMEMBERED_BYTES: usize = 256 << 20;
/// Maximum number of incarnations per server. A further one replaces the one with the oldest request.
const MAX_INCARNATIONS: usize = 8;
/// Number of ticks without a request or result after which a follower is presumed gone and its results are dropped.
const MAX_IDLE_TICKS: u32 = 3;
/// An idle follower's results are kept if they and its transactions total at most this many bytes.
const MAX_IDLE_BYTES: usize = 64 << 10;

/// A server and its incarnation.
type FollowerKey = (Uuid, Uuid);

/// The transactions of one incarnation of a follower in one term.
#[derive(Debug, Default)]
struct FollowerState {
    term: u64,
    /// Sequence number of the follower's last request, counted across all followers.
    last_request: u64,
    /// First number whose result the follower may not have.
    first_unanswered: u64,
    /// Lengths of the accepted transactions, by number. They follow `first_unanswered` without a gap.
    accepted: BTreeMap<u64, usize>,
    /// Results that the follower may not have, by number.
    results: BTreeMap<u64, ForwardResult>,
    /// Numbers of the results to send.
    unsent: BTreeSet<u64>,
    /// Whether results wait because the send queue was full.
    is_paused: bool,
    /// Total length of the transactions and results.
    bytes: usize,
    /// Whether the follower has to be asked to repeat its unanswered transactions.
    must_repeat: bool,
    /// Number of ticks since the last request, result or full send queue.
    idle_ticks: u32,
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
    }

    fn is_full(&self) -> bool {
        self.accepted.len() >= MAX_REMEMBERED || self.bytes >= MAX_REMEMBERED_BYTES
    }

    /// Returns the only number that can be accepted next.
    fn next_number(&self) -> u64 {
        let last = self.accepted.last_key_value();
        last.map_or(self.first_unanswered, |(last, _)| last + 1)
    }

    /// Frees the results but keeps the numbers, because a follower that was only partitioned will resend them.
    fn drop_results(&mut self) {
        self.accepted.values_mut().for_each(|length| *length = 0);
        for result in self.results.values_mut() {
            if let ForwardOutcome::Results(results) = &mut result.verdict {
                *results = Bytes::from_static(DROPPED_RESULTS);
            }
        }
        self.bytes = 0;
    }
}

fn length(result: &ForwardResult) -> usize {
    match &result.verdict {
        ForwardOutcome::Results(results) if results != DROPPED_RESULTS => results.len(),
        _ => 0,
    }
}

/// The forwarded transactions of all followers.
#[derive(Debug, Default)]
pub struct FollowerRequests {
    /// State per incarnation. A server can have several, because a request from an exited process can arrive after
    /// those from its successor.
    followers: BTreeMap<FollowerKey, FollowerState>,
    /// Number of received requests.
    requests: u64,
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
        (follower.last_request, follower.idle_ticks) = (self.requests, 0);
        if follower.term < request.term {
            *follower = FollowerState {
                term: request.term,
                last_request: self.requests,
                ..FollowerState::default()
            };
        }
        follower
    }

    /// Accepts a request, and returns the numbers of the transactions to execute now. The others are in progress, have
    /// results, or are rejected.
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
            } else if follower.is_full() || number != follower.next_number() {
                follower.must_repeat = true;
            } else {
                follower.accepted.insert(number, length);
                follower.bytes += length;
                new.insert(number);
            }
        }
        new
    }

    /// Rejects a request of a member that cannot be accepted now.
    pub fn reject(&mut self, from: Uuid, request: &ForwardRequest) {
        let follower = self.follower(from, request);
        follower.must_repeat |= follower.term == request.term;
    }

    /// Handles the loss of a connection with a server, and of the replies on it.
    pub fn disconnected(&mut self, server: Uuid) {
        let incarnations = (server, Uuid::nil())..=(server, Uuid::max());
        for (_, follower) in self.followers.range_mut(incarnations) {
            follower.must_repeat = true;
        }
    }

    /// Forgets terms before `first_term`, in which this server no longer executes anything, and frees the results of
    /// idle followers.
    pub fn tick(&mut self, first_term: u64) {
        self.followers.retain(|_, it| it.term >= first_term);
        for follower in self.followers.values_mut() {
            follower.idle_ticks = follower.idle_ticks.saturating_add(1);
            if follower.idle_ticks > MAX_IDLE_TICKS && follower.bytes > MAX_IDLE_BYTES {
                follower.drop_results();
            }
        }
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
        follower.idle_ticks = 0;
        follower.unsent.insert(result.number);
        follower.bytes += length(&result);
        if let Some(earlier) = follower.results.insert(result.number, result) {
            follower.bytes -= length(&earlier);
        }
        true
    }

    /// Requeues a reply that could not be sent, and pauses replies to that follower until [`resume`](Self::resume).
    /// Returns whether this started a new pause.
    pub fn pause(&mut self, to: Uuid, reply: &ForwardReply) -> bool {
        match self.followers.get_mut(&(to, reply.incarnation)) {
            Some(follower) if follower.term == reply.term => {
                follower.idle_ticks = 0;
                follower.must_repeat |= reply.all.is_empty();
                let numbers = reply.all.iter().map(|result| result.number);
                let first = follower.first_unanswered;
                follower.unsent.extend(numbers.filter(|it| *it >= first));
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
            .filter(|(_, follower)| !follower.is_paused)
            .find(|(_, follower)| !follower.unsent.is_empty() || follower.must_repeat)?;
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
        // Results go first, so that the follower has less to repeat.
        follower.must_repeat &= !all.is_empty();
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
