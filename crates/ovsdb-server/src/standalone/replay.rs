//! Replays a database file.

use std::collections::VecDeque;
use std::sync::Arc;

use ovsdb::json::{Document, Json};
use ovsdb::{Error, Schema, Tag, Uuid};
use ovsdb_engine::record::{self, Strictness};
use ovsdb_engine::{Commit, History, Version};
use ovsdb_file::{FileSystem, Lock, LogEnd, LogError, Magic, Reader};

use super::file::{OpenError, TransactionIds};
use super::{snapshot, transaction_id};

/// The contents of a file.
pub(super) struct Replayed {
    pub(super) version: Version,
    /// The last commits. It is empty without transaction IDs.
    pub(super) history: History,
    pub(super) end: LogEnd,
}

/// Replays a file. If `until` is set, drops the record at that offset and all later ones, with that error as the
/// reason. Calls `on_record` with the version and the history after each record.
pub(super) fn replay(
    fs: &dyn FileSystem,
    lock: &Lock,
    ids: TransactionIds,
    until: Option<(u64, &Error)>,
    on_record: &mut dyn FnMut(&Version, &History),
) -> Result<Replayed, OpenError> {
    let file = || lock.file().to_path_buf();
    let invalid = |offset, error| OpenError::Record {
        path: file(),
        offset,
        error,
    };
    let mut reader = Reader::open_durable(fs, lock, Some(Magic::Json))?;
    // The reader already reports a file with an incomplete first record as damaged.
    let first = reader.next_record()?;
    let first = first.ok_or_else(|| LogError::Empty { file: file() })?.json;
    let schema = Schema::from_text(&first).map_err(|error| invalid(0, error))?;
    let mut version = Version::empty(Arc::new(schema)).with_id(ids.of_schema(&first));
    drop(first);
    let mut history = History::beginning_after(version.id());
    on_record(&version, &history);
    while let Some(record) = reader.next_record()? {
        let offset = record.offset;
        if let Some((_, error)) = until.filter(|(last, _)| *last == offset) {
            reader.drop_last(error.to_string());
            break;
        }
        let document = Document::parse(record.json)
            .map_err(|error| invalid(offset, Error::new(Tag::SyntaxError, error.to_string())))?;
        version = apply(version, document.root(), &mut history)
            .map_err(|error| invalid(offset, error))?;
        on_record(&version, &history);
    }
    let end = reader.finish()?;
    Ok(Replayed {
        version,
        history,
        end,
    })
}

/// Returns whether nothing but an incomplete write follows the record at `offset`. False if the file cannot be read.
pub(super) fn is_last_record(fs: &dyn FileSystem, lock: &Lock, offset: u64) -> bool {
    let Ok(mut reader) = Reader::open(fs, lock.file(), Some(Magic::Json)) else {
        return false;
    };
    loop {
        match reader.next_record() {
            Ok(Some(record)) if record.offset <= offset => {}
            next => return matches!(next, Ok(None)),
        }
    }
}

/// Returns the last `limit` IDs that the transactions of a file have, oldest first.
pub(super) fn derived_ids(
    fs: &dyn FileSystem,
    lock: &Lock,
    limit: usize,
) -> Result<Vec<Uuid>, OpenError> {
    let mut ids = VecDeque::new();
    let mut collect = |version: &Version, history: &History| {
        // A snapshot brings the IDs of several transactions.
        let earlier = history.backwards().map(|(_, before)| before);
        let all = std::iter::once(version.id()).chain(earlier);
        let new: Vec<Uuid> = all.take_while(|id| ids.back() != Some(id)).collect();
        ids.extend(new.into_iter().rev());
        ids.drain(..ids.len().saturating_sub(limit));
    };
    replay(fs, lock, TransactionIds::Derived, None, &mut collect)?;
    Ok(ids.into())
}

fn apply(version: Version, json: Json<'_>, history: &mut History) -> Result<Version, Error> {
    if !transaction_id::has_ids(&version) {
        return Ok(record::replay(version, json, Strictness::Exact, &mut Uuid::new_v4)?.0);
    }
    let id = transaction_id::after_record(version.id(), json);
    let new_uuid = &mut transaction_id::row_versions(id);
    let (version, changes) = record::replay(version, json, Strictness::Exact, new_uuid)?;
    if let Some(restored) = snapshot::restore(json, id, &version) {
        *history = restored.history;
        return Ok(restored.version);
    }
    if changes.is_empty() {
        return Ok(version);
    }
    let commit = Commit {
        version: version.with_id(id),
        changes: changes.into(),
    };
    history.push(&commit, None);
    Ok(commit.version)
}
