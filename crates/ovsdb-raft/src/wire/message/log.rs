//! Log entries of an append_request.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use ovsdb::json::{Json, write};

use super::MessageError;
use super::fields::Fields;
use super::json_members;
use crate::entry::{Entry, Index, Payload};
use crate::wire::frame::{Frame, FrameWriter};

/// Consecutive log entries.
///
/// Clones share the entries and their encoded text. To encode a batch only once for all peers, send clones of it.
#[derive(Debug, Clone, Default)]
pub struct EntryBatch(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    entries: Vec<Entry>,
    text: OnceLock<Frame>,
}

impl EntryBatch {
    /// Creates a batch from entries with consecutive indexes.
    pub fn new(entries: Vec<Entry>) -> Self {
        EntryBatch(Arc::new(Shared {
            entries,
            text: OnceLock::new(),
        }))
    }

    /// Returns the entries. They are copied only if another clone exists.
    pub fn into_entries(self) -> Vec<Entry> {
        match Arc::try_unwrap(self.0) {
            Ok(shared) => shared.entries,
            Err(shared) => shared.entries.clone(),
        }
    }

    /// Returns the length of the encoded entries in bytes.
    pub fn text_len(&self) -> usize {
        self.text().len()
    }

    fn text(&self) -> &Frame {
        self.0.text.get_or_init(|| {
            let mut out = FrameWriter::default();
            for (position, entry) in self.0.entries.iter().enumerate() {
                if position > 0 {
                    out.bytes().push(b',');
                }
                write_entry(&mut out, entry);
            }
            out.finish()
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        out.bytes().push(b'[');
        out.share_frame(self.text());
        out.bytes().push(b']');
    }

    /// Parses the entries that follow the index `previous`.
    pub(super) fn parse(
        array: Json<'_>,
        text: &Bytes,
        previous: Index,
    ) -> Result<EntryBatch, MessageError> {
        if array.is_empty() {
            return Ok(EntryBatch::default());
        }
        let out_of_range = || MessageError::new("log index out of range");
        let first = previous.checked_add(1).ok_or_else(out_of_range)?;
        first
            .checked_add(array.len() as u64)
            .ok_or_else(out_of_range)?;
        let entries = (first..).zip(array.elements());
        entries
            .map(|(index, json)| parse_entry(json, text, index))
            .collect::<Result<_, _>>()
            .map(EntryBatch::new)
    }
}

impl Deref for EntryBatch {
    type Target = [Entry];

    fn deref(&self) -> &[Entry] {
        &self.0.entries
    }
}

impl PartialEq for EntryBatch {
    fn eq(&self, other: &EntryBatch) -> bool {
        **self == **other
    }
}

impl Eq for EntryBatch {}

fn write_entry(out: &mut FrameWriter, entry: &Entry) {
    let bytes = out.bytes();
    bytes.extend_from_slice(b"{\"term\":");
    write::integer(bytes, entry.term.cast_signed());
    match &entry.payload {
        Payload::Empty => {}
        Payload::Data { eid, data } => {
            json_members::uuid(bytes, "eid", eid);
            json_members::name(bytes, "data");
            out.share(data);
        }
        Payload::Servers(servers) => json_members::servers(bytes, "servers", servers),
        Payload::ElectionTimer(timer) => json_members::number(bytes, "election_timer", *timer),
    }
    out.bytes().push(b'}');
}

/// Parses an entry. Its index is not part of the text but follows from the request's `prev_log_index`.
fn parse_entry(json: Json<'_>, text: &Bytes, index: Index) -> Result<Entry, MessageError> {
    let mut fields = Fields::new(json, text)?;
    let term = fields.number("term")?;
    let data = fields.optional_data("data")?;
    let eid = match data {
        Some(_) => Some(fields.uuid("eid")?),
        None => None,
    };
    let servers = fields.optional_servers("servers")?;
    let timer = fields.number_or_zero("election_timer")?;
    fields.finish()?;
    let payload = match (data.zip(eid), servers, timer) {
        (None, None, 0) => Payload::Empty,
        (Some((data, eid)), None, 0) => Payload::Data { eid, data },
        (None, Some(servers), 0) => Payload::Servers(servers),
        (None, None, timer) => Payload::ElectionTimer(timer),
        _ => return Err(MessageError::new("log entry of more than one kind")),
    };
    Ok(Entry {
        term,
        index,
        payload,
    })
}
