//! The record of all rows that a compaction or a conversion writes.
//!
//! It replaces the records from which the [transaction IDs](super::transaction_id) were derived. So its `_comment`
//! stores the current ID and the undo records for the last commits, newest first, each with the ID that it restores:
//!
//! ```text
//! {"reason":"compacted","history":{"id":ID,"undo":[[ID,RECORD],...]},"hash":HASH}
//! ```
//!
//! Other programs skip a comment of any type, and a client's comment is always a string. The hash binds the history to
//! the schema and the rows, so that it is ignored in a file that was edited.

use std::sync::Arc;

use ovsdb::json::{Json, write};
use ovsdb::{Uuid, atom};
use ovsdb_engine::history::MAX_COMMITS;
use ovsdb_engine::record::{self, Columns, Strictness};
use ovsdb_engine::{Changes, Commit, History, Version};
use ovsdb_file::{LogError, RecordWriter};

use super::record::write_whole;
use super::transaction_id::{after_changes, after_text, has_ids, of_schema, row_versions};

/// Lower bound, in bytes, of the size limit for undo records. The limit is otherwise a quarter of the rows' text. Older
/// commits are left out, because a compaction must free the space of deleted rows.
const MIN_UNDO_LIMIT: usize = 64 << 10;

/// The data for a new file.
#[derive(Clone)]
pub(super) struct Snapshot {
    pub(super) version: Version,
    /// The last changes, newest first, each with the ID that precedes it in the history.
    recent: Vec<(Arc<Changes>, Uuid)>,
}

impl Snapshot {
    /// Creates a snapshot that includes the commits in `history`, if they lead to `version`. Otherwise the version is
    /// the result of a conversion, and the history restarts from it.
    pub(super) fn new(version: Version, history: &mut History) -> Snapshot {
        history.roll_back_to(version.sequence());
        if history.iter().last().map(|newest| newest.id) != Some(version.id()) {
            *history = History::beginning_after(version.id());
        }
        let recent = history.backwards();
        let recent = recent.map(|(commit, before)| (commit.changes.clone(), before));
        Snapshot {
            version,
            recent: recent.collect(),
        }
    }

    /// Writes a complete file. `reason` is stored in it.
    pub(super) fn write(&self, writer: &mut RecordWriter, reason: &str) -> Result<(), LogError> {
        if !has_ids(&self.version) {
            return write_whole(writer, &self.version, reason);
        }
        let mut schema = Vec::new();
        self.version.schema().write_json(&mut schema);
        writer.record(|out| out.extend_from_slice(&schema))?;
        writer.record(|out| {
            record::write_header(out, ovsdb_util::date::now(), None);
            let start = out.len();
            record::write_content_members(out, &self.version, Columns::All);
            let rows = &out[start..];
            let history = self.history_text((rows.len() / 4).max(MIN_UNDO_LIMIT));
            let hash = after_text(after_text(of_schema(&schema), rows), &history);
            out.extend_from_slice(b",\"_comment\":{\"reason\":");
            write::string(out, reason);
            out.extend_from_slice(b",\"history\":");
            out.extend_from_slice(&history);
            out.extend_from_slice(b",\"hash\":");
            write::uuid(out, &hash);
            out.extend_from_slice(b"}}");
        })
    }

    fn history_text(&self, limit: usize) -> Vec<u8> {
        let mut out = b"{\"id\":".to_vec();
        write::uuid(&mut out, &self.version.id());
        out.extend_from_slice(b",\"undo\":[");
        let mut id = self.version.id();
        for (number, (changes, before)) in self.recent.iter().enumerate() {
            let start = out.len();
            out.extend_from_slice(if number == 0 { b"[" } else { b",[" });
            write::uuid(&mut out, before);
            out.push(b',');
            record::write_header(&mut out, 0, None);
            record::write_change_members(&mut out, &changes.inverted(), Columns::All, true);
            out.extend_from_slice(b"}]");
            // A failed conversion or write can leave a gap in the history, which only the ID shows.
            if out.len() > limit || after_changes(*before, changes) != id {
                out.truncate(start);
                break;
            }
            id = *before;
        }
        out.extend_from_slice(b"]}");
        out
    }
}

/// The version of a snapshot with its ID, and the commits that have led to it.
pub(super) struct Restored {
    pub(super) version: Version,
    pub(super) history: History,
}

/// Restores the history stored in a record, or returns `None` if it has no valid one. `derived` is the ID derived from
/// the record as if it were a transaction, and `version` is the data after applying it.
pub(super) fn restore(json: Json<'_>, derived: Uuid, version: &Version) -> Option<Restored> {
    let uuid = |json: Json<'_>| atom::parse_uuid(&json.string()?).filter(|it| !it.is_nil());
    let comment = json.member("_comment")?;
    let text = comment.member("history")?;
    if uuid(comment.member("hash")?)? != after_text(derived, text.source()) {
        return None;
    }
    let undo = text.member("undo")?;
    let count = undo.len().min(MAX_COMMITS);
    let newest = version.clone().with_id(uuid(text.member("id")?)?);
    let newest = newest.with_sequence(version.sequence() + count as u64);
    let (mut commits, mut oldest) = (Vec::new(), newest.clone());
    for entry in undo.elements().take(count) {
        let (id, json) = (uuid(entry.element(0)?)?, entry.element(1)?);
        let undone = record::apply(&oldest, json, Strictness::Exact, &mut row_versions(id));
        let (before, changes) = undone.ok()?;
        let before = before.with_id(id).with_sequence(oldest.sequence() - 1);
        commits.push(Commit {
            version: std::mem::replace(&mut oldest, before),
            changes: changes.inverted().into(),
        });
    }
    let mut history = History::beginning_after(oldest.id());
    for commit in commits.iter().rev() {
        history.push(commit, None);
    }
    Some(Restored {
        version: newest,
        history,
    })
}
