//! Writes the two files of a backup, and reads them back.

use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, ensure};
use ic_files::backup::copied;
use ic_files::hold_mark;
use ic_files::inspection::inspect;
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ovsdb_engine::Version;
use ovsdb_engine::record::write_contents;
use ovsdb_file::{Disk, Magic, Reader, RecordBuffer, owner};

use super::contents::Digest;

/// Number of bytes that are synced at a time. A commit's sync can have to wait for one of these.
const SYNC_BYTES: usize = 512 << 10;
/// Maximum size of a backup whose rows are loaded to check it, in bytes. That takes many times as much memory, so a
/// larger one is checked by the hashes of its records.
const MAX_LOADED_BYTES: u64 = 16 << 20;

pub fn path(backup: &Path, database: IcDatabase) -> PathBuf {
    backup.join(Directories::database_name(database))
}

/// Returns the size of a backup's files in bytes. Blocks.
pub fn size(backup: &Path) -> u64 {
    let files = IcDatabase::BOTH.map(|database| path(backup, database).metadata());
    files.iter().flatten().map(|file| file.len()).sum()
}

/// The contents of both files. They are made first, so that their size is known before the disk is touched.
pub struct Encoded(Vec<RecordBuffer>);

impl Encoded {
    /// Encodes the northbound and the southbound data as `backup` does.
    pub fn new(versions: &[Version; 2]) -> Result<Encoded> {
        let mut files = Vec::new();
        for (database, version) in IcDatabase::BOTH.into_iter().zip(versions) {
            let has_id = database == IcDatabase::Northbound && !version.id().is_nil();
            let comment = copied::comment("automatic backup", has_id.then(|| version.id()));
            let version = hold_mark::removed_from(version)?;
            let mut file = RecordBuffer::new(Magic::Json);
            file.record(|out| version.schema().write_json(out));
            file.record(|out| {
                write_contents(out, &version, ovsdb_util::date::now(), Some(&comment))
            });
            files.push(file);
        }
        Ok(Encoded(files))
    }

    pub fn size(&self) -> u64 {
        self.0.iter().map(|file| file.len() as u64).sum()
    }

    /// Creates both files in a directory, and syncs them. Blocks.
    pub fn write(self, backup: &Path) -> Result<()> {
        for (database, contents) in IcDatabase::BOTH.into_iter().zip(self.0) {
            let path = path(backup, database);
            let write = || {
                let mut file = owner::create_replacing(&path, 0o660)?;
                for piece in contents.as_bytes().chunks(SYNC_BYTES) {
                    file.write_all(piece)?;
                    file.sync_data()?;
                }
                ovsdb_file::sync_parent_dir(&path)
            };
            write().with_context(|| format!("{}: cannot be written", path.display()))?;
        }
        Ok(())
    }
}

/// Checks both files, and returns the digest of their rows, or `None` if they are too large for that. Blocks.
pub fn read_back(backup: &Path) -> Result<Option<Digest>> {
    if size(backup) > MAX_LOADED_BYTES {
        for database in IcDatabase::BOTH {
            check_hashes(backup, database)?;
        }
        return Ok(None);
    }
    let [northbound, southbound] = IcDatabase::BOTH.map(|database| load(backup, database));
    Ok(Some(Digest::of(&[northbound?, southbound?])))
}

/// Returns the rows of one file. Blocks.
pub fn load(backup: &Path, database: IcDatabase) -> Result<Version> {
    let path = path(backup, database);
    let name = path.display();
    let file = inspect(&path, &|_| {}).map_err(|problem| anyhow!("{name}: {problem}"))?;
    let is_whole = file.torn.is_none() && file.records >= 2;
    let version = file.version.filter(|_| is_whole);
    version.with_context(|| format!("{name}: is truncated"))
}

/// Checks that a file has both its records, each with the right hash. Blocks.
pub fn check_hashes(backup: &Path, database: IcDatabase) -> Result<()> {
    let path = path(backup, database);
    let mut reader = Reader::open(&Disk, &path, Some(Magic::Json))?;
    for _ in ["schema", "rows"] {
        ensure!(
            reader.next_record()?.is_some(),
            "{}: is truncated",
            path.display()
        );
    }
    Ok(())
}
