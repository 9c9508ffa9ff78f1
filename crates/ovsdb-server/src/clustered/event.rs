//! The events that the driver handles.

use ovsdb::Uuid;

use super::ClusteredDatabase;
use super::core::proposals::InFlightProposal;
use super::log_data::ProposalContent;
use super::protocol::ForwardResult;
use crate::job::Job;

/// Something that the core has to know.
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
    /// Everything that the database has forwarded is known to the core, so that this server can execute it as the leader
    /// in this term.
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
    /// Sends an event. Its order among all others is kept.
    pub(super) fn post(&self, event: Event) {
        // After the end, the database has ended all transactions.
        let _ = self.events.send(event);
    }
}
