//! Handles messages from other members: converts them to openraft calls, and converts the responses to replies.

use std::sync::Arc;
use std::time::Instant;

use openraft::raft::AppendEntriesRequest;

use super::RunningMember;
use super::raft_instance::RaftInstance;
use super::removed_offline::is_no_member;
use super::transfer_request::is_transfer_request;
use crate::entry::{Index, ServerId, Term};
use crate::raft::{Vote, log_id};
use crate::wire::message::AppendResult;
use crate::wire::transport::{ConnectionId, MessageMemory};
use crate::wire::{Body, Message};

/// Upper bound on terms and log indexes. No real cluster reaches it, and arithmetic on smaller values cannot overflow.
/// A message that reaches it causes its connection to be closed.
const TERM_AND_INDEX_LIMIT: u64 = 1 << 62;

impl RunningMember {
    /// Handles a message from another server while openraft runs.
    pub(super) fn on_message(
        self: &Arc<Self>,
        instance: &Arc<RaftInstance>,
        link: ConnectionId,
        message: Message,
        memory: MessageMemory,
    ) {
        let from = message.head.from;
        // The transport rejects other clusters only once this server's cluster ID is known. A joining server may have
        // asked the leaders of two clusters, and the second leader's snapshot can be queued behind the first one's.
        if let Some(theirs) = message.head.cluster
            && Some(theirs) != instance.store.cluster_id()
        {
            return self.warn_limited(|| {
                let method = message.body.method();
                format!("ignoring {method} from {from} of another cluster, {theirs}")
            });
        }
        if is_out_of_range(&message.body) {
            self.warn_limited(|| {
                let method = message.body.method();
                format!("closing connection to {from}: term or index out of range in {method}")
            });
            return self.wire.peers.close(link);
        }
        if let Body::VoteRequest(request) = &message.body
            && !self.wire.peers.is_member(from)
        {
            self.notify_non_member(instance, link, from, request);
        }
        if !self.may_send(instance, from, &message.body) {
            // The sender repeats all other requests soon, but waits for minutes for the reply to a snapshot.
            if matches!(message.body, Body::InstallSnapshotRequest(_)) {
                self.wire.peers.close(link);
            }
            return self.warn_limited(|| {
                let method = message.body.method();
                format!("ignoring {method} from unknown server {from}")
            });
        }
        if matches!(
            message.body,
            Body::AddServerRequest(_) | Body::RemoveServerRequest(_)
        ) {
            self.decide(instance, |core, raft, now| {
                core.on_leader_sought(raft, from, now)
            });
        }
        let (member, raft_instance) = (self.clone(), instance.clone());
        match message.body {
            Body::AppendRequest(ref request) => {
                self.count_heartbeat(instance, &message.head, request);
                self.queue_append(instance, message, memory);
            }
            Body::AppendReply(ref reply) => {
                if reply.result != AppendResult::IoError && reply.term == instance.store.term() {
                    self.core.lock().on_append_reply(from, Instant::now());
                }
                self.wire.replies.deliver(from, message.body);
            }
            Body::InstallSnapshotReply(_) => self.wire.replies.deliver(from, message.body),
            Body::VoteReply(reply) => {
                let body = Body::VoteReply(reply.clone());
                if !reply.is_prevote {
                    self.note_vote(from, reply.term, reply.vote);
                    self.wire
                        .replies
                        .deliver_higher_vote(from, reply.term, &body);
                } else if reply.vote != self.identity.server_id {
                    self.core.lock().pre_vote_since = None;
                }
                self.wire.replies.deliver(from, body);
            }
            Body::VoteRequest(request) => {
                self.spawn_limited(member.on_vote_request(raft_instance, from, request));
            }
            Body::InstallSnapshotRequest(request) => {
                self.queue_snapshot(instance, link, from, request, memory);
            }
            Body::BecomeLeader(request) => {
                self.spawn_limited(member.on_become_leader(raft_instance, from, request.term));
            }
            Body::AddServerRequest(request) => {
                self.on_add_server_request(instance, link, from, request.address);
            }
            Body::AddServerReply(reply) => {
                if self.is_joining(instance) && self.wire.peers.is_dialled(link) {
                    self.on_add_server_reply(reply, message.head.comment.as_deref());
                }
            }
            Body::RemoveServerRequest(request) => {
                self.spawn_limited(member.on_remove_server_request(
                    raft_instance,
                    from,
                    request.server_id,
                ));
            }
            Body::RemoveServerReply(reply) => self.on_remove_server_reply(instance, from, &reply),
            Body::ExecuteCommandReply(ref reply) => {
                // The reply contains no term. A leader of a later term may have another entry at this index, so the
                // entry's transaction ID is compared.
                let entry = instance.store.get(reply.commit_index);
                if entry.is_some_and(|entry| entry.payload.eid() == Some(reply.result)) {
                    self.on_committed(from, instance.vote().leader_id.term, reply.commit_index);
                }
                self.inbox.received(from, message.body, memory);
            }
            Body::Extension(message) if is_no_member(&message) => {
                self.on_removal_notice(instance, link, from, &message.data);
            }
            Body::Extension(message) if is_transfer_request(&message) => {
                self.spawn_limited(member.on_transfer_request(raft_instance, from, message));
            }
            Body::Extension(_) | Body::ExecuteCommandRequest(_) => {
                self.inbox.received(from, message.body, memory)
            }
            Body::HelloRequest(_) => {}
        }
    }

    /// Handles a commit index that a leader has sent outside of its append requests. Entries from that leader's term up
    /// to the index are committed. They are applied at once, without waiting for the next append request.
    pub(super) fn on_committed(&self, from: ServerId, term: Term, index: Index) {
        let Some(instance) = self.instance() else {
            return;
        };
        let vote = Vote::new_committed(term, from);
        let index = index.min(instance.store.ends().1.index);
        let is_new = index > instance.store.commit_index();
        if !is_new || instance.store.term_at(index) != Some(term) || instance.vote() != vote {
            return;
        }
        let committed = log_id(term, index);
        let request = AppendEntriesRequest {
            vote,
            prev_log_id: Some(committed),
            entries: Vec::new(),
            leader_commit: Some(committed),
        };
        tokio::spawn(async move {
            // After a failure, the next append request contains the commit index again.
            let _ = instance.raft.append_entries(request).await;
        });
    }

    /// Handles a request in a new task. The request is dropped if too many are in progress; the peer repeats it.
    fn spawn_limited(self: &Arc<Self>, task: impl Future<Output = ()> + Send + 'static) {
        if let Ok(permit) = self.peer_requests.clone().try_acquire_owned() {
            tokio::spawn(async move {
                task.await;
                drop(permit);
            });
        }
    }

    /// Returns whether a message is accepted from its sender.
    fn may_send(&self, instance: &RaftInstance, from: ServerId, body: &Body) -> bool {
        let needs_membership = match body {
            Body::AppendRequest(_)
            | Body::VoteRequest(_)
            | Body::InstallSnapshotRequest(_)
            | Body::BecomeLeader(_) => true,
            Body::ExecuteCommandRequest(_) => return self.wire.peers.is_member(from),
            _ => false,
        };
        !needs_membership
            || self.wire.peers.is_member(from)
            || self.decide(instance, |core, raft, now| {
                core.accepts_nonmember(raft, from, now)
            })
    }

    /// Logs a warning that other servers can trigger, subject to a rate limit.
    pub(super) fn warn_limited(&self, text: impl FnOnce() -> String) {
        if self.wire.peers.may_log() {
            tracing::warn!(db = self.db(), "{}", text());
        }
    }
}

/// Returns whether a term or log index in a message reaches the limit.
pub(super) fn is_out_of_range(body: &Body) -> bool {
    let index = match body {
        Body::AppendRequest(request) => request.prev_log_index,
        Body::InstallSnapshotRequest(request) => request.last_index,
        _ => 0,
    };
    index >= TERM_AND_INDEX_LIMIT || body.term().is_some_and(|term| term >= TERM_AND_INDEX_LIMIT)
}
