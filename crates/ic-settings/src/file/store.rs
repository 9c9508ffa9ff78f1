//! Reads and changes a settings file on the disk. A reader needs no lock, as a change replaces the whole file at once.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{
    DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, chown, fchown,
};
use std::path::{Path, PathBuf};

use anyhow::Context;
use ovsdb_file::{FirstOwner, parent_dir, replace_file, resolve};
use ovsdb_util::text;
use serde::{Deserialize, Serialize};

use super::SettingsFile;

/// Maximum size of a file in bytes. A larger one is an error.
const MAX_SIZE: u64 = 1 << 20;

/// Reads a small file. Returns `None` if there is none, but fails for a broken link: its disk may not be mounted.
pub fn read_bytes(path: &Path) -> anyhow::Result<Option<Vec<u8>>> {
    let reason = match File::open(path).and_then(|it| ovsdb_util::read_limited(it, MAX_SIZE)) {
        Ok(bytes) => return Ok(Some(bytes)),
        Err(error) if error.kind() == ErrorKind::NotFound && !path.is_symlink() => return Ok(None),
        Err(error) => text::os_error_text(&error),
    };
    anyhow::bail!("{}: cannot be read: {reason}", text::path(path))
}

/// Reads a settings file. Returns `None` if there is none.
pub fn read(path: &Path) -> anyhow::Result<Option<SettingsFile>> {
    Ok(read_bytes(path)?.map(|it| SettingsFile::parse(&it)))
}

/// Changes or creates a settings file, while other changes wait. Nothing is written if `change` fails.
pub fn edit<T>(
    path: &Path,
    change: impl FnOnce(&mut SettingsFile) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let _lock = lock(path).with_context(|| format!("{}: cannot be locked", text::path(path)))?;
    let before = read_bytes(path)?;
    let mut file = SettingsFile::parse(before.as_deref().unwrap_or_default());
    let result = change(&mut file)?;
    let after = file.to_bytes();
    anyhow::ensure!(after.len() as u64 <= MAX_SIZE, "the settings are too large");
    if before.as_ref() != Some(&after) {
        write(&resolve(path), &after, Access::of(path))?;
    }
    Ok(result)
}

/// Saves settings as `PATH.EXTENSION`, with the access rights of `path`. Returns the new path.
pub fn save_copy(path: &Path, extension: &str, file: &SettingsFile) -> anyhow::Result<PathBuf> {
    let copy = path.with_added_extension(extension);
    write(&copy, &file.to_bytes(), Access::of(path))?;
    Ok(copy)
}

/// Returns whether [`edit`] has ever been called for a file, which may be gone since.
pub fn was_edited(path: &Path) -> bool {
    lock_path(path).exists()
}

fn lock_path(path: &Path) -> PathBuf {
    path.with_added_extension("lock")
}

fn lock(path: &Path) -> io::Result<File> {
    fs::create_dir_all(parent_dir(path))?;
    let file = OpenOptions::new()
        .append(true)
        .create(true)
        .mode(0o600)
        .open(lock_path(path))?;
    file.lock()?;
    Ok(file)
}

/// The owner and the mode of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    user: u32,
    group: u32,
    mode: u32,
}

impl Access {
    /// Returns those of a file, or `None` if it does not exist.
    pub fn of(path: &Path) -> Option<Access> {
        let found = fs::metadata(path).ok()?;
        Some(Access {
            user: found.uid(),
            group: found.gid(),
            mode: found.mode(),
        })
    }

    /// Creates a directory with this owner and mode, unless it exists.
    pub fn create_directory(self, path: &Path) -> io::Result<()> {
        if path.exists() {
            return Ok(());
        }
        fs::create_dir_all(parent_dir(path))?;
        DirBuilder::new().mode(0o700).create(path)?;
        chown(path, Some(self.user), Some(self.group))?;
        fs::set_permissions(path, Permissions::from_mode(self.mode & 0o777))
    }
}

/// Replaces a file atomically and durably. Without `access`, all users can read it.
pub fn write(path: &Path, bytes: &[u8], access: Option<Access>) -> anyhow::Result<()> {
    let written = replace_file(path, FirstOwner::Process, 0o600, |file| {
        file.write_all(bytes)?;
        fchown(&*file, access.map(|it| it.user), access.map(|it| it.group))?;
        let mode = access.map_or(0o644, |it| it.mode & 0o777);
        file.set_permissions(Permissions::from_mode(mode))
    });
    written.with_context(|| format!("{}: cannot be written", text::path(path)))
}
