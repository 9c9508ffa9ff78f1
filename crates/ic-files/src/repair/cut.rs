//! Truncates a damaged file to the records before the damage, and keeps the original under another name.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, bail};
use ic_schemas::IcDatabase;
use ovsdb_file::{Disk, Lock, LogError, Reader};
use ovsdb_raft::file::ClusterFile;
use serde_json::Value;

use super::pending_hold;
use crate::empty_mark;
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
    let mut reader = Reader::open(&Disk, path, None)?;
    let copy = crate::backup_name::keep(&Disk, path, "damaged", SystemTime::now())
        .with_context(|| format!("{}: cannot be saved under another name", path.display()))?;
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
    Ok(copy)
}

/// The result of repairing a standalone file.
#[derive(Debug)]
pub struct Repaired {
    /// The path of the saved original.
    pub copy: PathBuf,
    /// Whether the file got the [`empty_mark`].
    pub holds_zones: bool,
}

/// Cuts a standalone file at its damage or at its incomplete last write. Returns `None` if it has neither. Blocks.
///
/// A northbound file that may have lost transit switches gets the [`empty_mark`] in the same step. Its value is always
/// new, as the server remembers the discarded transactions under the old one.
pub fn cut_standalone_file(lock: &Lock, recovered: &Recovered) -> anyhow::Result<Option<Repaired>> {
    let version = recovered
        .file
        .version
        .as_ref()
        .context("it has no schema")?;
    let damage = recovered.damage.as_ref().and_then(|it| it.fault.location);
    let (offset, mark) = match (damage, &recovered.file.torn) {
        (Some(damage), _) => (damage.offset, Some(empty_mark::new_backup_value(version))),
        // This server would drop an incomplete write itself. But `ovn-ctl` cannot convert such a file after a rollback,
        // and replaces it with an empty database.
        (None, Some(torn)) => (torn.offset, empty_mark::new_value_after_torn_write(version)),
        (None, None) => return Ok(None),
    };
    let mut last = mark.and_then(|mark| empty_mark::record_with(version, &mark));
    if let Some(last) = &mut last {
        last["_comment"] = "ovn-ic-db repair".into();
        last["_date"] = jiff::Timestamp::now().as_millisecond().into();
    }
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
