//! Reads a log file record by record, and tells an incomplete last record from damage (see
//! `tail_scan.rs` and `snapshot.rs`).

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use crate::file_system::read_full_at;
use crate::hole::{self, MARK};
use crate::record::{HEADER_PREFIX, MAX_HEADER_LENGTH, describe_foreign_file, parse_header, sha1};
use crate::snapshot;
use crate::tail_scan::{TailScan, find_intact_record};
use crate::{Access, FileSystem, Lock, LogError, LogFile, Magic, TornRecord};

/// One record of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The offset of its header line in the file, in bytes.
    pub offset: u64,
    /// Its JSON text, without the trailing newline. The hash has been verified, but the JSON syntax has not. The text
    /// shares a buffer with neighboring records.
    pub json: Bytes,
}

/// The end of a file's records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEnd {
    /// The kind of file.
    pub magic: Magic,
    /// The end of the last intact record, in bytes.
    pub offset: u64,
    /// The number of intact records.
    pub records: u64,
    /// The end of the second record (or of the only one), in bytes. Growth of the file is measured
    /// from this size (see [`CompactionSchedule`](crate::CompactionSchedule)).
    pub base: u64,
    /// The file's length when it was opened, in bytes. Larger than `offset` if the last record is
    /// incomplete.
    pub file_len: u64,
    /// The incomplete last record, which [`Appender::open`](crate::Appender::open) removes; `None`
    /// if the file ends with an intact record. Callers should log it.
    pub torn: Option<TornRecord>,
}

/// Reads a file from its beginning. It needs no lock and never changes the file.
#[derive(Debug)]
pub struct Reader {
    path: PathBuf,
    file: Arc<dyn LogFile>,
    end: LogEnd,
    window: Bytes,
    /// The file offset of the window's first byte.
    window_at: u64,
    /// The values of `end.offset` and `end.base` before the last record was read.
    previous: (u64, u64),
}

/// The minimum number of bytes that are read at a time, unless the file ends.
const READ_SIZE: u64 = 1 << 18;

fn open(fs: &dyn FileSystem, path: &Path) -> Result<Arc<dyn LogFile>, LogError> {
    fs.open(path, Access::Read)
        .map_err(|error| LogError::io(path, "cannot open the database", error))
}

impl Reader {
    /// Opens a locked file after making its content durable.
    ///
    /// After a failed sync the kernel may mark pages as clean that it could not write. Another
    /// process still reads them, and a later sync does not write them, but they are lost in a power
    /// cut. So this syncs the file and drops its cache: all records are then read from the disk.
    pub fn open_durable(
        fs: &dyn FileSystem,
        lock: &Lock,
        expected: Option<Magic>,
    ) -> Result<Reader, LogError> {
        let path = lock.file();
        let file = open(fs, path)?;
        file.sync_data()
            .and_then(|()| file.drop_cache())
            .map_err(|error| LogError::io(path, "cannot sync", error))?;
        Reader::start(path, file, expected)
    }

    /// Opens a file and checks that it is of the expected kind; `None` accepts both.
    pub fn open(
        fs: &dyn FileSystem,
        path: &Path,
        expected: Option<Magic>,
    ) -> Result<Reader, LogError> {
        Reader::start(path, open(fs, path)?, expected)
    }

    fn start(
        path: &Path,
        file: Arc<dyn LogFile>,
        expected: Option<Magic>,
    ) -> Result<Reader, LogError> {
        let failed = |error| LogError::io(path, "cannot open the database", error);
        let file_len = file.len().map_err(failed)?;
        if file_len == 0 {
            return Err(LogError::Empty {
                file: path.to_path_buf(),
            });
        }
        let end = LogEnd {
            magic: Magic::Json,
            offset: 0,
            records: 0,
            base: 0,
            file_len,
            torn: None,
        };
        let mut reader = Reader {
            path: path.to_path_buf(),
            file,
            end,
            window: Bytes::new(),
            window_at: 0,
            previous: (0, 0),
        };
        reader.end.magic = reader.read_magic()?;
        match expected {
            Some(expected) if expected != reader.end.magic => Err(LogError::OtherKind {
                file: reader.path,
                expected,
                found: reader.end.magic,
            }),
            _ => Ok(reader),
        }
    }

    /// Returns the kind of file.
    pub fn magic(&self) -> Magic {
        self.end.magic
    }

    /// Returns the next record, or `None` at the end of the file or at an incomplete last record.
    /// After a [`LogError::Damaged`] the position is unchanged: another call returns the same
    /// error.
    pub fn next_record(&mut self) -> Result<Option<Record>, LogError> {
        let at = self.end.offset;
        if self.end.torn.is_some() || at == self.end.file_len {
            return Ok(None);
        }
        match self.read_record_at(at)? {
            Ok((header, data)) => {
                self.previous = (at, self.end.base);
                self.end.offset = at + (header + data) as u64;
                self.end.records += 1;
                if self.end.records <= 2 {
                    self.end.base = self.end.offset;
                }
                let start = usize::try_from(at - self.window_at).unwrap_or(usize::MAX);
                let json = &self.window[start + header..start + header + data];
                let text = json.strip_suffix(MARK).or(json.strip_suffix(b"\n"));
                Ok(Some(Record {
                    offset: at,
                    json: self.window.slice_ref(text.unwrap_or(json)),
                }))
            }
            Err(reason) => self.classify_invalid(at, reason).map(|()| None),
        }
    }

    /// Treats the last record and everything after it as an incomplete write, for a caller that
    /// cannot use the record. Does nothing if it is the first record, or if an incomplete record
    /// was found already.
    pub fn drop_last(&mut self, reason: String) {
        let (offset, base) = self.previous;
        if self.end.records > 1 && self.end.torn.is_none() {
            self.end.records -= 1;
            self.end.offset = offset;
            self.end.base = base;
            self.end.torn = Some(TornRecord {
                offset,
                length: self.end.file_len - offset,
                reason,
            });
        }
    }

    /// Continues with the next intact record after a [`LogError::Damaged`], and returns the number
    /// of skipped bytes. If no intact record follows, skips the rest of the file. Do not pass the
    /// resulting [`LogEnd`] to an [`Appender`](crate::Appender).
    pub fn skip_damage(&mut self) -> Result<u64, LogError> {
        let (at, end) = (self.end.offset, self.end.file_len);
        let next = find_intact_record(&*self.file, at + 1, end)
            .map_err(|e| LogError::io(&self.path, format!("cannot read after offset {at}"), e))?;
        let next = match next {
            TailScan::Intact(next) => next,
            TailScan::NoRecord | TailScan::Undecided => end,
        };
        self.end.offset = next;
        self.window.clear();
        self.window_at = next;
        Ok(next - at)
    }

    /// Reads the remaining records and returns where they end.
    pub fn finish(mut self) -> Result<LogEnd, LogError> {
        while self.next_record()?.is_some() {}
        Ok(self.end)
    }

    fn read_magic(&mut self) -> Result<Magic, LogError> {
        self.fill_window(0, MAX_HEADER_LENGTH as u64)?;
        let start = &self.window[..self.window.len().min(MAX_HEADER_LENGTH)];
        if !start.starts_with(HEADER_PREFIX) && !HEADER_PREFIX.starts_with(start) {
            return Err(LogError::NotOvsdb {
                file: self.path.clone(),
                reason: describe_foreign_file(start).to_owned(),
            });
        }
        let line = start.split(|&b| b == b'\n').next().unwrap_or(start);
        parse_header(line)
            .map(|header| header.magic)
            .map_err(|reason| LogError::damaged(&self.path, 0, reason))
    }

    /// Checks the record at offset `at` and reads it into the window. Returns the lengths of its
    /// header line and of its data, or the reason why it is not a valid record.
    fn read_record_at(&mut self, at: u64) -> Result<Result<(usize, usize), String>, LogError> {
        self.fill_window(at, MAX_HEADER_LENGTH as u64)?;
        let seen = &self.window[usize::try_from(at - self.window_at).unwrap_or(usize::MAX)..];
        let seen = &seen[..seen.len().min(MAX_HEADER_LENGTH)];
        if seen.iter().all(|&b| b == 0) {
            return Ok(Err("zeros instead of a record".to_owned()));
        }
        let Some(newline) = memchr::memchr(b'\n', seen) else {
            return Ok(Err("the header line has no newline".to_owned()));
        };
        let header = match parse_header(&seen[..newline]) {
            Ok(header) => header,
            Err(reason) => return Ok(Err(reason)),
        };
        if header.magic != self.end.magic {
            return Ok(Err(format!(
                "a {} record in a {} file",
                header.magic.keyword(),
                self.end.magic.keyword()
            )));
        }
        let header_len = newline + 1;
        // The length is untrusted, so check it against the file's size before allocating memory.
        let left = self.end.file_len - at - header_len as u64;
        if header.length > left {
            return Ok(Err(format!(
                "the record says that it has {} bytes, the file has {left} more",
                header.length
            )));
        }
        self.fill_window(at, header_len as u64 + header.length)?;
        let start = usize::try_from(at - self.window_at).unwrap_or(usize::MAX) + header_len;
        let length = usize::try_from(header.length).unwrap_or(usize::MAX);
        let data = &self.window[start..start + length];
        if sha1(data) != header.hash {
            return Ok(Err(format!(
                "the {length} bytes of the record do not have the SHA-1 in its header"
            )));
        }
        Ok(Ok((header_len, length)))
    }

    /// Reads until the window contains `need` bytes from offset `at` on, or the rest of the file.
    fn fill_window(&mut self, at: u64, need: u64) -> Result<(), LogError> {
        let until = (at + need).min(self.end.file_len);
        if self.window_at + self.window.len() as u64 >= until {
            return Ok(());
        }
        let used = usize::try_from(at - self.window_at).unwrap_or(usize::MAX);
        let until = until.max(at + READ_SIZE).min(self.end.file_len);
        let mut window = vec![0; usize::try_from(until - at).unwrap_or(usize::MAX)];
        let (old, new) = window.split_at_mut(self.window.len() - used);
        old.copy_from_slice(&self.window[used..]);
        let from = at + old.len() as u64;
        let got = read_full_at(&*self.file, new, from)
            .map_err(|e| LogError::io(&self.path, format!("cannot read at offset {from}"), e))?;
        if got < new.len() {
            return Err(LogError::Changed {
                file: self.path.clone(),
                expected: self.end.file_len,
                found: from + got as u64,
            });
        }
        (self.window, self.window_at) = (window.into(), at);
        Ok(())
    }

    /// Returns whether the invalid record at `at`, which has just been read into the window, is a damaged snapshot.
    fn is_damaged_snapshot(&self, at: u64) -> bool {
        let start = usize::try_from(at - self.window_at).unwrap_or(usize::MAX);
        self.end.magic == Magic::Json
            && self.end.records == 1
            && snapshot::is_complete(&self.window[start..])
    }

    /// Classifies the invalid record at `at`: notes it as a torn write, or returns an error if the file is damaged.
    fn classify_invalid(&mut self, at: u64, reason: String) -> Result<(), LogError> {
        if at == 0 {
            return Err(LogError::damaged(&self.path, 0, reason));
        }
        // The search begins at `at` itself: an intact record of the other kind is damage, too.
        let unreadable = |e| LogError::io(&self.path, format!("cannot read after offset {at}"), e);
        let file = &*self.file;
        let rest = find_intact_record(file, at, self.end.file_len).map_err(unreadable)?;
        let torn = |reason| TornRecord {
            offset: at,
            length: self.end.file_len - at,
            reason,
        };
        match rest {
            TailScan::NoRecord if self.is_damaged_snapshot(at) => {
                let reason = format!(
                    "{reason}; it has all rows of a compaction, conversion or backup, so it is not an incomplete write"
                );
                Err(LogError::damaged(&self.path, at, reason))
            }
            TailScan::NoRecord => {
                self.end.torn = Some(torn(reason));
                Ok(())
            }
            TailScan::Intact(other)
                if hole::is_unsynced(file, at, other).map_err(unreadable)? =>
            {
                let reason =
                    "zeros of an interrupted write; the records after them were never synced";
                self.end.torn = Some(torn(reason.to_owned()));
                Ok(())
            }
            TailScan::Intact(other) => {
                let reason = format!("{reason}; an intact record follows at offset {other}");
                Err(LogError::damaged(&self.path, at, reason))
            }
            TailScan::Undecided => {
                let reason = format!(
                    "{reason}; too much of the rest of the file looks like records to check it"
                );
                Err(LogError::damaged(&self.path, at, reason))
            }
        }
    }
}
