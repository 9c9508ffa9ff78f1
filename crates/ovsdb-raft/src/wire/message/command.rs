//! Transactions that a follower has executed and that the leader appends to the log.

use bytes::Bytes;
use ovsdb::members::Members;
use ovsdb::{Error, Uuid};

use super::MessageWriter;
use crate::entry::Index;
use crate::fields;

/// Transaction that a follower forwards to the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExecuteCommandRequest {
    /// Transaction in the format of a log entry.
    pub data: Bytes,
    /// ID of the transaction that must be the last one in the log.
    pub prereq: Uuid,
    /// ID of this transaction.
    pub result: Uuid,
}

impl ExecuteCommandRequest {
    pub(super) fn parse(members: &Members<'_>, text: &Bytes) -> Self {
        ExecuteCommandRequest {
            data: fields::required_data(members, "data", text),
            prereq: fields::required_uuid(members, "prereq"),
            result: fields::required_uuid(members, "result"),
        }
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.uuid("prereq", &self.prereq);
        object.uuid("result", &self.result);
        object.member("data").share(&self.data);
    }
}

/// Status of an [`ExecuteCommandRequest`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommandStatus {
    /// In progress. The follower must keep waiting.
    Incomplete,
    /// Committed.
    Success,
    /// The receiver of the request is not the leader.
    NotLeader,
    /// The last transaction in the log is not the prerequisite.
    BadPrerequisite,
    /// The leader stepped down before it knew whether the transaction is committed.
    LostLeadership,
    /// The leader is shutting down.
    Shutdown,
    /// The leader failed to write its log.
    IoError,
    /// The transaction was not committed in time.
    Timeout,
}

impl CommandStatus {
    const ALL: [CommandStatus; 8] = [
        CommandStatus::Incomplete,
        CommandStatus::Success,
        CommandStatus::NotLeader,
        CommandStatus::BadPrerequisite,
        CommandStatus::LostLeadership,
        CommandStatus::Shutdown,
        CommandStatus::IoError,
        CommandStatus::Timeout,
    ];

    /// Returns the status as sent in the message.
    pub fn as_str(self) -> &'static str {
        match self {
            CommandStatus::Incomplete => "operation still in progress",
            CommandStatus::Success => "success",
            CommandStatus::NotLeader => "not leader",
            CommandStatus::BadPrerequisite => "prerequisite check failed",
            CommandStatus::LostLeadership => "lost leadership",
            CommandStatus::Shutdown => "server shutdown",
            CommandStatus::IoError => "I/O error",
            CommandStatus::Timeout => "timeout",
        }
    }

    fn find(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|status| status.as_str() == text)
    }
}

/// Reply to an [`ExecuteCommandRequest`]. More than one is sent while the request is in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExecuteCommandReply {
    /// ID of the transaction, as in the request.
    pub result: Uuid,
    pub status: CommandStatus,
    /// Log index of the transaction, or 0 if it is not committed.
    pub commit_index: Index,
}

impl ExecuteCommandReply {
    pub(super) fn parse(members: &Members<'_>) -> Result<Self, Error> {
        Ok(ExecuteCommandReply {
            result: fields::required_uuid(members, "result"),
            status: fields::required_word(members, "status", CommandStatus::find)?,
            commit_index: fields::optional_number(members, "commit_index"),
        })
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.uuid("result", &self.result);
        object.string("status", self.status.as_str());
        if self.commit_index != 0 {
            object.unsigned("commit_index", self.commit_index);
        }
    }
}
