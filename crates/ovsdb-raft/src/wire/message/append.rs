//! Log replication and heartbeats.

use bytes::Bytes;
use ovsdb::Error;
use ovsdb::members::{Kinds, Members};

use super::MessageWriter;
use super::log::EntryBatch;
use crate::entry::{Index, Term};
use crate::fields;

/// Entries that the leader sends to a follower. Without entries it is a heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendRequest {
    /// Term of the leader.
    pub term: Term,
    /// Index of the entry preceding `log`, or 0 if `log` starts with the first one.
    pub prev_log_index: Index,
    /// Term of the entry at `prev_log_index`.
    pub prev_log_term: Term,
    pub leader_commit: Index,
    /// New entries.
    pub log: EntryBatch,
}

impl AppendRequest {
    pub(super) fn parse(members: &Members<'_>, text: &Bytes) -> Result<Self, Error> {
        let prev_log_index = fields::required_number(members, "prev_log_index");
        let log = match members.required("log", Kinds::ARRAY) {
            Some(array) => EntryBatch::parse(array, text, prev_log_index)?,
            None => EntryBatch::default(),
        };
        Ok(AppendRequest {
            term: fields::required_number(members, "term"),
            prev_log_index,
            prev_log_term: fields::required_number(members, "prev_log_term"),
            leader_commit: fields::required_number(members, "leader_commit"),
            log,
        })
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.unsigned("term", self.term);
        object.unsigned("prev_log_index", self.prev_log_index);
        object.unsigned("prev_log_term", self.prev_log_term);
        object.unsigned("leader_commit", self.leader_commit);
        self.log.write(object.member("log"));
    }
}

/// Result of an [`AppendRequest`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendResult {
    /// The follower's log contains the entries.
    Ok,
    /// The follower's log does not contain the preceding entry.
    Inconsistency,
    /// The follower failed to write the entries.
    IoError,
}

impl AppendResult {
    /// Returns the result as sent in the message.
    pub fn as_str(self) -> &'static str {
        match self {
            AppendResult::Ok => "OK",
            AppendResult::Inconsistency => "inconsistency",
            AppendResult::IoError => "I/O error",
        }
    }

    fn find(word: &str) -> Option<Self> {
        [Self::Ok, Self::Inconsistency, Self::IoError]
            .into_iter()
            .find(|result| result.as_str() == word)
    }
}

/// Reply to an [`AppendRequest`], which it identifies by the preceding entry and the number of entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendReply {
    /// Term of the follower.
    pub term: Term,
    /// Index after the follower's last entry.
    pub log_end: Index,
    /// Value from the request.
    pub prev_log_index: Index,
    /// Value from the request.
    pub prev_log_term: Term,
    /// Number of entries in the request.
    pub n_entries: u64,
    pub result: AppendResult,
}

impl AppendReply {
    pub(super) fn parse(members: &Members<'_>) -> Result<Self, Error> {
        Ok(AppendReply {
            term: fields::required_number(members, "term"),
            log_end: fields::required_number(members, "log_end"),
            prev_log_index: fields::required_number(members, "prev_log_index"),
            prev_log_term: fields::required_number(members, "prev_log_term"),
            n_entries: fields::required_number(members, "n_entries"),
            result: fields::required_word(members, "result", AppendResult::find)?,
        })
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.unsigned("term", self.term);
        object.unsigned("log_end", self.log_end);
        object.unsigned("prev_log_index", self.prev_log_index);
        object.unsigned("prev_log_term", self.prev_log_term);
        object.unsigned("n_entries", self.n_entries);
        object.string("result", self.result.as_str());
    }
}
