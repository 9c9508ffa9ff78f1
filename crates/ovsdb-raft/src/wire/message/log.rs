//! Log entries of an append_request.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use ovsdb::json::Json;
use ovsdb::json::write::ObjectWriter;
use ovsdb::{Error, Tag};

use super::members_of;
use crate::entry::{Entry, Index};
use crate::fields;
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
                    out.as_mut().push(b',');
                }
                write_entry(&mut out, entry);
            }
            out.finish()
        })
    }

    pub(super) fn write(&self, out: &mut FrameWriter) {
        out.as_mut().push(b'[');
        out.share_frame(self.text());
        out.as_mut().push(b']');
    }

    pub(super) fn parse(
        array: Json<'_>,
        text: &Bytes,
        previous: Index,
    ) -> Result<EntryBatch, Error> {
        if array.is_empty() {
            return Ok(EntryBatch::default());
        }
        let out_of_range = || Error::new(Tag::SyntaxError, "log index out of range");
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
    let mut object = ObjectWriter::open(out);
    object.unsigned("term", entry.term);
    fields::write_payload(&mut object, &entry.payload, FrameWriter::share);
    object.close();
}

/// Parses an entry. Its index is not part of the text but follows from the request's `prev_log_index`.
fn parse_entry(json: Json<'_>, text: &Bytes, index: Index) -> Result<Entry, Error> {
    let members = members_of(json)?;
    let term = fields::required_number(&members, "term");
    let payload = fields::parse_payload(&members, |data| fields::share_slice(text, data))?;
    members.finish()?;
    Ok(Entry {
        term,
        index,
        payload,
    })
}
