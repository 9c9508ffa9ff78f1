//! Type configuration of openraft, and conversions from and to log entries.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::impls::BasicNode;
use openraft::raft::responder::Responder;
use uuid::Uuid;

use super::LeaderId;
use crate::entry::{Entry, Index, Payload, ServerId, Servers, Term};
use crate::file::Position;

/// Type configuration for a cluster of OVSDB servers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeConfig {}

impl openraft::RaftTypeConfig for TypeConfig {
    type D = ProposalCommand;
    type R = ApplyResponse;
    type NodeId = ServerId;
    type Node = BasicNode;
    type Term = Term;
    type LeaderId = LeaderId;
    type Vote = openraft::impls::Vote<LeaderId>;
    type Membership = Membership;
    type MembershipEdit = openraft::impls::ChangeMembers<ServerId, BasicNode>;
    type Payload = EntryPayload<ProposalCommand, Membership>;
    type Entry = RaftEntry;
    type Responder<T>
        = ProposalResponder<T>
    where
        T: openraft::OptionalSend + 'static;
    type Batch<T>
        = openraft::impls::InlineBatch<T>
    where
        T: openraft::OptionalSend + 'static;
    type AsyncRuntime = openraft::impls::TokioRuntime;
    type ErrorSource = super::error_text::StorageCause;
}

/// Callback for the result of a proposal. It is not called if the member stops before the result is known.
pub struct ProposalResponder<T>(Box<dyn FnOnce(T) + Send>);

impl<T> ProposalResponder<T> {
    pub fn new(call: impl FnOnce(T) + Send + 'static) -> ProposalResponder<T> {
        ProposalResponder(Box::new(call))
    }
}

impl<T> Responder<TypeConfig, T> for ProposalResponder<T>
where
    T: openraft::OptionalSend + 'static,
{
    fn on_complete(self, result: T) {
        (self.0)(result);
    }
}

/// Members of a cluster, with their addresses.
pub type Membership = openraft::Membership<ServerId, BasicNode>;

/// Term and index of an entry. Use [`log_id`] and [`position_of`] to convert it.
pub type LogId = openraft::LogId<Term>;

/// Returns openraft's log ID for a term and an index.
///
/// openraft requires a new leader's term to be later than that of every entry. In OVSDB, the initial snapshot has the
/// term of the first leader. So openraft sees that snapshot in term 0, which preserves the order of all IDs.
pub fn log_id(term: Term, index: Index) -> LogId {
    let is_first = Position { term, index } == Position::FIRST;
    LogId::new(if is_first { 0 } else { term }, index)
}

/// Converts openraft's log ID to the position that files and messages use.
pub fn position_of(id: LogId) -> Position {
    if id == LogId::new(0, Position::FIRST.index) {
        Position::FIRST
    } else {
        Position {
            term: id.leader_id,
            index: id.index,
        }
    }
}

/// Payload of a proposal, except for changes of membership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProposalCommand {
    /// A transaction, as in [`Payload::Data`].
    Data {
        /// ID of the transaction.
        eid: Uuid,
        /// Text of the transaction.
        data: Bytes,
    },
    /// New election timer in milliseconds.
    ElectionTimer(u64),
}

impl fmt::Display for ProposalCommand {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProposalCommand::Data { eid, data } => write!(out, "{eid} of {} bytes", data.len()),
            ProposalCommand::ElectionTimer(ms) => write!(out, "election timer {ms} ms"),
        }
    }
}

/// Response to a proposal that was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ApplyResponse {
    pub index: Index,
}

pub type RaftEntry = openraft::Entry<Term, EntryPayload<ProposalCommand, Membership>>;

/// Converts an entry from openraft's type.
pub fn from_raft(entry: RaftEntry) -> Entry {
    let payload = match entry.payload {
        EntryPayload::Blank => Payload::Empty,
        EntryPayload::Normal(ProposalCommand::Data { eid, data }) => Payload::Data { eid, data },
        EntryPayload::Normal(ProposalCommand::ElectionTimer(ms)) => Payload::ElectionTimer(ms),
        EntryPayload::Membership(membership) => Payload::Servers(servers_of(&membership)),
    };
    Entry {
        term: position_of(entry.log_id).term,
        index: entry.log_id.index,
        payload,
    }
}

/// Converts an entry to openraft's type. Fails if the entry has an empty list of members.
pub fn to_raft(entry: Entry) -> Result<RaftEntry, NoVoters> {
    let payload = match entry.payload {
        Payload::Empty => EntryPayload::Blank,
        Payload::Data { eid, data } => EntryPayload::Normal(ProposalCommand::Data { eid, data }),
        Payload::ElectionTimer(ms) => EntryPayload::Normal(ProposalCommand::ElectionTimer(ms)),
        Payload::Servers(servers) => EntryPayload::Membership(membership_of(&servers)?),
    };
    Ok(openraft::Entry {
        log_id: log_id(entry.term, entry.index),
        payload,
    })
}

/// Returns the servers of a membership. All of them are voters, as OVSDB has no other members.
pub fn servers_of(membership: &Membership) -> Servers {
    membership
        .nodes()
        .map(|(id, node)| (*id, node.addr.clone()))
        .collect()
}

/// Error for an empty list of members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a cluster without members")]
pub struct NoVoters;

/// Returns a membership in which all servers are voters.
pub fn membership_of(servers: &Servers) -> Result<Membership, NoVoters> {
    if servers.is_empty() {
        return Err(NoVoters);
    }
    let voters: BTreeSet<ServerId> = servers.keys().copied().collect();
    let node = |(id, address): (&ServerId, &String)| (*id, BasicNode::new(address));
    let nodes: BTreeMap<ServerId, BasicNode> = servers.iter().map(node).collect();
    Membership::new(vec![voters], nodes).map_err(|_| NoVoters)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn initial_snapshot_precedes_the_term_of_the_first_leader() {
        assert!(log_id(1, 1).leader_id < 1);
        assert_eq!(log_id(1, 2), LogId::new(1, 2));
        for (term, index) in [(1, 1), (1, 2), (2, 1)] {
            assert_eq!(position_of(log_id(term, index)), Position { term, index });
        }
    }

    #[test]
    fn conversion_to_openraft_and_back_keeps_entry() {
        let servers: Servers = (1..4)
            .map(|n| (Uuid::from_u128(n), format!("tcp:127.0.0.{n}:6647")))
            .collect();
        for payload in [
            Payload::Empty,
            Payload::Data {
                eid: Uuid::from_u128(7),
                data: Bytes::from_static(b"[null,{}]"),
            },
            Payload::ElectionTimer(4000),
            Payload::Servers(servers),
        ] {
            let entry = Entry {
                term: 3,
                index: 9,
                payload,
            };
            let raft = to_raft(entry.clone()).expect("an entry");
            assert_eq!(raft.log_id, LogId::new(3, 9));
            assert_eq!(from_raft(raft), entry);
        }
        assert_eq!(membership_of(&Servers::new()).err(), Some(NoVoters));
    }
}
