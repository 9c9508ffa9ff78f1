//! Database files on a simulated disk. Their locks are real files, in a temporary directory of this process.

use std::path::PathBuf;
use std::sync::LazyLock;

use ovsdb_file::testing::{SimulatedDisk, Writeback};
use ovsdb_file::{Magic, RecordBuffer};
use tempfile::TempDir;

static DIRECTORY: LazyLock<TempDir> = LazyLock::new(|| tempfile::tempdir().expect("a directory"));

/// A simulated disk with one file.
pub(crate) struct FileOnDisk {
    pub(crate) disk: SimulatedDisk,
    pub(crate) path: PathBuf,
}

impl FileOnDisk {
    /// Creates the file. Its name contains the thread's id, so that the locks of several threads do not conflict.
    pub(crate) fn new(bytes: &[u8]) -> FileOnDisk {
        let disk = SimulatedDisk::new(0, Writeback::InOrder);
        let name = format!("{:?}.db", std::thread::current().id());
        let path = DIRECTORY.path().join(name);
        disk.put(&path, bytes);
        FileOnDisk { disk, path }
    }
}

/// Returns the contents of a file. If bit 0 of the first byte is 0, they are the remaining bytes. Otherwise each line
/// becomes a record with the correct length and hash, and bit 1 makes the last record incomplete.
pub(crate) fn bytes(data: &[u8], magic: Magic) -> Option<Vec<u8>> {
    let (flags, rest) = data.split_first()?;
    if flags & 1 == 0 {
        return Some(rest.to_vec());
    }
    let mut records = RecordBuffer::new(magic);
    for line in rest.split(|byte| *byte == b'\n') {
        records.record(|out| out.extend_from_slice(line));
    }
    let mut bytes = records.as_bytes().to_vec();
    if flags & 2 != 0 {
        bytes.pop();
    }
    Some(bytes)
}
