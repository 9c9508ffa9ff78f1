//! Replays a database file. One thread reads, checks and parses the records while the caller's applies them.

use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::{mem, panic, thread};

use bytes::Bytes;
use ovsdb::json::{Document, SyntaxError};
use ovsdb::{Error, Schema, Tag, Uuid};
use ovsdb_engine::Version;
use ovsdb_engine::record::{self, Strictness};
use ovsdb_file::{FileSystem, Lock, LogEnd, LogError, Magic, Reader};

use super::file::OpenError;

/// Memory in bytes from which parsed records are passed on. At most three such groups exist at a time.
const MIN_PASSED_BYTES: usize = 256 << 10;
/// Approximate memory of a parsed record without its text, in bytes.
const RECORD_OVERHEAD: usize = 1400;

/// Records, each with its offset in the file.
type ParsedRecords = Vec<(u64, Result<Document<Bytes>, SyntaxError>)>;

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
    let version = thread::scope(|scope| {
        let (sender, receiver) = sync_channel(1);
        let reading = thread::Builder::new()
            .name("ovsdb-replay".to_owned())
            .spawn_scoped(scope, || read(&mut reader, until, sender))
            .map_err(|error| LogError::Thread {
                file: file(),
                error,
            })?;
        let mut version = Version::empty(Arc::new(schema));
        for (offset, document) in receiver.into_iter().flatten() {
            let document = document.map_err(|e| Error::new(Tag::SyntaxError, e.to_string()));
            let applied = document.and_then(|document| {
                let record = document.root();
                record::replay(version, record, Strictness::Exact, &mut Uuid::new_v4)
            });
            (version, _) = applied.map_err(|error| invalid(offset, error))?;
        }
        reading.join().unwrap_or_else(|e| panic::resume_unwind(e))?;
        Ok::<_, OpenError>(version)
    })?;
    Ok((version, reader.finish()?))
}

/// Sends the remaining records, including all before a damaged one. Stops if the receiver has failed.
fn read(
    reader: &mut Reader,
    until: Option<(u64, &Error)>,
    sender: SyncSender<ParsedRecords>,
) -> Result<(), LogError> {
    let (mut parsed, mut bytes) = (ParsedRecords::new(), 0);
    let outcome = loop {
        let record = match reader.next_record() {
            Ok(Some(record)) => record,
            end => break end.map(drop),
        };
        if let Some((_, error)) = until.filter(|(offset, _)| *offset == record.offset) {
            reader.drop_last(error.to_string());
            break Ok(());
        }
        bytes += record.json.len() + RECORD_OVERHEAD;
        parsed.push((record.offset, Document::parse(record.json)));
        if bytes >= MIN_PASSED_BYTES {
            bytes = 0;
            if sender.send(mem::take(&mut parsed)).is_err() {
                break Ok(());
            }
        }
    };
    let _ = sender.send(parsed);
    outcome
}
