//! Messages that OVSDB's Raft protocol does not define.
//!
//! They are only sent to peers that announced support for them, because `ovsdb-server` closes the connection when it
//! receives an unknown method.

use bytes::Bytes;

use super::MessageError;
use super::fields::Fields;
use super::json_members;
use crate::wire::frame::FrameWriter;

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
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        Ok(ExtensionMessage {
            kind: fields.string("kind")?,
            data: fields.data("data")?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        let bytes = out.bytes();
        json_members::string(bytes, "kind", &self.kind);
        json_members::name(bytes, "data");
        out.share(&self.data);
    }
}
