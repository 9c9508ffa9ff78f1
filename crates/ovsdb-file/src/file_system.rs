//! The file system operations that a log needs, as traits: tests replace the disk by a simulated
//! one.

use std::fmt::Debug;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::{Lock, LogError, LogScheduler};

/// The access mode for an existing file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Read,
    ReadWrite,
}

/// Whether a rename may replace a file that exists under the new name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replace {
    /// Replaces the file atomically.
    Yes,
    /// Fails with `AlreadyExists`.
    No,
}

/// Identifies a file under any of its names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileId {
    pub device: u64,
    pub inode: u64,
}

/// A file system. Only regular files can be opened.
pub trait FileSystem: Debug + Send + Sync {
    /// Opens an existing file. Fails for directories and special files.
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn LogFile>>;

    /// Creates an empty file for reading and writing. Fails if the file exists. The new file gets
    /// the mode, and if permitted the owner, of the file `like`. If `like` is `None`, it gets mode
    /// 0660 less the umask, as in `ovsdb-server`.
    fn create_new(&self, path: &Path, like: Option<&Path>) -> io::Result<Arc<dyn LogFile>>;

    /// Renames a file within its directory.
    fn rename(&self, from: &Path, to: &Path, replace: Replace) -> io::Result<()>;

    /// Gives a file a second name, or copies it where that is not possible. Fails with `AlreadyExists`
    /// if the name is in use.
    fn link(&self, file: &Path, name: &Path) -> io::Result<()>;

    /// Removes a file. Fails with `NotFound` if there is none.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Returns whether a file of any type exists at the path.
    fn exists(&self, path: &Path) -> io::Result<bool>;

    /// Returns the ID of the file that is currently at `path`. Follows symbolic links.
    fn id(&self, path: &Path) -> io::Result<FileId>;

    /// Syncs a directory, so that the creations, renames and removals in it are durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Locks a database as [`Lock::acquire`] does.
    fn lock(&self, path: &Path) -> Result<Lock, LogError> {
        Lock::acquire(path)
    }

    /// Returns the scheduler that runs the logs on this file system, or `None` if each log has a
    /// thread.
    fn scheduler(&self) -> Option<Arc<dyn LogScheduler>> {
        None
    }
}

/// An open file. All offsets and lengths are in bytes. Methods take `&self`, so that one thread can
/// sync while another one writes.
#[expect(clippy::len_without_is_empty, reason = "no caller needs it")]
pub trait LogFile: Debug + Send + Sync {
    fn len(&self) -> io::Result<u64>;

    /// Reads at most `buf.len()` bytes. Returns 0 at the end of the file.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Writes a prefix of `bytes` and returns its length, which is at least 1 unless `bytes` is empty.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize>;

    fn truncate(&self, len: u64) -> io::Result<()>;

    /// Makes the content and the length durable (fdatasync).
    fn sync_data(&self) -> io::Result<()>;

    /// Makes the content and all metadata durable (fsync). New files need that.
    fn sync_all(&self) -> io::Result<()>;

    /// Drops the synced pages of the file from the page cache, so that the next reads come from the
    /// disk.
    fn drop_cache(&self) -> io::Result<()>;

    /// Returns a path that leads to this file even if it was deleted, or `None` if there is no such path.
    fn descriptor_path(&self) -> Option<PathBuf> {
        None
    }
}

/// Writes all of `bytes`, continuing after partial writes and interruptions.
pub(crate) fn write_all_at(
    file: &dyn LogFile,
    mut bytes: &[u8],
    mut offset: u64,
) -> io::Result<()> {
    while !bytes.is_empty() {
        match file.write_at(bytes, offset) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(n) => {
                bytes = &bytes[n.min(bytes.len())..];
                offset += n as u64;
            }
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(())
}

/// Reads until `buf` is full or the file ends, and returns the number of bytes read.
pub(crate) fn read_full_at(file: &dyn LogFile, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    let mut done = 0;
    while done < buf.len() {
        match file.read_at(&mut buf[done..], offset + done as u64) {
            Ok(0) => break,
            Ok(n) => done += n,
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(done)
}
