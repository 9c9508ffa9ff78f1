//! What a follower sends to its leader next.
//!
//! Transactions keep their order when the leader changes, even between this server, an ovn-ic-db member and an
//! `ovsdb-server`. So nothing is sent on one of these paths while transactions on another are unresolved.
//!
//! Each member gives rows its own `_version`, and neither the log nor a snapshot has it. So a transaction that uses it
//! is executed on the member from which its client read it. The leader then receives only the changes, as an
//! `ovsdb-server` leader would.

use std::sync::Arc;
use std::time::Instant;

use ovsdb::{Error, Schema, Tag};
use ovsdb_raft::wire::message::ExecuteCommandRequest;
use ovsdb_raft::wire::transport::ConnectionId;

use super::super::protocol::ForwardRequest;
use super::Core;
use super::forwarding::ForwardResolution;
use crate::job::Job;

/// Maximum number of attempts for a transaction that uses row versions and keeps losing the race with other commits. At
/// the limit it fails, because it blocks all later transactions on this server.
const MAX_LOCAL_ATTEMPTS: u32 = 100;

/// How the leader can be reached.
#[derive(Debug, Clone, Copy)]
pub struct LeaderConnection {
    /// Whether the leader is an `ovsdb-server`.
    pub is_legacy: bool,
    /// Whether a policy is enforced that the leader does not support. Like an `ovsdb-server`, the leader then gets only
    /// changes, but transactions that were already forwarded to it may have to be sent again.
    pub lacks_policy: bool,
    /// The connection, or `None` if there is none.
    pub link: Option<ConnectionId>,
}

/// The next action for the transactions that are waiting for the leader.
pub enum SendStep {
    /// Put these transactions into the queue for an `ovsdb-server`.
    QueueForLegacy(Vec<Job>),
    /// Put these transactions into the queue for an ovn-ic-db member.
    QueueForForwarding(Vec<Job>),
    /// Execute this transaction, as the leader accepts only changes or has other row versions.
    Execute(Box<Job>),
    /// Send the changes of a transaction that was executed here.
    SendChanges(ConnectionId, ExecuteCommandRequest),
    /// Report the outcomes of transactions that must not be sent, and send the request, if any.
    Forward(ConnectionId, Option<ForwardRequest>, Vec<ForwardResolution>),
    /// Try again after a delay.
    Retry,
    /// Do nothing until the next event.
    Wait,
}

impl Core {
    /// Returns the next step. `schema` is that of the committed data.
    pub(in crate::clustered) fn next_send_step(
        &mut self,
        leader: LeaderConnection,
        schema: &Arc<Schema>,
        now: Instant,
    ) -> SendStep {
        debug_assert!(
            !self.forwarding.has_sent() || self.legacy.in_flight().is_none(),
            "transactions are open on one way only"
        );
        let Some((server, term)) = self.role.leader() else {
            return SendStep::Wait;
        };
        if self.has_rejected() {
            return SendStep::Retry;
        }
        if leader.is_legacy || leader.lacks_policy {
            let jobs = self.forwarding.take_unsent();
            if !jobs.is_empty() {
                return SendStep::QueueForLegacy(jobs);
            }
            let must_wait = self.proposals.is_open_before(u64::MAX) || self.forwarding.has_sent();
            if !must_wait && let Some(job) = self.legacy.next() {
                return SendStep::Execute(Box::new(job));
            }
        } else {
            let jobs = self.legacy.take_queued();
            if !jobs.is_empty() {
                return SendStep::QueueForForwarding(jobs);
            }
        }
        let Some(link) = leader.link else {
            return if self.has_work() {
                SendStep::Retry
            } else {
                SendStep::Wait
            };
        };
        // Any leader accepts a transaction that was executed here.
        if let Some(request) = self.legacy.next_message() {
            return SendStep::SendChanges(link, request);
        }
        let must_wait = if leader.lacks_policy {
            !self.forwarding.has_sent()
        } else {
            self.legacy.is_busy()
        };
        if leader.is_legacy || self.proposals.is_open_before(term) || must_wait {
            return SendStep::Wait;
        }
        if let Some(job) = self.forwarding.take_local() {
            return self.attempt_locally(job, link);
        }
        self.forwarding.use_connection(link);
        match self.forwarding.next_message(term, schema, now) {
            (None, resolutions) if resolutions.is_empty() => SendStep::Wait,
            (request, resolutions) => {
                if request.is_some() {
                    self.forwarded_to = Some(server);
                }
                SendStep::Forward(link, request, resolutions)
            }
        }
    }

    fn attempt_locally(&mut self, job: Job, link: ConnectionId) -> SendStep {
        let (order, attempts) = self.local_attempts;
        let attempts = if order == job.order { attempts } else { 0 };
        self.local_attempts = (job.order, attempts + 1);
        if attempts < MAX_LOCAL_ATTEMPTS {
            return SendStep::Execute(Box::new(job));
        }
        let details = format!(
            "transaction not executed: it uses _version, and other commits came first {attempts} times; send it to the leader"
        );
        let error = Error::new(Tag::ResourcesExhausted, details);
        SendStep::Forward(link, None, vec![ForwardResolution::Refused(job, error)])
    }
}
