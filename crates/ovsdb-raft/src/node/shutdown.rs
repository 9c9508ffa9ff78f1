//! Shutdown of a member, and leadership transfer.

use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver;

use super::raft_instance::RaftInstance;
use super::{Node, RunningMember, jitter};
use crate::entry::{ServerId, Term};
use crate::wire::transport::RECEIPT_INTERVAL;

/// Maximum time to wait until the next leader has all entries. The leadership is then transferred anyway.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(300);
/// Maximum time to wait for the election of the next leader. This server then steps down.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(500);

/// Whether a leadership transfer extends its timeouts for a successor with a slow disk.
#[derive(Debug, Clone, Copy)]
enum Patience {
    WaitForSlowDisk,
    /// Do not wait: the process is about to exit, and the other members will then elect a leader anyway.
    None,
}

/// Waits briefly for a change of openraft's state. Returns false if the deadline has passed or openraft has stopped.
async fn wait_for_change(instance: &RaftInstance, deadline: Instant) -> bool {
    let mut metrics = instance.raft.metrics();
    metrics.borrow_and_update();
    Instant::now() < deadline
        && !matches!(
            tokio::time::timeout(RECEIPT_INTERVAL, metrics.changed()).await,
            Ok(Err(_))
        )
}

impl RunningMember {
    /// Transfers the leadership to another member, if this server is the leader and another member can take over. From
    /// then on, all proposals are rejected. If `to` is given, only that member is considered.
    async fn transfer_away(
        &self,
        instance: &RaftInstance,
        to: Option<ServerId>,
        patience: Patience,
    ) {
        // Without a possible successor, proposals are still accepted.
        if !instance.is_leader() || self.successor(instance, to).is_none() {
            return;
        }
        let term = instance.raft.metrics().borrow_watched().current_term;
        self.core.lock().leadership.is_transferring = true;
        self.update_leadership(instance);
        let began = Instant::now();
        let next = loop {
            let last = instance.store.ends().1.index;
            let Some((server, matched)) = self.successor(instance, to) else {
                return self.step_down(instance, term).await;
            };
            let deadline = self.last_receipt(server, began, patience) + CATCH_UP_TIMEOUT;
            if matched >= last || !wait_for_change(instance, deadline).await {
                break server;
            }
        };
        tracing::info!(db = self.db(), "Transferring leadership to server {next}");
        let _ = instance.raft.trigger().transfer_leader(next).await;
        let began = Instant::now();
        while instance.leads_in() == Some(term) && instance.is_leader() {
            let deadline = self.last_receipt(next, began, patience) + ELECTION_TIMEOUT;
            if !wait_for_change(instance, deadline).await {
                // When exiting, do not start a new term. It would only delay the exit, which tells the other members at
                // once that the leader is gone.
                if matches!(patience, Patience::WaitForSlowDisk) {
                    self.step_down(instance, term).await;
                }
                return;
            }
        }
    }

    /// Returns when the timeout for a successor starts: at `began`, or when the successor last reported that it is
    /// waiting for its disk.
    fn last_receipt(&self, server: ServerId, began: Instant, patience: Patience) -> Instant {
        let receipt = self.wire.peers.progress(server).receipt;
        match patience {
            Patience::WaitForSlowDisk => receipt.map_or(began, |at| at.max(began)),
            Patience::None => began,
        }
    }

    /// Transfers the leadership, and accepts proposals again afterwards. Transfers happen one at a time: a transfer that
    /// returns early must not permit proposals in a term in which another transfer rejects them.
    pub(super) async fn transfer_and_stay(&self, instance: &RaftInstance, to: Option<ServerId>) {
        let _only_one = self.transferring.lock().await;
        if self.stop.is_cancelled() {
            return;
        }
        self.transfer_away(instance, to, Patience::WaitForSlowDisk)
            .await;
        self.core.lock().leadership.is_transferring = false;
    }

    /// Transfers the leadership if this server is the leader and its disk hangs.
    ///
    /// The transfer needs no disk. openraft then blocks on saving the next term, so the task ends only when the disk
    /// responds again. Until then this server sends no heartbeats, and its clients leave it.
    pub(super) fn step_aside_if_stalled(self: &Arc<Self>, instance: &Arc<RaftInstance>) {
        if self.counters.file.is_stalled()
            && self.transferring.try_lock().is_ok()
            && self.decide(instance, |core, raft, now| core.may_step_aside(raft, now))
        {
            tracing::warn!(db = self.db(), "giving up the leadership: the disk hangs");
            let (member, instance) = (self.clone(), instance.clone());
            tokio::spawn(async move { member.transfer_and_stay(&instance, None).await });
        }
    }

    /// Steps down if this leader has no quorum, and its heartbeats may keep the other members from electing a leader.
    pub(super) fn step_down_without_quorum(self: &Arc<Self>, instance: &Arc<RaftInstance>) {
        let is_connected = |server| self.wire.peers.is_connected(server);
        let has_connection = instance.members().into_keys().any(is_connected);
        let ending = self.decide(instance, |core, raft, now| {
            core.must_step_down(raft, has_connection, now)
                .then_some(raft.term)
        });
        let Some(term) = ending else { return };
        let (member, instance) = (self.clone(), instance.clone());
        tokio::spawn(async move {
            // A transfer ends the term by itself, and so does an earlier attempt that waits for the disk.
            let Ok(_only_one) = member.transferring.try_lock() else {
                return;
            };
            tracing::warn!(db = member.db(), "giving up the leadership: no quorum");
            instance.take_term(term.saturating_add(1)).await;
            // The pre-vote tells the followers at once, which would otherwise wait for another election timer.
            member.core.lock().timer.expire(Instant::now());
            member.wake.notify_one();
        });
    }

    /// Ends this server's term as leader. Proposals may have been rejected in this term, and later transactions that
    /// build on them must not be proposed in it.
    ///
    /// The store may be in the next term already, with a vote for the successor that is still being synced. That election
    /// is left alone.
    async fn step_down(&self, instance: &RaftInstance, term: Term) {
        self.core.lock().timer.postpone(Instant::now(), jitter());
        instance.take_term(term.saturating_add(1)).await;
    }

    /// Returns the member with the highest log index among those that are alive, with that index. `None` if there is
    /// none. Considers only the member `to` if it is given.
    fn successor(&self, instance: &RaftInstance, to: Option<ServerId>) -> Option<(ServerId, u64)> {
        let replication = instance
            .raft
            .metrics()
            .borrow_watched()
            .replication
            .clone()?;
        let candidates = replication
            .into_iter()
            .filter(|(server, _)| {
                to.is_none_or(|to| to == *server) && self.wire.peers.is_connected(*server)
            })
            .filter_map(|(server, matched)| Some((server, matched?.index)))
            .collect();
        self.core.lock().successor(candidates, Instant::now())
    }
}

impl Node {
    /// Steps down if this server is the leader in `term`. Call this when the log rejects all further proposals of the
    /// term, so that a new leader can be elected.
    pub async fn end_term(&self, term: u64) {
        let member = &self.member;
        let Some(instance) = member.instance() else {
            return;
        };
        // A leadership transfer in progress ends the term by itself.
        let is_leader = instance.is_leader() && instance.store.term() == term;
        if is_leader && !member.core.lock().leadership.is_transferring {
            member.step_down(&instance, term).await;
        }
    }

    /// Transfers leadership to the member `to`, or by default to the most up-to-date member. If `to` is given, a
    /// follower forwards the request to its leader. Does nothing if that member cannot take over.
    pub async fn transfer_leadership(&self, to: Option<ServerId>) {
        let Some(instance) = self.member.instance() else {
            return;
        };
        match to {
            Some(to) if !instance.is_leader() => self.member.ask_to_transfer(&instance, to),
            _ => self.member.transfer_and_stay(&instance, to).await,
        }
    }

    /// Stops the member: transfers its leadership, writes all queued records and closes the file.
    pub async fn stop(&self) {
        let only_one = self.member.transferring.lock().await;
        if let Some(instance) = self.member.instance() {
            self.member
                .transfer_away(&instance, None, Patience::None)
                .await;
        }
        self.member.stop.cancel();
        drop(only_one);
        let task = self.task.lock().take();
        if let Some(task) = task
            && let Err(error) = task.await
        {
            tracing::error!(db = self.member.db(), "member task failed: {error}");
        }
        self.member.wire.peers.stop().await;
        *self.member.instance.write() = None;
    }
}
