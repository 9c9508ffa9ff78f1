//! Creates whole files: writes and syncs a temporary file, renames it, and syncs the directory.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::append::{parent_dir, remove_stale, temporary_path};
use crate::file_system::{read_full_at, write_all_at};
use crate::{Appender, FileSystem, Lock, LogEnd, LogError, LogFile, Magic, RecordBuffer, Replace};

/// The number of buffered bytes at which the buffer is written to the file.
const FLUSH_SIZE: usize = 1 << 20;
/// The number of bytes after which the new file is synced. Without it, syncs of a running log would
/// have to wait until a whole snapshot is written to the disk.
const SYNC_SIZE: u64 = 8 << 20;
/// Used instead of `SYNC_SIZE` for the first sync, and after a slow one. A sync reports no progress, so a large sync on
/// a slow disk would look like a stall.
const SMALL_SYNC_SIZE: u64 = 1 << 20;
/// A sync that takes at least this long counts as slow.
const SLOW_SYNC: Duration = Duration::from_millis(500);

/// Writes the records of a new file.
#[derive(Debug)]
pub struct RecordWriter {
    pub(crate) path: PathBuf,
    file: Arc<dyn LogFile>,
    buffer: RecordBuffer,
    written: u64,
    synced: u64,
    sync_size: u64,
    /// The file's length at the last call to `finish`, or `None` before the first call.
    finished_at: Option<u64>,
    records: u64,
}

impl RecordWriter {
    pub(crate) fn new(path: PathBuf, file: Arc<dyn LogFile>, magic: Magic) -> RecordWriter {
        RecordWriter {
            path,
            file,
            buffer: RecordBuffer::new(magic),
            written: 0,
            synced: 0,
            sync_size: SMALL_SYNC_SIZE,
            finished_at: None,
            records: 0,
        }
    }

    /// Adds one record. `encode` receives an empty vector and appends the record's JSON text,
    /// without a newline.
    pub fn record(&mut self, encode: impl FnOnce(&mut Vec<u8>)) -> Result<(), LogError> {
        self.buffer.record(encode);
        if self.buffer.len() >= FLUSH_SIZE {
            self.flush()
        } else {
            Ok(())
        }
    }

    fn flush(&mut self) -> Result<(), LogError> {
        let buffer = std::mem::replace(&mut self.buffer, RecordBuffer::new(Magic::Json));
        let written = self.write_raw(buffer.as_bytes());
        self.records += buffer.records();
        self.buffer = buffer;
        self.buffer.clear();
        written
    }

    /// Writes complete records with their header lines.
    fn write_raw(&mut self, mut bytes: &[u8]) -> Result<(), LogError> {
        let failed = |e: io::Error| LogError::io(&self.path, "cannot write", e);
        while !bytes.is_empty() {
            let room = self.sync_size - (self.written - self.synced);
            let (part, rest) = bytes.split_at(bytes.len().min(room as usize));
            write_all_at(&*self.file, part, self.written).map_err(failed)?;
            self.written += part.len() as u64;
            if self.written - self.synced == self.sync_size {
                let began = Instant::now();
                self.file.sync_data().map_err(failed)?;
                self.synced = self.written;
                self.sync_size = if began.elapsed() < SLOW_SYNC {
                    SYNC_SIZE
                } else {
                    SMALL_SYNC_SIZE
                };
            }
            bytes = rest;
        }
        Ok(())
    }

    /// Copies a range of complete records from the file `from`, whose name is `path`.
    pub(crate) fn copy(
        &mut self,
        from: &dyn LogFile,
        path: &Path,
        range: Range<u64>,
    ) -> Result<(), LogError> {
        let mut at = range.start;
        let mut chunk = vec![0; 1 << 18];
        while at < range.end {
            let want = usize::try_from(range.end - at)
                .unwrap_or(chunk.len())
                .min(chunk.len());
            let got = read_full_at(from, &mut chunk[..want], at)
                .map_err(|e| LogError::io(path, format!("cannot read at offset {at}"), e))?;
            if got == 0 {
                return Err(LogError::Changed {
                    file: path.to_path_buf(),
                    expected: range.end,
                    found: at,
                });
            }
            self.write_raw(&chunk[..got])?;
            at += got as u64;
        }
        Ok(())
    }

    /// Writes and syncs everything. Returns the file's length in bytes and the number of records.
    pub(crate) fn finish(&mut self) -> Result<(u64, u64), LogError> {
        self.flush()?;
        if self.finished_at != Some(self.written) {
            self.file
                .sync_all()
                .map_err(|e| LogError::io(&self.path, "cannot sync", e))?;
            (self.synced, self.finished_at) = (self.written, Some(self.written));
        }
        Ok((self.written, self.records))
    }
}

impl Appender {
    /// Creates a file with the records that `write` adds, starting with a schema or a cluster header. An incomplete
    /// file never appears at the final path, and an existing file is not overwritten.
    pub fn create(
        fs: Arc<dyn FileSystem>,
        lock: Lock,
        magic: Magic,
        write: impl FnOnce(&mut RecordWriter) -> Result<(), LogError>,
    ) -> Result<Appender, LogError> {
        let path = lock.file().to_path_buf();
        let failed = |e| LogError::io(&path, "cannot create the database", e);
        if fs.exists(&path).map_err(failed)? {
            return Err(LogError::Exists { file: path });
        }
        remove_stale(&*fs, &path)?;
        let temporary = temporary_path(&path);
        let made = write_and_rename(&*fs, &path, &temporary, magic, Replace::No, write);
        let (file, end, records) = made.inspect_err(|_| {
            let _ = fs.remove(&temporary);
        })?;
        let dir = parent_dir(&path);
        fs.sync_dir(&dir)
            .map_err(|e| LogError::io(&dir, "cannot sync the directory", e))?;
        Appender::new(fs, lock, file, magic, end, end, records)
    }
}

/// Atomically replaces a locked file with a new one that contains the records that `write` adds. There must be no
/// [`Appender`] for the file. After an error the old file is unchanged. If only the sync of the directory fails,
/// [`Appender::open`] repeats it.
pub fn replace(
    fs: &dyn FileSystem,
    lock: &Lock,
    magic: Magic,
    write: impl FnOnce(&mut RecordWriter) -> Result<(), LogError>,
) -> Result<LogEnd, LogError> {
    let path = lock.file();
    remove_stale(fs, path)?;
    let temporary = temporary_path(path);
    let made = write_and_rename(fs, path, &temporary, magic, Replace::Yes, write);
    let (_, end, records) = made.inspect_err(|_| {
        let _ = fs.remove(&temporary);
    })?;
    let dir = parent_dir(path);
    if let Err(error) = fs.sync_dir(&dir) {
        let error = LogError::io(&dir, "cannot sync the directory", error);
        tracing::warn!("{error}; retrying before the next write");
    }
    Ok(LogEnd {
        magic,
        offset: end,
        records,
        base: end,
        file_len: end,
        torn: None,
    })
}

/// A new file, its length in bytes, and its number of records.
type NewFile = (Arc<dyn LogFile>, u64, u64);

/// Writes and syncs a new file at `temporary` and renames it to `path`.
fn write_and_rename(
    fs: &dyn FileSystem,
    path: &Path,
    temporary: &Path,
    magic: Magic,
    replace: Replace,
    write: impl FnOnce(&mut RecordWriter) -> Result<(), LogError>,
) -> Result<NewFile, LogError> {
    let failed = |e: io::Error| match e.kind() {
        io::ErrorKind::AlreadyExists => LogError::Exists {
            file: path.to_path_buf(),
        },
        _ => LogError::io(path, "cannot write the new database file", e),
    };
    let like = (replace == Replace::Yes).then_some(path);
    let file = fs.create_new(temporary, like).map_err(failed)?;
    let mut writer = RecordWriter::new(temporary.to_path_buf(), file.clone(), magic);
    write(&mut writer)?;
    let (end, records) = writer.finish()?;
    fs.rename(temporary, path, replace).map_err(failed)?;
    Ok((file, end, records))
}
