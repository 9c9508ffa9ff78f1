//! OVSDB's Raft messages, parsed as strictly and written in the same format as by `ovsdb-server`.
//!
//! Each message is a JSON-RPC notification. Its only parameter is an object with the members of the [`Head`], which
//! all messages have in common, and those of the [`Body`], which depend on the method. This module only checks that
//! the required members of the head exist. The transport checks their values.

mod append;
mod command;
mod extension_message;
mod log;
mod membership;
mod snapshot;
mod vote;

use bytes::Bytes;
use ovsdb::json::write::ObjectWriter;
use ovsdb::json::{Document, Json, JsonKind};
use ovsdb::jsonrpc::envelope;
use ovsdb::members::Members;
use ovsdb::{Error, Tag};

pub use append::{AppendReply, AppendRequest, AppendResult};
pub use command::{CommandStatus, ExecuteCommandReply, ExecuteCommandRequest};
pub use extension_message::ExtensionMessage;
pub use log::EntryBatch;
pub use membership::{
    AddServerReply, AddServerRequest, HelloRequest, RemoveServerReply, RemoveServerRequest,
};
pub use snapshot::{InstallSnapshotReply, InstallSnapshotRequest};
pub use vote::{BecomeLeader, VoteReply, VoteRequest};

use super::ClusterId;
use super::frame::{Frame, FrameWriter};
use crate::entry::{ServerId, Term};
use crate::fields;

/// Maximum number of JSON members in an object. No valid message has this many. The limit bounds the work that an
/// unknown peer can cause.
const MAX_MEMBERS: usize = 32;

/// Writer of the object that is a message's parameter.
type MessageWriter<'a> = ObjectWriter<'a, FrameWriter>;

/// Reason why a text is not a valid message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MessageError(pub(crate) String);

impl MessageError {
    fn new(text: &str) -> Self {
        MessageError(text.to_owned())
    }
}

impl From<Error> for MessageError {
    fn from(error: Error) -> Self {
        MessageError(error.details.unwrap_or_default())
    }
}

/// The fields that all messages have in common.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Head {
    /// ID of the sender's cluster. Only an add_server_request or an [`ExtensionMessage`] may omit it.
    pub cluster: Option<ClusterId>,
    pub from: ServerId,
    /// ID of the receiver. Only a hello_request, an add_server_request or an [`ExtensionMessage`] may omit it.
    pub to: Option<ServerId>,
    /// Remark for logs, or an [`Announcement`] of an ovn-ic-db member.
    ///
    /// [`Announcement`]: super::Announcement
    pub comment: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    pub head: Head,
    pub body: Body,
}

/// Content of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    /// Introduction of the sender on a new connection.
    HelloRequest(HelloRequest),
    /// Log entries, or a heartbeat.
    AppendRequest(AppendRequest),
    AppendReply(AppendReply),
    VoteRequest(VoteRequest),
    VoteReply(VoteReply),
    /// Request to add the sender to the cluster.
    AddServerRequest(AddServerRequest),
    AddServerReply(AddServerReply),
    RemoveServerRequest(RemoveServerRequest),
    RemoveServerReply(RemoveServerReply),
    InstallSnapshotRequest(InstallSnapshotRequest),
    InstallSnapshotReply(InstallSnapshotReply),
    /// Transfer of the leadership to the receiver.
    BecomeLeader(BecomeLeader),
    /// Transaction that a follower forwards to the leader.
    ExecuteCommandRequest(ExecuteCommandRequest),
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

    fn parse(method: &str, members: &Members<'_>, text: &Bytes) -> Result<Body, Error> {
        Ok(match method {
            "hello_request" => Body::HelloRequest(HelloRequest::parse(members)),
            "append_request" => Body::AppendRequest(AppendRequest::parse(members, text)?),
            "append_reply" => Body::AppendReply(AppendReply::parse(members)?),
            "vote_request" => Body::VoteRequest(VoteRequest::parse(members)),
            "vote_reply" => Body::VoteReply(VoteReply::parse(members)),
            "add_server_request" => Body::AddServerRequest(AddServerRequest::parse(members)),
            "add_server_reply" => Body::AddServerReply(AddServerReply::parse(members)?),
            "remove_server_request" => {
                Body::RemoveServerRequest(RemoveServerRequest::parse(members))
            }
            "remove_server_reply" => Body::RemoveServerReply(RemoveServerReply::parse(members)),
            "install_snapshot_request" => {
                Body::InstallSnapshotRequest(InstallSnapshotRequest::parse(members, text)?)
            }
            "install_snapshot_reply" => {
                Body::InstallSnapshotReply(InstallSnapshotReply::parse(members))
            }
            "become_leader" => Body::BecomeLeader(BecomeLeader::parse(members)),
            "execute_command_request" => {
                Body::ExecuteCommandRequest(ExecuteCommandRequest::parse(members, text))
            }
            "execute_command_reply" => {
                Body::ExecuteCommandReply(ExecuteCommandReply::parse(members)?)
            }
            extension_message::METHOD => Body::Extension(ExtensionMessage::parse(members, text)),
            _ => return Err(Error::new(Tag::SyntaxError, "unknown method")),
        })
    }

    fn write(&self, object: &mut MessageWriter<'_>) {
        match self {
            Body::HelloRequest(m) => m.write(object),
            Body::AppendRequest(m) => m.write(object),
            Body::AppendReply(m) => m.write(object),
            Body::VoteRequest(m) => m.write(object),
            Body::VoteReply(m) => m.write(object),
            Body::AddServerRequest(m) => m.write(object),
            Body::AddServerReply(m) => m.write(object),
            Body::RemoveServerRequest(m) => m.write(object),
            Body::RemoveServerReply(m) => m.write(object),
            Body::InstallSnapshotRequest(m) => m.write(object),
            Body::InstallSnapshotReply(m) => m.write(object),
            Body::BecomeLeader(m) => m.write(object),
            Body::ExecuteCommandRequest(m) => m.write(object),
            Body::ExecuteCommandReply(m) => m.write(object),
            Body::Extension(m) => m.write(object),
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
        let members = members_of(object)?;
        let body = Body::parse(method, &members, text)?;
        let (needs_cluster, needs_receiver) = body.required_ids();
        let id = |name, is_required| {
            if is_required {
                Some(fields::required_uuid(&members, name))
            } else {
                fields::optional_uuid(&members, name)
            }
        };
        let head = Head {
            from: fields::required_uuid(&members, "from"),
            cluster: id("cluster", needs_cluster),
            to: id("to", needs_receiver),
            comment: fields::optional_string(&members, "comment"),
        };
        members.finish()?;
        Ok(Message { head, body })
    }

    /// Encodes the message.
    pub fn frame(&self) -> Frame {
        frame(&self.head, &self.body)
    }
}

fn members_of(json: Json<'_>) -> Result<Members<'_>, Error> {
    if json.kind() == JsonKind::Object && json.len() > MAX_MEMBERS {
        return Err(Error::new(Tag::SyntaxError, "too many members"));
    }
    let members = Members::without_quoting(json);
    members.check()?;
    Ok(members)
}

pub fn frame(head: &Head, body: &Body) -> Frame {
    let mut out = FrameWriter::default();
    envelope::notification(&mut out, body.method(), |out| {
        let mut object = ObjectWriter::open(out);
        object.uuid("from", &head.from);
        if let Some(cluster) = &head.cluster {
            object.uuid("cluster", cluster);
        }
        if let Some(to) = &head.to {
            object.uuid("to", to);
        }
        if let Some(comment) = &head.comment {
            object.string("comment", comment);
        }
        body.write(&mut object);
        object.close();
    });
    out.finish()
}
