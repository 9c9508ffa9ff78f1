//! Replaces a file that is no record log, such as a settings file or a certificate, in one step.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use crate::{owner, sync_parent_dir};

/// The user who owns a new file before it is filled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstOwner {
    /// The user of this process.
    Process,
    /// The owner of the directory, as [`owner::inherit`] decides.
    Directory,
}

/// Creates or replaces a file atomically and durably, so that a reader, also after a power cut, finds either the old or
/// the whole new contents. `fill` writes to `PATH.unfinished`, which is created with `mode`. If it fails, the old file
/// stays.
pub fn replace_file(
    path: &Path,
    first_owner: FirstOwner,
    mode: u32,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    let unfinished = path.with_added_extension("unfinished");
    let mut file = match first_owner {
        FirstOwner::Process => owner::create_empty(&unfinished, mode)?,
        FirstOwner::Directory => owner::create_replacing(&unfinished, mode)?,
    };
    let renamed = fill(&mut file)
        .and_then(|()| file.sync_all())
        .and_then(|()| fs::rename(&unfinished, path));
    if renamed.is_err() {
        // The first error is the one to report.
        let _ = fs::remove_file(&unfinished);
    }
    renamed?;
    sync_parent_dir(path)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn failed_write_keeps_the_old_file_and_leaves_nothing() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("file");
        fs::write(&path, "old")?;
        let replaced = replace_file(&path, FirstOwner::Process, 0o600, |file| {
            file.write_all(b"half")?;
            Err(io::ErrorKind::StorageFull.into())
        });
        assert_eq!(replaced.unwrap_err().kind(), io::ErrorKind::StorageFull);
        assert_eq!(fs::read_to_string(&path)?, "old");
        assert_eq!(fs::read_dir(directory.path())?.count(), 1);
        Ok(())
    }

    #[test]
    fn leftover_link_is_removed_and_not_followed() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let [path, other] = ["file", "other"].map(|name| directory.path().join(name));
        fs::write(&other, "other")?;
        std::os::unix::fs::symlink(&other, directory.path().join("file.unfinished"))?;
        replace_file(&path, FirstOwner::Directory, 0o600, |file| {
            file.write_all(b"new")
        })?;
        assert_eq!(fs::read_to_string(&path)?, "new");
        assert_eq!(fs::read_to_string(&other)?, "other");
        assert_eq!(fs::read_dir(directory.path())?.count(), 2);
        Ok(())
    }
}
