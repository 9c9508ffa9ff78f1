//! Empty files beside a database file, whose existence records a fact about it.

use std::io::{self, ErrorKind};
use std::path::Path;

use ovsdb_file::{FileSystem, parent_dir};

/// Creates a marker durably, with the owner and mode of the database `file`. It may exist already. Blocks.
pub(crate) fn create(fs: &dyn FileSystem, marker: &Path, file: &Path) -> io::Result<()> {
    match fs.create_new(marker, Some(file)) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        _ => fs.sync_dir(&parent_dir(marker)),
    }
}
