//! Renames a file that is about to be replaced to a backup with the date in its name.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use ovsdb_file::{FileSystem, parent_dir};

/// Maximum number of backups with the same base name. When reached, the next backup fails.
pub(crate) const MAX_BACKUPS: u32 = 1000;

/// Returns the names to try for a backup: `base`, `base.1`, `base.2`, ...
pub(crate) fn candidates(base: &Path) -> impl Iterator<Item = PathBuf> {
    (0..MAX_BACKUPS).map(move |number| match number {
        0 => base.to_owned(),
        _ => base.with_added_extension(number.to_string()),
    })
}

/// Gives the file a second name, `FILE.WORD-YYYYMMDDTHHMMSSZ`, and returns it. The second name is durable then.
///
/// The first name stays until the caller replaces the file, so that the database file is never missing.
pub fn keep(fs: &dyn FileSystem, file: &Path, word: &str, now: SystemTime) -> io::Result<PathBuf> {
    let base = file.with_added_extension(format!("{word}-{}", stamp(now)));
    for name in candidates(&base) {
        match fs.link(file, &name) {
            Ok(()) => {
                fs.sync_dir(&parent_dir(&name))?;
                return Ok(name);
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
    }
    Err(io::Error::new(
        io::ErrorKind::AlreadyExists,
        format!("{MAX_BACKUPS} files like {} exist", base.display()),
    ))
}

/// Returns date and time (UTC) in the basic format of ISO 8601, which has no special characters for file names.
pub(crate) fn stamp(now: SystemTime) -> String {
    let now = Timestamp::try_from(now.max(UNIX_EPOCH)).unwrap_or(Timestamp::MAX);
    now.strftime("%Y%m%dT%H%M%SZ").to_string()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::Duration;

    use super::*;

    fn at(seconds: u64) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(seconds)
    }

    #[test]
    fn time_stamp_is_a_date() {
        for (seconds, text) in [
            (0, "19700101T000000Z"),
            (951_782_399, "20000228T235959Z"),
            (951_782_400, "20000229T000000Z"),
            (951_868_800, "20000301T000000Z"),
            (1_785_060_672, "20260726T101112Z"),
            (4_107_542_399, "21000228T235959Z"),
            (4_107_542_400, "21000301T000000Z"),
            (13_569_465_600, "24000101T000000Z"),
        ] {
            assert_eq!(stamp(at(seconds)), text);
        }
    }

    #[test]
    fn each_backup_gets_its_own_name() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let file = directory.path().join("a.db");
        for (contents, end) in [
            ("first", "damaged-19700101T000000Z"),
            ("second", "damaged-19700101T000000Z.1"),
        ] {
            let new = directory.path().join("new");
            fs::write(&new, contents)?;
            fs::rename(&new, &file)?;
            let backup = keep(&ovsdb_file::Disk, &file, "damaged", at(0))?;
            assert_eq!(backup, directory.path().join(format!("a.db.{end}")));
        }
        fs::write(directory.path().join("new"), "third")?;
        fs::rename(directory.path().join("new"), &file)?;
        let read = |name: &str| fs::read_to_string(directory.path().join(name));
        assert_eq!(read("a.db")?, "third");
        assert_eq!(read("a.db.damaged-19700101T000000Z")?, "first");
        assert_eq!(read("a.db.damaged-19700101T000000Z.1")?, "second");
        Ok(())
    }
}
