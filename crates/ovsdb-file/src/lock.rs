//! The database lock that `ovsdb-server` and `ovsdb-tool` also use: a POSIX write lock on `.FILE.~lock~` in the
//! database's directory. It keeps each of these programs from using a database that another one has open.

use std::fmt::Debug;
use std::fs::File;
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::process::{Flock, FlockType, fcntl_getlk};

use crate::{Holder, LogError, parent_dir, resolve, sync_parent_dir};

/// The device and inode of each lock file that this process has locked.
///
/// POSIX locks do not exclude the process that holds them, and closing *any* descriptor of a lock
/// file releases its lock. So a process must not open a lock file again that it has locked.
static HELD_LOCKS: Mutex<Vec<(u64, u64)>> = Mutex::new(Vec::new());

fn held_locks() -> MutexGuard<'static, Vec<(u64, u64)>> {
    HELD_LOCKS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The exclusive lock of a database file. Dropping it releases the lock.
///
/// The lock file is not removed, as in `ovsdb-server`: otherwise two processes could each lock a
/// different inode.
#[derive(Debug)]
pub struct Lock {
    file: PathBuf,
    /// Releases the lock when it is dropped.
    _guard: Box<dyn Debug + Send + Sync>,
    /// The path that was locked, which may be a symbolic link to `file`, and the device and inode of the lock file.
    /// `None` for a file system with its own locks.
    origin: Option<(PathBuf, (u64, u64))>,
}

/// An open and locked lock file, which is registered in [`HELD_LOCKS`].
#[derive(Debug)]
struct LockFile {
    /// `None` only while the lock is being released.
    opened: Option<File>,
    id: (u64, u64),
}

impl Lock {
    /// Creates a lock for a [`FileSystem`](crate::FileSystem) that does its own locking. Dropping `guard` releases the
    /// lock.
    pub fn new(file: PathBuf, guard: impl Debug + Send + Sync + 'static) -> Lock {
        Lock {
            file,
            _guard: Box::new(guard),
            origin: None,
        }
    }

    /// Locks the database at `path`. The file need not exist, but its directory must. Does not
    /// wait: if another process has the lock, returns [`LogError::Locked`] with its process ID.
    pub fn acquire(path: &Path) -> Result<Lock, LogError> {
        let file = resolve(path);
        let lock_file = lock_file_path(&file)?;
        let locked_by = |holder| LogError::Locked {
            file: path.to_path_buf(),
            lock_file: lock_file.clone(),
            holder,
        };
        let failed = |error| LogError::io(&lock_file, "cannot open the lock file", error);

        let mut held_locks = held_locks();
        match std::fs::metadata(&lock_file) {
            Ok(found) if held_locks.contains(&(found.dev(), found.ino())) => {
                return Err(locked_by(Holder::ThisProcess));
            }
            Ok(_) => {}
            Err(e) if e.kind() == io::ErrorKind::NotFound => {}
            Err(e) => return Err(failed(e)),
        }
        let opened = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(&lock_file)
            .map_err(failed)?;
        crate::owner::inherit(&lock_file);
        let found = opened.metadata().map_err(failed)?;
        let id = (found.dev(), found.ino());
        match fcntl_lock(&opened, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {
                held_locks.push(id);
                let opened = Some(opened);
                let path = std::path::absolute(path).unwrap_or_else(|_| file.clone());
                Ok(Lock {
                    origin: Some((path, id)),
                    ..Lock::new(file, LockFile { opened, id })
                })
            }
            Err(rustix::io::Errno::AGAIN | rustix::io::Errno::ACCESS) => {
                Err(locked_by(find_holder(&opened)))
            }
            Err(e) => Err(LogError::io(
                &lock_file,
                "cannot lock the lock file",
                e.into(),
            )),
        }
    }

    /// Recreates the directory, the lock file and the symbolic link through which the database was opened, if another
    /// program has deleted them. Returns whether anything was recreated.
    pub(crate) fn renew(&mut self) -> Result<bool, LogError> {
        let Some((path, id)) = self.origin.clone() else {
            return Ok(false);
        };
        let is_missing = |error: io::Error| error.kind() == io::ErrorKind::NotFound;
        let lacks_link = path != self.file && path.symlink_metadata().is_err_and(is_missing);
        if lacks_link {
            create_directory_of(&path)?;
            std::os::unix::fs::symlink(&self.file, &path)
                .and_then(|()| sync_parent_dir(&path))
                .map_err(|e| LogError::io(&path, "cannot create the deleted link again", e))?;
        }
        let found = std::fs::metadata(lock_file_path(&self.file)?);
        if found.is_ok_and(|found| (found.dev(), found.ino()) == id) {
            return Ok(lacks_link);
        }
        create_directory_of(&self.file)?;
        let renewed = Lock::acquire(&self.file)?;
        self.origin = renewed.origin.map(|(_, id)| (path, id));
        self._guard = renewed._guard;
        Ok(true)
    }

    /// Returns the absolute path of the locked file, with symbolic links resolved.
    pub fn file(&self) -> &Path {
        &self.file
    }
}

impl Drop for LockFile {
    fn drop(&mut self) {
        // Closing the file releases the lock. The registry is locked meanwhile, so that it always
        // matches the locks.
        let mut held_locks = held_locks();
        drop(self.opened.take());
        held_locks.retain(|other| *other != self.id);
    }
}

/// Creates the directory of a file if it is missing.
pub(crate) fn create_directory_of(file: &Path) -> Result<(), LogError> {
    let dir = parent_dir(file);
    let missing = dir.ancestors().take_while(|dir| !dir.exists());
    let missing: Vec<&Path> = missing.collect();
    std::fs::create_dir_all(&dir)
        .and_then(|()| missing.into_iter().try_for_each(sync_parent_dir))
        .map_err(|e| LogError::io(&dir, "cannot create the deleted directory again", e))
}

fn lock_file_path(file: &Path) -> Result<PathBuf, LogError> {
    let Some(name) = file.file_name() else {
        return Err(LogError::io(
            file,
            "cannot lock the database",
            io::ErrorKind::IsADirectory.into(),
        ));
    };
    let mut lock_name = std::ffi::OsString::from(".");
    lock_name.push(name);
    lock_name.push(".~lock~");
    Ok(file.with_file_name(lock_name))
}

fn find_holder(lock_file: &File) -> Holder {
    match fcntl_getlk(lock_file, &Flock::from(FlockType::WriteLock)) {
        Ok(Some(lock)) => lock.pid.map_or(Holder::Unknown, |pid| {
            Holder::Process(pid.as_raw_nonzero().get().unsigned_abs())
        }),
        _ => Holder::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_lock_in_same_process_fails_until_first_is_released() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        let link = dir.path().join("b.db");
        std::os::unix::fs::symlink("a.db", &link).unwrap();
        let first = Lock::acquire(&path).unwrap();
        assert!(dir.path().join(".a.db.~lock~").exists());
        for other in [&path, &link] {
            let error = Lock::acquire(other).unwrap_err();
            assert!(
                matches!(
                    error,
                    LogError::Locked {
                        holder: Holder::ThisProcess,
                        ..
                    }
                ),
                "{error}"
            );
        }
        drop(first);
        assert_eq!(Lock::acquire(&link).unwrap().file(), path);
    }

    /// The kernel reports no sync, but it reports that a directory is opened, which nothing else here does.
    #[test]
    fn new_directory_is_synced_into_its_parent() {
        use rustix::fs::inotify::{CreateFlags, WatchFlags, add_watch, init};

        let dir = tempfile::tempdir().unwrap();
        let events = init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC).unwrap();
        add_watch(&events, dir.path(), WatchFlags::OPEN).unwrap();
        create_directory_of(&dir.path().join("db/a.db")).unwrap();
        rustix::io::read(&events, &mut [0; 1024]).expect("an event");
    }

    #[test]
    fn missing_directory_is_named_in_the_error() {
        let dir = tempfile::tempdir().unwrap();
        let error = Lock::acquire(&dir.path().join("none/a.db")).unwrap_err();
        assert!(error.to_string().contains("none/.a.db.~lock~"), "{error}");
    }
}
