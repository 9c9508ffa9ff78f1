//! Snapshots for followers that need entries which the leader has already compacted.

use bytes::Bytes;
use ovsdb::members::Members;
use ovsdb::{Error, Uuid};

use super::MessageWriter;
use crate::entry::{Index, Servers, Term};
use crate::fields;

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
    pub(super) fn parse(members: &Members<'_>, text: &Bytes) -> Result<Self, Error> {
        Ok(InstallSnapshotRequest {
            term: fields::required_number(members, "term"),
            last_index: fields::required_number(members, "last_index"),
            last_term: fields::required_number(members, "last_term"),
            last_servers: fields::required_servers(members, "last_servers")?,
            last_eid: fields::required_uuid(members, "last_eid"),
            election_timer: fields::required_number(members, "election_timer"),
            data: fields::required_data(members, "data", text),
        })
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.unsigned("term", self.term);
        object.unsigned("last_index", self.last_index);
        object.unsigned("last_term", self.last_term);
        fields::write_servers(object.member("last_servers").as_mut(), &self.last_servers);
        object.uuid("last_eid", &self.last_eid);
        object.unsigned("election_timer", self.election_timer);
        object.member("data").share(&self.data);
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
    pub(super) fn parse(members: &Members<'_>) -> Self {
        InstallSnapshotReply {
            term: fields::required_number(members, "term"),
            last_index: fields::required_number(members, "last_index"),
            last_term: fields::required_number(members, "last_term"),
        }
    }

    pub(super) fn write(&self, object: &mut MessageWriter<'_>) {
        object.unsigned("term", self.term);
        object.unsigned("last_index", self.last_index);
        object.unsigned("last_term", self.last_term);
    }
}
