//! Executes the transactions that followers forward, as their leader.
//!
//! An ovn-ic-db follower sends the text of transactions, which this server executes. An `ovsdb-server` follower
//! executes a transaction itself, and sends the changes to be committed.

use std::sync::Arc;
use std::sync::atomic::Ordering as AtomicOrdering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ovsdb::Uuid;
use ovsdb::json::Document;
use ovsdb_raft::wire::Body;
use ovsdb_raft::wire::message::{
    CommandStatus, ExecuteCommandReply, ExecuteCommandRequest, ExtensionMessage,
};
use ovsdb_raft::wire::transport::{MessageMemory, SendError};
use ovsdb_util::blocking::{block_if_large, spawn_blocking_work};
use tokio::sync::mpsc;

use super::ClusteredDatabase;
use super::event::{Event, FollowerResult};
use super::protocol::{
    ANSWERS, ForwardOutcome, ForwardReply, ForwardRequest, ForwardResult, ForwardedTransaction,
};
use super::row_uuids;
use crate::counters::{TransactionEnd, error_of};
use crate::database::{CommitOutcome, ExecutedTransaction};
use crate::job::{Job, JobKey};
use crate::locks::NO_SESSION;
use crate::memory::{ExecutedFor, JobMemory, Reservation};
use crate::policy::Oversight;

/// Interval of "operation still in progress" replies to an `ovsdb-server` follower. Without them, the follower gives up
/// waiting for the result.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(300);

/// Delay before resending results that did not fit into a follower's send queue.
const RESUME_INTERVAL: Duration = Duration::from_millis(200);

/// A request from a follower: the sender, the message's data, and the memory reserved for it.
pub(super) type QueuedRequest = (Uuid, Bytes, MessageMemory);

/// Callbacks that record the result of a forwarded transaction for its follower.
struct FollowerCallbacks {
    clustered: Arc<ClusteredDatabase>,
    follower: Uuid,
    incarnation: Uuid,
    term: u64,
    number: u64,
    /// `None` until the transaction is parsed.
    memory: Option<JobMemory>,
}

/// Results that count toward client memory until the follower has received them.
struct KeptResults {
    json: Vec<u8>,
    _memory: Reservation,
}

impl AsRef<[u8]> for KeptResults {
    fn as_ref(&self) -> &[u8] {
        &self.json
    }
}

impl FollowerCallbacks {
    fn add_result(&self, verdict: ForwardOutcome) {
        let clustered = &self.clustered;
        let result = ForwardResult {
            number: self.number,
            index: clustered.applied.load(AtomicOrdering::Acquire),
            verdict,
        };
        clustered.post(Event::FollowerResult(FollowerResult {
            follower: self.follower,
            incarnation: self.incarnation,
            term: self.term,
            result,
        }));
    }
}

impl crate::job::JobCallbacks for FollowerCallbacks {
    fn done(&self, results: Vec<u8>) {
        if let Some(database) = self.clustered.database.get() {
            let end = TransactionEnd::of(error_of(&results));
            database.counters().for_members.count(end);
        }
        self.memory.iter().for_each(JobMemory::release);
        let mut memory = self.clustered.followers_account.reservation();
        // Count them twice, because the reply message holds a copy until it is sent.
        memory.count(2 * results.len());
        let results = Bytes::from_owner(KeptResults {
            json: results,
            _memory: memory,
        });
        self.add_result(ForwardOutcome::Results(results));
    }

    fn memory(&self) -> Option<&JobMemory> {
        self.memory.as_ref()
    }

    fn blocked(&self, _: Option<u64>) {
        self.add_result(ForwardOutcome::NotExecuted);
    }

    fn canceled(&self) {
        self.add_result(ForwardOutcome::NotExecuted);
    }

    /// Sends nothing. The follower learns the outcome from the log.
    fn unknown(&self) {}
}

impl ClusteredDatabase {
    /// Queues a follower's request for [`execute_all`], as the calling task also has to send heartbeats. A request that
    /// finds the queue full is rejected, and the follower sends it again.
    ///
    /// A request that an outage may have delayed is also rejected. Its client may have given up in the meantime, which
    /// only the follower can see.
    pub(super) fn receive_transactions(&self, from: Uuid, data: Bytes, reservation: MessageMemory) {
        let is_queued = self.node.get().is_some_and(|it| !it.may_be_delayed(from))
            && self
                .queued_requests
                .try_send((from, data.clone(), reservation))
                .is_ok();
        if !is_queued && let Some(request) = ForwardRequest::read(&data) {
            self.reject(from, &request);
        }
    }

    /// Returns whether a server is a member. Only members are served: others can make up IDs, and each ID takes memory.
    fn is_member(&self, server: Uuid) -> bool {
        self.node.get().is_some_and(|node| node.is_member(server))
    }

    /// Logs a warning that a peer can trigger, subject to a rate limit.
    pub(super) fn warn_limited(&self, text: impl FnOnce() -> String) {
        if self.node.get().is_some_and(|node| node.may_log()) {
            tracing::warn!(db = &*self.name, "{}: {}", self.name, text());
        }
    }

    fn execute(&self, from: Uuid, data: &Bytes) {
        let Some(request) = ForwardRequest::read(data) else {
            self.warn_limited(|| format!("ignoring malformed request forwarded by server {from}"));
            return;
        };
        // The node can be the leader before the database executes transactions, so the role decides. A leader without a
        // quorum accepts nothing: the client would be notified of a failure, but the transaction could still be
        // committed later.
        let is_ready = self.core().role.is_executing_in(request.term)
            && self.node.get().is_some_and(|node| node.has_quorum())
            && self.is_member(from);
        let (Some(itself), Some(database), true) =
            (self.itself.upgrade(), self.database.get(), is_ready)
        else {
            return self.reject(from, &request);
        };
        let (incarnation, term) = (request.incarnation, request.term);
        let new = self.core().requests.receive(from, &request);
        // The request may be rejected, or repeat transactions whose replies were lost.
        self.send_replies();
        for transaction in request.all {
            if new.contains(&transaction.number) {
                let callbacks = FollowerCallbacks {
                    clustered: itself.clone(),
                    follower: from,
                    incarnation,
                    term,
                    number: transaction.number,
                    memory: None,
                };
                match self.job(transaction, callbacks) {
                    Ok(job) => database.submit(job),
                    Err(callbacks) => callbacks.add_result(ForwardOutcome::NotExecuted),
                }
            }
        }
    }

    /// Keeps a result until the follower has received it.
    pub(super) fn add_follower_result(&self, done: FollowerResult) {
        let mut core = self.core();
        let requests = &mut core.requests;
        requests.add_result(done.follower, done.incarnation, done.term, done.result);
    }

    /// Rejects a request, so that the follower resends all its transactions. A follower can learn of a new leader
    /// before that leader has applied its log.
    fn reject(&self, from: Uuid, request: &ForwardRequest) {
        if self.is_member(from) {
            self.core().requests.reject(from, request);
            return self.send_replies();
        }
        let reply = ForwardReply {
            incarnation: request.incarnation,
            term: request.term,
            all: Vec::new(),
        };
        self.send_results(from, &reply);
    }

    fn send_results(&self, to: Uuid, reply: &ForwardReply) {
        let message = Body::Extension(ExtensionMessage {
            kind: ANSWERS.to_owned(),
            data: block_if_large(reply.length(), || reply.write()),
        });
        let sent = self.node.get().map(|node| {
            if reply.all.is_empty() {
                node.send(to, &message)
            } else {
                self.send_reply(node, to, &message)
            }
        });
        // After a lost connection, the follower resends its request. It cannot detect a full queue, so retry here.
        if matches!(sent, Some(Err(SendError::QueueFull))) && self.core().requests.pause(to, reply)
        {
            let events = self.events.clone();
            tokio::spawn(async move {
                tokio::time::sleep(RESUME_INTERVAL).await;
                let _ = events.send(Event::ResumeReplies);
            });
        }
        if let Some(Err(error)) = sent {
            tracing::debug!(
                db = &*self.name,
                "{}: cannot send results to {to}: {error}",
                self.name
            );
        }
    }

    /// Sends the results that followers have not received.
    pub(super) fn send_replies(&self) {
        loop {
            let next = self.core().requests.next_reply();
            let Some((to, reply)) = next else {
                return;
            };
            self.send_results(to, &reply);
        }
    }

    /// Creates the job for a forwarded transaction. Returns the callbacks if that is not possible.
    fn job(
        &self,
        forwarded: ForwardedTransaction,
        mut callbacks: FollowerCallbacks,
    ) -> Result<Job, FollowerCallbacks> {
        let (Some(database), Ok(document)) =
            (self.database.get(), Document::parse(forwarded.text.clone()))
        else {
            return Err(callbacks);
        };
        let schema = database.committed().version.schema().clone();
        let uuids = row_uuids::derived(forwarded.id, callbacks.term);
        let (account, site) = (&self.followers_account, ExecutedFor::Follower);
        let (transaction, memory) =
            JobMemory::parse(document.root(), &schema, uuids, account, site);
        callbacks.memory = Some(memory);
        let now = Instant::now();
        let arrived = now.checked_sub(Duration::from_millis(forwarded.elapsed));
        Ok(Job {
            key: JobKey {
                session: NO_SESSION,
                number: forwarded.number,
            },
            transaction,
            read_only: forwarded.permissions.read_only,
            role: forwarded.permissions.role,
            oversight: Oversight::of(forwarded.permissions.sender),
            arrived: arrived.unwrap_or(now),
            // The follower has checked the locks of its session.
            owns_lock: Arc::new(|_| true),
            order: 0,
            forwarded_in_term: Some(callbacks.term),
            answer: Arc::new(callbacks),
            text: Bytes::new(),
            id: Some(forwarded.id),
        })
    }

    /// Commits a transaction that an `ovsdb-server` follower has executed, and replies to that follower.
    pub(super) fn execute_command(&self, from: Uuid, request: ExecuteCommandRequest) {
        let ExecuteCommandRequest {
            data,
            prereq,
            result,
        } = request;
        let (Some(itself), Some(database)) = (self.itself.upgrade(), self.database.get()) else {
            return;
        };
        let finished = Arc::new(tokio::sync::Notify::new());
        let database = database.clone();
        let Ok(permit) = self.commands.clone().try_acquire_owned() else {
            return self.reply_command(from, result, CommandStatus::NotLeader, 0);
        };
        let progress = itself.clone();
        let is_finished = finished.clone();
        tokio::spawn(async move {
            let first = tokio::time::Instant::now() + PROGRESS_INTERVAL;
            let mut ticks = tokio::time::interval_at(first, PROGRESS_INTERVAL);
            loop {
                tokio::select! {
                    () = is_finished.notified() => return,
                    () = progress.stop.cancelled() => return,
                    _ = ticks.tick() => {
                        progress.reply_command(from, result, CommandStatus::Incomplete, 0);
                    }
                }
            }
        });
        spawn_blocking_work(move || {
            let executed = ExecutedTransaction {
                prerequisite: prereq,
                id: result,
                data,
            };
            database.commit_executed(executed, move |outcome| {
                finished.notify_one();
                drop(permit);
                let index = itself.applied.load(AtomicOrdering::Acquire);
                let (status, index) = match outcome {
                    CommitOutcome::Kept => (CommandStatus::Success, index),
                    CommitOutcome::Converted(schema) => {
                        itself.service.schema_changed(schema);
                        (CommandStatus::Success, index)
                    }
                    CommitOutcome::NotHere => (CommandStatus::NotLeader, 0),
                    CommitOutcome::Mismatch => (CommandStatus::BadPrerequisite, 0),
                    CommitOutcome::Lost => (CommandStatus::LostLeadership, 0),
                    CommitOutcome::Wrong(error) => {
                        tracing::warn!(
                            db = &*itself.name,
                            "{}: cannot apply a transaction from server {from}: {error}",
                            itself.name
                        );
                        (CommandStatus::IoError, 0)
                    }
                };
                itself.reply_command(from, result, status, index);
            });
        });
    }

    fn reply_command(&self, to: Uuid, result: Uuid, status: CommandStatus, commit_index: u64) {
        let reply = Body::ExecuteCommandReply(ExecuteCommandReply {
            result,
            status,
            commit_index,
        });
        if let Some(node) = self.node.get()
            && let Err(error) = self.send_reply(node, to, &reply)
        {
            tracing::debug!(
                db = &*self.name,
                "{}: cannot send execute_command_reply to {to}: {error}",
                self.name
            );
        }
    }
}

/// Executes the requests of followers until the server stops.
pub(super) async fn execute_all(
    clustered: Arc<ClusteredDatabase>,
    mut requests: mpsc::Receiver<QueuedRequest>,
) {
    let stop = clustered.stop.clone();
    loop {
        let next = tokio::select! {
            next = requests.recv() => next,
            () = stop.cancelled() => None,
        };
        let Some((from, data, _reservation)) = next else {
            return;
        };
        #[cfg(feature = "testing")]
        super::testing::pass_execution_time().await;
        block_if_large(data.len(), || clustered.execute(from, &data));
    }
}
