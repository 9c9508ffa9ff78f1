//! Elections and leadership transfers.

use ovsdb::members::Members;

use super::MessageWriter;
use crate::entry::{Index, ServerId, Term};
use crate::fields;

/// Request of a candidate for a vote or a pre-vote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VoteRequest {
    /// Term of the election. In a pre-vote, the current term of the candidate.
    pub term: Term,
    /// Index of the candidate's last entry.
    pub last_log_index: Index,
    /// Term of the candidate's last entry.
    pub last_log_term: Term,
    /// Whether the leader requested this election. If so, voters do not ignore the request because of the leader's
    /// recent heartbeats.
    pub leadership_transfer: bool,
    /// Whether this is a pre-vote. `ovsdb-server` before 3.3 does not know this field and closes the connection.
    pub is_prevote: bool,
}

impl VoteRequest {
    pub(super) fn parse(members: &Members<'_>) -> Self {
        VoteRequest {
            term: fields::required_number(members, "term"),
            last_log_index: fields::required_number(members, "last_log_index"),
            last_log_term: fields::required_number(members, "last_log_term"),
            leadership_transfer: fields::optional_boolean(members, "leadership_transfer"),
            is_prevote: fields::optional_boolean(members, "is_prevote"),
        }
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.unsigned("term", self.term);
        object.unsigned("last_log_index", self.last_log_index);
        object.unsigned("last_log_term", self.last_log_term);
        if self.leadership_transfer {
            object.boolean("leadership_transfer", true);
        }
        if self.is_prevote {
            object.boolean("is_prevote", true);
        }
    }
}

/// Reply to a [`VoteRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VoteReply {
    /// Term of the voter.
    pub term: Term,
    /// ID of the server that the voter voted for in `term`, or the nil UUID if it has not voted.
    pub vote: ServerId,
    pub is_prevote: bool,
}

impl VoteReply {
    pub(super) fn parse(members: &Members<'_>) -> Self {
        VoteReply {
            term: fields::required_number(members, "term"),
            vote: fields::required_uuid(members, "vote"),
            is_prevote: fields::optional_boolean(members, "is_prevote"),
        }
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.unsigned("term", self.term);
        object.uuid("vote", &self.vote);
        if self.is_prevote {
            object.boolean("is_prevote", true);
        }
    }
}

/// The leader's request that the receiver start an election, which transfers leadership to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BecomeLeader {
    /// Term of the leader.
    pub term: Term,
}

impl BecomeLeader {
    pub(super) fn parse(members: &Members<'_>) -> Self {
        BecomeLeader {
            term: fields::required_number(members, "term"),
        }
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.unsigned("term", self.term);
    }
}
