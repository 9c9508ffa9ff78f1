//! Messages for greeting, adding and removing members.

use ovsdb::Error;
use ovsdb::members::{Kinds, Members};

use super::MessageWriter;
use crate::entry::ServerId;
use crate::fields;

/// First message on a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HelloRequest {
    /// Address of the sender.
    pub address: String,
}

impl HelloRequest {
    pub(super) fn parse(members: &Members<'_>) -> Self {
        HelloRequest {
            address: fields::required_string(members, "address"),
        }
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.string("address", &self.address);
    }
}

/// Request of a server to be added to the cluster. The server repeats it until it is a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddServerRequest {
    /// Address of the sender.
    pub address: String,
}

impl AddServerRequest {
    pub(super) fn parse(members: &Members<'_>) -> Self {
        AddServerRequest {
            address: fields::required_string(members, "address"),
        }
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.string("address", &self.address);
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
    pub(super) fn parse(members: &Members<'_>) -> Result<Self, Error> {
        let addresses = members.optional("remote_addresses", Kinds::ARRAY);
        let addresses = addresses.map(|json| fields::parse_addresses(members, json));
        Ok(AddServerReply {
            success: fields::required_boolean(members, "success"),
            remote_addresses: addresses.transpose()?.unwrap_or_default(),
        })
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.boolean("success", self.success);
        if !self.remote_addresses.is_empty() {
            let out = object.member("remote_addresses").as_mut();
            fields::write_addresses(out, &self.remote_addresses);
        }
    }
}

/// Request to remove a member: the sender itself, or another one on behalf of an operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoveServerRequest {
    pub server_id: ServerId,
}

impl RemoveServerRequest {
    pub(super) fn parse(members: &Members<'_>) -> Self {
        RemoveServerRequest {
            server_id: fields::required_uuid(members, "server_id"),
        }
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.uuid("server_id", &self.server_id);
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
    pub(super) fn parse(members: &Members<'_>) -> Self {
        RemoveServerReply {
            success: fields::required_boolean(members, "success"),
            target_server: fields::optional_uuid(members, "target_server"),
        }
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.boolean("success", self.success);
        if let Some(target) = &self.target_server {
            object.uuid("target_server", target);
        }
    }
}
