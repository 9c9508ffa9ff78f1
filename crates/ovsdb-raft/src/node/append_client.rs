//! One append request to a peer, and its reply.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::error::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendError};
use ovsdb_util::counters::Histogram;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::network::bare;
use super::pending_requests::ReplyKey;
use super::pipeline::AwaitResponse;
use super::rpc::{PendingReply, RpcClient, RpcFailure};
use crate::entry::{Index, ServerId, Term};
use crate::raft::{LogId, TypeConfig, from_raft, position_of};
use crate::wire::Body;
use crate::wire::message::{AppendRequest, AppendResult, EntryBatch};
use crate::wire::transport::ConnectionId;

type Request = AppendEntriesRequest<TypeConfig>;
type Response = openraft::raft::AppendResult<TypeConfig>;

/// Minimum time to wait for a heartbeat reply. The wait is still capped at half the election timer.
const MIN_HEARTBEAT_WAIT: Duration = Duration::from_secs(1);

/// Sender of append requests to one peer.
#[derive(Debug)]
pub(super) struct AppendClient {
    pub(super) wire: Arc<RpcClient>,
    pub(super) target: ServerId,
    /// This server's commit index when it became leader. openraft sends no commit index until it has committed an entry
    /// itself, so a follower would mistake its stale data for current data.
    initial_commit: Index,
    /// The connection that the last request used, or `None` if there was no connection.
    link: Mutex<Option<ConnectionId>>,
    /// Round-trip times of append requests. Not set until the peer is a member.
    round_trips: OnceLock<Arc<Histogram>>,
}

impl AppendClient {
    pub(super) fn new(
        wire: Arc<RpcClient>,
        target: ServerId,
        initial_commit: Index,
    ) -> AppendClient {
        AppendClient {
            wire,
            target,
            initial_commit,
            link: Mutex::default(),
            round_trips: OnceLock::new(),
        }
    }

    /// Sends a request without waiting for the reply.
    ///
    /// While entries are in flight, the request uses the same connection, even if a better one has been opened since.
    /// Otherwise it could overtake those entries, and the peer would reject it.
    pub(super) fn send(&self, request: Request) -> Result<PendingAppend, RpcFailure> {
        let mut link = self.link.lock();
        if link.is_none() || !self.wire.replies.has_entries_in_flight(self.target) {
            *link = self.wire.peers.link_to(self.target);
        }
        self.send_on(*link, request)
    }

    /// Sends a heartbeat and waits for the response.
    ///
    /// While entries are in flight, the heartbeat takes the other connection with the peer, where it does not wait behind
    /// them. Overtaking is safe: a heartbeat refers to an entry that the peer has confirmed.
    pub(super) async fn heartbeat(&self, request: Request) -> Result<Response, RpcFailure> {
        let wire = &self.wire;
        let link = if wire.replies.has_entries_in_flight(self.target) {
            wire.peers.spare_link_to(self.target)
        } else {
            None
        };
        let mut pending = self.send_on(link, request)?;
        // Limit the wait: openraft sends the next heartbeat only after this one completes, and the peer needs timely
        // heartbeats even if its replies are late. Late replies still count toward the quorum.
        let timer = wire.election_timer();
        let wait = (timer / 4).max(MIN_HEARTBEAT_WAIT).min(timer / 2);
        let reply = tokio::time::timeout(wait, pending.reply()).await;
        let (response, _) = reply.map_err(|_| RpcFailure::TimedOut)??;
        Ok(response)
    }

    fn send_on(
        &self,
        link: Option<ConnectionId>,
        request: Request,
    ) -> Result<PendingAppend, RpcFailure> {
        let term = request.vote.leader_id.term;
        let (prev, last) = (request.prev_log_id, request.last_log_id());
        let (prev_term, prev_index) = prev
            .map(position_of)
            .map_or((0, 0), |at| (at.term, at.index));
        let key = ReplyKey::Append {
            prev_index,
            prev_term,
            count: request.entries.len() as u64,
        };
        let committed = request.leader_commit.map_or(0, |id| id.index);
        let body = Body::AppendRequest(AppendRequest {
            term,
            prev_log_index: prev_index,
            prev_log_term: prev_term,
            leader_commit: committed.max(self.initial_commit),
            log: EntryBatch::new(request.entries.into_iter().map(from_raft).collect()),
        });
        let (wire, timeout) = (&self.wire, self.wire.reply_timeout());
        Ok(PendingAppend {
            reply: wire.send_request(self.target, link, key, &body, timeout)?,
            term,
            prev,
            last,
            sent_at: Instant::now(),
            round_trips: self.round_trips(),
        })
    }

    /// Returns the histogram of round-trip times, or `None` if the peer is not a member yet.
    fn round_trips(&self) -> Option<Arc<Histogram>> {
        if let Some(known) = self.round_trips.get() {
            return Some(known.clone());
        }
        let found = self.wire.counters.round_trips().of(self.target)?;
        Some(self.round_trips.get_or_init(|| found).clone())
    }
}

/// An append request that is waiting for its reply.
#[derive(Debug)]
pub(super) struct PendingAppend {
    reply: PendingReply,
    term: Term,
    /// The entry that precedes the request's entries, or `None` if they start the log.
    prev: Option<LogId>,
    /// The last entry that a successful reply acknowledges.
    last: Option<LogId>,
    sent_at: Instant,
    round_trips: Option<Arc<Histogram>>,
}

impl PendingAppend {
    /// Waits for the reply. Returns it in openraft's form, along with the index after the peer's last entry. Cancel
    /// safe.
    pub(super) async fn reply(&mut self) -> Result<(Response, Index), RpcFailure> {
        let failed = |why: &str| Err(RpcFailure::Failed(why.to_owned()));
        let Body::AppendReply(reply) = self.reply.reply().await? else {
            return failed("unexpected reply");
        };
        if let Some(histogram) = &self.round_trips {
            histogram.observe(self.sent_at.elapsed());
        }
        let response = match reply.result {
            // The reply may answer a request that this server sent as leader of that earlier term, with different
            // entries at the same indexes.
            _ if reply.term < self.term => return failed("reply from an earlier term"),
            _ if reply.term > self.term => Err(AppendError::HigherVote(bare(reply.term))),
            AppendResult::Ok => Ok(self.last),
            AppendResult::Inconsistency => match self.prev {
                Some(log_id) => Err(AppendError::Conflict { log_id, hint: None }),
                // Without a preceding entry there can be no conflict, and openraft has no earlier entry to go back to.
                None => return failed("the peer rejected the first log entry"),
            },
            AppendResult::IoError => return failed("the peer cannot write its log"),
        };
        Ok((response, reply.log_end))
    }
}

impl AwaitResponse for PendingAppend {
    async fn response(&mut self) -> Result<Response, RPCError<TypeConfig>> {
        Ok(self.reply().await?.0)
    }
}
