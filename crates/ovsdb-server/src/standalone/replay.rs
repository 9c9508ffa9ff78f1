//! Replays a database file.

use std::sync::Arc;

use ovsdb::json::Document;
use ovsdb::{Error, Schema, Tag, Uuid};
use ovsdb_engine::Version;
use ovsdb_engine::record::{self, Strictness};
use ovsdb_file::{FileSystem, Lock, LogEnd, LogError, Magic, Reader};

use super::file::OpenError;

/// Reads a file to its end, or to the record at an offset that has this error.
pub(super) fn replay(
    fs: &dyn FileSystem,
    lock: &Lock,
    until: Option<(u64, &Error)>,
) -> Result<(Version, LogEnd), OpenError> {
    let file = || lock.file().to_path_buf();
    let invalid = |offset, error| OpenError::Record {
        path: file(),
        offset,
        error,
    };
    let mut reader = Reader::open_durable(fs, lock, Some(Magic::Json))?;
    // The reader already reports a file with an incomplete first record as damaged.
    let schema = match reader.next_record()? {
        Some(first) => Schema::from_text(&first.json).map_err(|error| invalid(0, error))?,
        None => return Err(LogError::Empty { file: file() }.into()),
    };
    let mut version = Version::empty(Arc::new(schema));
    while let Some(record) = reader.next_record()? {
        let offset = record.offset;
        if let Some((_, error)) = until.filter(|(last, _)| *last == offset) {
            reader.drop_last(error.to_string());
            break;
        }
        let document = Document::parse(record.json)
            .map_err(|error| invalid(offset, Error::new(Tag::SyntaxError, error.to_string())))?;
        (version, _) = record::replay(
            version,
            document.root(),
            Strictness::Exact,
            &mut Uuid::new_v4,
        )
        .map_err(|error| invalid(offset, error))?;
    }
    Ok((version, reader.finish()?))
}
