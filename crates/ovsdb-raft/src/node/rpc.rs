//! Requests to peers, and their replies.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use openraft::error::{NetworkError, RPCError, Unreachable};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::core::assumed_votes::Assumption;
use super::counters::Counters;
use super::pending_requests::{PendingRequests, ReplyKey};
use crate::database_snapshot::DatabaseSnapshot;
use crate::entry::{ServerId, Term};
use crate::failure_test::{ActiveFailureTest, FailureTest};
use crate::file::replay::DEFAULT_ELECTION_TIMER;
use crate::raft::TypeConfig;
use crate::wire::Body;
use crate::wire::extension::PRE_VOTE;
use crate::wire::message::InstallSnapshotRequest;
use crate::wire::transport::{ConnectionId, PeerConnections, SendError};
use ovsdb_util::blocking::spawn_blocking_work;

/// Comment in the append requests of a leader that has lost its quorum. An ovn-ic-db follower then knows that it has no
/// quorum either.
pub(super) const NO_QUORUM_COMMENT: &str = "no majority";
/// Minimum time to wait for a reply without any progress. The election timer is used instead if it is longer.
const MIN_REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// Client for requests to all peers.
#[derive(Debug)]
pub(super) struct RpcClient {
    pub(super) peers: PeerConnections,
    pub(super) replies: PendingRequests,
    pub(super) own_id: ServerId,
    pub(super) failing: ActiveFailureTest,
    /// Whether this server is a leader that has lost its quorum.
    quorum_lost: AtomicBool,
    pub(super) counters: Arc<Counters>,
    /// Election timer in milliseconds.
    election_timer: AtomicU64,
    /// Members that sent no announcement but did send a pre-vote request, and so support pre-votes. The value is the
    /// last election term for which the member granted this server a pre-vote, if any.
    pre_voters: Mutex<BTreeMap<ServerId, Option<Term>>>,
    /// What the last campaign may assume about the members that were connected when it started.
    assumptions: Mutex<BTreeMap<ServerId, Assumption>>,
}

impl RpcClient {
    pub(super) fn new(
        peers: PeerConnections,
        own_id: ServerId,
        counters: Arc<Counters>,
    ) -> RpcClient {
        RpcClient {
            peers,
            replies: PendingRequests::default(),
            own_id,
            failing: ActiveFailureTest::default(),
            quorum_lost: AtomicBool::new(false),
            counters,
            election_timer: AtomicU64::new(DEFAULT_ELECTION_TIMER),
            pre_voters: Mutex::default(),
            assumptions: Mutex::default(),
        }
    }

    /// Sets the election timer, in milliseconds.
    pub(super) fn set_election_timer(&self, timer: u64) {
        self.election_timer.store(timer, Ordering::Relaxed);
    }

    pub(super) fn election_timer(&self) -> Duration {
        Duration::from_millis(self.election_timer.load(Ordering::Relaxed))
    }

    /// Sets whether this server is a leader that has lost its quorum.
    pub(super) fn set_quorum_lost(&self, quorum_lost: bool) {
        self.quorum_lost.store(quorum_lost, Ordering::Relaxed);
    }

    fn comment(&self, key: &ReplyKey) -> Option<&'static str> {
        let quorum_lost = self.quorum_lost.load(Ordering::Relaxed);
        (quorum_lost && matches!(key, ReplyKey::Append { .. })).then_some(NO_QUORUM_COMMENT)
    }

    pub(super) fn reply_timeout(&self) -> Duration {
        self.election_timer().max(MIN_REPLY_TIMEOUT)
    }

    /// Records that a server has sent a pre-vote request.
    pub(super) fn note_pre_voter(&self, server: ServerId) {
        // Only members are sent pre-vote requests, and an announcement already says whether its sender supports them.
        if self.peers.is_member(server) && self.peers.announcement(server).is_none() {
            self.pre_voters.lock().entry(server).or_default();
        }
    }

    /// Records that a server has granted a pre-vote for the election in `term`. Does nothing for an ovn-ic-db server.
    pub(super) fn note_granted_pre_vote(&self, server: ServerId, term: Term) {
        if let Some(granted) = self.pre_voters.lock().get_mut(&server) {
            *granted = Some(term);
        }
    }

    /// Returns the last election term for which an `ovsdb-server` granted a pre-vote, if any.
    pub(super) fn granted_pre_vote(&self, server: ServerId) -> Option<Term> {
        self.pre_voters.lock().get(&server).copied().flatten()
    }

    /// Removes the record of a server that was disconnected. After a downgrade it may not reply to pre-vote requests.
    pub(super) fn forget_pre_voter(&self, server: ServerId) {
        self.pre_voters.lock().remove(&server);
    }

    pub(super) fn set_assumptions(&self, assumptions: BTreeMap<ServerId, Assumption>) {
        *self.assumptions.lock() = assumptions;
    }

    pub(super) fn assumption(&self, server: ServerId) -> Assumption {
        let assumptions = self.assumptions.lock();
        assumptions.get(&server).copied().unwrap_or_default()
    }

    pub(super) fn supports_pre_votes(&self, server: ServerId) -> bool {
        let announced = self.peers.announcement(server);
        announced.is_some_and(|announcement| announcement.has_feature(PRE_VOTE))
            || self.pre_voters.lock().contains_key(&server)
    }

    /// Sends a request without waiting for the reply. Without `link`, the transport selects the connection.
    pub(super) fn send_request(
        self: &Arc<Self>,
        peer: ServerId,
        link: Option<ConnectionId>,
        key: ReplyKey,
        body: &Body,
        timeout: Duration,
    ) -> Result<PendingReply, RpcFailure> {
        let has_entries = key.has_entries();
        if has_entries {
            let test = FailureTest::CrashBeforeSendingAppendRequest;
            self.failing.crash_if(test);
        }
        let comment = self.comment(&key);
        let is_snapshot = matches!(key, ReplyKey::Snapshot { .. });
        let sole_link = is_snapshot.then(|| self.snapshot_link(peer)).flatten();
        let reply = self.replies.register(peer, key, sole_link);
        let sent = match link.or(sole_link) {
            Some(link) => self.peers.send_on(link, body, comment),
            None => self.peers.send(peer, body, comment),
        };
        match sent {
            Ok(()) => {
                if has_entries {
                    self.entries_sent();
                }
                Ok(PendingReply {
                    wire: self.clone(),
                    peer,
                    reply,
                    timeout,
                    deadline: Instant::now() + timeout,
                })
            }
            Err(SendError::NotConnected) => Err(RpcFailure::NotConnected),
            Err(error) => Err(RpcFailure::Failed(error.to_string())),
        }
    }

    /// Returns the connection to send a snapshot on, if the reply will come back on the same one. Losing the other
    /// connection then does not restart the transfer. An ovn-ic-db member replies on the connection that it opened.
    fn snapshot_link(&self, peer: ServerId) -> Option<ConnectionId> {
        let link = self.peers.spare_link_to(peer)?;
        (self.peers.has_extensions(peer) && !self.peers.is_dialled(link)).then_some(link)
    }

    /// Sends a request and waits for its reply.
    pub(super) async fn call(
        self: &Arc<Self>,
        peer: ServerId,
        key: ReplyKey,
        body: Body,
        timeout: Duration,
    ) -> Result<Body, RpcFailure> {
        let mut pending = self.send_request(peer, None, key, &body, timeout)?;
        pending.reply().await
    }

    /// Creates the message for a snapshot. Encodes the data on a blocking thread, as it may be large.
    pub(super) async fn snapshot_message(
        &self,
        term: Term,
        snapshot: Arc<DatabaseSnapshot>,
    ) -> Body {
        let to_encode = snapshot.clone();
        let data = match spawn_blocking_work(move || to_encode.text()).await {
            Ok(data) => data,
            Err(_) => snapshot.text(),
        };
        let meta = &snapshot.meta;
        Body::InstallSnapshotRequest(InstallSnapshotRequest {
            term,
            last_index: meta.index,
            last_term: meta.term,
            last_servers: meta.servers.clone(),
            last_eid: meta.eid,
            election_timer: meta.election_timer.unwrap_or(DEFAULT_ELECTION_TIMER),
            data,
        })
    }
}

/// The pending reply to a sent request.
#[derive(Debug)]
pub(super) struct PendingReply {
    wire: Arc<RpcClient>,
    peer: ServerId,
    reply: oneshot::Receiver<Body>,
    timeout: Duration,
    deadline: Instant,
}

impl PendingReply {
    /// Waits for the reply. Cancel safe: if the future is dropped, a later call still returns the reply.
    ///
    /// The timeout measures a lack of progress. It restarts whenever a large message to or from the peer advances. That
    /// message may be the request itself, or one that is ahead of the request or its reply.
    pub(super) async fn reply(&mut self) -> Result<Body, RpcFailure> {
        loop {
            if let Ok(reply) = tokio::time::timeout_at(self.deadline, &mut self.reply).await {
                return reply.map_err(|_| RpcFailure::Failed("connection lost".to_owned()));
            }
            let progress = self.wire.peers.progress(self.peer).latest();
            match progress.map(|at| Instant::from_std(at) + self.timeout) {
                Some(deadline) if deadline > self.deadline => self.deadline = deadline,
                _ => return Err(RpcFailure::TimedOut),
            }
        }
    }
}

/// Reason why a request has no reply.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum RpcFailure {
    #[error("not connected")]
    NotConnected,
    #[error("timed out waiting for the reply")]
    TimedOut,
    #[error("{0}")]
    Failed(String),
}

impl From<RpcFailure> for RPCError<TypeConfig> {
    fn from(failure: RpcFailure) -> Self {
        match failure {
            RpcFailure::NotConnected => RPCError::Unreachable(Unreachable::new(&failure)),
            RpcFailure::TimedOut | RpcFailure::Failed(_) => {
                RPCError::Network(NetworkError::new(&failure))
            }
        }
    }
}
