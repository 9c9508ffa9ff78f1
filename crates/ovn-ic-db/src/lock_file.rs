//! The lock file of a database, for commands that only check whether it is locked.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use ovsdb_file::{Holder, resolve};
use rustix::process::{Flock, FlockType, fcntl_getlk};

/// Returns the path of a database's lock file, which may not exist. Follows `path` if it is a symbolic link.
pub fn lock_path(path: &Path) -> PathBuf {
    let file = resolve(path);
    let mut name = std::ffi::OsString::from(".");
    name.push(file.file_name().unwrap_or_default());
    name.push(".~lock~");
    file.with_file_name(name)
}

/// Returns the process that has locked the database, or `None` if it is not locked. Locks of this process do not
/// count.
///
/// # Errors
/// If the lock file cannot be opened or queried.
pub fn holder(path: &Path) -> io::Result<Option<Holder>> {
    let file = match File::open(lock_path(path)) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let held = fcntl_getlk(&file, &Flock::from(FlockType::WriteLock))?;
    Ok(held.map(|lock| match lock.pid {
        Some(pid) => Holder::Process(pid.as_raw_nonzero().get().unsigned_abs()),
        // The process is in another PID namespace, as in another container.
        None => Holder::Unknown,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_path_follows_symbolic_links() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let link = directory.path().join("link");
        std::os::unix::fs::symlink("a.db", &link)?;
        assert_eq!(lock_path(&link), directory.path().join(".a.db.~lock~"));
        assert!(holder(&link)?.is_none());
        Ok(())
    }
}
