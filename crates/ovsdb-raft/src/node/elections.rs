//! Runs elections with openraft. The decisions are made in `core::elections`.

use std::sync::Arc;
use std::time::Instant;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{TransferLeaderRequest, VoteRequest, VoteResponse};
use uuid::Uuid;

use super::core::assumed_votes::Contact;
use super::core::elections::{TimerAction, VoteDecision};
use super::network::bare;
use super::raft_instance::RaftInstance;
use super::{RunningMember, jitter};
use crate::entry::ServerId;
use crate::raft::{LogId, TypeConfig, Vote, log_id};
use crate::status::ElectionReason;
use crate::wire::Body;
use crate::wire::message::{VoteReply, VoteRequest as WireVote};

impl RaftInstance {
    /// Ends the leader's lease in openraft, which would otherwise reject all candidates. The member's own election
    /// timer decides whether the leader is alive.
    async fn release_lease(&self) {
        let vote = self.vote();
        if vote.committed {
            let request = TransferLeaderRequest::new(vote, Uuid::nil(), None);
            // This fails only if the vote has just changed. There is no lease to end then.
            let _ = self.raft.handle_transfer_leader(request).await;
        }
    }

    pub(super) fn is_leader(&self) -> bool {
        self.raft.metrics().borrow_watched().state == ServerState::Leader
    }
}

impl RunningMember {
    /// Performs the action that the core chose at its deadline.
    pub(super) async fn on_timer(&self, instance: &RaftInstance, action: TimerAction) {
        match action {
            TimerAction::SendHeartbeat if self.are_heartbeats_blocked(instance) => {
                self.send_heartbeats_directly(instance)
            }
            // This fails only if openraft has stopped.
            TimerAction::SendHeartbeat => drop(instance.raft.trigger().heartbeat().await),
            TimerAction::Campaign => self.start_election(instance).await,
            TimerAction::Wait => {}
        }
    }

    /// Tells the core which members have made progress on large messages.
    pub(super) fn note_progress(&self, instance: &RaftInstance) {
        for server in instance.members().into_keys() {
            let progress = self.wire.peers.progress(server);
            if progress.by_peer().is_some() {
                self.decide(instance, |core, raft, _| {
                    core.on_progress(raft, server, progress, jitter())
                });
            }
        }
    }

    async fn start_election(&self, instance: &RaftInstance) {
        self.counters.elections_by_timeout.increment();
        if let Some(suppressed) = self.election_log_limit.allow() {
            let term = instance.store.term();
            let note = match suppressed {
                0 => String::new(),
                _ => format!("; {suppressed} similar messages suppressed"),
            };
            tracing::info!(
                db = self.db(),
                "term {term}: starting election (timeout){note}"
            );
        }
        let contacts = self.contacts(instance);
        let assumptions = self.decide(instance, |core, raft, now| {
            core.assumptions(raft, &contacts, now)
        });
        self.wire.set_assumptions(assumptions);
        instance.release_lease().await;
        // This fails only if openraft has stopped.
        let _ = instance.raft.trigger().elect(true).await;
    }

    /// Returns the members that this server has a connection with.
    fn contacts(&self, instance: &RaftInstance) -> Vec<Contact> {
        let peers = &self.wire.peers;
        let links = peers.links();
        let contact = |server| Contact {
            server,
            has_dialled: links
                .iter()
                .any(|link| link.server == Some(server) && !link.dialled),
            last_echo: peers.progress(server).echo,
        };
        let members = instance.members().into_keys();
        members
            .filter(|id| peers.is_connected(*id))
            .map(contact)
            .collect()
    }

    /// Handles a vote request or a pre-vote request.
    pub(super) async fn on_vote_request(
        self: Arc<Self>,
        instance: Arc<RaftInstance>,
        from: ServerId,
        request: WireVote,
    ) {
        if request.is_prevote {
            self.wire.note_pre_voter(from);
        }
        let is_legacy = self.wire.peers.announcement(from).is_none();
        let decision = self.decide(&instance, |core, raft, now| {
            core.on_candidate(raft, from, &request, now);
            core.on_vote_request(raft, from, &request, is_legacy, now)
        });
        match decision {
            VoteDecision::ConsiderVote => self.consider_vote(&instance, from, &request).await,
            VoteDecision::ConsiderPreVote => {
                self.consider_pre_vote(&instance, from, &request).await
            }
            VoteDecision::RejectPreVote => self.reject_pre_vote(&instance, from),
            VoteDecision::IgnoreOutdated
            | VoteDecision::IgnoreWhileSaving
            | VoteDecision::Abstain => {}
            VoteDecision::IgnoreWhileLeaderIsAlive => {
                self.counters.votes_refused.increment();
                let term = request.term;
                self.warn_limited(|| {
                    format!("ignoring vote request from {from} in term {term}: leader is alive")
                });
            }
        }
    }

    /// Passes a vote request to openraft, and replies with the vote that is on disk.
    ///
    /// A server that sent its vote before the sync could crash, forget it, and vote for another candidate of the same
    /// term. Both might win. So the reply is made from openraft's response alone, which waits for the sync.
    ///
    /// OVSDB's vote reply cannot express a refusal. It names the server that received the vote, and a candidate counts
    /// each reply that names it. If this server has not voted, it sends no reply.
    async fn consider_vote(&self, instance: &RaftInstance, from: ServerId, request: &WireVote) {
        let candidate = Vote::new(request.term, from);
        let Some(response) = instance.request_vote(candidate, last_log_id(request)).await else {
            return;
        };
        let votes = if response.vote_granted {
            &self.counters.votes_granted
        } else {
            &self.counters.votes_refused
        };
        votes.increment();
        if response.vote_granted {
            self.core.lock().timer.postpone(Instant::now(), jitter());
        } else if response.vote.leader_id.term < request.term {
            // The candidate lacks entries, but this server must adopt its term. Otherwise `ovsdb-server` members could
            // wait for each other.
            instance.take_term(request.term).await;
        }
        // openraft responds when its vote is on disk. The vote in the store can be newer and not on disk yet.
        if let Some(vote) = granted_to(&response.vote, request.term) {
            // After a restart, a former leader's leader record counts as its vote. The term is read last, because it
            // can only increase.
            debug_assert!(
                instance.store.vote() == Some(vote)
                    || instance.store.leader() == Some(vote)
                    || instance.store.term() > request.term,
                "a vote is saved before it is sent"
            );
            self.reply(from, request.term, vote, false);
        }
    }

    /// Handles a pre-vote request: the sender wants to know whether it would get this server's vote in the next term.
    ///
    /// A candidate of Open vSwitch 3.3.0 to 3.6.1 counts every reply of its current term that names it as a vote. A
    /// granted pre-vote therefore contains the request's term, which is over when the candidate starts its election.
    async fn consider_pre_vote(&self, instance: &RaftInstance, from: ServerId, request: &WireVote) {
        // This server must adopt the term even if the candidate lacks entries. Otherwise each of the two would ignore the
        // other's requests.
        if request.term > instance.store.term() {
            instance.take_term(request.term).await;
        }
        if would_vote(instance, from, request).await {
            self.core.lock().timer.pre_vote_granted(Instant::now());
            self.reply(from, request.term, from, true);
        } else {
            self.reject_pre_vote(instance, from);
        }
    }

    fn reject_pre_vote(&self, instance: &RaftInstance, from: ServerId) {
        // openraft reports the vote that is on disk. The term in the store can be newer.
        let term = instance.vote().leader_id.term;
        self.reply(from, term, self.identity.server_id, true);
    }

    /// Sends a vote reply. `vote` is the server that gets the vote, which is this server if a pre-vote is rejected.
    fn reply(&self, to: ServerId, term: u64, vote: ServerId, is_prevote: bool) {
        let reply = Body::VoteReply(VoteReply {
            term,
            vote,
            is_prevote,
        });
        self.send_lossy(to, &reply, None);
    }

    /// Handles a leadership transfer to this server.
    pub(super) async fn on_become_leader(
        self: Arc<Self>,
        instance: Arc<RaftInstance>,
        from: ServerId,
        term: u64,
    ) {
        if term != instance.store.term() {
            return;
        }
        let leader = Vote::new_committed(term, from);
        if instance.vote() != leader {
            return self.warn_limited(|| {
                format!("ignoring become_leader from {from}: it is not the leader")
            });
        }
        tracing::info!(
            db = self.db(),
            "received leadership transfer from {from} in term {term}"
        );
        self.core
            .lock()
            .election_started(ElectionReason::LeadershipTransfer, Instant::now());
        self.counters.elections_by_transfer.increment();
        let last = instance.store.ends().1;
        let last = (last.index > 0).then(|| log_id(last.term, last.index));
        let request = TransferLeaderRequest::new(leader, self.identity.server_id, last);
        let campaign = async {
            let _ = instance.raft.handle_transfer_leader(request).await;
            // openraft answers this call only after its vote is on disk.
            let _ = instance.raft.with_raft_state(|_| ()).await;
        };
        // Without receipts, the old leader would time out while a slow disk syncs the vote, and would end its term
        // itself.
        self.with_receipts(from, campaign).await;
    }
}

impl RaftInstance {
    /// Adopts a later term without a vote for any server.
    pub(super) async fn take_term(&self, term: u64) {
        // Simulate a vote request from the nil ID, with a log that is never behind. `LeaderId` orders that vote below
        // all others in its term, so it replaces no real vote, and a real one can still follow.
        let last = LogId::new(u64::MAX, u64::MAX);
        self.request_vote(bare(term), Some(last)).await;
    }

    /// Asks this server's openraft for a vote. Returns `None` if openraft has stopped.
    ///
    /// The core has accepted the candidate already, so openraft must ignore its lease. openraft does so if the request
    /// claims to be a leadership transfer from the current leader. If the request names an outdated leader, it is
    /// retried with the one in the response.
    async fn request_vote(
        &self,
        candidate: Vote,
        last: Option<LogId>,
    ) -> Option<VoteResponse<TypeConfig>> {
        let mut current = self.vote();
        loop {
            let mut rpc = VoteRequest::<TypeConfig>::new(candidate, last);
            rpc.leadership_transfer_from = Some(current);
            let response = self.raft.vote(rpc).await.ok()?;
            if response.vote_granted || response.vote == current {
                return Some(response);
            }
            current = response.vote;
        }
    }
}

/// Returns whether this server would vote for a candidate in the term after the request's.
async fn would_vote(instance: &RaftInstance, from: ServerId, request: &WireVote) -> bool {
    instance.release_lease().await;
    let Some(term) = request.term.checked_add(1) else {
        return false;
    };
    let rpc = VoteRequest::<TypeConfig>::new(Vote::new(term, from), last_log_id(request));
    let response = instance.raft.pre_vote(rpc).await;
    response.is_ok_and(|response| response.vote_granted)
}

/// Returns the server that got this server's vote in `term`, for the reply to a vote request. Returns `None` if there
/// was no vote in that term, or if `vote` only names the leader, which did not necessarily get this server's vote.
fn granted_to(vote: &Vote, term: u64) -> Option<ServerId> {
    let candidate = vote.leader_id;
    let is_vote = candidate.term == term && !vote.committed && !candidate.server.is_nil();
    is_vote.then_some(candidate.server)
}

/// Returns the position of a candidate's last entry, or `None` if its log is empty.
fn last_log_id(request: &WireVote) -> Option<LogId> {
    let index = request.last_log_index;
    (index > 0).then(|| log_id(request.last_log_term, index))
}
