//! Implements openraft's network: converts its calls to OVSDB messages, and the replies to openraft responses.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::error::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::impls::BasicNode;
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tokio::time::Instant;
use uuid::Uuid;

use super::append_client::AppendClient;
use super::core::assumed_votes::Assumption;
use super::pending_requests::ReplyKey;
use super::pipeline::{AwaitResponse, StreamResponse};
use super::replication::Replication;
use super::rpc::{RpcClient, RpcFailure};
use crate::database_snapshot::DatabaseSnapshot;
use crate::entry::{Index, ServerId, Term};
use crate::failure_test::FailureTest;
use crate::file::Store;
use crate::raft::state_machine::Snapshot;
use crate::raft::{LeaderId, TypeConfig, Vote, position_of};
use crate::wire::Body;
use crate::wire::message::{BecomeLeader, VoteRequest as WireVote};

/// Time between attempts to reach a peer that is not connected. A new connection ends the wait.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Time to wait for the reply to a vote request. The voter may have to finish a sync in progress, and then sync the
/// term and its vote. The election timer decides when the election is repeated, and a late vote counts until then.
const VOTE_TIMEOUT: Duration = ovsdb_file::MAX_SLOW_SYNC.saturating_mul(4);
/// Time to wait for the reply to a snapshot, measured from the last progress in sending it. It is long because an
/// `ovsdb-server` shows no progress during the installation. A peer that rejects a snapshot closes the connection,
/// which ends the wait.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);
/// Minimum time after the reply to a snapshot before the same snapshot is sent to the peer again.
const SNAPSHOT_RESEND_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the vote for a term without a candidate. It represents the higher term in a reply.
pub(super) fn bare(term: Term) -> Vote {
    Vote {
        leader_id: LeaderId {
            term,
            server: Uuid::nil(),
        },
        committed: false,
    }
}

/// Creates a [`PeerNetwork`] for each peer.
#[derive(Debug)]
pub(super) struct NetworkFactory {
    pub(super) wire: Arc<RpcClient>,
    pub(super) store: Arc<Store>,
}

impl RaftNetworkFactory<TypeConfig> for NetworkFactory {
    type Network = PeerNetwork;

    async fn new_client(&mut self, target: ServerId, _: &BasicNode) -> PeerNetwork {
        let client = AppendClient::new(self.wire.clone(), target, self.store.commit_index());
        PeerNetwork {
            wire: self.wire.clone(),
            target,
            replication: Replication::new(client, self.store.clone()),
            sends_heartbeats: false,
            last_snapshot: None,
        }
    }

    async fn new_heartbeat_client(&mut self, target: ServerId, node: &BasicNode) -> PeerNetwork {
        PeerNetwork {
            sends_heartbeats: true,
            ..self.new_client(target, node).await
        }
    }
}

/// openraft's client for one peer.
#[derive(Debug)]
pub(super) struct PeerNetwork {
    wire: Arc<RpcClient>,
    target: ServerId,
    replication: Replication,
    /// Whether openraft uses this client only for heartbeats.
    sends_heartbeats: bool,
    /// Index of the last snapshot that was sent, and the time at which its reply arrived or the wait failed.
    last_snapshot: Option<(Index, Instant)>,
}

impl RaftNetworkV2<TypeConfig> for PeerNetwork {
    type SnapshotData = Arc<DatabaseSnapshot>;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        self.replication.client.send(rpc)?.response().await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, StreamResponse>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let client = &self.replication.client;
        let heartbeat = move |request| async move { Ok(client.heartbeat(request).await?) };
        let responses = if self.sends_heartbeats {
            requests.then(heartbeat).boxed()
        } else {
            self.replication.responses(requests)
        };
        Box::pin(std::future::ready(Ok(responses)))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.check_vote_requests_enabled()?;
        let term = rpc.vote.leader_id.term;
        let body = vote_request(&rpc, term, false);
        let reply = self
            .wire
            .call(self.target, ReplyKey::Vote(term), body, VOTE_TIMEOUT)
            .await?;
        let Body::VoteReply(reply) = reply else {
            return Err(RpcFailure::Failed("unexpected reply".to_owned()).into());
        };
        let vote = if reply.vote.is_nil() || reply.term > term {
            bare(reply.term)
        } else {
            Vote::new(term, reply.vote)
        };
        Ok(VoteResponse::new(
            vote,
            None,
            reply.term == term && reply.vote == self.wire.own_id,
        ))
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.check_vote_requests_enabled()?;
        if !self.wire.peers.is_connected(self.target) {
            return Err(RpcFailure::NotConnected.into());
        }
        let assumption = self.wire.assumption(self.target);
        if !self.wire.supports_pre_votes(self.target) {
            // The peer might reject the request as invalid.
            return match assumption {
                Assumption::Granting => Ok(VoteResponse::new(rpc.vote, None, true)),
                _ => Err(RpcFailure::Failed("the peer may have a leader".to_owned()).into()),
            };
        }
        let term = rpc.vote.leader_id.term;
        if assumption != Assumption::Silent && self.has_ignored_vote_after_pre_vote() {
            self.wire.note_granted_pre_vote(self.target, term);
            return Ok(VoteResponse::new(rpc.vote, None, true));
        }
        let body = vote_request(&rpc, term.saturating_sub(1), true);
        let reply = self
            .wire
            .call(self.target, ReplyKey::PreVote, body, VOTE_TIMEOUT)
            .await?;
        let Body::VoteReply(reply) = reply else {
            return Err(RpcFailure::Failed("unexpected reply".to_owned()).into());
        };
        let granted = reply.vote == self.wire.own_id;
        if granted {
            self.wire.note_granted_pre_vote(self.target, term);
        }
        let vote = if granted { rpc.vote } else { bare(reply.term) };
        Ok(VoteResponse::new(vote, None, granted))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let send = self.send_snapshot(vote, snapshot.snapshot);
        tokio::select! {
            reply = send => reply.map_err(|failure| match failure {
                RpcFailure::NotConnected => StreamingError::Unreachable(Unreachable::new(&failure)),
                _ => StreamingError::Network(NetworkError::new(&failure)),
            }),
            closed = cancel => Err(StreamingError::Closed(closed)),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        if *request.to_node_id() == self.target {
            let term = request.from_leader().leader_id.term;
            let body = Body::BecomeLeader(BecomeLeader { term });
            let sent = self.wire.peers.send(self.target, &body, None);
            sent.map_err(|error| RpcFailure::Failed(error.to_string()))?;
        }
        Ok(Ok(()))
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(RETRY_INTERVAL)))
    }
}

impl PeerNetwork {
    /// Returns whether the peer is an `ovsdb-server` that granted a pre-vote for this server's current election, which
    /// then failed anyway. That pre-vote is reused for the next election.
    ///
    /// An `ovsdb-server` restarts its election timer when it gets a pre-vote request with a new term, and therefore
    /// ignores the vote request that follows. Asking it for another pre-vote would repeat this in every term.
    fn has_ignored_vote_after_pre_vote(&self) -> bool {
        let store = &self.replication.store;
        let is_candidate = store.vote() == Some(self.wire.own_id) && store.leader().is_none();
        is_candidate && self.wire.granted_pre_vote(self.target) == Some(store.term())
    }

    /// Fails if a failure test suppresses vote requests.
    fn check_vote_requests_enabled(&self) -> Result<(), RpcFailure> {
        if self.wire.failing.is(FailureTest::DontSendVoteRequest) {
            Err(RpcFailure::NotConnected)
        } else {
            Ok(())
        }
    }

    /// Sends a snapshot and waits for the reply.
    async fn send_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Arc<DatabaseSnapshot>,
    ) -> Result<SnapshotResponse<TypeConfig>, RpcFailure> {
        let (index, term) = (snapshot.meta.index, snapshot.meta.term);
        if let Some((last, at)) = self.last_snapshot
            && last == index
        {
            tokio::time::sleep_until(at + SNAPSHOT_RESEND_INTERVAL).await;
        }
        // Check before encoding, which is slow: openraft keeps retrying for as long as the peer is down.
        if !self.wire.peers.is_connected(self.target) {
            return Err(RpcFailure::NotConnected);
        }
        let own_term = vote.leader_id.term;
        let body = self.wire.snapshot_message(own_term, snapshot).await;
        let key = ReplyKey::Snapshot { index, term };
        let reply = self
            .wire
            .call(self.target, key, body, SNAPSHOT_TIMEOUT)
            .await;
        self.last_snapshot = Some((index, Instant::now()));
        match reply? {
            Body::InstallSnapshotReply(reply) if reply.term > own_term => {
                Ok(SnapshotResponse::new(bare(reply.term)))
            }
            _ => Ok(SnapshotResponse::new(vote)),
        }
    }
}

fn vote_request(rpc: &VoteRequest<TypeConfig>, term: Term, is_prevote: bool) -> Body {
    let last = rpc.last_log_id;
    Body::VoteRequest(WireVote {
        term,
        last_log_index: last.map_or(0, |id| id.index),
        last_log_term: last.map_or(0, |id| position_of(id).term),
        leadership_transfer: rpc.leadership_transfer_from.is_some(),
        is_prevote,
    })
}
