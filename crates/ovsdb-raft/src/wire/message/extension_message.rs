//! Messages that OVSDB's Raft protocol does not define.
//!
//! They are only sent to peers that announced support for them, because `ovsdb-server` closes the connection when it
//! receives an unknown method.

use bytes::Bytes;
use ovsdb::members::Members;

use super::MessageWriter;
use crate::fields;

/// JSON-RPC method of all extension messages.
pub(super) const METHOD: &str = "ovn_ic_db";

/// Message between ovn-ic-db members. Unlike others it can be sent before the cluster exists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExtensionMessage {
    /// Kind of the message, which determines the format of `data`.
    pub kind: String,
    /// JSON array or object.
    pub data: Bytes,
}

impl ExtensionMessage {
    pub(super) fn parse(members: &Members<'_>, text: &Bytes) -> Self {
        ExtensionMessage {
            kind: fields::required_string(members, "kind"),
            data: fields::required_data(members, "data", text),
        }
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.string("kind", &self.kind);
        object.member("data").share(&self.data);
    }
}
