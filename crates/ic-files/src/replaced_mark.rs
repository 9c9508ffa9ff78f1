//! The empty marker file `FILE.replaced-CLUSTER`, which records that `cluster recover` has replaced the cluster with
//! this ID.
//!
//! A member that has learned of the replacement must not serve its old data after a restart, even if the new cluster is
//! down at that time. The database file itself stays unchanged. The marker's name is a persistent format.

use std::io;
use std::path::{Path, PathBuf};

use ovsdb::Uuid;
use ovsdb_file::{FileSystem, parent_dir};

fn path(file: &Path, cluster: Uuid) -> PathBuf {
    file.with_added_extension(format!("replaced-{cluster}"))
}

/// Returns whether the cluster of a database file is marked as replaced. Blocks.
pub fn exists(fs: &dyn FileSystem, file: &Path, cluster: Uuid) -> io::Result<bool> {
    fs.exists(&path(file, cluster))
}

/// Marks the cluster of a database file as replaced, durably. Blocks.
pub fn create(fs: &dyn FileSystem, file: &Path, cluster: Uuid) -> io::Result<()> {
    crate::marker::create(fs, &path(file, cluster), file)
}

/// Removes the mark durably, if there is one. Blocks.
pub fn remove(fs: &dyn FileSystem, file: &Path, cluster: Uuid) -> io::Result<()> {
    if exists(fs, file, cluster)? {
        fs.remove(&path(file, cluster))?;
        fs.sync_dir(&parent_dir(file))?;
    }
    Ok(())
}
