//! Finds the backups that a node makes of itself.
//!
//! Each is a directory `NUMBER-DATE` in [`FOLDER`], with the two files that `backup` writes. The number orders them,
//! because the clock can be wrong. These names are a persistent format.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::backup_name::stamp;

/// The directory of the backups, beside the databases.
pub const FOLDER: &str = "ovn_ic_backups";
/// Maximum number of directories of `set-aside` that are searched. Older ones are ignored.
const MAX_ASIDE: usize = 3;

/// A backup in a [`FOLDER`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalBackup {
    pub path: PathBuf,
    /// Higher than that of each earlier backup in its folder.
    pub number: u64,
    /// The whole second in which it was made, in milliseconds since 1970.
    pub time: u64,
}

impl LocalBackup {
    /// Returns the path of a new backup.
    pub fn path_in(folder: &Path, number: u64, now: SystemTime) -> PathBuf {
        folder.join(format!("{number:06}-{}", stamp(now)))
    }

    fn of_path(path: PathBuf) -> Option<LocalBackup> {
        let (number, date) = path.file_name()?.to_str()?.split_once('-')?;
        let date: jiff::Timestamp = date.parse().ok()?;
        Some(LocalBackup {
            number: number.parse().ok()?,
            time: u64::try_from(date.as_millisecond()).ok()?,
            path,
        })
    }
}

/// Returns the backups in a folder, in the order in which they were made. A missing folder has none. Blocks.
pub fn list(folder: &Path) -> io::Result<Vec<LocalBackup>> {
    let mut backups = Vec::new();
    regain_access(folder);
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(backups),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            backups.extend(LocalBackup::of_path(entry.path()));
        }
    }
    backups.sort_by_key(|backup| (backup.number, backup.time));
    Ok(backups)
}

/// Returns the backups that `set-aside` has moved away from a directory of databases, the oldest first. Those that
/// cannot be listed are left out. Blocks.
pub fn list_set_aside(directory: &Path) -> Vec<LocalBackup> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let asides =
        entries.filter(|entry| entry.file_name().as_encoded_bytes().starts_with(b"aside-"));
    let mut asides = Vec::from_iter(asides.map(|entry| entry.path()));
    // Their names begin with the date.
    asides.sort();
    let mut folders = Vec::new();
    for aside in asides {
        regain_access(&aside);
        let backups = list(&aside.join(FOLDER)).unwrap_or_default();
        if !backups.is_empty() {
            folders.push(backups);
        }
    }
    folders[folders.len().saturating_sub(MAX_ASIDE)..].concat()
}

/// Lets the owner of a directory enter it again. Kube-OVN's `ovn-central` gives mode 600 to all entries of `/etc/ovn`.
/// A failure is ignored, as the access that follows reports it.
fn regain_access(directory: &Path) {
    if let Ok(found) = fs::metadata(directory)
        && found.is_dir()
        && found.permissions().mode() & 0o700 == 0o600
    {
        let mode = found.permissions().mode() | 0o100;
        let _ = fs::set_permissions(directory, Permissions::from_mode(mode));
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    fn create(folder: &Path, number: u64, seconds: u64) -> io::Result<()> {
        let time = UNIX_EPOCH + Duration::from_secs(seconds);
        fs::create_dir_all(LocalBackup::path_in(folder, number, time))
    }

    #[test]
    fn numbers_order_the_backups_and_other_entries_are_ignored() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let folder = directory.path().join(FOLDER);
        assert_eq!(list(&folder)?, []);
        create(&folder, 1_000_000, 5)?;
        create(&folder, 999_999, 1_785_060_672)?;
        for name in [".unfinished", "mine", "7-", "7-20260726T101112Z.copy"] {
            fs::create_dir(folder.join(name))?;
        }
        fs::write(folder.join("000001-20260726T101112Z"), "")?;
        fs::set_permissions(&folder, Permissions::from_mode(0o600))?;
        let found = list(&folder)?;
        let times = Vec::from_iter(found.iter().map(|backup| backup.time));
        assert_eq!(times, [1_785_060_672_000, 5_000]);
        assert_eq!(found[0].path, folder.join("999999-20260726T101112Z"));
        assert_eq!(fs::metadata(&folder)?.permissions().mode() & 0o777, 0o700);
        Ok(())
    }

    #[test]
    fn only_the_latest_directories_with_backups_are_searched() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        for day in 1..=4 {
            let aside = directory.path().join(format!("aside-{day}"));
            create(&aside.join(FOLDER), 1, day)?;
        }
        fs::create_dir(directory.path().join("aside-5"))?;
        let found = list_set_aside(directory.path());
        let times = Vec::from_iter(found.iter().map(|backup| backup.time));
        assert_eq!(times, [2_000, 3_000, 4_000]);
        Ok(())
    }
}
