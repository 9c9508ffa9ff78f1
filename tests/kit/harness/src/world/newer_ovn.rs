//! OVN 25.03 from Debian 13, which `tests/kit/setup/unpack-newer-ovsdb.sh` unpacks alongside the installed release.

use std::path::PathBuf;

use anyhow::Result;

use super::ctl::Ctl;
use crate::programs::unpacked;

/// Returns the path of a program, or of another unpacked file.
///
/// # Errors
/// If it is missing. The error says how to get it.
pub fn path(name: &str) -> Result<PathBuf> {
    unpacked(&format!("ovsdb-3.5/{name}"), "unpack-newer-ovsdb.sh")
}

/// Returns a tool such as `ovn-nbctl` for the database at `remotes`.
///
/// # Errors
/// See [`path`].
pub fn ctl(name: &str, remotes: &str) -> Result<Ctl> {
    Ok(Ctl::at(path(name)?, remotes))
}

/// Returns the directory of the schemas.
///
/// # Errors
/// See [`path`].
pub fn schemas() -> Result<PathBuf> {
    path("root/usr/share/ovn")
}
