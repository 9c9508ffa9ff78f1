//! Proposals in flight: given to the cluster's log, but not committed yet.
//!
//! The leader executes a transaction on the result of the preceding one, before that is committed. If one is lost, all
//! later ones are lost too. So callbacks are called in the order of the proposals, and a transaction that changes
//! nothing waits for the preceding ones.
//!
//! # Events and decisions
//!
//! | Event | Method | Decision |
//! |---|---|---|
//! | a transaction was executed | `push` | whether it waits, is finished or is lost |
//! | an entry with a transaction ID is committed | `commit` | the proposals that are finished |
//! | an entry of a later term is committed | `term_ended` | lost proposals |
//! | the log has rejected a proposal | `refused` | lost proposals |
//! | a snapshot replaces the data, or this server stops | `take_all` | all proposals |
//!
//! The queue holds the callbacks, but never calls them.

use std::collections::VecDeque;

use ovsdb::Uuid;

use crate::commit_log::{CommitCallback, LossCallback};

/// An executed transaction.
pub(in crate::clustered) struct InFlightProposal {
    /// Term in which the transaction was executed.
    pub(in crate::clustered) term: u64,
    /// Transaction ID. `None` if the transaction changes nothing, and only waits for the preceding proposals.
    pub(in crate::clustered) id: Option<Uuid>,
    pub(in crate::clustered) done: CommitCallback,
    pub(in crate::clustered) lost: Option<LossCallback>,
}

/// The proposals in flight, in their order.
#[derive(Default)]
pub(in crate::clustered) struct InFlightProposals {
    items: VecDeque<InFlightProposal>,
    /// Highest term in which proposals were or may have been lost, or 0 if there is none. Transactions executed in this
    /// term or an earlier one may depend on the lost proposals.
    lost_term: u64,
}

/// The result of [`InFlightProposals::push`].
pub(in crate::clustered) enum PushResult {
    /// The proposal waits for its commit, or for the preceding proposals.
    Queued,
    /// The proposal changes nothing and no other one is in flight, so it is finished.
    AtOnce(InFlightProposal),
    /// The proposal may be based on a lost one, so it is lost too.
    Lost(InFlightProposal),
}

impl InFlightProposals {
    /// Adds a proposal after all others, unless its outcome is known at once.
    pub(in crate::clustered) fn push(&mut self, item: InFlightProposal) -> PushResult {
        if self.is_over(item.term) {
            return PushResult::Lost(item);
        }
        if item.id.is_none() && self.items.is_empty() {
            return PushResult::AtOnce(item);
        }
        self.items.push_back(item);
        PushResult::Queued
    }

    /// Returns whether transactions that are executed in this term are lost.
    pub(in crate::clustered) fn is_over(&self, term: u64) -> bool {
        self.lost_term != 0 && term <= self.lost_term
    }

    /// If the first proposal has this ID, removes and returns it along with the no-op proposals that were waiting for
    /// it. Returns nothing if the transaction is another server's.
    ///
    /// Only the first proposal has to be compared. Proposals enter the log in their order, a log that has an entry has
    /// all entries before it, and entries are applied in order.
    pub(in crate::clustered) fn commit(&mut self, id: Uuid) -> Vec<InFlightProposal> {
        if self.items.front().is_none_or(|first| first.id != Some(id)) {
            return Vec::new();
        }
        let later = self.items.iter().skip(1);
        let waiting = later.take_while(|item| item.id.is_none()).count();
        self.items.drain(..=waiting).collect()
    }

    /// Removes and returns the proposals of earlier terms, after an entry of `term` was committed. They are not in the
    /// log by then, so they never will be.
    pub(in crate::clustered) fn term_ended(&mut self, term: u64) -> Vec<InFlightProposal> {
        self.lost_term = self.lost_term.max(term.saturating_sub(1));
        let count = self
            .items
            .iter()
            .take_while(|item| item.term < term)
            .count();
        self.items.drain(..count).collect()
    }

    /// Removes and returns a proposal that the log has rejected, and all later ones.
    pub(in crate::clustered) fn refused(&mut self, term: u64, id: Uuid) -> Vec<InFlightProposal> {
        self.lost_term = self.lost_term.max(term);
        let position = self.items.iter().position(|item| item.id == Some(id));
        let position = position.unwrap_or(self.items.len());
        self.items.drain(position..).collect()
    }

    /// Removes and returns all proposals, because their outcome can no longer be seen in the log.
    pub(in crate::clustered) fn take_all(&mut self) -> Vec<InFlightProposal> {
        let newest = self.items.iter().map(|item| item.term).max();
        self.lost_term = self.lost_term.max(newest.unwrap_or(0));
        self.items.drain(..).collect()
    }

    /// Returns whether a transaction of an earlier term may have to be executed again. Later transactions have to wait
    /// for that.
    pub(in crate::clustered) fn is_open_before(&self, term: u64) -> bool {
        self.items.iter().any(|item| item.term < term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proposal(term: u64, id: Option<u128>) -> InFlightProposal {
        InFlightProposal {
            term,
            id: id.map(Uuid::from_u128),
            done: Box::new(|_| {}),
            lost: None,
        }
    }

    fn ids(items: &[InFlightProposal]) -> Vec<Option<u128>> {
        let id = |item: &InFlightProposal| item.id.map(|id| id.as_u128());
        items.iter().map(id).collect()
    }

    fn is_queued(proposals: &mut InFlightProposals, item: InFlightProposal) -> bool {
        matches!(proposals.push(item), PushResult::Queued)
    }

    fn is_finished(proposals: &mut InFlightProposals, item: InFlightProposal) -> bool {
        matches!(proposals.push(item), PushResult::AtOnce(_))
    }

    fn is_lost(proposals: &mut InFlightProposals, item: InFlightProposal) -> bool {
        matches!(proposals.push(item), PushResult::Lost(_))
    }

    #[test]
    fn unchanged_transaction_waits_for_preceding_proposals() {
        let mut proposals = InFlightProposals::default();
        assert!(is_finished(&mut proposals, proposal(1, None)));
        assert!(is_queued(&mut proposals, proposal(1, Some(1))));
        assert!(is_queued(&mut proposals, proposal(1, None)));
        assert!(proposals.commit(Uuid::from_u128(2)).is_empty());
        let finished = proposals.commit(Uuid::from_u128(1));
        assert_eq!(ids(&finished), [Some(1), None]);
        assert!(is_finished(&mut proposals, proposal(1, None)));
    }

    #[test]
    fn rejected_proposal_loses_later_ones() {
        let mut proposals = InFlightProposals::default();
        for id in 1..=4 {
            proposals.push(proposal(1, Some(id)));
        }
        let refused = proposals.refused(1, Uuid::from_u128(3));
        assert_eq!(ids(&refused), [Some(3), Some(4)]);
        assert!(proposals.refused(1, Uuid::from_u128(4)).is_empty());
        assert_eq!(ids(&proposals.take_all()), [Some(1), Some(2)]);
    }

    #[test]
    fn later_term_loses_earlier_proposals() {
        let mut proposals = InFlightProposals::default();
        proposals.push(proposal(1, Some(1)));
        proposals.push(proposal(2, Some(2)));
        proposals.push(proposal(3, Some(3)));
        assert!(proposals.term_ended(1).is_empty());
        assert_eq!(ids(&proposals.term_ended(3)), [Some(1), Some(2)]);
        assert_eq!(ids(&proposals.commit(Uuid::from_u128(3))), [Some(3)]);
    }

    #[test]
    fn earlier_term_is_open_until_its_outcome_is_known() {
        let mut proposals = InFlightProposals::default();
        proposals.push(proposal(1, Some(1)));
        assert!(!proposals.is_open_before(1) && proposals.is_open_before(2));
        proposals.term_ended(2);
        assert!(!proposals.is_open_before(2));
    }

    #[test]
    fn proposal_after_lost_one_is_lost() {
        let mut proposals = InFlightProposals::default();
        proposals.push(proposal(1, Some(1)));
        proposals.refused(1, Uuid::from_u128(1));
        assert!(is_lost(&mut proposals, proposal(1, None)));
        assert!(is_finished(&mut proposals, proposal(2, None)));
        proposals.term_ended(3);
        assert!(is_lost(&mut proposals, proposal(2, Some(2))));
        proposals.push(proposal(3, Some(3)));
        proposals.take_all();
        assert!(is_lost(&mut proposals, proposal(3, None)));
    }
}
