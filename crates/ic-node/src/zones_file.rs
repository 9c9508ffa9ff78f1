//! The file that stores across restarts which hosts wrote which zones, the tunnels' faults, and the hold's missing switches and transaction
//! IDs. The server can run without it, so a failure is only a warning.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use ic_observer::remembered::SavedState;
use ic_observer::reports::member::KnownTransactions;
use ic_schemas::IcDatabase;
use ic_view::view::Timestamp;
use ovsdb_file::{Disk, FileSystem};
use ovsdb_util::text::os_error_text;
use serde_json::Value;

/// Name of the file, in the database directory.
const NAME: &str = "ovn_ic_zones.json";
/// Minimum time between two writes, in milliseconds.
const WRITE_INTERVAL: u64 = 10_000;
/// Maximum size of the file, in bytes. A larger one is not read: 1,000 zones take less than 1 MiB.
const MAX_SIZE: u64 = 64 << 20;

pub struct ZonesFile {
    path: PathBuf,
    /// Time of the last attempt to write.
    tried: Timestamp,
    /// What the file contains.
    contents: Option<SavedState>,
    /// Whether the last write has failed. Only the first failure is logged.
    is_failing: bool,
}

impl ZonesFile {
    /// Returns the file in a directory, without reading it.
    pub fn new(directory: &Path) -> ZonesFile {
        ZonesFile {
            path: directory.join(NAME),
            tried: 0,
            contents: None,
            is_failing: false,
        }
    }

    /// Returns the file in a directory, after reading it.
    pub fn open(directory: &Path) -> ZonesFile {
        let mut file = ZonesFile::new(directory);
        file.read();
        file
    }

    /// Returns what was last read or written.
    pub fn contents(&self) -> Option<&SavedState> {
        self.contents.as_ref()
    }

    /// Reads the file. Returns `None` if there is none or it cannot be used, which is logged.
    pub fn read(&mut self) -> Option<SavedState> {
        match read(&self.path) {
            Ok(remembered) => {
                self.contents.clone_from(&remembered);
                remembered
            }
            Err(error) => {
                warn(&self.path, &format!("not read: {error:#}"));
                None
            }
        }
    }

    /// Returns whether it is time for a write.
    pub fn is_due(&self, now: Timestamp) -> bool {
        now.abs_diff(self.tried) >= WRITE_INTERVAL
    }

    /// Writes the file if its contents have changed.
    pub fn write(&mut self, now: Timestamp, remembered: SavedState) {
        self.tried = now;
        if self.contents.as_ref() == Some(&remembered) {
            return;
        }
        match write(&self.path, &remembered) {
            Ok(()) => {
                self.contents = Some(remembered);
                self.is_failing = false;
            }
            Err(error) => {
                if !std::mem::replace(&mut self.is_failing, true) {
                    warn(&self.path, &format!("not written: {error:#}"));
                }
            }
        }
    }
}

/// Replaces the known transactions in the file next to a database file whose server is stopped. The file gets the
/// database's owner, as the server may run as another user. Blocks.
pub fn set_transactions(database: &Path, known: KnownTransactions) -> anyhow::Result<()> {
    let path = database.with_file_name(NAME);
    let text = serde_json::to_vec(&SavedState {
        transactions: Some(known),
        ..read(&path).ok().flatten().unwrap_or_default()
    })?;
    let new = path.with_added_extension("new");
    let _ = fs::remove_file(&new);
    let written = Disk.create_new(&new, Some(database))?.write_at(&text, 0)?;
    ensure!(written == text.len(), "{}: incomplete write", new.display());
    Ok(fs::rename(&new, &path)?)
}

/// Logs that a file in the database directory cannot be used.
pub fn warn(path: &Path, reason: &str) {
    let db = IcDatabase::Southbound.short();
    tracing::warn!(db, "{}: {reason}", path.display());
}

fn read(path: &Path) -> anyhow::Result<Option<SavedState>> {
    let found = match fs::metadata(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        found => found.map_err(|error| anyhow::anyhow!(os_error_text(&error)))?,
    };
    ensure!(found.is_file(), "not a regular file");
    let text = File::open(path).and_then(|it| ovsdb_util::read_limited(it, MAX_SIZE));
    let text = text.map_err(|error| anyhow::anyhow!(os_error_text(&error)))?;
    let contents: Value = serde_json::from_slice(&text).context("damaged")?;
    let version = contents["version"].as_u64().context("damaged")?;
    ensure!(
        version <= u64::from(SavedState::default().version),
        "written by a newer version of this program"
    );
    let remembered = serde_json::from_value(contents).context("damaged")?;
    Ok(Some(remembered))
}

fn write(path: &Path, remembered: &SavedState) -> anyhow::Result<()> {
    let text = serde_json::to_vec(remembered)?;
    // A power cut can restart a held zone too, and then nothing else shows that it has seen other data.
    let is_vital = remembered
        .transactions
        .iter()
        .any(|it| !it.unknown.is_empty());
    replace(path, &text, is_vital).map_err(|error| anyhow::anyhow!(os_error_text(&error)))
}

/// Replaces a file atomically, so that a reader never finds an incomplete one. With `sync`, that also holds after a
/// power cut.
pub fn replace(path: &Path, text: &[u8], sync: bool) -> std::io::Result<()> {
    let new = path.with_added_extension("new");
    let written = (|| {
        let mut file = ovsdb_file::owner::create_replacing(&new, 0o640)?;
        file.write_all(text)?;
        if sync {
            file.sync_data()?;
        }
        fs::rename(&new, path)
    })();
    written.inspect_err(|_| {
        // An incomplete file wastes space on a full disk.
        let _ = fs::remove_file(&new);
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn some() -> SavedState {
        let text = r#"{"version":1,"zones":[{"name":"az1","host":"10.0.0.1","last_write":7}]}"#;
        serde_json::from_str(text).expect("valid")
    }

    #[test]
    fn file_is_read_as_written() {
        let directory = tempfile::tempdir().expect("a directory");
        let mut file = ZonesFile::new(directory.path());
        assert_eq!(file.read(), None);
        assert!(file.is_due(WRITE_INTERVAL));
        file.write(WRITE_INTERVAL, some());
        assert!(!file.is_due(2 * WRITE_INTERVAL - 1));
        assert_eq!(ZonesFile::new(directory.path()).read(), Some(some()));
        let names = fs::read_dir(directory.path()).expect("files").count();
        assert_eq!(names, 1, "no other file stays");
    }

    #[test]
    fn unusable_file_is_replaced() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join(NAME);
        for text in [
            "",
            "{",
            "[]",
            "{}",
            r#"{"version":1,"zones":7}"#,
            r#"{"version":2,"zones":[]}"#,
        ] {
            fs::write(&path, text).expect("written");
            let mut file = ZonesFile::new(directory.path());
            assert_eq!(file.read(), None, "{text}");
            file.write(1, some());
            assert_eq!(file.read(), Some(some()), "{text}");
        }
    }

    #[test]
    fn failed_write_is_tried_again() {
        let directory = tempfile::tempdir().expect("a directory");
        let missing = directory.path().join("later");
        let mut file = ZonesFile::new(&missing);
        file.write(1, some());
        assert!(file.is_failing);
        fs::create_dir(&missing).expect("a directory");
        file.write(2, some());
        assert!(!file.is_failing);
        assert_eq!(file.read(), Some(some()));
    }

    #[test]
    fn leftover_link_is_not_written_through() -> std::io::Result<()> {
        let directory = tempfile::tempdir()?;
        let (path, other) = (directory.path().join(NAME), directory.path().join("other"));
        let new = path.with_added_extension("new");
        fs::write(&other, "original")?;
        for link in [std::os::unix::fs::symlink, fs::hard_link] {
            link(&other, &new)?;
            replace(&path, b"new", false)?;
            assert_eq!(fs::read(&path)?, b"new");
            assert_eq!(fs::read(&other)?, b"original");
        }
        Ok(())
    }
}
