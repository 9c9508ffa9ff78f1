//! The events that the driver handles.

use ovsdb::Uuid;

use super::ClusteredDatabase;
use super::core::proposals::InFlightProposal;
use super::log_data::ProposalContent;
use super::protocol::ForwardResult;
use crate::job::Job;

/// An input for the core.
pub(super) enum Event {
    /// The database has executed a transaction as the leader.
    Executed(InFlightProposal, Option<ProposalContent>),
    /// The log has rejected a proposal.
    Rejected { term: u64, id: Uuid },
    /// The database has a transaction for the leader.
    Forward(Job),
    /// The database has executed a transaction for a follower.
    FollowerResult(FollowerResult),
    /// The member's leadership has changed, or the database has its first data.
    LeadershipChanged,
    /// The core has received every job that the database forwarded, so this server can start executing them as the
    /// leader in this term.
    TakeOver(u64),
    /// There may be something to send.
    Continue,
    /// Transactions that the leader has rejected can be sent again.
    Retry,
    /// Results that did not fit into a follower's send queue can be sent again.
    ResumeReplies,
    /// A second has passed.
    Tick,
}

/// The result of a transaction that this server has executed for a follower.
pub(super) struct FollowerResult {
    pub(super) follower: Uuid,
    pub(super) incarnation: Uuid,
    pub(super) term: u64,
    pub(super) result: ForwardResult,
}

impl ClusteredDatabase {
    /// Sends an event to the driver, which handles events in order.
    pub(super) fn post(&self, event: Event) {
        // Sending fails only after shutdown, when the database has already ended all transactions.
        let _ = self.events.send(event);
    }
}
