//! Messages for greeting, adding and removing members.

use super::MessageError;
use super::fields::Fields;
use super::json_members;
use crate::entry::ServerId;
use crate::wire::frame::FrameWriter;

/// First message on a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HelloRequest {
    /// Address of the sender.
    pub address: String,
}

impl HelloRequest {
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        Ok(HelloRequest {
            address: fields.string("address")?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        json_members::string(out.bytes(), "address", &self.address);
    }
}

/// Request of a server to be added to the cluster. The server repeats it until it is a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddServerRequest {
    /// Address of the sender.
    pub address: String,
}

impl AddServerRequest {
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        Ok(AddServerRequest {
            address: fields.string("address")?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        json_members::string(out.bytes(), "address", &self.address);
    }
}

/// Reply to an [`AddServerRequest`]. The comment in the head contains the reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddServerReply {
    /// Whether the server is a member.
    pub success: bool,
    /// Addresses to send the next request to: of the leader, or of all members.
    pub remote_addresses: Vec<String>,
}

impl AddServerReply {
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        Ok(AddServerReply {
            success: fields.boolean("success")?,
            remote_addresses: fields.optional_addresses("remote_addresses")?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        let bytes = out.bytes();
        json_members::boolean(bytes, "success", self.success);
        if self.remote_addresses.is_empty() {
            return;
        }
        json_members::name(bytes, "remote_addresses");
        for (position, address) in self.remote_addresses.iter().enumerate() {
            bytes.push(if position == 0 { b'[' } else { b',' });
            ovsdb::json::write::string(bytes, address);
        }
        bytes.push(b']');
    }
}

/// Request to remove a member: the sender itself, or another one on behalf of an operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoveServerRequest {
    /// ID of the member to remove.
    pub server_id: ServerId,
}

impl RemoveServerRequest {
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        Ok(RemoveServerRequest {
            server_id: fields.uuid("server_id")?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        json_members::uuid(out.bytes(), "server_id", &self.server_id);
    }
}

/// Reply to a [`RemoveServerRequest`]. The comment in the head contains the reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoveServerReply {
    /// Whether the server was removed or is not a member.
    pub success: bool,
    /// ID of the server to remove, or `None` if it is the receiver of the reply.
    pub target_server: Option<ServerId>,
}

impl RemoveServerReply {
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        Ok(RemoveServerReply {
            success: fields.boolean("success")?,
            target_server: fields.optional_uuid("target_server")?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        let bytes = out.bytes();
        json_members::boolean(bytes, "success", self.success);
        if let Some(target) = &self.target_server {
            json_members::uuid(bytes, "target_server", target);
        }
    }
}
