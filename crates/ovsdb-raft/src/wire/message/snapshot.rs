//! Snapshots for followers that need entries which the leader has already compacted.

use bytes::Bytes;
use ovsdb::Uuid;

use super::MessageError;
use super::fields::Fields;
use super::json_members;
use crate::entry::{Index, Servers, Term};
use crate::wire::frame::FrameWriter;

/// Snapshot that the leader sends to a follower. It is always a single message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstallSnapshotRequest {
    /// Term of the leader.
    pub term: Term,
    /// Index of the last entry in the snapshot.
    pub last_index: Index,
    /// Term of the last entry in the snapshot.
    pub last_term: Term,
    /// Members as of the last entry.
    pub last_servers: Servers,
    /// ID of the last transaction in the snapshot.
    pub last_eid: Uuid,
    /// Election timer as of the last entry, in milliseconds.
    pub election_timer: u64,
    /// JSON array of the schema and a transaction record that inserts every row.
    pub data: Bytes,
}

impl InstallSnapshotRequest {
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        Ok(InstallSnapshotRequest {
            term: fields.number("term")?,
            last_index: fields.number("last_index")?,
            last_term: fields.number("last_term")?,
            last_servers: fields.servers("last_servers")?,
            last_eid: fields.uuid("last_eid")?,
            election_timer: fields.number("election_timer")?,
            data: fields.data("data")?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        let bytes = out.bytes();
        json_members::number(bytes, "term", self.term);
        json_members::number(bytes, "last_index", self.last_index);
        json_members::number(bytes, "last_term", self.last_term);
        json_members::servers(bytes, "last_servers", &self.last_servers);
        json_members::uuid(bytes, "last_eid", &self.last_eid);
        json_members::number(bytes, "election_timer", self.election_timer);
        json_members::name(bytes, "data");
        out.share(&self.data);
    }
}

/// Reply to an [`InstallSnapshotRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstallSnapshotReply {
    /// Term of the follower.
    pub term: Term,
    /// Value from the request.
    pub last_index: Index,
    /// Value from the request.
    pub last_term: Term,
}

impl InstallSnapshotReply {
    pub(super) fn parse(fields: &mut Fields<'_>) -> Result<Self, MessageError> {
        Ok(InstallSnapshotReply {
            term: fields.number("term")?,
            last_index: fields.number("last_index")?,
            last_term: fields.number("last_term")?,
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        let bytes = out.bytes();
        json_members::number(bytes, "term", self.term);
        json_members::number(bytes, "last_index", self.last_index);
        json_members::number(bytes, "last_term", self.last_term);
    }
}
