//! PID files that stay locked while their process runs. The lock lets Open vSwitch's tools and other servers
//! detect stale files (ovs-vswitchd(8), `--pidfile`).

use std::fs::{File, Metadata};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::process::{Flock, FlockType, Pid, PidfdFlags, fcntl_getlk, pidfd_open};

/// How long a starting server waits for the previous one to exit. `kill` returns before that has happened.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// PID files of this process, by device and inode. POSIX locks do not exclude the own process, and closing any
/// descriptor of a file releases its locks: an own PID file must not be opened again.
static HELD: Mutex<Vec<FileId>> = Mutex::new(Vec::new());

type FileId = (u64, u64);

/// The reason why a PID file could not be created.
#[derive(Debug, thiserror::Error)]
pub enum PidFileError {
    /// A running process has locked the file.
    #[error("{path}: already running as pid {pid}, aborting")]
    Running {
        path: PathBuf,
        /// ID of the process.
        pid: u32,
    },
    /// Another process is creating the file at the moment.
    #[error("{path}: another process is starting with this pid file")]
    Starting { path: PathBuf },
    /// A file operation has failed.
    #[error("{path}: {what} failed ({error})")]
    Io {
        path: PathBuf,
        /// Failed operation.
        what: &'static str,
        error: io::Error,
    },
}

/// A PID file of this process. Dropping it removes the file, unless that was replaced.
#[derive(Debug)]
pub struct PidFile {
    path: PathBuf,
    /// Open file, which holds the lock.
    file: Option<File>,
    id: FileId,
}

fn id_of(found: &Metadata) -> FileId {
    (found.dev(), found.ino())
}

impl PidFile {
    /// Writes the ID of this process to `path`. A file that no process has locked is replaced. If another
    /// process holds the lock, this blocks for a short time in case that process is exiting.
    pub fn create(path: &Path) -> Result<PidFile, PidFileError> {
        match PidFile::make(path, false) {
            Err(PidFileError::Running { pid, .. }) => wait_for_exit(pid),
            outcome => return outcome,
        }
        PidFile::make(path, false)
    }

    /// Creates a PID file like [`create`](Self::create), but also replaces one that a running process has
    /// locked.
    pub fn overwrite(path: &Path) -> Result<PidFile, PidFileError> {
        PidFile::make(path, true)
    }

    fn make(path: &Path, overwrite: bool) -> Result<PidFile, PidFileError> {
        // The lock is held until the end, so that two threads cannot create the same file.
        let mut held = HELD.lock();
        let temporary = {
            let mut name = path.as_os_str().to_owned();
            name.push(".tmp");
            PathBuf::from(name)
        };
        let failed = |what| {
            let path = temporary.clone();
            move |error: io::Error| PidFileError::Io { path, what, error }
        };
        // A regular file stays, as another starting server may hold its lock. No server leaves a symbolic link.
        if temporary.is_symlink() {
            let _ = std::fs::remove_file(&temporary);
        }
        let mut file = File::options()
            .read(true)
            .append(true)
            .create(true)
            .open(&temporary)
            .map_err(failed("create"))?;
        ovsdb_file::owner::inherit(&temporary);
        let starting = || PidFileError::Starting {
            path: path.to_path_buf(),
        };
        try_lock(&file)
            .map_err(failed("lock"))?
            .then_some(())
            .ok_or_else(starting)?;
        let id = id_of(&file.metadata().map_err(failed("stat"))?);
        // The previous holder of the lock has renamed the file that was opened here.
        if !std::fs::symlink_metadata(&temporary).is_ok_and(|found| id_of(&found) == id) {
            return Err(starting());
        }
        let free = if overwrite {
            Ok(())
        } else {
            remove_stale(path, &held)
        };
        let written = free.and_then(|()| {
            file.set_len(0).map_err(failed("truncate"))?;
            file.write_all(format!("{}\n", std::process::id()).as_bytes())
                .map_err(failed("write"))?;
            std::fs::rename(&temporary, path).map_err(failed("rename"))
        });
        if let Err(error) = written {
            let _ = std::fs::remove_file(&temporary);
            return Err(error);
        }
        held.push(id);
        ovsdb_net::runtime_files::register(path, id);
        Ok(PidFile {
            path: path.to_path_buf(),
            file: Some(file),
            id,
        })
    }

    /// Creates the file again unless it is in place, and returns whether it did. As in [`create`](Self::create), the
    /// file of another running process is not replaced.
    pub(crate) fn renew(&mut self) -> Result<bool, PidFileError> {
        if ovsdb_net::runtime_files::is_in_place(&self.path, self.id) {
            return Ok(false);
        }
        *self = PidFile::make(&self.path, false)?;
        Ok(true)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for PidFile {
    fn drop(&mut self) {
        let mut held = HELD.lock();
        ovsdb_net::runtime_files::remove(&self.path, self.id);
        self.file = None;
        held.retain(|id| *id != self.id);
    }
}

/// Waits for a process to exit, up to [`EXIT_TIMEOUT`]. Waiting for its lock would not be enough, because the kernel
/// closes its sockets later. Errors only shorten the wait: the caller checks the lock again.
fn wait_for_exit(pid: u32) {
    if pid != std::process::id()
        && let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw)
        && let Ok(process) = pidfd_open(pid, PidfdFlags::empty())
        && let Ok(timeout) = Timespec::try_from(EXIT_TIMEOUT)
    {
        let _ = poll(&mut [PollFd::new(&process, PollFlags::IN)], Some(&timeout));
    }
}

/// Locks a file. Returns false if another process has locked it.
fn try_lock(file: &File) -> io::Result<bool> {
    match fcntl_lock(file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(true),
        Err(rustix::io::Errno::AGAIN | rustix::io::Errno::ACCESS) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Removes a PID file whose process has ended. Returns an error if it is running.
fn remove_stale(path: &Path, held: &[FileId]) -> Result<(), PidFileError> {
    let failed = |what| {
        move |error| PidFileError::Io {
            path: path.to_path_buf(),
            what,
            error,
        }
    };
    match std::fs::metadata(path) {
        Ok(found) if held.contains(&id_of(&found)) => {
            return Err(PidFileError::Running {
                path: path.to_path_buf(),
                pid: std::process::id(),
            });
        }
        Ok(_) => {}
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(e) => return Err(failed("stat")(e)),
    }
    let file = File::options()
        .read(true)
        .write(true)
        .open(path)
        .map_err(failed("open"))?;
    if !try_lock(&file).map_err(failed("lock"))? {
        return Err(PidFileError::Running {
            path: path.to_path_buf(),
            pid: holder(&file),
        });
    }
    // The file may only be removed with the lock held, and only if it still has this name.
    let id = id_of(&file.metadata().map_err(failed("stat"))?);
    if !std::fs::metadata(path).is_ok_and(|found| id_of(&found) == id) {
        return Err(PidFileError::Starting {
            path: path.to_path_buf(),
        });
    }
    std::fs::remove_file(path).map_err(failed("remove"))
}

/// Returns the process that holds the lock, or else the one in the file.
fn holder(mut file: &File) -> u32 {
    if let Ok(Some(lock)) = fcntl_getlk(file, &Flock::from(FlockType::WriteLock))
        && let Some(pid) = lock.pid
    {
        return pid.as_raw_nonzero().get().unsigned_abs();
    }
    let mut text = String::new();
    let _ = Read::by_ref(&mut file).take(20).read_to_string(&mut text);
    text.trim().parse().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_contains_pid_until_dropped() {
        let folder = tempfile::tempdir().unwrap();
        let (a, b) = (folder.path().join("a.pid"), folder.path().join("b.pid"));
        std::fs::write(&a, "999999\n").unwrap();
        let first = PidFile::create(&a).expect("stale");
        let other = PidFile::create(&b).expect("another");
        assert_eq!(
            std::fs::read_to_string(&a).unwrap(),
            format!("{}\n", std::process::id())
        );
        let error = PidFile::create(&a).expect_err("ours").to_string();
        assert!(
            error.contains(&format!("already running as pid {}", std::process::id())),
            "{error}"
        );
        drop(first);
        assert!(!a.exists() && b.exists());
        drop(PidFile::create(&a).expect("free again"));
        drop(other);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    }

    #[test]
    fn replaced_file_is_not_removed() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.pid");
        let first = PidFile::create(&path).unwrap();
        std::fs::remove_file(&path).unwrap();
        std::fs::write(&path, "1\n").unwrap();
        drop(first);
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "1\n");
    }

    #[test]
    fn leftover_link_is_not_followed() {
        let folder = tempfile::tempdir().unwrap();
        let target = folder.path().join("target");
        std::os::unix::fs::symlink(&target, folder.path().join("a.pid.tmp")).unwrap();
        PidFile::create(&folder.path().join("a.pid")).expect("no obstacle");
        assert!(!target.exists());
    }
}
