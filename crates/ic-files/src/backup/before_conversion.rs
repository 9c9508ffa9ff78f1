//! Backups of a database before its schema is converted, named as `ovn-ctl` names them.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::bail;
use ic_schemas::SchemaVersion;
use ovsdb::Schema;
use ovsdb_engine::Version;
use ovsdb_file::{FirstOwner, replace_file, sync_parent_dir};

use crate::backup::write::{OverwritePolicy, write};
use crate::backup_name::{MAX_BACKUPS, candidates};
use crate::inspection::recover;

/// Copies `file` to `FILE.backupVERSION-CKSUM` in the same directory and returns the path of the copy, which is durable
/// then. Of the schema's `cksum`, only the first word is part of the name.
///
/// An existing copy with the same contents is reused. One with other contents is never replaced, as it may be the only
/// way to roll back. The new copy then gets the suffix `.1`, `.2`, ...
pub fn copy_file(file: &Path, version: &str, cksum: &str) -> io::Result<PathBuf> {
    let base = base_name(file, version, cksum);
    for candidate in candidates(&base) {
        match fs::symlink_metadata(&candidate) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                copy_to(file, &candidate)?;
                return Ok(candidate);
            }
            Err(error) => return Err(error),
            Ok(found) if found.is_file() && has_same_contents(file, &candidate)? => {
                // An earlier run may have exited before it synced the copy.
                File::open(&candidate)?.sync_all()?;
                sync_parent_dir(&candidate)?;
                return Ok(candidate);
            }
            Ok(_) => {}
        }
    }
    Err(io::Error::new(
        io::ErrorKind::AlreadyExists,
        format!("{MAX_BACKUPS} copies like {} exist", base.display()),
    ))
}

/// Saves the data of a clustered database as a standalone database, with the names of [`copy_file`], and returns the
/// path. `comment` is stored in the file.
pub fn keep_contents(file: &Path, version: &Version, comment: &str) -> anyhow::Result<PathBuf> {
    let schema = version.schema();
    let base = base_name(file, &schema.version, &schema.cksum);
    for candidate in candidates(&base) {
        if !candidate.try_exists()? {
            write(&candidate, version, comment, OverwritePolicy::Keep)?;
            return Ok(candidate);
        }
    }
    bail!("{MAX_BACKUPS} copies like {} exist", base.display())
}

/// Returns the copy of `file` with the lowest schema version, and that schema. Returns `None` if no copy can be read.
/// Blocks.
pub fn oldest_schema(file: &Path) -> Option<(PathBuf, Arc<Schema>)> {
    // The copies are beside the target of a link.
    let file = file.canonicalize().ok()?;
    let prefix = format!("{}.backup", file.file_name()?.to_str()?);
    let entries = fs::read_dir(file.parent()?).ok()?.flatten();
    let mut copies = Vec::from_iter(entries.filter_map(|entry| {
        let name = entry.file_name();
        let (version, _) = name.to_str()?.strip_prefix(&prefix)?.split_once('-')?;
        let modified = entry.metadata().ok()?.modified().ok()?;
        Some((SchemaVersion::parse(version)?, modified, entry.path()))
    }));
    copies.sort();
    copies.into_iter().find_map(|(_, _, path)| {
        let version = recover(&path, &|_| ()).ok()?.file.version?;
        Some((path, Arc::clone(version.schema())))
    })
}

fn base_name(file: &Path, version: &str, cksum: &str) -> PathBuf {
    // Both come from the database file, so other characters must not become part of a path.
    let plain = |text: &str| -> String {
        text.chars()
            .filter(|c| c.is_ascii_alphanumeric() || *c == '.')
            .collect()
    };
    let first_word = cksum.split_whitespace().next().unwrap_or("");
    let mut name = file.as_os_str().to_owned();
    name.push(format!(".backup{}-{}", plain(version), plain(first_word)));
    name.into()
}

fn copy_to(file: &Path, target: &Path) -> io::Result<()> {
    replace_file(target, FirstOwner::Directory, 0o600, |copy| {
        let mut original = File::open(file)?;
        // Root may lack `CAP_FOWNER` for a file that it has given away. The copy then stays private.
        let _ = copy.set_permissions(original.metadata()?.permissions());
        io::copy(&mut original, copy).map(drop)
    })
}

fn has_same_contents(one: &Path, other: &Path) -> io::Result<bool> {
    let (mut one, mut other) = (File::open(one)?, File::open(other)?);
    if one.metadata()?.len() != other.metadata()?.len() {
        return Ok(false);
    }
    let (mut left, mut right) = (vec![0; 1 << 16], vec![0; 1 << 16]);
    loop {
        let count = one.read(&mut left)?;
        if count == 0 {
            return Ok(true);
        }
        match other.read_exact(&mut right[..count]) {
            Ok(()) if left[..count] == right[..count] => {}
            Ok(()) => return Ok(false),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(false),
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_file_gets_a_second_backup() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let file = directory.path().join("ovn_ic_nb_db.db");
        fs::write(&file, "first")?;
        let first = copy_file(&file, "1.0.0", "45589876 3383")?;
        assert_eq!(
            first,
            directory
                .path()
                .join("ovn_ic_nb_db.db.backup1.0.0-45589876")
        );
        assert_eq!(copy_file(&file, "1.0.0", "45589876 3383")?, first);
        fs::write(&file, "other")?;
        let second = copy_file(&file, "1.0.0", "45589876 3383")?;
        assert!(second.to_string_lossy().ends_with("-45589876.1"));
        assert_eq!(fs::read_to_string(first)?, "first");
        assert_eq!(fs::read_to_string(second)?, "other");
        assert_eq!(fs::read_dir(directory.path())?.count(), 3);
        Ok(())
    }

    #[test]
    fn special_characters_are_removed_from_name() {
        let name = base_name(Path::new("/d/f.db"), "1/../../x", "../a b");
        assert_eq!(name.as_os_str(), "/d/f.db.backup1....x-..a");
    }

    #[test]
    fn missing_file_leaves_no_backup() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        assert!(copy_file(&directory.path().join("none"), "1.0.0", "1 2").is_err());
        assert_eq!(fs::read_dir(directory.path())?.count(), 0);
        Ok(())
    }
}
