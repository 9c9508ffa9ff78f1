//! The durable state of the model. The model never loses a write.

use bytes::Bytes;
use ovsdb::Uuid;
use ovsdb_raft::entry::{Entry, Index, Payload, ServerId, Servers, Term};
use ovsdb_raft::wire::message::InstallSnapshotRequest;

/// The state of the database and the cluster at a log index.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// The index of the last included entry.
    pub index: Index,
    /// The term of that entry.
    pub term: Term,
    /// The id of the last included transaction.
    pub eid: Uuid,
    /// The members.
    pub servers: Servers,
    /// The election timer in milliseconds.
    pub election_timer: u64,
    /// The schema and the rows, in the format of messages.
    pub data: Bytes,
}

/// A server's term, vote and log.
#[derive(Clone, Debug)]
pub struct DurableState {
    /// The server's id.
    pub server: ServerId,
    /// Its term.
    pub term: Term,
    /// Its vote in that term, or `None` if it has not voted.
    pub vote: Option<ServerId>,
    /// The snapshot that precedes the log.
    pub snapshot: Snapshot,
    /// The entries, with consecutive indexes.
    pub log: Vec<Entry>,
}

impl DurableState {
    /// Returns the state of a new server.
    pub fn new(server: ServerId) -> DurableState {
        DurableState {
            server,
            term: 0,
            vote: None,
            snapshot: Snapshot {
                index: 0,
                term: 0,
                eid: Uuid::nil(),
                servers: Servers::new(),
                election_timer: 1000,
                data: Bytes::new(),
            },
            log: Vec::new(),
        }
    }

    /// Returns the index after the last entry.
    pub fn end(&self) -> Index {
        self.snapshot.index + 1 + self.log.len() as u64
    }

    /// Returns the term of the last entry.
    pub fn last_term(&self) -> Term {
        self.log.last().map_or(self.snapshot.term, |it| it.term)
    }

    /// Returns the term of an entry, or `None` if it is neither in the log nor the last one of the snapshot.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        match index.checked_sub(self.snapshot.index)? {
            0 => Some(self.snapshot.term),
            offset => Some(self.entry(offset)?.term),
        }
    }

    fn entry(&self, offset: u64) -> Option<&Entry> {
        self.log.get(usize::try_from(offset - 1).ok()?)
    }

    /// Returns the entries from an index on, or `None` if the log starts after it.
    pub fn entries_from(&self, index: Index) -> Option<&[Entry]> {
        let skipped = index.checked_sub(self.snapshot.index + 1)?;
        self.log.get(usize::try_from(skipped).ok()?..)
    }

    /// Drops an entry and all after it.
    pub fn truncate(&mut self, index: Index) {
        let remaining = index.saturating_sub(self.snapshot.index + 1);
        self.log
            .truncate(usize::try_from(remaining).unwrap_or(usize::MAX));
    }

    /// Returns the members, by the newest configuration in the log or the snapshot.
    pub fn servers(&self) -> &Servers {
        let named = self.log.iter().rev().find_map(|it| match &it.payload {
            Payload::Servers(servers) => Some(servers),
            _ => None,
        });
        named.unwrap_or(&self.snapshot.servers)
    }

    /// Returns the election timer in milliseconds.
    pub fn election_timer(&self) -> u64 {
        let set = self.log.iter().rev().find_map(|it| match it.payload {
            Payload::ElectionTimer(timer) => Some(timer),
            _ => None,
        });
        set.unwrap_or(self.snapshot.election_timer)
    }

    /// Returns the id of the last transaction.
    pub fn last_eid(&self) -> Uuid {
        let last = self.log.iter().rev().find_map(|it| match &it.payload {
            Payload::Data { eid, .. } => Some(*eid),
            _ => None,
        });
        last.unwrap_or(self.snapshot.eid)
    }

    /// Returns whether the log contains an entry, or the snapshot is of a later one.
    pub fn has(&self, index: Index, term: Term) -> bool {
        index < self.snapshot.index || self.term_at(index) == Some(term)
    }

    /// Replaces the snapshot and the log by a received snapshot.
    pub fn install(&mut self, request: InstallSnapshotRequest) {
        self.snapshot = Snapshot {
            index: request.last_index,
            term: request.last_term,
            eid: request.last_eid,
            servers: request.last_servers,
            election_timer: request.election_timer,
            data: request.data,
        };
        self.log.clear();
    }
}
