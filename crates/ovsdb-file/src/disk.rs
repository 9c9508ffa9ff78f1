//! The real file system.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use rustix::fs::{Advice, CWD, FlockOperation, FsWord, Mode, OFlags, RenameFlags};
use rustix::io::Errno;

use crate::append::parent_dir;
use crate::{Access, FileId, FileSystem, LogFile, Replace, owner};

#[derive(Clone, Copy, Debug, Default)]
pub struct Disk;

#[derive(Debug)]
struct DiskFile(File);

impl FileSystem for Disk {
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn LogFile>> {
        let flags = match access {
            Access::Read => OFlags::RDONLY,
            Access::ReadWrite => OFlags::RDWR,
        };
        // NONBLOCK: opening a FIFO must not block. The flag has no effect on regular files.
        let flags = flags | OFlags::CLOEXEC | OFlags::NONBLOCK | OFlags::NOCTTY;
        let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
        let kind = file.metadata()?.file_type();
        if kind.is_dir() {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        if !kind.is_file() {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "not a regular file",
            ));
        }
        if access == Access::ReadWrite {
            lock_for_writing(&file)?;
        }
        Ok(Arc::new(DiskFile(file)))
    }

    fn create_new(&self, path: &Path, like: Option<&Path>) -> io::Result<Arc<dyn LogFile>> {
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(path, flags, Mode::from_raw_mode(0o660))?);
        match like {
            Some(like) => copy_ownership(&file, path, like),
            None => owner::inherit(path),
        }
        lock_for_writing(&file)?;
        Ok(Arc::new(DiskFile(file)))
    }

    fn rename(&self, from: &Path, to: &Path, replace: Replace) -> io::Result<()> {
        match replace {
            Replace::Yes => Ok(rustix::fs::rename(from, to)?),
            Replace::No => {
                match rustix::fs::renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
                    // Some file systems (NFS, some FUSE ones) do not support NOREPLACE. The caller
                    // holds the database's lock, so no other server creates the file between the
                    // check and the rename.
                    Err(rustix::io::Errno::INVAL | rustix::io::Errno::NOSYS) => {
                        if self.exists(to)? {
                            return Err(io::ErrorKind::AlreadyExists.into());
                        }
                        Ok(rustix::fs::rename(from, to)?)
                    }
                    other => Ok(other?),
                }
            }
        }
    }

    fn link(&self, file: &Path, name: &Path) -> io::Result<()> {
        match std::fs::hard_link(file, name) {
            // Not all file systems have hard links.
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => copy(file, name),
            result => result,
        }
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        match std::fs::symlink_metadata(path) {
            Ok(_) => Ok(true),
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(e) => Err(e),
        }
    }

    fn id(&self, path: &Path) -> io::Result<FileId> {
        let metadata = std::fs::metadata(path)?;
        Ok(FileId {
            device: metadata.dev(),
            inode: metadata.ino(),
        })
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let synced = match rustix::fs::open(dir, flags, Mode::empty()) {
            Ok(open) => rustix::fs::fsync(&open),
            Err(error) => Err(error),
        };
        match synced {
            Err(error) if is_dir_sync_unsupported(error) => {
                if UNSYNCED.set((dir.to_owned(), error.into())).is_ok() {
                    tracing::warn!(
                        "{}: cannot sync this directory ({error}): after a power cut, new files in it may be \
                         missing and removed ones may be back",
                        dir.display()
                    );
                }
                Ok(())
            }
            other => Ok(other?),
        }
    }
}

fn copy(file: &Path, name: &Path) -> io::Result<()> {
    let mut from = File::open(file)?;
    let mut to = File::options()
        .write(true)
        .create_new(true)
        .mode(owner::mode_of(&from)?)
        .open(name)?;
    owner::inherit(name);
    let copied = io::copy(&mut from, &mut to).and_then(|_| to.sync_all());
    if copied.is_err() {
        // Ignore a failed cleanup, so that the caller sees the original error.
        let _ = std::fs::remove_file(name);
    }
    copied
}

static UNSYNCED: OnceLock<(PathBuf, io::Error)> = OnceLock::new();

/// Returns the first directory whose failed sync this process has tolerated, with the error. Opening a database file
/// syncs its directory, so a server knows this from its start.
pub fn unsynced_directory() -> Option<&'static (PathBuf, io::Error)> {
    UNSYNCED.get()
}

/// Returns whether an error means that directories cannot be synced here. That is so on some
/// network, FUSE and 9p file systems, and where this user may not list the directory. Any other
/// error is a failure of the disk.
fn is_dir_sync_unsupported(error: Errno) -> bool {
    matches!(
        error,
        Errno::INVAL | Errno::NOTSUP | Errno::NOSYS | Errno::BADF | Errno::ACCESS | Errno::PERM
    )
}

/// Syncs a file's directory, so that a created, renamed or linked file keeps its name after a power
/// cut. All code that creates files next to a database uses this or [`FileSystem::sync_dir`], as
/// they tolerate file systems that cannot sync directories.
pub fn sync_parent_dir(file: &Path) -> io::Result<()> {
    Disk.sync_dir(&parent_dir(file))
}

/// The time to wait for a file that another server has locked, as that server may be about to exit.
const FILE_LOCK_TIMEOUT: Duration = Duration::from_secs(1);
const FILE_LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(10);
/// The statfs(2) types of file systems on which a lock also blocks readers. Both values are SMB.
const FILE_SYSTEMS_WITH_MANDATORY_LOCKS: [FsWord; 2] = [0xFF53_4D42, 0xFE53_4D42];

/// Locks the file itself, until it is closed. The database's lock file does not protect a file that
/// has two names, for example by a hard link or a bind mount, as each name has its own lock file.
fn lock_for_writing(file: &File) -> io::Result<()> {
    let kind = rustix::fs::fstatfs(file).map(|found| found.f_type);
    if kind.is_ok_and(|kind| FILE_SYSTEMS_WITH_MANDATORY_LOCKS.contains(&kind)) {
        return Ok(());
    }
    let began = Instant::now();
    loop {
        match rustix::fs::flock(file, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK) if began.elapsed() < FILE_LOCK_TIMEOUT => {
                std::thread::sleep(FILE_LOCK_RETRY_INTERVAL);
            }
            Err(Errno::WOULDBLOCK) => {
                return Err(io::Error::new(
                    io::ErrorKind::WouldBlock,
                    "another server uses this file under another name",
                ));
            }
            // Some file systems do not support these locks. The lock file has to suffice there.
            _ => return Ok(()),
        }
    }
}

/// Copies mode and owner of the old file, so that an operator's changes to them survive a
/// compaction. A failure is only logged.
fn copy_ownership(file: &File, path: &Path, like: &Path) {
    let copy = || -> io::Result<()> {
        let (old, new) = (std::fs::metadata(like)?, file.metadata()?);
        if (old.uid(), old.gid()) != (new.uid(), new.gid()) {
            match std::os::unix::fs::fchown(file, Some(old.uid()), Some(old.gid())) {
                // Only root may give a file to another user. A different owner is common, because `ovn-ctl` runs
                // `chown -R` on the directory, so this error is not logged.
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
                changed => changed?,
            }
        }
        file.set_permissions(old.permissions())
    };
    if let Err(error) = copy() {
        tracing::warn!(
            "{}: cannot copy mode and owner from {}: {error}",
            path.display(),
            like.display()
        );
    }
}

impl LogFile for DiskFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(buf, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        self.0.write_at(bytes, offset)
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.0.sync_all()
    }

    fn drop_cache(&self) -> io::Result<()> {
        Ok(rustix::fs::fadvise(&self.0, 0, None, Advice::DontNeed)?)
    }

    fn descriptor_path(&self) -> Option<PathBuf> {
        let path = PathBuf::from(format!("/proc/self/fd/{}", self.0.as_raw_fd()));
        path.is_symlink().then_some(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_with_two_names_has_one_writer() {
        let dir = tempfile::tempdir().unwrap();
        let [one, other] = ["a.db", "b.db"].map(|name| dir.path().join(name));
        let first = Disk.create_new(&one, None).unwrap();
        std::fs::hard_link(&one, &other).unwrap();
        let began = Instant::now();
        let error = Disk.open(&other, Access::ReadWrite).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::WouldBlock, "{error}");
        assert!(
            began.elapsed() >= FILE_LOCK_TIMEOUT,
            "the other server has time to exit"
        );
        Disk.open(&other, Access::Read).unwrap();
        drop(first);
        Disk.open(&other, Access::ReadWrite).unwrap();
    }

    #[test]
    fn unsupported_directory_sync_is_ignored() {
        // Linux returns EINVAL for an fsync of any directory in `/proc`.
        let dir = Path::new("/proc/self");
        let open = File::open(dir).unwrap();
        assert_eq!(rustix::fs::fsync(&open), Err(Errno::INVAL));
        Disk.sync_dir(dir).unwrap();
        sync_parent_dir(&dir.join("status")).unwrap();
        assert!(unsynced_directory().is_some());
        for error in [Errno::IO, Errno::NOSPC, Errno::NOENT, Errno::ROFS] {
            assert!(!is_dir_sync_unsupported(error), "{error}");
        }
        let missing = sync_parent_dir(Path::new("/nowhere/a.db")).unwrap_err();
        assert_eq!(missing.kind(), io::ErrorKind::NotFound);
    }

    /// No test can cut the power of a real disk. But the kernel refuses these calls for a pipe, which shows that they
    /// reach it.
    #[test]
    fn syncs_reach_the_kernel() {
        let (pipe, _) = io::pipe().unwrap();
        let file = DiskFile(std::os::fd::OwnedFd::from(pipe).into());
        file.sync_data().unwrap_err();
        file.sync_all().unwrap_err();
        file.drop_cache().unwrap_err();
    }

    #[test]
    fn file_is_copied_where_it_cannot_be_linked_and_replaces_nothing() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        // No hard link leads to another file system.
        let (from, to) = (Path::new("/proc/version"), directory.path().join("to"));
        Disk.link(from, &to)?;
        for error in [
            Disk.link(from, &to).expect_err("exists"),
            copy(from, &to).expect_err("exists"),
            Disk.create_new(&to, None).expect_err("exists"),
        ] {
            assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
        }
        assert_eq!(std::fs::read(&to)?, std::fs::read(from)?);
        Ok(())
    }

    #[test]
    fn name_that_cannot_be_looked_up_does_not_count_as_unused() {
        let dir = tempfile::tempdir().unwrap();
        let circle = dir.path().join("circle");
        std::os::unix::fs::symlink(&circle, &circle).unwrap();
        Disk.exists(&circle.join("a.db")).unwrap_err();
    }
}
