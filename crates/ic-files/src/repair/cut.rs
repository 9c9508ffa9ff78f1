//! Truncates a damaged file to the records before the damage, and keeps the original under another name.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, bail};
use ic_schemas::IcDatabase;
use ovsdb_file::{Disk, Lock, Reader};
use ovsdb_raft::file::ClusterFile;

use crate::local_file::LocalFile;

/// Saves the file as `FILE.damaged-DATE`, and replaces it in one step by its records before `offset`. Returns the path
/// of the saved file. Blocks.
pub fn cut(lock: &Lock, offset: u64) -> anyhow::Result<PathBuf> {
    let path = lock.file();
    let mut reader = Reader::open(&Disk, path, None)?;
    let copy = crate::backup_name::keep(&Disk, path, "damaged", SystemTime::now())
        .with_context(|| format!("{}: cannot be saved under another name", path.display()))?;
    ovsdb_file::replace(&Disk, lock, reader.magic(), |writer| {
        loop {
            match reader.next_record() {
                Ok(Some(record)) if record.offset < offset => {
                    writer.record(|out| out.extend_from_slice(&record.json))?;
                }
                Err(ovsdb_file::LogError::Damaged { offset: at, .. }) if at >= offset => {
                    return Ok(());
                }
                end => return end.map(drop),
            }
        }
    })?;
    Ok(copy)
}

/// Cuts the damaged file of a member at `offset`, and opens it. Blocks.
///
/// # Errors
/// If the file cannot be written, or has no readable part.
pub fn cut_member_file(
    database: IcDatabase,
    file: LocalFile,
    offset: Option<u64>,
) -> anyhow::Result<ClusterFile> {
    let (LocalFile::Damaged(file), Some(offset)) = (file, offset) else {
        bail!("the file has no readable part to continue with");
    };
    let copy = cut(&file.lock, offset)?;
    tracing::warn!(
        db = database.short(),
        "{}: repaired as requested: continuing with its first {offset} bytes; the whole file was saved as {}",
        file.lock.file().display(),
        copy.display()
    );
    Ok(ClusterFile::open(Arc::new(Disk), file.lock)?)
}
