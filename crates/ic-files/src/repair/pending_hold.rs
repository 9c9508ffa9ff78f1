//! The empty marker file `FILE.repaired`, which records that a member has repaired its northbound file, and has yet to
//! give the database the [`hold_mark`](crate::hold_mark).
//!
//! The repair cannot write the mark into the file, because only a leader may add entries to a Raft log. The marker's
//! name is a persistent format.

use std::io;
use std::path::{Path, PathBuf};

use ovsdb_file::{Disk, FileSystem, resolve, sync_parent_dir};

fn path(file: &Path) -> PathBuf {
    resolve(file).with_added_extension("repaired")
}

/// Returns whether a database file has the marker. Blocks.
pub fn exists(file: &Path) -> bool {
    path(file).exists()
}

/// Creates the marker durably. Blocks.
pub(super) fn create(file: &Path) -> io::Result<()> {
    crate::marker::create(&Disk, &path(file), file)
}

/// Removes the marker durably. Blocks.
pub fn remove(file: &Path) -> io::Result<()> {
    let path = path(file);
    Disk.remove(&path)?;
    sync_parent_dir(&path)
}
