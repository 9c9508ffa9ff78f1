//! Changes that append records to a file in use.

use std::sync::Arc;

use ovsdb_file::{Batch, WriteCallback};

use super::state::StoreState;
use super::{Inner, RejectedWrite, Store, StoreError};
use crate::entry::{Entry, Index, ServerId, Term};
use crate::file::entries;
use crate::file::record::{ClusterRecord, LEFT, RecordBody, write_entry};

/// Approximate size of a record without an entry, in bytes.
const SMALL_RECORD_SIZE: usize = 150;

/// A term, vote or leader that a server saves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TermRecord {
    /// The term has begun, and the server has not voted in it.
    Term(Term),
    Vote {
        term: Term,
        /// Candidate that receives the vote.
        server: ServerId,
    },
    /// The term has a leader.
    Leader {
        term: Term,
        /// ID of the leader.
        server: ServerId,
    },
}

impl TermRecord {
    fn term(self) -> Term {
        match self {
            TermRecord::Term(term)
            | TermRecord::Vote { term, .. }
            | TermRecord::Leader { term, .. } => term,
        }
    }
}

/// Which log a change may be written to while a leader's snapshot is replacing the whole log.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WriteScope {
    /// Only the new log, after its snapshot.
    NewLog,
    /// The old log as well.
    AnyLog,
}

impl Store {
    /// Appends entries to the log. Without entries, `done` runs when all earlier changes are on disk.
    pub fn append(&self, new: &[Arc<Entry>], done: WriteCallback) -> Result<(), RejectedWrite> {
        let state = &mut *self.state();
        if state.snapshot.is_none() && !new.is_empty() {
            return invalid("the server has not joined a cluster", done);
        }
        if let Err(error) = state.entries.check_order(new) {
            return invalid(error, done);
        }
        let entries = new.to_vec();
        let committed = state.commit_unwritten && !new.is_empty();
        let committed = committed.then_some(ClusterRecord::from(RecordBody::CommitIndex(
            state.commit_index,
        )));
        let batch = Batch {
            size_hint: new.iter().map(|entry| entries::size(entry)).sum::<usize>()
                + SMALL_RECORD_SIZE,
            encode: Box::new(move |buffer| {
                if let Some(committed) = &committed {
                    buffer.record(|out| committed.write(out));
                }
                for entry in &entries {
                    buffer.record(|out| write_entry(out, entry));
                }
            }),
            durable: true,
            done,
        };
        self.inner.submit(state, batch, WriteScope::NewLog)?;
        state.commit_unwritten &= new.is_empty();
        for entry in new {
            state.note_term(entry.term);
            state.stale_tail = false;
            let pushed = state.entries.push(entry.clone());
            debug_assert_eq!(pushed, Ok(()), "`check_order` has accepted the entries");
        }
        state.debug_check();
        Ok(())
    }

    /// Removes all entries after `index`. As in Open vSwitch, nothing is written: the next entry replaces them in the
    /// file. A crash before that restores them, as if it had happened before the removal.
    pub fn truncate_after(&self, index: Index) -> Result<(), StoreError> {
        let state = &mut *self.state();
        if index < state.commit_index {
            return Err(StoreError::Invalid(format!(
                "cannot remove entries after index {index}: entries up to {} are committed",
                state.commit_index
            )));
        }
        if index < state.entries.last().index {
            state.entries.truncate_after(index);
            state.stale_tail = true;
            state.debug_check();
        }
        Ok(())
    }

    /// Saves a new term, a vote or a leader.
    pub fn save(&self, record: TermRecord, done: WriteCallback) -> Result<(), RejectedWrite> {
        self.write_term_record(record, true, done)
    }

    /// Writes the leader of the current term. The record is synced with the next entries.
    pub fn note_leader(&self, term: Term, server: ServerId) -> Result<(), StoreError> {
        let record = TermRecord::Leader { term, server };
        self.write_term_record(record, false, Box::new(|_| {}))
            .map_err(|rejected| rejected.reason)
    }

    fn write_term_record(
        &self,
        record: TermRecord,
        durable: bool,
        done: WriteCallback,
    ) -> Result<(), RejectedWrite> {
        let state = &mut *self.state();
        if record.term() < state.term {
            let text = format!(
                "term {} is in the past, the current term is {}",
                record.term(),
                state.term
            );
            return invalid(text, done);
        }
        let same_term = record.term() == state.term;
        let (known, server) = match record {
            TermRecord::Term(_) => (None, None),
            TermRecord::Vote { server, .. } => (state.vote, Some(server)),
            TermRecord::Leader { server, .. } => (state.leader, Some(server)),
        };
        match known.filter(|_| same_term) {
            Some(known) if Some(known) != server => {
                return invalid(
                    format!(
                        "server {} contradicts {known}, which was saved for term {}",
                        server.unwrap_or_default(),
                        record.term()
                    ),
                    done,
                );
            }
            _ => {}
        }
        let is_new = !same_term || known != server;
        let new_records = if is_new {
            term_records(state, record)
        } else {
            Vec::new()
        };
        self.inner.submit(
            state,
            records(new_records, SMALL_RECORD_SIZE, durable, done),
            WriteScope::AnyLog,
        )?;
        state.note_term(record.term());
        debug_assert_eq!(state.term, record.term(), "terms never fall");
        match record {
            TermRecord::Term(_) => {}
            TermRecord::Vote { server, .. } => {
                let earlier = state.vote.replace(server);
                debug_assert!(earlier.is_none_or(|it| it == server), "one vote in a term");
            }
            TermRecord::Leader { server, .. } => {
                let earlier = state.leader.replace(server);
                debug_assert!(
                    earlier.is_none_or(|it| it == server),
                    "one leader in a term"
                );
            }
        }
        Ok(())
    }

    /// Sets the index up to which entries are committed. It is written with the next entries or by
    /// [`Store::write_commit`]. The delay is harmless: after a restart, the server learns it from the other members
    /// anyway.
    pub fn commit(&self, index: Index) -> Result<(), StoreError> {
        let state = &mut *self.state();
        let last = state.entries.last().index;
        if index > last {
            let text = format!("index {index} cannot be committed, the log ends at {last}");
            return Err(StoreError::Invalid(text));
        }
        if index <= state.commit_index {
            return Ok(());
        }
        if let Some(error) = &state.failed {
            return Err(StoreError::Failed(error.clone()));
        }
        state.commit_index = index;
        state.commit_unwritten = true;
        state.debug_check();
        Ok(())
    }

    /// Writes the commit index unless the file contains it already. Does not sync.
    pub fn write_commit(&self) -> Result<(), StoreError> {
        let state = &mut *self.state();
        if !state.commit_unwritten {
            return Ok(());
        }
        let commit = vec![RecordBody::CommitIndex(state.commit_index).into()];
        let batch = records(commit, SMALL_RECORD_SIZE, false, Box::new(|_| {}));
        self.inner
            .submit(state, batch, WriteScope::NewLog)
            .map_err(|rejected| rejected.reason)?;
        state.commit_unwritten = false;
        Ok(())
    }

    /// Saves an event, such as [`LEFT`], with an optional reason.
    pub fn note(
        &self,
        note: &str,
        comment: Option<String>,
        done: WriteCallback,
    ) -> Result<(), RejectedWrite> {
        let state = &mut *self.state();
        let size = SMALL_RECORD_SIZE + note.len() + comment.as_ref().map_or(0, String::len);
        let record = ClusterRecord {
            body: RecordBody::Note(note.to_owned()),
            comment: comment.filter(|text| !text.is_empty()),
        };
        let batch = records(vec![record], size, true, done);
        self.inner.submit(state, batch, WriteScope::AnyLog)?;
        state.left |= note == LEFT;
        Ok(())
    }

    /// Calls `waker` once when a change of `size` bytes may be accepted again: at once, or later on the log's thread.
    pub fn on_space(&self, size: usize, waker: Box<dyn FnOnce() + Send>) {
        let mut state = self.state();
        match &mut state.held {
            Some(held) if held.is_full(size, &self.inner.options) => {
                held.on_space(waker);
            }
            _ => {
                drop(state);
                self.inner.log.on_space(size, waker);
            }
        }
    }
}

impl Inner {
    fn submit(
        &self,
        state: &mut StoreState,
        batch: Batch,
        scope: WriteScope,
    ) -> Result<(), RejectedWrite> {
        if let Some(error) = &state.failed {
            return Err(RejectedWrite {
                reason: StoreError::Failed(error.clone()),
                done: batch.done,
            });
        }
        let result = match &mut state.held {
            Some(held) if scope == WriteScope::NewLog => {
                if held.is_full(batch.size_hint, &self.options) {
                    Err(ovsdb_file::SubmitError::Full(batch))
                } else {
                    held.push(batch);
                    Ok(())
                }
            }
            _ => self.log.try_submit(batch),
        };
        result.map_err(|rejected| {
            let (reason, batch) = match rejected {
                ovsdb_file::SubmitError::Full(batch) => (StoreError::Full, batch),
                ovsdb_file::SubmitError::Failed(batch, error) => (StoreError::Failed(error), batch),
                ovsdb_file::SubmitError::Closed(batch) => (StoreError::Closed, batch),
            };
            RejectedWrite {
                reason,
                done: batch.done,
            }
        })
    }
}

/// Returns the records to write for `record`.
///
/// While a server leads, its file must not replace entries: `ovsdb-tool check-cluster` reports that as an error. So if
/// the file still contains removed entries, the last valid entry is written again before the leader's record. If the
/// snapshot includes that entry, the leader's record is left out, as Raft does not depend on it.
fn term_records(state: &StoreState, record: TermRecord) -> Vec<ClusterRecord> {
    let (term, server) = match record {
        TermRecord::Term(term) => return vec![RecordBody::Term(term).into()],
        TermRecord::Vote { term, server } => return vec![RecordBody::Vote { term, server }.into()],
        TermRecord::Leader { term, server } => (term, server),
    };
    let leader = RecordBody::Leader { term, server }.into();
    if !state.stale_tail || server != state.identity.server_id {
        return vec![leader];
    }
    let snapshot = state.snapshot.as_ref().map_or(0, |s| s.index);
    let snapshot = state.replacing.unwrap_or(0).max(snapshot);
    let last = state.entries.last().index;
    match state.entries.get(last).filter(|_| last > snapshot) {
        // The new term comes first, because the server may have led in the previous one.
        Some(last) => vec![
            RecordBody::Term(term).into(),
            RecordBody::Entry((**last).clone()).into(),
            leader,
        ],
        None => vec![RecordBody::Term(term).into()],
    }
}

fn records(records: Vec<ClusterRecord>, size: usize, durable: bool, done: WriteCallback) -> Batch {
    Batch {
        encode: Box::new(move |buffer| {
            for record in &records {
                buffer.record(|out| record.write(out));
            }
        }),
        size_hint: size,
        durable,
        done,
    }
}

fn invalid(why: impl ToString, done: WriteCallback) -> Result<(), RejectedWrite> {
    Err(RejectedWrite {
        reason: StoreError::Invalid(why.to_string()),
        done,
    })
}
