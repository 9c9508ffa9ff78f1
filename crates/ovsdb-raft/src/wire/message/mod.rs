//! OVSDB's Raft messages, parsed as strictly and written in the same format as by `ovsdb-server`.
//!
//! Each message is a JSON-RPC notification. Its only parameter is an object with the members of the [`Head`], which
//! all messages have in common, and those of the [`Body`], which depend on the method. This module only checks that
//! the required members of the head exist. The transport checks their values.

mod append;
mod command;
mod extension_message;
mod fields;
mod json_members;
mod log;
mod membership;
mod snapshot;
mod vote;

use bytes::Bytes;
use ovsdb::json::{Document, Json};
use ovsdb::jsonrpc::envelope;

pub use append::{AppendReply, AppendRequest, AppendResult};
pub use command::{CommandStatus, ExecuteCommandReply, ExecuteCommandRequest};
pub use extension_message::ExtensionMessage;
pub use log::EntryBatch;
pub use membership::{
    AddServerReply, AddServerRequest, HelloRequest, RemoveServerReply, RemoveServerRequest,
};
pub use snapshot::{InstallSnapshotReply, InstallSnapshotRequest};
pub use vote::{BecomeLeader, VoteReply, VoteRequest};

use self::fields::Fields;
use super::ClusterId;
use super::frame::{Frame, FrameWriter};
use crate::entry::{ServerId, Term};

/// Reason why a text is not a valid message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MessageError(pub(crate) String);

impl MessageError {
    fn new(text: &str) -> Self {
        MessageError(text.to_owned())
    }
}

/// Members that all messages have in common.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Head {
    /// ID of the sender's cluster. Only an add_server_request or an [`ExtensionMessage`] may omit it.
    pub cluster: Option<ClusterId>,
    /// ID of the sender.
    pub from: ServerId,
    /// ID of the receiver. Only a hello_request, an add_server_request or an [`ExtensionMessage`] may omit it.
    pub to: Option<ServerId>,
    /// Remark for logs, or an [`Announcement`] of an ovn-ic-db member.
    ///
    /// [`Announcement`]: super::Announcement
    pub comment: Option<String>,
}

/// Raft message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// Sender, receiver and cluster.
    pub head: Head,
    /// Content, which depends on the method.
    pub body: Body,
}

/// Content of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    /// Introduction of the sender on a new connection.
    HelloRequest(HelloRequest),
    /// Log entries, or a heartbeat.
    AppendRequest(AppendRequest),
    /// Reply to an append_request.
    AppendReply(AppendReply),
    /// Request for a vote.
    VoteRequest(VoteRequest),
    /// Reply to a vote_request.
    VoteReply(VoteReply),
    /// Request to add the sender to the cluster.
    AddServerRequest(AddServerRequest),
    /// Reply to an add_server_request.
    AddServerReply(AddServerReply),
    /// Request to remove a member.
    RemoveServerRequest(RemoveServerRequest),
    /// Reply to a remove_server_request.
    RemoveServerReply(RemoveServerReply),
    /// Snapshot for a follower.
    InstallSnapshotRequest(InstallSnapshotRequest),
    /// Reply to an install_snapshot_request.
    InstallSnapshotReply(InstallSnapshotReply),
    /// Transfer of the leadership to the receiver.
    BecomeLeader(BecomeLeader),
    /// Transaction that a follower forwards to the leader.
    ExecuteCommandRequest(ExecuteCommandRequest),
    /// Reply to an execute_command_request.
    ExecuteCommandReply(ExecuteCommandReply),
    /// Message that only ovn-ic-db members understand.
    Extension(ExtensionMessage),
}

impl Body {
    /// Returns the JSON-RPC method of the message.
    pub fn method(&self) -> &'static str {
        match self {
            Body::HelloRequest(_) => "hello_request",
            Body::AppendRequest(_) => "append_request",
            Body::AppendReply(_) => "append_reply",
            Body::VoteRequest(_) => "vote_request",
            Body::VoteReply(_) => "vote_reply",
            Body::AddServerRequest(_) => "add_server_request",
            Body::AddServerReply(_) => "add_server_reply",
            Body::RemoveServerRequest(_) => "remove_server_request",
            Body::RemoveServerReply(_) => "remove_server_reply",
            Body::InstallSnapshotRequest(_) => "install_snapshot_request",
            Body::InstallSnapshotReply(_) => "install_snapshot_reply",
            Body::BecomeLeader(_) => "become_leader",
            Body::ExecuteCommandRequest(_) => "execute_command_request",
            Body::ExecuteCommandReply(_) => "execute_command_reply",
            Body::Extension(_) => extension_message::METHOD,
        }
    }

    /// Returns the term of the sender, or `None` if the message does not contain it.
    pub fn term(&self) -> Option<Term> {
        match self {
            Body::AppendRequest(m) => Some(m.term),
            Body::AppendReply(m) => Some(m.term),
            Body::VoteRequest(m) => Some(m.term),
            Body::VoteReply(m) => Some(m.term),
            Body::InstallSnapshotRequest(m) => Some(m.term),
            Body::InstallSnapshotReply(m) => Some(m.term),
            Body::BecomeLeader(m) => Some(m.term),
            _ => None,
        }
    }

    /// Returns whether the message is an append_request without entries.
    pub fn is_heartbeat(&self) -> bool {
        matches!(self, Body::AppendRequest(m) if m.log.is_empty())
    }

    fn parse(method: &str, fields: &mut Fields<'_>) -> Result<Body, MessageError> {
        Ok(match method {
            "hello_request" => Body::HelloRequest(HelloRequest::parse(fields)?),
            "append_request" => Body::AppendRequest(AppendRequest::parse(fields)?),
            "append_reply" => Body::AppendReply(AppendReply::parse(fields)?),
            "vote_request" => Body::VoteRequest(VoteRequest::parse(fields)?),
            "vote_reply" => Body::VoteReply(VoteReply::parse(fields)?),
            "add_server_request" => Body::AddServerRequest(AddServerRequest::parse(fields)?),
            "add_server_reply" => Body::AddServerReply(AddServerReply::parse(fields)?),
            "remove_server_request" => {
                Body::RemoveServerRequest(RemoveServerRequest::parse(fields)?)
            }
            "remove_server_reply" => Body::RemoveServerReply(RemoveServerReply::parse(fields)?),
            "install_snapshot_request" => {
                Body::InstallSnapshotRequest(InstallSnapshotRequest::parse(fields)?)
            }
            "install_snapshot_reply" => {
                Body::InstallSnapshotReply(InstallSnapshotReply::parse(fields)?)
            }
            "become_leader" => Body::BecomeLeader(BecomeLeader::parse(fields)?),
            "execute_command_request" => {
                Body::ExecuteCommandRequest(ExecuteCommandRequest::parse(fields)?)
            }
            "execute_command_reply" => {
                Body::ExecuteCommandReply(ExecuteCommandReply::parse(fields)?)
            }
            extension_message::METHOD => Body::Extension(ExtensionMessage::parse(fields)?),
            _ => return Err(MessageError::new("unknown method")),
        })
    }

    fn write(&self, out: &mut FrameWriter) {
        match self {
            Body::HelloRequest(m) => m.write(out),
            Body::AppendRequest(m) => m.write(out),
            Body::AppendReply(m) => m.write(out),
            Body::VoteRequest(m) => m.write(out),
            Body::VoteReply(m) => m.write(out),
            Body::AddServerRequest(m) => m.write(out),
            Body::AddServerReply(m) => m.write(out),
            Body::RemoveServerRequest(m) => m.write(out),
            Body::RemoveServerReply(m) => m.write(out),
            Body::InstallSnapshotRequest(m) => m.write(out),
            Body::InstallSnapshotReply(m) => m.write(out),
            Body::BecomeLeader(m) => m.write(out),
            Body::ExecuteCommandRequest(m) => m.write(out),
            Body::ExecuteCommandReply(m) => m.write(out),
            Body::Extension(m) => m.write(out),
        }
    }

    /// Returns whether the head must contain the cluster and whether it must contain the receiver.
    pub(crate) fn required_ids(&self) -> (bool, bool) {
        match self {
            Body::AddServerRequest(_) | Body::Extension(_) => (false, false),
            Body::HelloRequest(_) => (true, false),
            _ => (true, true),
        }
    }
}

impl Message {
    /// Parses a JSON-RPC notification.
    pub fn parse(text: &Bytes) -> Result<Message, MessageError> {
        let document =
            Document::parse(text.clone()).map_err(|error| MessageError(error.to_string()))?;
        match ovsdb::jsonrpc::Message::parse(document.root()).map_err(MessageError)? {
            ovsdb::jsonrpc::Message::Notification { method, params } => {
                Message::from_notification(&method, params, text)
            }
            _ => Err(MessageError::new("expecting notification")),
        }
    }

    /// Creates a message from a parsed notification. Its data shares the memory of `text`, which must contain `params`.
    pub fn from_notification(
        method: &str,
        params: Json<'_>,
        text: &Bytes,
    ) -> Result<Message, MessageError> {
        let object = match params.element(0) {
            Some(object) if params.len() == 1 => object,
            _ => return Err(MessageError::new("one parameter expected")),
        };
        let mut fields = Fields::new(object, text)?;
        let body = Body::parse(method, &mut fields)?;
        let head = Head {
            cluster: fields.optional_uuid("cluster")?,
            from: fields.uuid("from")?,
            to: fields.optional_uuid("to")?,
            comment: fields.optional_string("comment")?,
        };
        let (needs_cluster, needs_receiver) = body.required_ids();
        if needs_cluster && head.cluster.is_none() {
            return Err(MessageError::new("required 'cluster' member is missing"));
        }
        if needs_receiver && head.to.is_none() {
            return Err(MessageError::new("required 'to' member is missing"));
        }
        fields.finish()?;
        Ok(Message { head, body })
    }

    /// Encodes the message.
    pub fn frame(&self) -> Frame {
        frame(&self.head, &self.body)
    }
}

/// Encodes a message.
pub fn frame(head: &Head, body: &Body) -> Frame {
    let mut out = FrameWriter::default();
    envelope::notification(&mut out, body.method(), |out| {
        let bytes = out.bytes();
        bytes.extend_from_slice(b"{\"from\":");
        ovsdb::json::write::uuid(bytes, &head.from);
        if let Some(cluster) = &head.cluster {
            json_members::uuid(bytes, "cluster", cluster);
        }
        if let Some(to) = &head.to {
            json_members::uuid(bytes, "to", to);
        }
        if let Some(comment) = &head.comment {
            json_members::string(bytes, "comment", comment);
        }
        body.write(out);
        out.bytes().push(b'}');
    });
    out.finish()
}
