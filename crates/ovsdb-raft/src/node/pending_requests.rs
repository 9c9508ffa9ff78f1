//! Requests that wait for replies. OVSDB's messages have no request IDs, so a reply is matched by the fields that it
//! repeats.

use std::collections::{HashMap, VecDeque};

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::entry::{Index, ServerId, Term};
use crate::wire::Body;
use crate::wire::message::AppendReply;
use crate::wire::transport::ConnectionId;

/// Fields of a request that its reply repeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReplyKey {
    Append {
        prev_index: Index,
        prev_term: Term,
        count: u64,
    },
    Vote(Term),
    PreVote,
    Snapshot {
        index: Index,
        term: Term,
    },
}

impl ReplyKey {
    /// Returns whether the request is an append request with entries.
    pub(super) fn has_entries(&self) -> bool {
        matches!(self, ReplyKey::Append { count: 1.., .. })
    }

    /// Returns the key of the request that a message replies to, or `None` if the message is not a reply.
    pub(super) fn of(reply: &Body) -> Option<ReplyKey> {
        Some(match reply {
            Body::AppendReply(AppendReply {
                prev_log_index,
                prev_log_term,
                n_entries,
                ..
            }) => ReplyKey::Append {
                prev_index: *prev_log_index,
                prev_term: *prev_log_term,
                count: *n_entries,
            },
            Body::VoteReply(reply) if reply.is_prevote => ReplyKey::PreVote,
            Body::VoteReply(reply) => ReplyKey::Vote(reply.term),
            Body::InstallSnapshotReply(reply) => ReplyKey::Snapshot {
                index: reply.last_index,
                term: reply.last_term,
            },
            _ => return None,
        })
    }
}

/// Maximum number of requests to one peer that wait for a reply. When it is reached, the oldest request fails.
const MAX_PENDING_REQUESTS: usize = 256;

#[derive(Debug)]
struct PendingRequest {
    key: ReplyKey,
    /// The connection that carries both the request and its reply, or `None` if they may take any.
    link: Option<ConnectionId>,
    sender: oneshot::Sender<Body>,
}

type PeerRequests = VecDeque<PendingRequest>;

/// Requests that wait for replies, by peer.
#[derive(Debug, Default)]
pub(super) struct PendingRequests(Mutex<HashMap<ServerId, PeerRequests>>);

impl PendingRequests {
    /// Records a request that is about to be sent. The receiver fails if a connection is lost before the reply. With
    /// `link`, only the loss of that connection counts.
    pub(super) fn register(
        &self,
        peer: ServerId,
        key: ReplyKey,
        link: Option<ConnectionId>,
    ) -> oneshot::Receiver<Body> {
        let (sender, receiver) = oneshot::channel();
        let mut all = self.0.lock();
        let waiting = all.entry(peer).or_default();
        // A peer ignores some pre-vote requests. Drop the earlier ones, so that they do not consume the replies to
        // later ones.
        let is_replaced = |request: &PendingRequest| key == ReplyKey::PreVote && request.key == key;
        waiting.retain(|request| !request.sender.is_closed() && !is_replaced(request));
        if waiting.len() >= MAX_PENDING_REQUESTS {
            waiting.pop_front();
        }
        waiting.push_back(PendingRequest { key, link, sender });
        receiver
    }

    /// Returns whether an append request with entries waits for a peer's reply.
    pub(super) fn has_entries_in_flight(&self, peer: ServerId) -> bool {
        let all = self.0.lock();
        let mut waiting = all.get(&peer).into_iter().flatten();
        waiting.any(|request| request.key.has_entries() && !request.sender.is_closed())
    }

    /// Delivers a reply to the oldest request with the same key.
    pub(super) fn deliver(&self, peer: ServerId, reply: Body) {
        let Some(key) = ReplyKey::of(&reply) else {
            return;
        };
        let mut all = self.0.lock();
        let Some(waiting) = all.get_mut(&peer) else {
            return;
        };
        let matches = |request: &PendingRequest| request.key == key && !request.sender.is_closed();
        if let Some(position) = waiting.iter().position(matches)
            && let Some(PendingRequest { sender, .. }) = waiting.remove(position)
        {
            // Fails if the request has just timed out.
            let _ = sender.send(reply);
        }
    }

    /// Delivers a vote_reply from a later term to all pending vote requests for earlier terms.
    pub(super) fn deliver_higher_vote(&self, peer: ServerId, term: Term, reply: &Body) {
        let mut all = self.0.lock();
        let Some(waiting) = all.get_mut(&peer) else {
            return;
        };
        let (outdated, rest): (PeerRequests, PeerRequests) = std::mem::take(waiting)
            .into_iter()
            .partition(|it| matches!(it.key, ReplyKey::Vote(requested) if requested < term));
        *waiting = rest;
        for PendingRequest { sender, .. } in outdated {
            let _ = sender.send(reply.clone());
        }
    }

    /// Fails the requests to a peer that may have used a lost connection.
    pub(super) fn forget(&self, peer: ServerId, lost: ConnectionId) {
        let mut all = self.0.lock();
        let mut waiting = all.remove(&peer).unwrap_or_default();
        waiting.retain(|request| request.link.is_some_and(|link| link != lost));
        if !waiting.is_empty() {
            all.insert(peer, waiting);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::message::{AppendResult, VoteReply};
    use uuid::Uuid;

    fn append(prev: Index, count: u64) -> Body {
        Body::AppendReply(AppendReply {
            term: 3,
            log_end: 9,
            prev_log_index: prev,
            prev_log_term: 2,
            n_entries: count,
            result: AppendResult::Ok,
        })
    }

    fn key(prev_index: Index, count: u64) -> ReplyKey {
        ReplyKey::Append {
            prev_index,
            prev_term: 2,
            count,
        }
    }

    #[test]
    fn reply_is_delivered_to_oldest_matching_request() {
        let pending = PendingRequests::default();
        let peer = Uuid::from_u128(1);
        let mut first = pending.register(peer, key(5, 0), None);
        let mut second = pending.register(peer, key(5, 2), None);
        let mut third = pending.register(peer, key(5, 0), None);
        pending.deliver(Uuid::from_u128(2), append(5, 0));
        pending.deliver(peer, append(6, 0));
        assert!(first.try_recv().is_err());
        pending.deliver(peer, append(5, 0));
        assert!(first.try_recv().is_ok() && third.try_recv().is_err());
        pending.deliver(peer, append(5, 2));
        assert!(second.try_recv().is_ok());
        pending.forget(peer, ConnectionId(1));
        let lost = third.try_recv();
        assert_eq!(lost, Err(oneshot::error::TryRecvError::Closed));
    }

    #[test]
    fn request_on_one_connection_outlives_the_other() {
        let (pending, peer) = (PendingRequests::default(), Uuid::from_u128(1));
        let key = ReplyKey::Snapshot { index: 9, term: 2 };
        let mut reply = pending.register(peer, key, Some(ConnectionId(2)));
        pending.forget(peer, ConnectionId(1));
        assert_eq!(reply.try_recv(), Err(oneshot::error::TryRecvError::Empty));
        pending.forget(peer, ConnectionId(2));
        assert_eq!(reply.try_recv(), Err(oneshot::error::TryRecvError::Closed));
    }

    #[test]
    fn pre_vote_reply_goes_to_the_last_request() {
        let (pending, peer) = (PendingRequests::default(), Uuid::from_u128(1));
        let mut ignored = pending.register(peer, ReplyKey::PreVote, None);
        let mut last = pending.register(peer, ReplyKey::PreVote, None);
        let reply = Body::VoteReply(VoteReply {
            term: 6,
            vote: peer,
            is_prevote: true,
        });
        pending.deliver(peer, reply.clone());
        assert_eq!(last.try_recv(), Ok(reply));
        assert_eq!(
            ignored.try_recv(),
            Err(oneshot::error::TryRecvError::Closed)
        );
    }

    #[test]
    fn vote_reply_of_later_term_ends_earlier_requests() {
        let pending = PendingRequests::default();
        let peer = Uuid::from_u128(1);
        let mut earlier = pending.register(peer, ReplyKey::Vote(4), None);
        let mut later = pending.register(peer, ReplyKey::Vote(7), None);
        let reply = Body::VoteReply(VoteReply {
            term: 6,
            vote: Uuid::nil(),
            is_prevote: false,
        });
        pending.deliver_higher_vote(peer, 6, &reply);
        assert_eq!(earlier.try_recv(), Ok(reply));
        assert_eq!(later.try_recv(), Err(oneshot::error::TryRecvError::Empty));
    }
}
