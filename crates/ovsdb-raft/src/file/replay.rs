//! Restores a server's state from the records of its file.
//!
//! Records that `ovsdb-server` or `ovsdb-tool check-cluster` rejects are rejected here too, with their position in the
//! file. Two checks are stricter: a committed entry can only be replaced by an identical one, and an entry that the
//! snapshot includes cannot be replaced at all.

use std::sync::Arc;

use ovsdb::json::Document;
use ovsdb_file::{LogError, Reader};

use super::entries::{Entries, Position};
use super::header::{Header, LogStart, Snapshot, SnapshotMeta};
use super::record::{ClusterRecord, LEFT, RecordBody};
use crate::entry::{Entry, Index, ServerId, Servers, Term};

/// Election timer of a cluster that has never changed it, in milliseconds.
pub const DEFAULT_ELECTION_TIMER: u64 = 1000;

/// Membership of a server in its cluster, according to its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileMembership {
    /// The server has yet to join.
    Joining,
    /// The server is in the last list of members.
    Member,
    /// The server is not in the last list of members: the entry that adds it has not arrived, or it was removed.
    NotAMember,
    /// The server has left and cannot rejoin with this file.
    Left,
}

/// State of a server, according to its file.
#[derive(Debug, Clone)]
pub struct Replayed {
    pub header: Header,
    /// Current term; at least the term of the last entry after the snapshot.
    pub term: Term,
    /// Server that received this server's vote in the current term, if any.
    pub vote: Option<ServerId>,
    /// Leader of the current term, if the file contains it.
    pub leader: Option<ServerId>,
    /// Entries after the snapshot.
    pub entries: Entries,
    /// The highest commit index that the file records.
    pub commit_index: Index,
    /// Whether the server has left its cluster.
    pub left: bool,
}

impl Replayed {
    /// Returns the snapshot that the log starts from, or `None` if the server is joining.
    pub fn snapshot(&self) -> Option<&SnapshotMeta> {
        match &self.header.origin {
            LogStart::Snapshot(snapshot) => Some(&snapshot.meta),
            LogStart::Joining { .. } => None,
        }
    }

    /// Returns the members according to the last entry that lists them, committed or not, as Raft requires. Returns
    /// `None` if the server is joining.
    pub fn servers(&self) -> Option<&Servers> {
        self.entries
            .servers_at(Index::MAX)
            .or(self.snapshot().map(|snapshot| &snapshot.servers))
    }

    /// Returns the election timer according to the committed entries, in milliseconds.
    pub fn election_timer(&self) -> u64 {
        self.entries
            .election_timer_at(self.commit_index)
            .or(self.snapshot().and_then(|snapshot| snapshot.election_timer))
            .unwrap_or(DEFAULT_ELECTION_TIMER)
    }

    /// Returns the server's membership in its cluster.
    pub fn membership(&self) -> FileMembership {
        match self.servers() {
            _ if self.left => FileMembership::Left,
            None => FileMembership::Joining,
            Some(servers) if servers.contains_key(&self.header.identity.server_id) => {
                FileMembership::Member
            }
            Some(_) => FileMembership::NotAMember,
        }
    }
}

/// Returns whether the snapshot is the start of a cluster that this server created alone.
fn is_new_cluster_of(header: &Header, snapshot: &Snapshot) -> bool {
    let servers = &snapshot.meta.servers;
    servers.len() == 1 && servers.contains_key(&header.identity.server_id)
}

/// Replay of a file, record by record.
#[derive(Debug)]
pub struct Replay {
    state: Replayed,
    records: u64,
}

impl Replay {
    /// Starts a replay with the first record.
    pub fn new(header: Header) -> Replay {
        let start = match &header.origin {
            LogStart::Snapshot(snapshot) => Position {
                term: snapshot.meta.term,
                index: snapshot.meta.index,
            },
            LogStart::Joining { .. } => Position::default(),
        };
        let term = match &header.origin {
            // Start at term 0, so that a new cluster's first leader is elected in the term of the initial snapshot, as
            // in `ovsdb-server`.
            LogStart::Snapshot(snapshot)
                if start == Position::FIRST && is_new_cluster_of(&header, snapshot) =>
            {
                0
            }
            _ => start.term,
        };
        Replay {
            state: Replayed {
                header,
                term,
                vote: None,
                leader: None,
                entries: Entries::starting_after(start),
                commit_index: start.index,
                left: false,
            },
            records: 0,
        }
    }

    /// Applies the next record. An error describes what is wrong with the record.
    pub fn apply(&mut self, record: ClusterRecord) -> Result<(), String> {
        self.records += 1;
        self.apply_body(record.body)
            .map_err(|reason| format!("record {} {reason}", self.records))
    }

    /// Returns whether `entry` directly follows the last entry and has the same term. Such an entry is valid even if
    /// records between the two are lost: a term has one leader, which creates one entry for each index.
    pub fn continues_with(&self, entry: &Entry) -> bool {
        let last = self.state.entries.last();
        entry.term == last.term && last.index.checked_add(1) == Some(entry.index)
    }

    /// Returns the state after the records so far.
    pub fn state(&self) -> &Replayed {
        &self.state
    }

    /// Returns the state after the last record.
    pub fn finish(self) -> Replayed {
        self.state
    }

    /// Replays a whole file. Afterwards, [`Reader::finish`] returns where the file ends.
    pub fn read(reader: &mut Reader, path: &std::path::Path) -> Result<Replayed, LogError> {
        let mut replay = None;
        while let Some(record) = reader.next_record()? {
            let damaged = |reason| LogError::damaged(path, record.offset, reason);
            let document =
                Document::parse(record.json).map_err(|error| damaged(error.to_string()))?;
            // The full error contains the record's text, which can be as long as the file.
            let short = |error: ovsdb::Error| damaged(error.details.unwrap_or_default());
            match &mut replay {
                None => replay = Some(Replay::new(Header::parse(document.root()).map_err(short)?)),
                Some(replay) => replay
                    .apply(ClusterRecord::parse(document.root()).map_err(short)?)
                    .map_err(damaged)?,
            }
        }
        replay
            .map(Replay::finish)
            .ok_or_else(|| LogError::damaged(path, 0, "there is no header"))
    }

    fn apply_body(&mut self, body: RecordBody) -> Result<(), String> {
        match body {
            RecordBody::Entry(entry) => self.entry(entry),
            RecordBody::Term(term) => {
                self.note_term(term);
                Ok(())
            }
            RecordBody::Vote { term, server } => self.vote(term, server),
            RecordBody::Leader { term, server } => self.leader(term, server),
            RecordBody::CommitIndex(index) => self.commit(index),
            RecordBody::Note(note) => {
                self.state.left |= note == LEFT;
                Ok(())
            }
        }
    }

    fn note_term(&mut self, term: Term) {
        let state = &mut self.state;
        if term > state.term {
            (state.term, state.vote, state.leader) = (term, None, None);
        }
    }

    fn entry(&mut self, entry: Entry) -> Result<(), String> {
        self.note_term(entry.term);
        let state = &mut self.state;
        let index = entry.index;
        if state.snapshot().is_none() {
            return Err(format!(
                "has an entry with index {index}, but the server has not joined a cluster"
            ));
        }
        let replaces_itself = || {
            index == state.commit_index && state.entries.get(index).is_some_and(|e| **e == entry)
        };
        if index <= state.commit_index && !replaces_itself() {
            return Err(format!(
                "attempts to replace the log's entries from index {index} on, but commit index is already {}",
                state.commit_index
            ));
        }
        state
            .entries
            .replace_from(Arc::new(entry))
            .map_err(|error| format!("is invalid: {error}"))
    }

    fn vote(&mut self, term: Term, server: ServerId) -> Result<(), String> {
        self.note_term(term);
        let state = &mut self.state;
        if term < state.term {
            return Err(format!(
                "votes for term {term} but current term is {}",
                state.term
            ));
        }
        match state.vote {
            Some(other) if other != server => Err(format!(
                "votes for {server} in term {term} but a previous record for the same term voted for {other}"
            )),
            _ => {
                state.vote = Some(server);
                Ok(())
            }
        }
    }

    fn leader(&mut self, term: Term, server: ServerId) -> Result<(), String> {
        self.note_term(term);
        let state = &mut self.state;
        if term < state.term {
            return Ok(());
        }
        match state.leader {
            Some(other) if other != server => Err(format!(
                "reports leader {server} for term {term}, but a previous record reported {other}"
            )),
            _ => {
                state.leader = Some(server);
                Ok(())
            }
        }
    }

    fn commit(&mut self, index: Index) -> Result<(), String> {
        let state = &mut self.state;
        let last = state.entries.last().index;
        if index < state.commit_index {
            return Err(format!(
                "regresses commit index from {} to {index}",
                state.commit_index
            ));
        }
        if index > last {
            return Err(format!(
                "advances commit index to {index} but last log index is {last}"
            ));
        }
        state.commit_index = index;
        Ok(())
    }
}
