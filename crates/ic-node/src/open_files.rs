//! The number of this process's open files, and its limit.

use std::fs;

use ovsdb_util::descriptors;
use rustix::process::{Resource, getrlimit};

/// Returns the number of open files. `None` if the system does not report it.
pub fn count() -> Option<u64> {
    // `read_dir` itself has one open file.
    let open = fs::read_dir("/proc/self/fd").ok()?.count().checked_sub(1)?;
    u64::try_from(open).ok()
}

/// Returns the maximum number of open files. `None` if there is none.
pub fn limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// Returns how many files are taken for clients, and their quota.
pub fn of_clients() -> (u64, u64) {
    let (taken, quota) = (
        descriptors::taken_by_clients(),
        descriptors::shares().clients,
    );
    (taken as u64, quota as u64)
}
