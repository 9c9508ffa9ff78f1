//! Appends to a log file so that it stays valid after any failure.
//!
//! After a failed sync the kernel may mark pages as clean that it has not written. A later sync would then succeed
//! without writing them. So the unsynced bytes stay in memory, along with the synced bytes in the same block. After a
//! failure, they are written again before the next append.

mod placement_check;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tracing::Span;

use crate::file_system::{read_full_at, write_all_at};
use crate::placement::Placement;
use crate::record::MAX_RETAINED_CAPACITY;
use crate::{Access, Counters, FileSystem, Lock, LogEnd, LogError, LogFile, Magic, RecordBuffer};

/// The page size in bytes. A failed write can damage a whole page.
const BLOCK_SIZE: u64 = 4096;

/// A valid, locked file that is open for appending.
#[derive(Debug)]
pub struct Appender {
    pub(crate) fs: Arc<dyn FileSystem>,
    lock: Lock,
    file: Arc<dyn LogFile>,
    magic: Magic,
    /// The size after the last compaction (see [`LogEnd::base`]).
    base: u64,
    records: u64,
    /// The length of the valid file.
    end: u64,
    /// The length up to which the file is known to be durable.
    synced: u64,
    /// The bytes `[tail_at, end)`, where `tail_at` is the beginning of the block that contains
    /// `synced`.
    tail: Vec<u8>,
    tail_at: u64,
    /// Whether the tail must be written again after a failed write or sync.
    needs_restore: bool,
    /// Whether the directory must be synced after a rename.
    dir_unsynced: bool,
    /// The name and identity of the file in use. `None` before the log has started, or if the file could not be opened
    /// for reading.
    placement: Option<Placement>,
    /// Whether the last check found that the records are in no named file. Appends fail while that is the case.
    is_lost: bool,
    /// Whether the lock file was deleted and could not be locked again.
    lacks_lock: bool,
    pub(crate) counters: Arc<Counters>,
    /// The tracing span for messages about this file.
    span: Span,
}

impl Appender {
    /// Opens the locked file for appending at the end that a [`Reader`](crate::Reader) found.
    /// Removes an incomplete last record and the temporary file of an interrupted compaction. Syncs
    /// the file and its directory, so that the replayed records are durable before the caller uses
    /// them.
    pub fn open(fs: Arc<dyn FileSystem>, lock: Lock, end: &LogEnd) -> Result<Appender, LogError> {
        let (path, file) = open_at_end(&*fs, &lock, end)?;
        remove_stale(&*fs, &path)?;
        if end.torn.is_some() {
            file.truncate(end.offset)
                .map_err(|e| LogError::io(&path, "cannot remove the incomplete last record", e))?;
        }
        file.sync_data()
            .map_err(|e| LogError::io(&path, "cannot sync", e))?;
        // The process that wrote the file may have been killed between renaming it and syncing the
        // directory.
        let dir = parent_dir(&path);
        fs.sync_dir(&dir)
            .map_err(|e| LogError::io(&dir, "cannot sync the directory", e))?;
        Appender::new(fs, lock, file, end.magic, end.offset, end.base, end.records)
    }

    /// Opens a file that this process has [created](Self::create), and has kept locked since. It needs no sync.
    pub fn open_created(
        fs: Arc<dyn FileSystem>,
        lock: Lock,
        end: &LogEnd,
    ) -> Result<Appender, LogError> {
        let (_, file) = open_at_end(&*fs, &lock, end)?;
        Appender::new(fs, lock, file, end.magic, end.offset, end.base, end.records)
    }

    pub(crate) fn new(
        fs: Arc<dyn FileSystem>,
        lock: Lock,
        file: Arc<dyn LogFile>,
        magic: Magic,
        end: u64,
        base: u64,
        records: u64,
    ) -> Result<Appender, LogError> {
        let (tail, tail_at) = last_block(&*file, lock.file(), end)?;
        Ok(Appender {
            fs,
            lock,
            file,
            magic,
            base,
            records,
            end,
            synced: end,
            tail,
            tail_at,
            needs_restore: false,
            dir_unsynced: false,
            placement: None,
            is_lost: false,
            lacks_lock: false,
            counters: Arc::default(),
            span: Span::current(),
        })
    }

    /// Counts further operations in `counters`.
    pub fn with_counters(self, counters: Arc<Counters>) -> Appender {
        Appender { counters, ..self }
    }

    pub(crate) fn span(&self) -> &Span {
        &self.span
    }

    pub(crate) fn set_span(&mut self, span: Span) {
        self.span = span;
    }

    /// Returns the file's absolute path with links resolved.
    pub fn path(&self) -> &Path {
        self.lock.file()
    }

    /// Returns the kind of file.
    pub fn magic(&self) -> Magic {
        self.magic
    }

    /// Returns the length of the valid file in bytes.
    #[expect(clippy::len_without_is_empty, reason = "a valid file is never empty")]
    pub fn len(&self) -> u64 {
        self.end
    }

    /// Returns the length up to which the file is known to be durable, in bytes.
    pub fn synced(&self) -> u64 {
        self.synced
    }

    /// Returns the size after the last compaction, in bytes (see [`LogEnd::base`]).
    pub fn base(&self) -> u64 {
        self.base
    }

    /// Returns the number of records read and written since the file was opened.
    pub fn records(&self) -> u64 {
        self.records
    }

    /// Returns whether an earlier failure still has to be repaired. The next append attempts the repair first.
    pub fn needs_repair(&self) -> bool {
        self.needs_restore || self.dir_unsynced
    }

    /// Closes the file, and returns its lock and its end. For files that were just created.
    pub fn into_parts(self) -> (Lock, LogEnd) {
        let end = LogEnd {
            magic: self.magic,
            offset: self.end,
            records: self.records,
            base: self.base,
            file_len: self.end,
            torn: None,
        };
        (self.lock, end)
    }

    pub(crate) fn file(&self) -> &Arc<dyn LogFile> {
        &self.file
    }

    /// Appends the records in one write, without a sync. After an error, none of them remains in
    /// the file.
    pub fn append(&mut self, records: &RecordBuffer) -> Result<(), LogError> {
        self.check_before_append()?;
        self.repair()?;
        let bytes = records.as_bytes();
        if let Err(e) = write_all_at(&*self.file, bytes, self.end) {
            let error = LogError::io(
                self.path(),
                format!("cannot write {} bytes at offset {}", bytes.len(), self.end),
                e,
            );
            self.needs_restore = true;
            self.counters.failures.increment();
            self.try_repair();
            return Err(error);
        }
        self.counters.appended.add(bytes.len() as u64);
        self.tail.extend_from_slice(bytes);
        self.end += bytes.len() as u64;
        self.records += records.records();
        self.debug_check();
        Ok(())
    }

    /// Makes all appended records durable. fdatasync suffices: it covers the length, and nothing reads the file's
    /// times. After an error, the caller can discard records that it has not acknowledged with
    /// [`roll_back`](Self::roll_back).
    pub fn sync(&mut self) -> Result<(), LogError> {
        self.repair()?;
        if self.synced == self.end {
            return Ok(());
        }
        match self.counters.sync(|| self.file.sync_data()) {
            Ok(()) => {
                self.mark_synced();
                Ok(())
            }
            Err(e) => {
                self.needs_restore = true;
                self.counters.failures.increment();
                Err(LogError::io(self.path(), "cannot sync", e))
            }
        }
    }

    /// Discards what was appended after offset `to` (in bytes, at least [`synced`](Self::synced)),
    /// and tries to repair the file. If that fails, the next append tries again.
    pub fn roll_back(&mut self, to: u64) {
        let to = to.clamp(self.synced, self.end);
        self.tail
            .truncate(usize::try_from(to - self.tail_at).unwrap_or(usize::MAX));
        self.end = to;
        self.debug_check();
        self.needs_restore = true;
        self.try_repair();
    }

    /// Restores the file's valid content after a failure, and syncs it. Does nothing if there was
    /// no failure.
    pub fn repair(&mut self) -> Result<(), LogError> {
        let repaired = self.sync_dir_and_restore();
        if repaired.is_err() {
            self.counters.failures.increment();
        }
        repaired
    }

    fn sync_dir_and_restore(&mut self) -> Result<(), LogError> {
        if self.dir_unsynced {
            let dir = parent_dir(self.path());
            self.fs
                .sync_dir(&dir)
                .map_err(|e| LogError::io(&dir, "cannot sync the directory", e))?;
            self.dir_unsynced = false;
        }
        if self.needs_restore {
            self.restore()
                .map_err(|e| LogError::io(self.path(), "cannot repair after a failed write", e))?;
            self.needs_restore = false;
            self.mark_synced();
        }
        Ok(())
    }

    fn try_repair(&mut self) {
        if let Err(error) = self.repair() {
            tracing::warn!(parent: &self.span, "{error}; retrying before the next write");
        }
    }

    fn restore(&self) -> io::Result<()> {
        if self.is_overwritten() {
            return Ok(());
        }
        // The file is not truncated below `end`: acknowledged bytes are overwritten with the same
        // bytes, never removed.
        self.file.truncate(self.end)?;
        write_all_at(&*self.file, &self.tail, self.tail_at)?;
        self.counters.sync(|| self.file.sync_data())
    }

    /// Asserts that the offsets are consistent. With a wrong `tail_at`, a repair would overwrite acknowledged records.
    fn debug_check(&self) {
        debug_assert!(
            self.tail_at <= self.synced,
            "the tail has all unsynced bytes"
        );
        debug_assert!(self.synced <= self.end);
        debug_assert_eq!(self.tail_at + self.tail.len() as u64, self.end);
    }

    fn mark_synced(&mut self) {
        self.synced = self.end;
        // The tail begins inside the block if `switch_to` could not read the block. It cannot grow backwards.
        let keep_from = self.tail_at.max(self.synced / BLOCK_SIZE * BLOCK_SIZE);
        let gone = usize::try_from(keep_from - self.tail_at).unwrap_or(usize::MAX);
        self.tail.drain(..gone.min(self.tail.len()));
        self.tail.shrink_to(MAX_RETAINED_CAPACITY);
        self.tail_at = keep_from;
        self.debug_check();
    }

    /// Continues with a file that was just renamed over the old one. Until the directory is synced,
    /// a power cut could bring the old file back. So nothing is appended before that sync succeeds;
    /// it is retried like every repair.
    pub(crate) fn switch_to(&mut self, file: Arc<dyn LogFile>, end: u64, base: u64) {
        debug_assert!(
            !self.needs_repair() && self.synced == self.end,
            "the old file is synced"
        );
        self.file = file;
        (self.end, self.synced, self.base) = (end, end, base);
        self.dir_unsynced = true;
        // Without the block's bytes, repairs start at the end of the file.
        (self.tail, self.tail_at) =
            last_block(&*self.file, self.lock.file(), end).unwrap_or((Vec::new(), end));
        self.debug_check();
        self.try_repair();
    }
}

/// Opens a locked file for writing, and checks that its length has not changed since it was read. Returns the path and
/// the file.
fn open_at_end(
    fs: &dyn FileSystem,
    lock: &Lock,
    end: &LogEnd,
) -> Result<(PathBuf, Arc<dyn LogFile>), LogError> {
    let path = lock.file().to_path_buf();
    let failed = |error| LogError::io(&path, "cannot open the database for writing", error);
    let file = fs.open(&path, Access::ReadWrite).map_err(failed)?;
    let found = file.len().map_err(failed)?;
    if found != end.file_len {
        return Err(LogError::Changed {
            file: path,
            expected: end.file_len,
            found,
        });
    }
    Ok((path, file))
}

fn last_block(file: &dyn LogFile, path: &Path, end: u64) -> Result<(Vec<u8>, u64), LogError> {
    let at = end / BLOCK_SIZE * BLOCK_SIZE;
    let mut tail = vec![0; usize::try_from(end - at).unwrap_or(0)];
    let got = read_full_at(file, &mut tail, at)
        .map_err(|e| LogError::io(path, format!("cannot read at offset {at}"), e))?;
    if got < tail.len() {
        return Err(LogError::Changed {
            file: path.to_path_buf(),
            expected: end,
            found: at + got as u64,
        });
    }
    Ok((tail, at))
}

/// Returns the directory of a file, which is `.` for a bare name.
pub fn parent_dir(path: &Path) -> PathBuf {
    path.parent()
        .filter(|p| !p.as_os_str().is_empty())
        .unwrap_or(Path::new("."))
        .to_path_buf()
}

/// Returns the path of the temporary file that will replace the database. `ovsdb-server` uses the same name.
pub(crate) fn temporary_path(path: &Path) -> PathBuf {
    with_suffix(path, ".tmp")
}

pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Removes the temporary file of an interrupted compaction, if there is one.
pub(crate) fn remove_stale(fs: &dyn FileSystem, path: &Path) -> Result<(), LogError> {
    let stale = temporary_path(path);
    match fs.remove(&stale) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(LogError::io(
            &stale,
            "cannot remove the temporary file of an interrupted compaction",
            e,
        )),
        _ => Ok(()),
    }
}
