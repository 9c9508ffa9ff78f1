//! Identity of a leader or candidate: a term, and the server that the vote in that term is for.

use std::cmp::Ordering;
use std::fmt;

use openraft::vote::RaftLeaderId;
use uuid::Uuid;

use crate::entry::{ServerId, Term};

/// Leader ID of standard Raft, in which a term may also have no vote yet.
///
/// In OVSDB's file format, "term T without a vote" is a separate state. Here it has the nil UUID, which is less than
/// every server of the same term. Two servers of one term are not comparable, as Raft requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderId {
    pub term: Term,
    /// Server that the vote is for, or nil if there is no vote.
    pub server: ServerId,
}

impl PartialOrd for LeaderId {
    fn partial_cmp(&self, other: &LeaderId) -> Option<Ordering> {
        match self.term.cmp(&other.term) {
            Ordering::Equal if self.server == other.server => Some(Ordering::Equal),
            Ordering::Equal if self.server.is_nil() => Some(Ordering::Less),
            Ordering::Equal if other.server.is_nil() => Some(Ordering::Greater),
            Ordering::Equal => None,
            order => Some(order),
        }
    }
}

/// An elected leader is identified by its term alone.
impl PartialEq<Term> for LeaderId {
    fn eq(&self, _: &Term) -> bool {
        false
    }
}

impl PartialOrd<Term> for LeaderId {
    fn partial_cmp(&self, other: &Term) -> Option<Ordering> {
        // In the same term, the elected leader is greater than any candidate.
        Some(self.term.cmp(other).then(Ordering::Less))
    }
}

impl fmt::Display for LeaderId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.server.is_nil() {
            write!(out, "term {}", self.term)
        } else {
            write!(out, "term {} of {}", self.term, self.server)
        }
    }
}

impl RaftLeaderId for LeaderId {
    type Term = Term;
    type NodeId = ServerId;
    type Committed = Term;

    fn new(term: Term, server: ServerId) -> LeaderId {
        LeaderId { term, server }
    }

    fn term(&self) -> Term {
        self.term
    }

    fn node_id(&self) -> &Uuid {
        &self.server
    }

    fn to_committed(&self) -> Term {
        self.term
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn higher_term_is_greater_and_no_vote_is_least() {
        let [a, b] = [Uuid::from_u128(1), Uuid::from_u128(2)];
        let id = LeaderId::new;
        assert!(id(2, Uuid::nil()) > id(1, b));
        assert!(id(2, Uuid::nil()) < id(2, a));
        assert!(id(2, a) > id(2, Uuid::nil()));
        assert_eq!(id(2, a).partial_cmp(&id(2, b)), None);
        assert_eq!(id(2, a).partial_cmp(&id(2, a)), Some(Ordering::Equal));
        assert_eq!(id(0, Uuid::nil()), id(0, Uuid::nil()));
    }

    #[test]
    fn elected_leader_is_greater_than_candidates_of_its_term() {
        let a = LeaderId::new(2, Uuid::from_u128(1));
        assert_eq!(a.partial_cmp(&2), Some(Ordering::Less));
        assert_eq!(a.partial_cmp(&1), Some(Ordering::Greater));
        assert_eq!(a.partial_cmp(&3), Some(Ordering::Less));
    }
}
