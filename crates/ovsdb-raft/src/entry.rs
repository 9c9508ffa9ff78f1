//! Log entries, which the members of a cluster agree on in order (ovsdb(5), "Clustered Format").

use std::collections::BTreeMap;

use bytes::Bytes;
use uuid::Uuid;

/// ID of a server. A server that has lost its disk rejoins with a new ID.
pub type ServerId = Uuid;
/// Number of a Raft term, starting at 1. 0 means that there has not been a term.
pub type Term = u64;
/// Index of a log entry, starting at 1. 0 means that there is no entry.
pub type Index = u64;

/// The addresses of all members by server ID, such as `tcp:IP:PORT`. They are kept exactly as the file or message
/// spelled them.
pub type Servers = BTreeMap<ServerId, String>;

/// Payload of a log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload {
    /// No payload: the first entry of a new leader.
    Empty,
    /// A transaction.
    Data {
        /// ID of the transaction. The next transaction names it as its prerequisite.
        eid: Uuid,
        /// JSON array of two elements: a schema or `null`, and a transaction record or `null`.
        data: Bytes,
    },
    /// The cluster's membership from this entry on.
    Servers(Servers),
    /// Election timer from this entry on, in milliseconds.
    ElectionTimer(u64),
}

impl Payload {
    /// Returns the transaction's id, or `None` if the entry has no transaction.
    pub fn eid(&self) -> Option<Uuid> {
        match self {
            Payload::Data { eid, .. } => Some(*eid),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Term of the leader that proposed the entry.
    pub term: Term,
    pub index: Index,
    pub payload: Payload,
}

impl Entry {
    /// Returns the length of the transaction in bytes, or 0 if the entry has none.
    pub fn data_len(&self) -> usize {
        match &self.payload {
            Payload::Data { data, .. } => data.len(),
            Payload::Empty | Payload::Servers(_) | Payload::ElectionTimer(_) => 0,
        }
    }
}
