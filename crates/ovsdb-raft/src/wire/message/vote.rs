//! Elections and leadership transfers.

use super::MessageError;
use super::fields::Fields;
use super::json_members;
use crate::entry::{Index, ServerId, Term};
use crate::wire::frame::FrameWriter;

/// Request of a candidate for a vote or a pre-vote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VoteRequest {
    /// Term of the election. In a pre-vote, the current term of the candidate.
    pub term: Term,
    /// Index of the candidate's last entry.
    pub last_log_index: Index,
    /// Term of the candidate's last entry.
    pub last_log_term: Term,
    /// Whether the leader requested this election. Then its own heartbeats do not prevent a vote.
    pub leadership_transfer: bool,
    /// Whether this is a pre-vote. `ovsdb-server` before 3.3 does not know this member and closes the connection.
    pub is_prevote: bool,
}

impl VoteRequest {
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        Ok(VoteRequest {
            term: fields.number("term")?,
            last_log_index: fields.number("last_log_index")?,
            last_log_term: fields.number("last_log_term")?,
            leadership_transfer: fields.boolean_or_false("leadership_transfer")?,
            is_prevote: fields.boolean_or_false("is_prevote")?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        let bytes = out.bytes();
        json_members::number(bytes, "term", self.term);
        json_members::number(bytes, "last_log_index", self.last_log_index);
        json_members::number(bytes, "last_log_term", self.last_log_term);
        json_members::flag(bytes, "leadership_transfer", self.leadership_transfer);
        json_members::flag(bytes, "is_prevote", self.is_prevote);
    }
}

/// Reply to a [`VoteRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VoteReply {
    /// Term of the voter.
    pub term: Term,
    /// ID of the server that the voter voted for in `term`, or the nil UUID if it has not voted.
    pub vote: ServerId,
    /// Whether this is the reply to a pre-vote.
    pub is_prevote: bool,
}

impl VoteReply {
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        Ok(VoteReply {
            term: fields.number("term")?,
            vote: fields.uuid("vote")?,
            is_prevote: fields.boolean_or_false("is_prevote")?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        let bytes = out.bytes();
        json_members::number(bytes, "term", self.term);
        json_members::uuid(bytes, "vote", &self.vote);
        json_members::flag(bytes, "is_prevote", self.is_prevote);
    }
}

/// Request of the leader to start an election, which transfers the leadership to the receiver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BecomeLeader {
    /// Term of the leader.
    pub term: Term,
}

impl BecomeLeader {
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        Ok(BecomeLeader {
            term: fields.number("term")?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        json_members::number(out.bytes(), "term", self.term);
    }
}
