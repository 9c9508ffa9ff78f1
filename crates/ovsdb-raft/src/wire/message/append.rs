//! Log replication and heartbeats.

use super::MessageError;
use super::fields::Fields;
use super::json_members;
use super::log::EntryBatch;
use crate::entry::{Index, Term};
use crate::wire::frame::FrameWriter;

/// Entries that the leader sends to a follower. Without entries it is a heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendRequest {
    /// Term of the leader.
    pub term: Term,
    /// Index of the entry preceding `log`, or 0 if `log` starts with the first one.
    pub prev_log_index: Index,
    /// Term of the entry at `prev_log_index`.
    pub prev_log_term: Term,
    /// Commit index of the leader.
    pub leader_commit: Index,
    /// New entries.
    pub log: EntryBatch,
}

impl AppendRequest {
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        let prev_log_index = fields.number("prev_log_index")?;
        let array = fields.array("log")?;
        Ok(AppendRequest {
            term: fields.number("term")?,
            prev_log_index,
            prev_log_term: fields.number("prev_log_term")?,
            leader_commit: fields.number("leader_commit")?,
            log: EntryBatch::parse(array, fields.text(), prev_log_index)?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        let bytes = out.bytes();
        json_members::number(bytes, "term", self.term);
        json_members::number(bytes, "prev_log_index", self.prev_log_index);
        json_members::number(bytes, "prev_log_term", self.prev_log_term);
        json_members::number(bytes, "leader_commit", self.leader_commit);
        json_members::name(bytes, "log");
        self.log.write(out);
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
    /// Whether the entries were appended.
    pub result: AppendResult,
}

impl AppendReply {
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        Ok(AppendReply {
            term: fields.number("term")?,
            log_end: fields.number("log_end")?,
            prev_log_index: fields.number("prev_log_index")?,
            prev_log_term: fields.number("prev_log_term")?,
            n_entries: fields.number("n_entries")?,
            result: fields.word("result", AppendResult::find)?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        let bytes = out.bytes();
        json_members::number(bytes, "term", self.term);
        json_members::number(bytes, "log_end", self.log_end);
        json_members::number(bytes, "prev_log_index", self.prev_log_index);
        json_members::number(bytes, "prev_log_term", self.prev_log_term);
        json_members::number(bytes, "n_entries", self.n_entries);
        json_members::string(bytes, "result", self.result.as_str());
    }
}
