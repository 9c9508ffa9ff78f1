//! The task that carries out what the [`Core`] decides: it proposes transactions, forwards them, and changes the
//! database's role.
//!
//! The core's lock is always taken before the database's writer lock. A caller that may hold the latter sends an
//! [`Event`] instead, and events are handled in their order.

use std::sync::Weak;
use std::time::Duration;

use ovsdb::Uuid;
use ovsdb_engine::Reply;
use ovsdb_util::blocking::{self, block_if_many_rows, run_blocking};
use ovsdb_util::ticks;
use parking_lot::MutexGuard;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::ClusteredDatabase;
use super::core::Core;
use super::core::forwarding::ForwardResolution;
use super::core::proposals::{InFlightProposal, PushResult};
use super::core::role::DatabaseRole;
use super::event::Event;
use super::log_data::ProposalContent;
use super::lost_results;
use crate::commit_log::LossKind;

/// Delay before transactions are sent again to a leader that has not accepted them.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
const TICK_INTERVAL: Duration = Duration::from_secs(1);
/// Time after the leader's last receipt during which it is assumed to be still receiving a long message.
const RECEIPT_VALIDITY: Duration = Duration::from_millis(500);
/// Maximum number of events handled before messages are sent. Batching transactions into one message is cheaper.
const MAX_EVENTS: usize = 256;

/// Handles events until the member stops.
pub(super) async fn run(
    clustered: Weak<ClusteredDatabase>,
    mut events: mpsc::UnboundedReceiver<Event>,
    stop: CancellationToken,
) {
    let mut retry_at: Option<Instant> = None;
    let mut ticks = ticks::every(TICK_INTERVAL);
    loop {
        let first = tokio::select! {
            event = events.recv() => event,
            () = wait_until(retry_at) => {
                retry_at = None;
                Some(Event::Retry)
            }
            _ = ticks.tick() => Some(Event::Tick),
            () = stop.cancelled() => None,
        };
        let Some(clustered) = clustered.upgrade() else {
            return;
        };
        let Some(first) = first else {
            assert!(
                stop.is_cancelled(),
                "the driver runs until the member stops"
            );
            return run_blocking(|| clustered.end_work(&mut events));
        };
        clustered.handle(first).await;
        for _ in 0..MAX_EVENTS {
            let Ok(event) = events.try_recv() else { break };
            clustered.handle(event).await;
        }
        clustered.send_replies();
        if retry_at.is_none() && clustered.send_to_leader() {
            retry_at = Some(Instant::now() + RETRY_INTERVAL);
        }
    }
}

async fn wait_until(time: Option<Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time).await,
        None => std::future::pending().await,
    }
}

impl ClusteredDatabase {
    /// Locks the core. Must not be called by a holder of the database's writer lock.
    pub(super) fn core(&self) -> MutexGuard<'_, Core> {
        blocking::lock(&self.core)
    }

    /// Wakes the driver if there may be something to send.
    pub(super) fn continue_work(&self, core: &Core) {
        if core.has_work() || core.forwarding.must_acknowledge() {
            self.post(Event::Continue);
        }
    }

    async fn handle(&self, event: Event) {
        match event {
            Event::Executed(proposal, content) => self.propose_next(proposal, content).await,
            Event::Rejected { term, id } => self.proposal_rejected(term, id),
            Event::Forward(job) => self.core().forwarding.push(job, Uuid::new_v4()),
            Event::FollowerResult(result) => self.add_follower_result(result),
            Event::LeadershipChanged => run_blocking(|| self.update_role(&mut self.core())),
            Event::TakeOver(term) => run_blocking(|| self.take_over(&mut self.core(), term)),
            Event::Continue => {}
            Event::Tick => self.core().tick(),
            Event::ResumeReplies => self.core().requests.resume(),
            // Every request that is still in flight may be rejected too. Resending all transactions for each rejection
            // would queue copies faster than a slow link can carry them.
            Event::Retry if self.is_leader_receiving() => {}
            Event::Retry => self.core().retry_rejected(),
        }
    }

    /// Returns whether the leader is in the middle of a long message from this server.
    fn is_leader_receiving(&self) -> bool {
        let leader = self.leadership.borrow().leader;
        let receipt = leader.and_then(|leader| self.node.get()?.progress(leader).receipt);
        receipt.is_some_and(|at| at.elapsed() < RECEIPT_VALIDITY)
    }

    /// Proposes an executed transaction to the log.
    async fn propose_next(&self, proposal: InFlightProposal, content: Option<ProposalContent>) {
        let (term, id) = (proposal.term, proposal.id);
        {
            let mut core = self.core();
            match core.proposals.push(proposal) {
                PushResult::Queued => {}
                PushResult::AtOnce(proposal) => return (proposal.done)(Ok(())),
                PushResult::Lost(proposal) => {
                    return self.report_losses(&mut core, vec![proposal], LossKind::NotKept);
                }
            }
        }
        if let (Some(content), Some(id), Some(node)) = (content, id, self.node.get()) {
            let data = block_if_many_rows(content.row_count(), || content.to_bytes());
            let events = self.events.clone();
            let on_rejection = move || {
                let _ = events.send(Event::Rejected { term, id });
            };
            node.propose(term, id, data, on_rejection).await;
        }
    }

    /// Handles a proposal that the log has rejected, and with it all later ones.
    fn proposal_rejected(&self, term: u64, id: Uuid) {
        let mut core = self.core();
        let is_known = core.proposals.is_over(term);
        let proposals = core.proposals.refused(term, id);
        self.report_losses(&mut core, proposals, LossKind::NotKept);
        run_blocking(|| self.update_role(&mut core));
        drop(core);
        if !is_known && let Some(node) = self.node.get().cloned() {
            tokio::spawn(async move { node.end_term(term).await });
        }
    }

    /// Reports lost proposals. Transactions that have to be executed again wait for the next leader.
    pub(super) fn report_losses(
        &self,
        core: &mut Core,
        proposals: Vec<InFlightProposal>,
        loss: LossKind,
    ) {
        let lost = proposals.into_iter().filter_map(|proposal| proposal.lost);
        for job in lost.filter_map(|lost| lost(loss)) {
            match (self.database.get(), job.text.is_empty()) {
                // A job without text cannot be forwarded. It can only fail, which needs no leader.
                (Some(database), true) => {
                    database.requeue(job);
                    database.run_queue();
                }
                _ => {
                    self.forwarded.add(&job);
                    core.forwarding.push(job, Uuid::new_v4());
                }
            }
        }
    }

    /// Gives the database the role that follows from the member's leadership.
    fn update_role(&self, core: &mut Core) {
        let Some(database) = self.database.get() else {
            return;
        };
        let leadership = self.leadership.borrow().clone();
        match core.update_role(&leadership) {
            Some(DatabaseRole::Leader(term)) => {
                database.suspend();
                self.post(Event::TakeOver(term));
            }
            Some(DatabaseRole::Follower) => database.become_follower(),
            Some(DatabaseRole::Suspended) => database.suspend(),
            None => {}
        }
        self.resolve_all(core.take_orphaned());
    }

    /// Makes this server execute transactions as the leader. Those that waited for another leader come first.
    fn take_over(&self, core: &mut Core, term: u64) {
        let Some(database) = self.database.get() else {
            return;
        };
        if !core.role.is_leader_in(term) {
            return;
        }
        for job in core.take_waiting() {
            self.forwarded.remove(&job);
            database.requeue(job);
        }
        // If a transaction that was executed here for an `ovsdb-server` is still in flight, it must be proposed first:
        // it is valid only directly after the version that it was executed on.
        database.become_leader(term, core.legacy.in_flight().cloned());
        core.role.taken_over(term);
    }

    /// Reports the outcome of forwarded transactions to their sessions, or executes them again.
    pub(super) fn resolve_all(&self, resolutions: Vec<ForwardResolution>) {
        let mut has_requeued = false;
        for resolution in resolutions {
            let resolution = lost_results::recover(resolution);
            self.forwarded.remove(resolution.job());
            match resolution {
                ForwardResolution::Done(job, results) => job.answer.done_by_leader(results),
                ForwardResolution::Refused(job, error) => {
                    self.warn_limited(|| format!("forwarding failed: {}", error.summary()));
                    let mut reply = Reply::new();
                    reply.error(&error);
                    job.answer.done_by_leader(reply.finish());
                }
                ForwardResolution::Again(job) => {
                    if let Some(database) = self.database.get() {
                        database.requeue(job);
                        has_requeued = true;
                    }
                }
                ForwardResolution::ResultsLost(job, _) => {
                    self.warn_limited(|| {
                        "disconnecting a client: the results of its committed transaction were lost with the leader"
                            .to_owned()
                    });
                    job.answer.unknown();
                }
                ForwardResolution::Unknown(job) => job.answer.unknown(),
            }
        }
        if has_requeued && let Some(database) = self.database.get() {
            database.run_queue();
        }
    }

    /// Ends all transactions without results, so that their clients connect to another server at once.
    fn end_work(&self, events: &mut mpsc::UnboundedReceiver<Event>) {
        let mut core = self.core();
        if let Some(database) = self.database.get() {
            database.end_work();
        }
        events.close();
        while let Ok(event) = events.try_recv() {
            match event {
                Event::Executed(proposal, _) => {
                    self.report_losses(&mut core, vec![proposal], LossKind::Unknown);
                }
                Event::Forward(job) => job.answer.unknown(),
                _ => {}
            }
        }
        let proposals = core.proposals.take_all();
        self.report_losses(&mut core, proposals, LossKind::Unknown);
        self.resolve_all(core.forwarding.take_all());
        let waiting = core.legacy.take_in_flight().into_iter();
        let waiting = waiting.chain(core.legacy.take_queued());
        waiting.for_each(|job| job.answer.unknown());
    }
}
