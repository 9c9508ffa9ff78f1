//! Truncates a damaged file to the records before the damage, and keeps the original under another name.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, bail};
use ic_schemas::IcDatabase;
use ovsdb_engine::Version;
use ovsdb_file::{Disk, Lock, LogError, Reader};
use ovsdb_raft::file::ClusterFile;
use serde_json::Value;

use super::pending_hold;
use crate::hold_mark;
use crate::inspection::Recovered;
use crate::local_file::LocalFile;

/// Saves the file as `FILE.damaged-DATE`, and replaces it in one step by its records before `offset`. Returns the path
/// of the saved file. Blocks.
pub fn cut(lock: &Lock, offset: u64) -> anyhow::Result<PathBuf> {
    cut_and_append(lock, offset, None)
}

/// Does the same as [`cut`], and adds `last` in the same step.
fn cut_and_append(lock: &Lock, offset: u64, last: Option<Value>) -> anyhow::Result<PathBuf> {
    let path = lock.file();
    let copy = crate::backup_name::keep(&Disk, path, "damaged", SystemTime::now())
        .with_context(|| format!("{}: cannot be saved under another name", path.display()))?;
    replace_tail(lock, offset, last)?;
    Ok(copy)
}

/// Replaces all that a file has from `offset` on by `last`, in one step.
fn replace_tail(lock: &Lock, offset: u64, last: Option<Value>) -> Result<(), LogError> {
    let mut reader = Reader::open(&Disk, lock.file(), None)?;
    ovsdb_file::replace(&Disk, lock, reader.magic(), |writer| {
        loop {
            match reader.next_record() {
                Ok(Some(record)) if record.offset < offset => {
                    writer.record(|out| out.extend_from_slice(&record.json))?;
                }
                Err(LogError::Damaged { offset: at, .. }) if at >= offset => break,
                Err(error) => return Err(error),
                Ok(_) => break,
            }
        }
        last.map_or(Ok(()), |last| {
            writer.record(|out| out.extend_from_slice(last.to_string().as_bytes()))
        })
    })?;
    Ok(())
}

/// Returns the record that gives `version` a new [`hold_mark`], or `None` for a southbound database.
fn mark_record(version: &Version, comment: &str) -> Option<Value> {
    let mut record = hold_mark::record_with(version, &hold_mark::new_value(version))?;
    record["_comment"] = comment.into();
    record["_date"] = jiff::Timestamp::now().as_millisecond().into();
    Some(record)
}

/// Replaces the incomplete write at `offset` of a standalone file by a new [`hold_mark`], in one step and without a
/// copy. `version` is the result of the earlier records, which keep their transaction IDs. Blocks.
pub fn replace_tail_by_mark(lock: &Lock, offset: u64, version: &Version) -> Result<(), LogError> {
    let mark = mark_record(version, "ovn-ic-db removed an incomplete record");
    replace_tail(lock, offset, mark)
}

/// The result of repairing a standalone file.
#[derive(Debug)]
pub struct Repaired {
    /// The path of the saved original.
    pub copy: PathBuf,
    /// Whether the file got the [`hold_mark`].
    pub holds_zones: bool,
}

/// Cuts a standalone file at its damage or at its incomplete last write. Returns `None` if it has neither. Blocks.
///
/// A northbound file that may have lost transit switches gets the [`hold_mark`] in the same step.
pub fn cut_standalone_file(lock: &Lock, recovered: &Recovered) -> anyhow::Result<Option<Repaired>> {
    let version = recovered
        .file
        .version
        .as_ref()
        .context("it has no schema")?;
    let damage = recovered.damage.as_ref().and_then(|it| it.fault.location);
    let (offset, needs_mark) = match (damage, &recovered.file.torn) {
        (Some(damage), _) => (damage.offset, true),
        // This server would drop an incomplete write itself. But `ovn-ctl` cannot convert such a file after a rollback,
        // and replaces it with an empty database.
        (None, Some(torn)) => (torn.offset, version.row_count() == 0),
        (None, None) => return Ok(None),
    };
    let last = mark_record(version, "ovn-ic-db repair").filter(|_| needs_mark);
    Ok(Some(Repaired {
        holds_zones: last.is_some(),
        copy: cut_and_append(lock, offset, last)?,
    }))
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
    if database == IcDatabase::Northbound {
        let path = file.lock.file();
        pending_hold::create(path)
            .with_context(|| format!("{}: cannot record the repair", path.display()))?;
    }
    let copy = cut(&file.lock, offset)?;
    tracing::warn!(
        db = database.short(),
        "{}: repaired as requested: continuing with its first {offset} bytes; the whole file was saved as {}",
        file.lock.file().display(),
        copy.display()
    );
    Ok(ClusterFile::open(Arc::new(Disk), file.lock)?)
}
