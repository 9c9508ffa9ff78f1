//! Renames a file that is about to be replaced to a backup with the date in its name.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use ovsdb_file::{FileSystem, parent_dir};

/// Maximum number of backups with the same name and second. When reached, the next backup fails.
const MAX_BACKUPS: u32 = 1000;

/// Gives the file a second name, `FILE.WORD-YYYYMMDDTHHMMSSZ`, and returns it. The second name is durable then.
///
/// The first name stays until the caller replaces the file, so that the database file is never missing.
pub fn keep(fs: &dyn FileSystem, file: &Path, word: &str, now: SystemTime) -> io::Result<PathBuf> {
    let base = format!("{word}-{}", stamp(now));
    for number in 0..MAX_BACKUPS {
        let mut name = file.as_os_str().to_owned();
        name.push(".");
        name.push(&base);
        if number > 0 {
            name.push(format!(".{number}"));
        }
        let name = PathBuf::from(name);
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
        format!("{MAX_BACKUPS} files like {}.{base} exist", file.display()),
    ))
}

/// Returns date and time (UTC) in the basic format of ISO 8601, which has no special characters for file names.
fn stamp(now: SystemTime) -> String {
    let seconds = now
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs());
    let (days, second) = (seconds / 86_400, seconds % 86_400);
    let (year, month, day) = date(days);
    let (hour, minute, second) = (second / 3600, second / 60 % 60, second % 60);
    format!("{year:04}{month:02}{day:02}T{hour:02}{minute:02}{second:02}Z")
}

/// Returns year, month and day of the given number of days since 1970-01-01.
fn date(mut days: u64) -> (u64, u64, u64) {
    // All cycles of 400 years have the same length.
    let cycles = days / 146_097;
    days %= 146_097;
    let mut year = 1970 + 400 * cycles;
    let leap =
        |year: u64| year.is_multiple_of(4) && !year.is_multiple_of(100) || year.is_multiple_of(400);
    while days >= 365 + u64::from(leap(year)) {
        days -= 365 + u64::from(leap(year));
        year += 1;
    }
    let february = 28 + u64::from(leap(year));
    let mut month = 1;
    for length in [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31] {
        if days < length {
            break;
        }
        days -= length;
        month += 1;
    }
    (year, month, days + 1)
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
