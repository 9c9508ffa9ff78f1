//! Transactions that a follower has executed and that the leader appends to the log.

use bytes::Bytes;
use ovsdb::Uuid;

use super::MessageError;
use super::fields::Fields;
use super::json_members;
use crate::entry::Index;
use crate::wire::frame::FrameWriter;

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
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        Ok(ExecuteCommandRequest {
            data: fields.data("data")?,
            prereq: fields.uuid("prereq")?,
            result: fields.uuid("result")?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        let bytes = out.bytes();
        json_members::uuid(bytes, "prereq", &self.prereq);
        json_members::uuid(bytes, "result", &self.result);
        json_members::name(bytes, "data");
        out.share(&self.data);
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
    /// Status of the request.
    pub status: CommandStatus,
    /// Log index of the transaction, or 0 if it is not committed.
    pub commit_index: Index,
}

impl ExecuteCommandReply {
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        Ok(ExecuteCommandReply {
            result: fields.uuid("result")?,
            status: fields.word("status", CommandStatus::find)?,
            commit_index: fields.number_or_zero("commit_index")?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        let bytes = out.bytes();
        json_members::uuid(bytes, "result", &self.result);
        json_members::string(bytes, "status", self.status.as_str());
        if self.commit_index != 0 {
            json_members::number(bytes, "commit_index", self.commit_index);
        }
    }
}
