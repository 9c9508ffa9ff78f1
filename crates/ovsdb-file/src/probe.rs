//! Checks whether a disk accepts writes again, without touching the database.

use std::ops::Range;
use std::path::{Path, PathBuf};

use crate::append::with_suffix;
use crate::file_system::write_all_at;
use crate::{FileSystem, Log, LogError, LogFile};

/// The number of bytes that are written at a time.
const WRITE_SIZE: usize = 1 << 16;

impl Log {
    /// Checks whether the disk accepts bytes at these offsets, by writing a file next to the
    /// database and removing it. Blocks.
    ///
    /// # Errors
    /// Returns the system's error if the write fails.
    pub fn probe(&self, offsets: Range<u64>) -> Result<(), LogError> {
        let (fs, path) = (self.file_system(), probe_path(self.path()));
        remove_probe(fs, self.path());
        let failed = |error| LogError::io(&path, "cannot write to the disk", error);
        let probe = fs.create_new(&path, None).map_err(failed)?;
        let written = write_zeros(&*probe, offsets).and_then(|()| probe.sync_all());
        remove_probe(fs, self.path());
        written.map_err(failed)
    }
}

fn write_zeros(probe: &dyn LogFile, mut offsets: Range<u64>) -> std::io::Result<()> {
    let zeros = [0; WRITE_SIZE];
    while !offsets.is_empty() {
        let left = usize::try_from(offsets.end - offsets.start).unwrap_or(WRITE_SIZE);
        let part = &zeros[..left.min(WRITE_SIZE)];
        write_all_at(probe, part, offsets.start)?;
        offsets.start += part.len() as u64;
    }
    Ok(())
}

/// Removes the probe file, which an interrupted probe may have left behind.
pub(crate) fn remove_probe(fs: &dyn FileSystem, path: &Path) {
    // Usually there is no such file, and a remaining one does no harm.
    let _ = fs.remove(&probe_path(path));
}

fn probe_path(path: &Path) -> PathBuf {
    with_suffix(path, ".probe")
}
