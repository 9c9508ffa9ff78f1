//! Adds backups to the node's folder, and removes them. All functions block.
//!
//! A backup is written and removed under the name [`UNFINISHED`], so a crash never leaves half of one under a backup's
//! name.

use std::fs::{self, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use ic_files::backup::local::{self, FOLDER, LocalBackup};
use ic_observer::reports::backups::{MIN_DISK_FREE, UsableBackup};
use ic_schemas::IcDatabase::{Northbound, Southbound};
use ic_view::format;
use ic_view::view::Timestamp;
use ovsdb_engine::Version;
use ovsdb_file::{owner, sync_parent_dir};

use super::contents::{Digest, Outline};
use super::files::{self, Encoded};
use super::retention::{self, Candidate, MAX_BYTES};

const UNFINISHED: &str = ".unfinished";

#[derive(Debug, Clone)]
struct Entry {
    backup: LocalBackup,
    bytes: u64,
    /// `None` if the backup is damaged or cannot be read.
    outline: Option<Outline>,
}

/// The backups of a node, as of the last [`Folder::scan`].
#[derive(Debug)]
pub struct Folder {
    /// The directory of the databases.
    directory: PathBuf,
    path: PathBuf,
    /// The backups in the folder, the oldest first.
    own: Vec<Entry>,
    /// Those that `set-aside` has moved. They are never removed.
    set_aside: Vec<Entry>,
    /// The digest of the newest backup, with its path. `None` until it is needed.
    digest: Option<(PathBuf, Digest)>,
}

impl Folder {
    pub fn new(directory: &Path) -> Folder {
        Folder {
            directory: directory.to_owned(),
            path: directory.join(FOLDER),
            own: Vec::new(),
            set_aside: Vec::new(),
            digest: None,
        }
    }

    /// Lists the backups, and reads those that are new or have another size.
    pub fn scan(&mut self) -> Result<()> {
        self.set_aside = entries(local::list_set_aside(&self.directory), &self.set_aside);
        let listed = local::list(&self.path);
        let known = std::mem::take(&mut self.own);
        let listed = listed.with_context(|| format!("{}: cannot be read", self.path.display()))?;
        self.own = entries(listed, &known);
        Ok(())
    }

    /// Returns the last backup in the folder that is not known to be damaged.
    pub fn newest(&self) -> Option<&LocalBackup> {
        let sound = self.own.iter().rfind(|entry| entry.outline.is_some());
        sound.map(|entry| &entry.backup)
    }

    /// Returns the outline of the last sound backup, also if that was set aside.
    pub fn last_outline(&self) -> Option<&Outline> {
        let all = self.set_aside.iter().chain(&self.own);
        all.rev().find_map(|entry| entry.outline.as_ref())
    }

    /// Returns the backups that `doctor` may propose, the oldest first.
    pub fn usable(&self) -> Vec<UsableBackup> {
        let all = self.set_aside.iter().chain(&self.own);
        let usable = all.filter_map(|entry| {
            Some(UsableBackup {
                path: entry.backup.path.to_str()?.to_owned(),
                switches: entry.outline.as_ref()?.switches.clone(),
            })
        });
        usable.collect()
    }

    /// Returns the digest of the newest backup, or `None` if there is none or its rows cannot be loaded.
    pub fn digest(&mut self) -> Option<Digest> {
        let newest = self.newest()?.path.clone();
        if self.digest.as_ref().is_none_or(|(path, _)| *path != newest) {
            let digest = files::read_back(&newest).ok().flatten();
            self.digest = digest.map(|digest| (newest, digest));
        }
        self.digest.as_ref().map(|(_, digest)| *digest)
    }

    /// Saves the northbound and the southbound data, which have this digest. Returns the path of the backup.
    pub fn add(&mut self, versions: &[Version; 2], digest: Digest) -> Result<PathBuf> {
        let now = SystemTime::now();
        self.create()?;
        self.remove_unfinished()?;
        let encoded = Encoded::new(versions)?;
        self.make_room(encoded.size(), &Outline::of(&versions[0]))?;
        let number = self.own.last().map_or(0, |last| last.backup.number);
        let path = LocalBackup::path_in(&self.path, number.saturating_add(1), now);
        if let Err(error) = self.write(encoded, digest, &path) {
            // The first error is the one to report.
            let _ = self.remove_unfinished();
            return Err(error);
        }
        self.digest = Some((path.clone(), digest));
        self.scan()?;
        Ok(path)
    }

    /// Removes the backups that are no longer kept, and what a crash has left.
    pub fn prune(&mut self) -> Result<()> {
        self.remove_unfinished()?;
        self.remove(&retention::surplus(&self.candidates(None), MAX_BYTES))
    }

    fn write(&self, encoded: Encoded, digest: Digest, path: &Path) -> Result<()> {
        let unfinished = self.path.join(UNFINISHED);
        let created = owner::create_directory(&unfinished);
        created.with_context(|| format!("{}: cannot be created", unfinished.display()))?;
        encoded.write(&unfinished)?;
        let read = files::read_back(&unfinished)?;
        ensure!(
            read.is_none_or(|read| read == digest),
            "{}: has other rows than were written",
            unfinished.display()
        );
        let renamed = fs::rename(&unfinished, path).and_then(|()| sync_parent_dir(path));
        renamed.with_context(|| format!("{}: cannot be created", path.display()))
    }

    /// Creates the folder if it is missing. Only users who can read the databases can enter it.
    fn create(&self) -> Result<()> {
        if self.path.is_dir() {
            return Ok(());
        }
        let create = || {
            // This fails without the directory of the databases, which must not be made anew for a backup.
            self.directory.metadata()?;
            let database = files::path(&self.directory, Northbound).metadata();
            let shared = database.map_or(0, |file| file.permissions().mode() & 0o064);
            owner::create_directory(&self.path)?;
            let mode = 0o700 | shared | ((shared & 0o044) >> 2);
            // Some file systems have no modes.
            let _ = fs::set_permissions(&self.path, Permissions::from_mode(mode));
            sync_parent_dir(&self.path)
        };
        create().with_context(|| format!("{}: cannot be created", self.path.display()))
    }

    /// Makes sure that a new backup leaves room for the databases. Removes older backups only if that is enough.
    fn make_room(&mut self, bytes: u64, outline: &Outline) -> Result<()> {
        let disk = rustix::fs::statvfs(&self.path)
            .with_context(|| format!("{}: cannot read the free space", self.path.display()))?;
        let [free, total] =
            [disk.f_bavail, disk.f_blocks].map(|blocks| blocks.saturating_mul(disk.f_frsize));
        // A compaction needs room for another copy, and for the writes meanwhile.
        let reserve = MIN_DISK_FREE.min(total / 2).max(2 * bytes);
        let shortage = (bytes + reserve).saturating_sub(free);
        // Some file systems do not tell their size.
        if shortage == 0 || total == 0 {
            return Ok(());
        }
        let candidates = self.candidates(Some(outline));
        let used: u64 = candidates.iter().map(|backup| backup.bytes).sum();
        let surplus = retention::surplus(&candidates, used.saturating_sub(shortage));
        let gain: u64 = surplus
            .iter()
            .map(|position| candidates[*position].bytes)
            .sum();
        ensure!(
            gain >= shortage,
            "{}: its disk has only {} free; a backup needs {}, and leaves {} to the databases",
            self.path.display(),
            format::size(free),
            format::size(bytes),
            format::size(reserve)
        );
        self.remove(&surplus)
    }

    /// Describes the own backups for the retention. `next` is the outline of the data that follows the newest.
    fn candidates<'a>(&'a self, mut next: Option<&'a Outline>) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        for entry in self.own.iter().rev() {
            let pair = next.zip(entry.outline.as_ref());
            candidates.push(Candidate {
                time: entry.backup.time,
                bytes: entry.bytes,
                precedes_loss: pair.is_some_and(|(next, own)| next.has_replaced(own)),
            });
            next = entry.outline.as_ref().or(next);
        }
        candidates.reverse();
        candidates
    }

    /// Removes the own backups at these sorted positions.
    fn remove(&mut self, positions: &[usize]) -> Result<()> {
        for position in positions.iter().rev() {
            let path = self.own.remove(*position).backup.path;
            let renamed = fs::rename(&path, self.path.join(UNFINISHED));
            renamed.with_context(|| format!("{}: cannot be removed", path.display()))?;
            self.remove_unfinished()?;
        }
        Ok(())
    }

    fn remove_unfinished(&self) -> Result<()> {
        let path = self.path.join(UNFINISHED);
        match fs::remove_dir_all(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            result => result.with_context(|| format!("{}: cannot be removed", path.display())),
        }
    }

    /// Returns the time of [`Folder::newest`].
    pub fn last_time(&self) -> Option<Timestamp> {
        self.newest().map(|backup| backup.time)
    }
}

/// Returns an entry for each backup. Southbound files can be large, so they are checked only up to the newest sound one.
fn entries(backups: Vec<LocalBackup>, known: &[Entry]) -> Vec<Entry> {
    let mut entries: Vec<Entry> = Vec::new();
    let mut has_sound_one = false;
    for backup in backups.into_iter().rev() {
        let bytes = files::size(&backup.path);
        let same = known
            .iter()
            .find(|entry| entry.backup == backup && entry.bytes == bytes);
        let outline = same.and_then(|entry| entry.outline.clone()).or_else(|| {
            let was_seen = known.iter().any(|entry| entry.backup == backup);
            if !has_sound_one || was_seen {
                files::check_hashes(&backup.path, Southbound).ok()?;
            }
            files::path(&backup.path, Southbound).metadata().ok()?;
            Some(Outline::of(&files::load(&backup.path, Northbound).ok()?))
        });
        has_sound_one |= outline.is_some();
        entries.push(Entry {
            backup,
            bytes,
            outline,
        });
    }
    entries.reverse();
    entries
}

#[cfg(test)]
mod tests {
    use ic_files::{hold_mark, json_record};
    use ic_rows::testing::databases::version;
    use ic_schemas::SchemaPolicy;
    use ovsdb::Uuid;
    use serde_json::json;

    use super::*;

    /// Backs up a northbound database with one more switch.
    fn add(folder: &mut Folder, northbound: &Version, switch: &str) -> Result<PathBuf> {
        let record = json!({"Transit_Switch": {Uuid::new_v4().to_string(): {"name": switch}}});
        let northbound = json_record::apply(northbound.clone(), &record)?;
        let versions = [northbound, version(Southbound, SchemaPolicy::Newest)];
        let path = folder.add(&versions, Digest::of(&versions))?;
        folder.prune()?;
        Ok(path)
    }

    #[test]
    fn backups_of_a_new_database_leave_the_last_one_of_the_lost_database() -> Result<()> {
        let directory = tempfile::tempdir()?;
        let mut folder = Folder::new(directory.path());
        let new = || hold_mark::renewed(&version(Northbound, SchemaPolicy::Newest));
        let (lost, later) = (new()?, new()?);
        let good = add(&mut folder, &lost, "blue")?;
        for _ in 0..30 {
            add(&mut folder, &later, "blue")?;
        }
        assert_eq!(folder.own[0].backup.path, good);
        // A midnight during the test adds one.
        assert!((25..=26).contains(&fs::read_dir(&folder.path)?.count()));
        Ok(())
    }

    #[test]
    fn missing_directory_of_the_databases_is_not_created() -> Result<()> {
        let parent = tempfile::tempdir()?;
        let mut folder = Folder::new(&parent.path().join("unmounted"));
        let northbound = version(Northbound, SchemaPolicy::Newest);
        assert!(add(&mut folder, &northbound, "blue").is_err());
        assert_eq!(fs::read_dir(parent.path())?.count(), 0);
        Ok(())
    }
}
