//! Writes a standalone file, and shows the progress on a terminal.

use std::path::Path;

use ic_files::backup::copied;
use ic_files::backup::write::{OverwritePolicy, write};
use ic_files::hold_mark;
use ovsdb::Uuid;
use ovsdb_daemon::program;
use ovsdb_engine::Version;
use ovsdb_file::owner::{chown_if_empty, chown_to_directory_owner};

use crate::lock_file;
use crate::progress::Progress;

/// Writes a file as [`write()`] does, and shows the progress on a terminal. Returns the file's size in bytes. A new
/// file gets the owner of its directory; a replaced one keeps its owner. Blocks.
///
/// # Errors
/// As [`write()`].
pub fn write_for_user(
    path: &Path,
    version: &Version,
    source: &str,
    transaction: Option<Uuid>,
    policy: OverwritePolicy,
) -> anyhow::Result<u64> {
    // A server that starts from this file adds a mark of its own.
    let version = &hold_mark::removed_from(version)?;
    let progress = Progress::wait(format!("writing {}", path.display()));
    let is_new = !path.try_exists().unwrap_or(true);
    let written = write(path, version, &copied::comment(source, transaction), policy);
    progress.clear();
    let size = written?;
    let lock = lock_file::lock_path(path);
    let new_file = is_new.then(|| (path, chown_to_directory_owner(path)));
    for (created, result) in new_file
        .into_iter()
        .chain([(&*lock, chown_if_empty(&lock))])
    {
        if let Err(error) = result {
            let name = created.display();
            let message = format!("{name}: cannot be given to the owner of its directory: {error}");
            program::notice(&message);
        }
    }
    Ok(size)
}
