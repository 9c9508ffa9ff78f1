//! A follower's handling of append requests. They are written in order, and those that have queued up share a sync.

use std::sync::Arc;
use std::time::Instant;

use openraft::raft::{AppendEntriesRequest, AppendError};
use tokio::sync::mpsc;

use super::raft_instance::RaftInstance;
use super::rpc::NO_QUORUM_COMMENT;
use super::{RunningMember, jitter};
use crate::entry::{Entry, Index, ServerId, Term};
use crate::failure_test::FailureTest;
use crate::raft::{RaftEntry, TypeConfig, Vote, log_id, to_raft};
use crate::wire::message::{AppendReply, AppendRequest, AppendResult, EntryBatch};
use crate::wire::transport::MessageMemory;
use crate::wire::{Body, Head, Message};

/// Maximum number of queued append requests per member. Further ones are dropped; the leader sends them again.
const MAX_QUEUED_APPENDS: usize = 128;

impl RunningMember {
    /// Counts an append request as a heartbeat as soon as it arrives, because it may stay queued for several slow
    /// syncs.
    pub(super) fn count_heartbeat(
        &self,
        instance: &RaftInstance,
        head: &Head,
        request: &AppendRequest,
    ) {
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
            jitter(),
        );
        if core
            .leadership
            .leader_reports(quorum_lost, committed, request.term)
        {
            self.wake.notify_one();
        }
        drop(core);
        self.counters.note_leader_commit(committed);
    }

    pub(super) fn queue_append(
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

    /// Rejects the requests of an earlier term. The replies have this member's term, which makes their sender step down,
    /// so they wait until it is on disk.
    async fn reject_outdated(&self, instance: &RaftInstance, run: AppendRun) {
        let term = instance.store.term();
        if !self.with_receipts(run.from, instance.synced()).await {
            return;
        }
        for reply in run.replies {
            let reply = AppendReply {
                term,
                log_end: instance.store.ends().1.index + 1,
                result: AppendResult::Inconsistency,
                ..reply
            };
            self.send_lossy(run.from, &Body::AppendReply(reply), None);
        }
    }

    /// Appends the entries of a run to the log, and replies to each of its requests after they are on disk.
    async fn append(&self, instance: &RaftInstance, run: AppendRun) {
        let (from, term) = (run.from, run.term);
        if !run.entries.is_empty() {
            let test = FailureTest::CrashAfterReceivingAppendRequestUpdate;
            self.wire.failing.crash_if(test);
        }
        // A deposed leader's entries may well differ from the committed ones, which is a fault only for a current one.
        if term < instance.store.term() {
            return self.reject_outdated(instance, run).await;
        }
        let Some(first) = run.replies.first() else {
            return;
        };
        let request = AppendRequest {
            term,
            prev_log_index: first.prev_log_index,
            prev_log_term: first.prev_log_term,
            leader_commit: run.leader_commit,
            log: EntryBatch::new(run.entries),
        };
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
        if let Err(error) = &appended {
            let error = crate::raft::error_text(error);
            tracing::debug!(db = self.db(), "append_request from {from} failed: {error}");
        }
        for mut reply in run.replies {
            match &appended {
                // Only data that is on disk may be acknowledged. The reply therefore takes the term and the log end
                // from the request, not from the store, which may have changed since.
                Ok(Ok(_)) => debug_assert!(
                    instance.store.term() >= term,
                    "the leader's term is saved before the reply"
                ),
                // A rejection acknowledges no entry, and openraft has already saved the term that it reports.
                Ok(Err(rejection)) if instance.store.failure().is_none() => {
                    reply.result = AppendResult::Inconsistency;
                    reply.log_end = instance.store.ends().1.index + 1;
                    // A later term makes the leader step down, so report one only if openraft rejected the request's
                    // term.
                    if let AppendError::HigherVote(vote) = rejection {
                        reply.term = vote.leader_id.term;
                    }
                }
                _ => (reply.result, reply.log_end) = (AppendResult::IoError, reply.prev_log_index),
            }
            self.send_lossy(from, &Body::AppendReply(reply), None);
        }
    }
}

/// Consecutive append requests from one leader, which are written with a single sync. A leader may send one
/// request per entry, and a slow disk would never catch up if each request needed its own sync.
#[derive(Debug)]
struct AppendRun {
    from: ServerId,
    term: Term,
    /// The term and index of the run's last entry, or of the preceding entry if the run has no entries.
    end: (Term, Index),
    leader_commit: Index,
    entries: Vec<Entry>,
    /// The reply to each request if the entries are accepted.
    replies: Vec<AppendReply>,
}

/// Returns the position of the run that a request continues, if any.
///
/// A heartbeat refers to the last entry that this server has acknowledged, so it does not continue the queued ones.
/// Later requests overtake it, as they could in the network. Otherwise each heartbeat would cost a sync.
fn continued_run(
    runs: &[AppendRun],
    from: ServerId,
    term: Term,
    prev: (Term, Index),
) -> Option<usize> {
    let newest_first = runs.iter().enumerate().rev();
    let mut of_leader = newest_first.take_while(|(_, run)| (run.from, run.term) == (from, term));
    let (position, run) = of_leader.find(|(_, run)| run.end == prev || !run.entries.is_empty())?;
    (run.end == prev).then_some(position)
}

/// Groups append requests into runs, without changing the order of their entries.
fn runs(requests: impl IntoIterator<Item = (ServerId, AppendRequest)>) -> Vec<AppendRun> {
    let mut runs: Vec<AppendRun> = Vec::new();
    for (from, request) in requests {
        let (term, prev) = (
            request.term,
            (request.prev_log_term, request.prev_log_index),
        );
        let position = continued_run(&runs, from, term, prev).unwrap_or_else(|| {
            runs.push(AppendRun {
                from,
                term,
                end: prev,
                leader_commit: 0,
                entries: Vec::new(),
                replies: Vec::new(),
            });
            runs.len() - 1
        });
        let run = &mut runs[position];
        let n_entries = request.log.len() as u64;
        run.leader_commit = run.leader_commit.max(request.leader_commit);
        run.entries.extend(request.log.into_entries());
        run.end = run
            .entries
            .last()
            .map_or(prev, |last| (last.term, last.index));
        run.replies.push(AppendReply {
            term,
            log_end: run.end.1 + 1,
            prev_log_index: prev.1,
            prev_log_term: prev.0,
            n_entries,
            result: AppendResult::Ok,
        });
    }
    runs
}

/// Handles the queued append requests of a peer in order, until the Raft instance is dropped.
async fn handle_appends(
    member: Arc<RunningMember>,
    instance: std::sync::Weak<RaftInstance>,
    mut receiver: mpsc::Receiver<(Message, MessageMemory)>,
) {
    let mut queued = Vec::new();
    while receiver.recv_many(&mut queued, MAX_QUEUED_APPENDS).await > 0 {
        let Some(instance) = instance.upgrade() else {
            return;
        };
        let (messages, _memory): (Vec<Message>, Vec<MessageMemory>) = queued.drain(..).unzip();
        let requests = messages
            .into_iter()
            .filter_map(|message| match message.body {
                Body::AppendRequest(request) => Some((message.head.from, request)),
                _ => None,
            });
        for run in runs(requests) {
            member.append(&instance, run).await;
        }
    }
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
        prev_log_id: (prev_index > 0).then(|| log_id(prev_term, prev_index)),
        entries: entries.map_err(|error| error.to_string())?,
        leader_commit: commit_term
            .filter(|_| commit > 0)
            .map(|term| log_id(term, commit)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::Payload;

    fn request(from: u128, term: Term, prev: Index, count: u64) -> (ServerId, AppendRequest) {
        let entry = |index| Entry {
            term: 2,
            index,
            payload: Payload::Empty,
        };
        let log = EntryBatch::new((prev + 1..=prev + count).map(entry).collect());
        let request = AppendRequest {
            term,
            prev_log_index: prev,
            prev_log_term: 2,
            leader_commit: prev,
            log,
        };
        (ServerId::from_u128(from), request)
    }

    fn log_ends(runs: &[AppendRun]) -> Vec<Vec<Index>> {
        let ends = |run: &AppendRun| run.replies.iter().map(|reply| reply.log_end).collect();
        runs.iter().map(ends).collect()
    }

    #[test]
    fn heartbeats_do_not_split_a_run() {
        let runs = runs([
            request(1, 2, 5, 1),
            request(1, 2, 3, 0),
            request(1, 2, 6, 1),
            request(1, 2, 4, 0),
            request(1, 2, 7, 1),
            // Nothing overtakes other entries, or a heartbeat of another term.
            request(1, 2, 2, 1),
            request(1, 2, 8, 1),
            request(1, 3, 4, 0),
            request(1, 2, 9, 1),
        ]);
        let ends = log_ends(&runs);
        assert_eq!(ends[0], [7, 8, 9]);
        assert_eq!(ends[1..], [[4], [5], [4], [10], [5], [11]]);
    }

    #[test]
    fn only_requests_that_continue_each_other_share_a_run() {
        let runs = runs([
            request(1, 2, 5, 1),
            request(1, 2, 6, 0),
            request(1, 2, 6, 2),
            // A gap, another term and another sender.
            request(1, 2, 9, 1),
            request(1, 3, 10, 1),
            request(2, 3, 11, 0),
        ]);
        let ends = log_ends(&runs);
        assert_eq!(ends, [vec![7, 7, 9], vec![11], vec![12], vec![12]]);
        assert_eq!((runs[0].entries.len(), runs[0].leader_commit), (3, 6));
    }
}
