//! The format of changes in the files of all databases of the process: differences, or new values for servers
//! before version 2.15 (`--disable-file-column-diff`).

use std::sync::atomic::{AtomicBool, Ordering};

use ovsdb_engine::{Changes, record};

static DIFFERENCES: AtomicBool = AtomicBool::new(true);

/// Sets whether modified columns are written as differences, or as new values.
pub fn set_differences(differences: bool) {
    DIFFERENCES.store(differences, Ordering::Relaxed);
}

/// Returns whether modified columns are written as differences.
pub fn has_differences() -> bool {
    DIFFERENCES.load(Ordering::Relaxed)
}

/// Writes changes in the current format, see [`record::write_changes`].
pub(crate) fn write_changes(
    out: &mut Vec<u8>,
    changes: &Changes,
    date: u64,
    comment: Option<&str>,
) -> bool {
    record::write_changes_as(out, changes, date, comment, has_differences())
}
