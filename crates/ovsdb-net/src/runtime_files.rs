//! The files that must not outlive this process: its Unix sockets and its pid file.
//!
//! The owner of such a file removes it when it is dropped. [`remove_all`] is for a process that
//! exits without dropping its values.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

static FILES: Mutex<Vec<(PathBuf, (u64, u64))>> = Mutex::new(Vec::new());

/// Returns a file's device and inode. They tell whether another process has replaced the file.
///
/// # Errors
/// If the file's metadata cannot be read.
pub fn file_id(path: &Path) -> std::io::Result<(u64, u64)> {
    fs::symlink_metadata(path).map(|found| (found.dev(), found.ino()))
}

/// Registers a file for [`remove_all`].
pub fn register(path: &Path, id: (u64, u64)) {
    FILES.lock().push((path.to_owned(), id));
}

/// Removes a registered file, unless another file has taken its place.
pub fn remove(path: &Path, id: (u64, u64)) {
    let mut files = FILES.lock();
    files.retain(|(other, other_id)| other != path || *other_id != id);
    remove_if_same(path, id);
}

/// Removes all registered files. Concurrent calls wait until they are gone.
pub fn remove_all() {
    for (path, id) in FILES.lock().drain(..) {
        remove_if_same(&path, id);
    }
}

/// Returns whether the path still leads to the file with this device and inode.
pub fn is_in_place(path: &Path, id: (u64, u64)) -> bool {
    file_id(path).is_ok_and(|found| found == id)
}

fn remove_if_same(path: &Path, id: (u64, u64)) {
    if is_in_place(path, id) {
        // The process is about to exit: there is nothing left to do about a failure.
        let _ = fs::remove_file(path);
    }
}
