//! Preserves an existing backup that is about to be overwritten by the backup of an empty database.
//!
//! A server that has lost its files answers `backup` like any other, and the nightly job would then destroy the backup
//! that is needed to repair it.

use std::path::Path;
use std::time::SystemTime;

use anyhow::Context;
use ic_files::inspection::inspect;
use ic_files::{backup_name, hold_mark};
use ic_node::backups::contents::has_data;
use ic_node::hold::switch_names;
use ovsdb_daemon::program;
use ovsdb_engine::Version;
use ovsdb_file::{Disk, Lock};

/// Returns whether the backup at `path` has something that `new` lacks because its database is empty. Blocks.
pub fn would_be_lost(path: &Path, new: &Version) -> bool {
    let is_empty = !has_data(new);
    // A database that was created empty keeps its mark while it is being filled.
    if !is_empty && hold_mark::value(new).is_none() || !path.exists() {
        return false;
    }
    let Some(old) = inspect(path, &|_| {}).ok().and_then(|it| it.version) else {
        // A damaged backup may still be repaired, and is then worth more than an empty one.
        return is_empty;
    };
    is_empty && has_data(&old) || !switch_names(&old).is_subset(&switch_names(new))
}

/// Gives the backup at `path` a second name, if there is one, and warns with `reason`. Blocks.
///
/// # Errors
/// If a server uses the file, or if the name cannot be created.
pub fn keep(path: &Path, reason: &str, now: SystemTime) -> anyhow::Result<()> {
    if !path.exists() {
        return Ok(());
    }
    let lock = Lock::acquire(path)?;
    let kept = backup_name::keep(&Disk, lock.file(), "before-empty", now)
        .with_context(|| format!("{}: cannot be kept under another name", path.display()))?;
    let warning = format!(
        "warning: {reason}, so the old backup is kept as {}",
        kept.display()
    );
    program::notice(&warning);
    Ok(())
}
