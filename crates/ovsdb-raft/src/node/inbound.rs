//! Messages of other members: converts them to calls of openraft, and its responses to replies.

use std::sync::Arc;
use std::time::Instant;

use openraft::raft::{AppendEntriesRequest, AppendError};
use tokio::sync::mpsc;

use super::raft_instance::RaftInstance;
use super::removed_offline::is_no_member;
use super::rpc::NO_QUORUM_COMMENT;
use super::transfer_request::is_transfer_request;
use super::{RunningMember, chance};
use crate::entry::{Entry, Index, ServerId, Term};
use crate::failure_test::FailureTest;
use crate::raft::{LogId, RaftEntry, TypeConfig, Vote, to_raft};
use crate::wire::message::{AppendReply, AppendRequest, AppendResult};
use crate::wire::transport::{ConnectionId, MessageMemory};
use crate::wire::{Body, Head, Message};

/// Maximum number of queued append requests per member. Further ones are dropped; the leader sends them again.
const MAX_QUEUED_APPENDS: usize = 128;
/// Limit for terms and log indexes. No cluster reaches it, and calculations below it cannot overflow. If a
/// message reaches it, the connection is closed.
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
        // The transport rejects other clusters only once this server's own is known. A joining server may have asked the
        // leaders of two clusters, and the snapshot of the second one can be queued behind that of the first.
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
                    self.wire
                        .replies
                        .deliver_higher_vote(from, reply.term, &body);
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

    /// Handles a commit index that a leader has sent outside of its append requests. Entries of that leader's term up
    /// to the index are committed. They are applied now, not only after the next append request.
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
        let committed = LogId::new(term, index);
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

    /// Logs a warning that other servers can cause. The rate of such lines is limited.
    pub(super) fn warn_limited(&self, text: impl FnOnce() -> String) {
        if self.wire.peers.may_log() {
            tracing::warn!(db = self.db(), "{}", text());
        }
    }

    /// Counts an append request as a heartbeat when it arrives. Its turn may come only after several slow syncs.
    fn count_heartbeat(&self, instance: &RaftInstance, head: &Head, request: &AppendRequest) {
        if request.term < instance.store.term() {
            return;
        }
        let committed = request.leader_commit;
        let is_heartbeat = request.log.is_empty() && committed <= instance.store.commit_index();
        let is_ovsdb_server = self.wire.peers.announcement(head.from).is_none();
        let quorum_lost = head.comment.as_deref() == Some(NO_QUORUM_COMMENT);
        let mut core = self.core.lock();
        core.timer.appended(
            Instant::now(),
            is_ovsdb_server.then_some(is_heartbeat),
            chance(),
        );
        if core.leadership.leader_reports(quorum_lost, committed) {
            self.wake.notify_one();
        }
        drop(core);
        self.counters.note_leader_commit(committed);
    }

    fn queue_append(
        self: &Arc<Self>,
        instance: &Arc<RaftInstance>,
        message: Message,
        memory: MessageMemory,
    ) {
        // All non-members share one queue, because the number of their IDs is not limited.
        let key = Some(message.head.from).filter(|from| self.wire.peers.is_member(*from));
        let mut queues = instance.appends.lock();
        let queue = queues.entry(key).or_insert_with(|| {
            let (sender, receiver) = mpsc::channel(MAX_QUEUED_APPENDS);
            let task = handle_appends(self.clone(), Arc::downgrade(instance), receiver);
            tokio::spawn(task);
            sender
        });
        // A request that finds the queue full is dropped; the leader sends it again.
        let _ = queue.try_send((message, memory));
    }

    /// Appends entries to the log, and replies after they are on disk.
    async fn append(&self, instance: &RaftInstance, head: &Head, request: AppendRequest) {
        let from = head.from;
        let (prev_log_index, prev_log_term) = (request.prev_log_index, request.prev_log_term);
        let n_entries = request.log.len() as u64;
        let term = request.term;
        if n_entries > 0 {
            let test = FailureTest::CrashAfterReceivingAppendRequestUpdate;
            self.wire.failing.crash_if(test);
        }
        let rpc = match append_rpc(instance, from, request) {
            Ok(rpc) => rpc,
            Err(why) => {
                return self
                    .warn_limited(|| format!("rejecting append_request from {from}: {why}"));
            }
        };
        let appending = instance.raft.append_entries(rpc);
        let appended = self.with_receipts(from, appending).await;
        // The entries may have been large, and the leader's next heartbeats may still be unread.
        self.core.lock().timer.listen(Instant::now());
        // Only what is on disk may be confirmed. The term and the log end are therefore those of openraft's response,
        // and not those of the store, which may have changed since. A rejection confirms nothing, and needs no sync.
        let (result, term, log_end) = match appended {
            Ok(Ok(_)) => {
                debug_assert!(
                    instance.store.term() >= term,
                    "the leader's term is saved before the reply"
                );
                (AppendResult::Ok, term, prev_log_index + n_entries + 1)
            }
            Ok(Err(rejection)) => {
                let log_end = instance.store.ends().1.index + 1;
                // A later term makes the leader step down, so the reply only contains one if openraft has rejected the
                // term.
                let later_term = match rejection {
                    AppendError::HigherVote(vote) => vote.leader_id.term,
                    AppendError::Conflict { .. } => term,
                };
                match instance.store.failure() {
                    None => (AppendResult::Inconsistency, later_term, log_end),
                    Some(_) => (AppendResult::IoError, term, prev_log_index),
                }
            }
            Err(error) => {
                let error = crate::raft::error_text(&error);
                tracing::debug!(db = self.db(), "append_request from {from} failed: {error}");
                (AppendResult::IoError, term, prev_log_index)
            }
        };
        let reply = Body::AppendReply(AppendReply {
            term,
            log_end,
            prev_log_index,
            prev_log_term,
            n_entries,
            result,
        });
        self.send_lossy(from, &reply, None);
    }
}

/// Handles the queued append requests of a peer in order, until the Raft instance is dropped.
async fn handle_appends(
    member: Arc<RunningMember>,
    instance: std::sync::Weak<RaftInstance>,
    mut receiver: mpsc::Receiver<(Message, MessageMemory)>,
) {
    while let Some((message, _memory)) = receiver.recv().await {
        let Some(instance) = instance.upgrade() else {
            return;
        };
        if let Body::AppendRequest(request) = message.body {
            member.append(&instance, &message.head, request).await;
        }
    }
}

/// Returns whether a term or log index in a message reaches the limit.
fn is_out_of_range(body: &Body) -> bool {
    let index = match body {
        Body::AppendRequest(request) => request.prev_log_index,
        Body::InstallSnapshotRequest(request) => request.last_index,
        _ => 0,
    };
    index >= TERM_AND_INDEX_LIMIT || body.term().is_some_and(|term| term >= TERM_AND_INDEX_LIMIT)
}

/// Converts an append request to openraft's type. Fails if the request is invalid, or conflicts with committed entries.
fn append_rpc(
    instance: &RaftInstance,
    from: ServerId,
    request: AppendRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, String> {
    let (prev_index, prev_term) = (request.prev_log_index, request.prev_log_term);
    let committed = instance.store.commit_index();
    let mut last = (prev_term, prev_index);
    let term_in_log = |index: u64| instance.store.term_at(index);
    let mut check = |index: u64, term: u64| {
        if term < last.0 || term > request.term {
            return Err(format!("entry {index} has an invalid term"));
        }
        last = (term, index);
        match term_in_log(index) {
            Some(own) if index <= committed && own != term => {
                Err(format!("entry {index} conflicts with the committed entry"))
            }
            _ => Ok(()),
        }
    };
    check(prev_index, prev_term)?;
    for entry in request.log.iter() {
        check(entry.index, entry.term)?;
    }
    let (last_term, last_index) = last;
    debug_assert_eq!(
        last_index - prev_index,
        request.log.len() as u64,
        "the parser numbers the entries"
    );
    let commit = request.leader_commit.min(last_index);
    let commit_term = if commit == last_index {
        Some(last_term)
    } else {
        let sent = request
            .log
            .iter()
            .find(|entry: &&Entry| entry.index == commit);
        sent.map(|entry| entry.term).or_else(|| term_in_log(commit))
    };
    let entries: Result<Vec<RaftEntry>, _> = request
        .log
        .into_entries()
        .into_iter()
        .map(to_raft)
        .collect();
    Ok(AppendEntriesRequest {
        vote: Vote::new_committed(request.term, from),
        prev_log_id: (prev_index > 0).then(|| LogId::new(prev_term, prev_index)),
        entries: entries.map_err(|error| error.to_string())?,
        leader_commit: commit_term
            .filter(|_| commit > 0)
            .map(|term| LogId::new(term, commit)),
    })
}
