//! Reads and checks a whole database file, without locking or changing it. It runs the checks that `ovsdb-server` runs
//! at startup, and also replays every transaction.

mod clustered;
mod recovery;
mod standalone;
mod transaction;

use std::fmt;
use std::path::Path;

use bytes::Bytes;
use ovsdb_engine::Version;
use ovsdb_file::{Disk, FileSystem, LogError, Magic, Reader, TornRecord};
use ovsdb_raft::file::Replayed;

pub use clustered::readable_log;
pub use clustered::{latest_version, mentions};
pub use recovery::{Recovered, recover};
pub use transaction::TransactionFacts;

/// Maximum number of attempts. An attempt fails if a server compacts the file while it is read.
const MAX_ATTEMPTS: usize = 3;

/// The result of reading a valid file.
#[derive(Debug)]
pub struct Inspected {
    /// The file's size in bytes.
    pub size: u64,
    /// The number of records.
    pub records: u64,
    /// The incomplete last record, after a crash or while a server writes to the file. `None` if the file ends with a
    /// complete record.
    pub torn: Option<TornRecord>,
    /// The schema and the rows after the last record. `None` for a server that has not joined a cluster yet.
    pub version: Option<Version>,
    /// The state of the Raft log. `None` for a standalone file.
    pub member: Option<Replayed>,
    /// The date and size of the last transaction.
    pub last: TransactionFacts,
}

/// Why a file cannot be used.
#[derive(Debug)]
pub enum Problem {
    /// The file is damaged.
    Fault(Fault),
    /// The system returned an error, or the file changed during each attempt.
    Unreadable(LogError),
}

/// The first error in a file.
#[derive(Debug, PartialEq, Eq)]
pub struct Fault {
    /// The damaged record, or `None` if the error does not concern a single record.
    pub location: Option<RecordLocation>,
    /// The error message.
    pub reason: String,
}

/// The location of a record in its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordLocation {
    /// The record's number. The first one is 0, as in `ovsdb-tool show-log`.
    pub record: u64,
    /// The offset of the record's header line, in bytes.
    pub offset: u64,
}

impl fmt::Display for Problem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::Fault(fault) => fault.fmt(out),
            Problem::Unreadable(error) => error.fmt(out),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(RecordLocation { record, offset }) = self.location else {
            return out.write_str(&self.reason);
        };
        // The errors of the cluster crate begin with the record's number already.
        let known = format!("record {record} ");
        match self.reason.strip_prefix(&known) {
            Some(rest) => write!(out, "record {record}, at offset {offset}, {rest}"),
            None => write!(out, "record {record}, at offset {offset}: {}", self.reason),
        }
    }
}

impl RecordLocation {
    const START: RecordLocation = RecordLocation {
        record: 0,
        offset: 0,
    };

    fn fault(self, reason: impl Into<String>) -> Problem {
        Problem::Fault(Fault {
            location: Some(self),
            reason: reason.into(),
        })
    }
}

/// Reads and checks a file. Calls `on_progress` with the number of bytes read so far. Blocks.
///
/// # Errors
/// If the file is damaged or cannot be read.
pub fn inspect(path: &Path, on_progress: &dyn Fn(u64)) -> Result<Inspected, Problem> {
    inspect_on(&Disk, path, on_progress)
}

/// Does the same as [`inspect`] on any file system.
pub fn inspect_on(
    fs: &dyn FileSystem,
    path: &Path,
    on_progress: &dyn Fn(u64),
) -> Result<Inspected, Problem> {
    let mut attempt = 1;
    loop {
        match read(fs, path, on_progress) {
            Err(Problem::Unreadable(LogError::Changed { .. })) if attempt < MAX_ATTEMPTS => {}
            result => return result,
        }
        attempt += 1;
    }
}

fn read(fs: &dyn FileSystem, path: &Path, on_progress: &dyn Fn(u64)) -> Result<Inspected, Problem> {
    let mut records = Records::open(fs, path, on_progress)?;
    let (version, member, last) = match records.magic {
        Magic::Json => {
            let (version, last) = standalone::read(&mut records, u64::MAX)?;
            (Some(version), None, last)
        }
        Magic::Cluster => {
            let (version, member) = clustered::read(&mut records)?;
            let last = TransactionFacts::of_last(&member);
            (version, Some(member), last)
        }
    };
    records.finish(version, member, last)
}

/// Iterates over the records of a file.
struct Records<'a> {
    reader: Reader,
    magic: Magic,
    /// The number of the next record.
    next: u64,
    on_progress: &'a dyn Fn(u64),
}

impl<'a> Records<'a> {
    fn open(
        fs: &dyn FileSystem,
        path: &Path,
        on_progress: &'a dyn Fn(u64),
    ) -> Result<Records<'a>, Problem> {
        let reader = Reader::open(fs, path, None).map_err(|error| classify(error, 0))?;
        Ok(Records {
            magic: reader.magic(),
            reader,
            next: 0,
            on_progress,
        })
    }

    /// Returns the next record with its location, or `None` at the end.
    fn next(&mut self) -> Result<Option<(RecordLocation, Bytes)>, Problem> {
        let number = self.next;
        let record = self.reader.next_record();
        let Some(record) = record.map_err(|error| classify(error, number))? else {
            return Ok(None);
        };
        self.next += 1;
        (self.on_progress)(record.offset);
        let location = RecordLocation {
            record: number,
            offset: record.offset,
        };
        Ok(Some((location, record.json)))
    }

    /// Skips a record that cannot be read. Returns the number of skipped bytes.
    fn skip_damage(&mut self) -> Result<u64, Problem> {
        let skipped = self.reader.skip_damage();
        skipped.map_err(|error| classify(error, self.next))
    }

    /// Closes the file and returns the result.
    fn finish(
        self,
        version: Option<Version>,
        member: Option<Replayed>,
        last: TransactionFacts,
    ) -> Result<Inspected, Problem> {
        let count = self.next;
        let end = self.reader.finish();
        let end = end.map_err(|error| classify(error, count))?;
        Ok(Inspected {
            size: end.file_len,
            records: end.records,
            torn: end.torn,
            version,
            member,
            last,
        })
    }
}

/// Returns an error that does not concern a single record.
fn file_fault(reason: &str) -> Problem {
    Problem::Fault(Fault {
        location: None,
        reason: reason.to_owned(),
    })
}

/// Distinguishes errors in the file from those of the system.
fn classify(error: LogError, record: u64) -> Problem {
    match error {
        LogError::Damaged { offset, reason, .. } => RecordLocation { record, offset }.fault(reason),
        LogError::Empty { .. } => file_fault("the file is empty"),
        LogError::NotOvsdb { reason, .. } => file_fault(&format!("not an OVSDB file: {reason}")),
        error => Problem::Unreadable(error),
    }
}
