//! Reads and checks backups.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use ic_files::backup::{copied, local};
use ic_files::hold_mark;
use ic_files::inspection::inspect;
use ic_schemas::IcDatabase;
use ovsdb::Uuid;
use ovsdb_engine::Version;
use ovsdb_file::Disk;

use crate::commands::backup::backup_path;
use crate::progress::Progress;

/// A complete and valid backup of one database.
#[derive(Debug, Clone)]
pub struct BackupFile {
    /// The database.
    pub database: IcDatabase,
    /// The backup's path.
    pub path: PathBuf,
    /// The backup's schema and rows.
    pub version: Version,
    /// The ID from which a zone with these northbound rows resumes, or `None` if it is unknown.
    pub transaction: Option<Uuid>,
}

/// Reads the backups of some databases in a directory, or a file with the backup of one of them. Blocks.
///
/// # Errors
/// If a backup is missing, damaged, truncated, or of another database.
pub fn read_all(source: &Path, databases: &[IcDatabase]) -> anyhow::Result<Vec<BackupFile>> {
    if !source.is_dir() {
        return Ok(vec![read_one(source.to_owned(), databases, "")?]);
    }
    if local::list(source).is_ok_and(|backups| !backups.is_empty()) {
        bail!(
            "{}: is a directory of automatic backups; name one of them, or select one with --at TIME; nothing was changed",
            source.display()
        );
    }
    let read = |it: &IcDatabase| read_one(backup_path(source, *it), &[*it], &hint(source, *it));
    databases.iter().map(read).collect()
}

/// Returns the southbound rows that were saved next to a northbound backup, or `None` if there are none. Blocks.
pub fn southbound_beside(northbound: &BackupFile) -> Option<Version> {
    let path = backup_path(northbound.path.parent()?, IcDatabase::Southbound);
    inspect(&path, &|_| {}).ok()?.version
}

/// Returns a hint for the error message if the directory contains a backup of the other database only, or else an empty
/// text.
fn hint(directory: &Path, missing: IcDatabase) -> String {
    let is_there =
        |database: &IcDatabase| *database != missing && backup_path(directory, *database).is_file();
    match IcDatabase::BOTH.into_iter().find(is_there) {
        Some(other) => format!("; --only {} restores the other database", other.short()),
        None => String::new(),
    }
}

/// Reads the backup of one of `databases`. `hint` ends the error if the file is missing.
fn read_one(path: PathBuf, databases: &[IcDatabase], hint: &str) -> anyhow::Result<BackupFile> {
    let name = path.display();
    let size = match std::fs::metadata(&path) {
        Ok(file) => file.len(),
        Err(error) => bail!("{name}: cannot be accessed: {error}; nothing was changed{hint}"),
    };
    let progress = Progress::bytes(name.to_string(), size);
    let inspected = inspect(&path, &|bytes| progress.set_bytes(bytes));
    progress.clear();
    let inspected = match inspected {
        Ok(inspected) => inspected,
        Err(problem) => bail!("{name}: {problem}; nothing was changed"),
    };
    if let Some(torn) = inspected.torn {
        bail!("{name}: truncated or damaged: {torn}; nothing was changed");
    }
    if inspected.member.is_some() {
        bail!(
            "{name}: is the file of a cluster member, not a backup; convert it by \"ovsdb-tool cluster-to-standalone\"; nothing was changed"
        );
    }
    // A backup has a record for its rows even if there are none.
    if inspected.records < 2 {
        bail!("{name}: truncated after the schema; nothing was changed");
    }
    let Some(version) = inspected.version else {
        bail!("{name}: contains no data; nothing was changed");
    };
    // `repair` leaves such a file if the record with all rows was damaged. A backup never has the mark.
    if inspected.records == 2 && hold_mark::is_only_row(&version) {
        bail!("{name}: is not a backup, but an empty database; nothing was changed");
    }
    let found = &version.schema().name;
    let Some(&database) = databases.iter().find(|it| **found == *it.database()) else {
        let expected = databases
            .iter()
            .map(|it| it.database())
            .collect::<Vec<_>>()
            .join(" or ");
        bail!("{name}: contains the database {found}, not {expected}; nothing was changed");
    };
    let transaction = match database {
        IcDatabase::Northbound => copied::read(&Disk, &path)
            .context("nothing was changed")?
            .and_then(|it| it.transaction),
        IcDatabase::Southbound => None,
    };
    Ok(BackupFile {
        database,
        path,
        version,
        transaction,
    })
}
