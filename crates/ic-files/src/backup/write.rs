//! Writes standalone database files. A file appears under its name only when it is complete.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use ovsdb_engine::Version;
use ovsdb_file::{Appender, Disk, FileSystem, Lock, Magic, RecordWriter, replace};
use ovsdb_server::standalone::write_whole;

/// What to do with an existing file of the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OverwritePolicy {
    /// Fail without writing anything.
    Keep,
    /// Replace it.
    Replace,
}

/// Writes a database to a standalone file and syncs it. Returns the file's size in bytes. Blocks.
///
/// # Errors
/// If the file exists and is to be kept, if a server uses it, or if it cannot be written.
pub fn write(
    path: &Path,
    version: &Version,
    comment: &str,
    policy: OverwritePolicy,
) -> anyhow::Result<u64> {
    let disk: Arc<dyn FileSystem> = Arc::new(Disk);
    let lock = Lock::acquire(path)?;
    let write_data = |writer: &mut RecordWriter| write_whole(writer, version, comment);
    let exists = disk
        .exists(lock.file())
        .with_context(|| format!("{}: cannot be accessed", path.display()))?;
    let file = if exists && policy == OverwritePolicy::Replace {
        let end = replace(&*disk, &lock, Magic::Json, write_data)?;
        // Opening also syncs the directory.
        Appender::open(disk, lock, &end)?
    } else {
        Appender::create(disk, lock, Magic::Json, write_data)?
    };
    Ok(file.len())
}
