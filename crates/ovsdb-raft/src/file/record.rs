//! The records after the header of a clustered file.

use bytes::Bytes;
use ovsdb::Error;
use ovsdb::json::Json;
use ovsdb::json::write::ObjectWriter;
use ovsdb::members::Members;

use crate::entry::{Entry, Index, ServerId, Term};
use crate::fields;

/// The note that a server writes when it has finished leaving its cluster.
pub const LEFT: &str = "left";
/// The note that a leader writes when it asks another server to take over.
pub const TRANSFER_LEADERSHIP: &str = "transfer leadership";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecordBody {
    /// A log entry. It replaces an existing entry with the same index and all entries after that.
    Entry(Entry),
    /// A new term in which the server has not voted.
    Term(Term),
    Vote {
        term: Term,
        /// Candidate that receives the vote.
        server: ServerId,
    },
    /// The leader of a term. Raft does not depend on this record; it helps people who read the file.
    Leader {
        /// Term of the leader.
        term: Term,
        /// ID of the leader.
        server: ServerId,
    },
    /// Index up to which all entries are committed.
    CommitIndex(Index),
    /// An event, such as [`LEFT`] or [`TRANSFER_LEADERSHIP`].
    Note(String),
}

/// A record after the header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterRecord {
    pub body: RecordBody,
    /// Reason for the record, for people who read the file.
    pub comment: Option<String>,
}

impl From<RecordBody> for ClusterRecord {
    fn from(body: RecordBody) -> ClusterRecord {
        ClusterRecord {
            body,
            comment: None,
        }
    }
}

impl ClusterRecord {
    pub fn parse(json: Json<'_>) -> Result<ClusterRecord, Error> {
        let members = Members::new(json, &"raft log record");
        let comment = fields::optional_string(&members, "comment").filter(|text| !text.is_empty());
        let body = parse_body(&members)?;
        members.finish()?;
        Ok(ClusterRecord { body, comment })
    }

    /// Appends the record as JSON.
    pub fn write(&self, out: &mut Vec<u8>) {
        let mut object = ObjectWriter::open(out);
        if let Some(comment) = &self.comment {
            object.string("comment", comment);
        }
        match &self.body {
            RecordBody::Entry(entry) => write_entry_members(&mut object, entry),
            RecordBody::Term(term) => object.unsigned("term", *term),
            RecordBody::Vote { term, server } => {
                object.unsigned("term", *term);
                object.uuid("vote", server);
            }
            RecordBody::Leader { term, server } => {
                object.unsigned("term", *term);
                object.uuid("leader", server);
            }
            RecordBody::CommitIndex(index) => object.unsigned("commit_index", *index),
            RecordBody::Note(note) => object.string("note", note),
        }
        object.close();
    }
}

/// Appends the record of an entry as JSON.
pub fn write_entry(out: &mut Vec<u8>, entry: &Entry) {
    let mut object = ObjectWriter::open(out);
    write_entry_members(&mut object, entry);
    object.close();
}

fn write_entry_members(object: &mut ObjectWriter<'_>, entry: &Entry) {
    object.unsigned("term", entry.term);
    object.unsigned("index", entry.index);
    fields::write_payload(object, &entry.payload, |out, data| {
        out.extend_from_slice(data);
    });
}

/// Parses the content of a record, whose kind depends on the JSON members that are present. As in Open vSwitch, a
/// number that is 0 counts as missing.
fn parse_body(members: &Members<'_>) -> Result<RecordBody, Error> {
    if let Some(note) = fields::optional_string(members, "note") {
        return Ok(RecordBody::Note(note));
    }
    let commit_index = fields::optional_number(members, "commit_index");
    if commit_index != 0 {
        return Ok(RecordBody::CommitIndex(commit_index));
    }
    let term = fields::required_number(members, "term");
    if let Some(server) = fields::optional_uuid(members, "leader") {
        if server.is_nil() {
            members.fail("record says leader is all-zeros SID".to_owned());
        }
        return Ok(RecordBody::Leader { term, server });
    }
    if let Some(server) = fields::optional_uuid(members, "vote") {
        if server.is_nil() {
            members.fail("record votes for all-zeros SID".to_owned());
        }
        return Ok(RecordBody::Vote { term, server });
    }
    let index = fields::optional_number(members, "index");
    if index == 0 {
        return Ok(RecordBody::Term(term));
    }
    // Check now, so that the first of several errors is the one reported.
    members.check()?;
    Ok(RecordBody::Entry(Entry {
        term,
        index,
        payload: fields::parse_payload(members, Bytes::copy_from_slice)?,
    }))
}
