//! Detects existing databases of a distribution's `ovn-ctl`, which uses a different directory than Kube-OVN does.

use std::fs;
use std::path::Path;

use crate::config::has_databases;

/// Where Debian, Ubuntu and RHEL keep the databases.
const DIRECTORY: &str = "/var/lib/ovn";

/// Checks that a first start in the default `directory` would not overlook those databases. Zones would delete their
/// transit switches, and the hold cannot recognize those of a standalone `ovsdb-server`.
///
/// # Errors
/// The message for the operator.
pub fn check_none_overlooked(directory: &Path) -> Result<(), String> {
    check_against(directory, Path::new(DIRECTORY))
}

fn check_against(directory: &Path, other: &Path) -> Result<(), String> {
    // A directory that was ever used has the server's own files, or those that `set-aside` has moved.
    let is_trace = |name: &str| name.starts_with("ovn_ic_") || name.starts_with("aside-");
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    if !has_databases(other) || entries.any(|it| is_trace(&it.file_name().to_string_lossy())) {
        return Ok(());
    }
    let (directory, other) = (directory.display(), other.display());
    Err(format!(
        "{directory} has no databases, but {other} has those of ovsdb-server. To continue with them, stop both servers, \
         run `cp -p {other}/ovn_ic_?b_db.db {directory}/`, and then `ovn-ic-db-node start`, which takes over the old \
         addresses and keys. To start empty, set OVN_DBDIR={directory}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_first_start_is_refused() -> std::io::Result<()> {
        let (own, other) = (tempfile::tempdir()?, tempfile::tempdir()?);
        let check = || check_against(own.path(), other.path());
        fs::write(own.path().join("ovn-ic-db.env"), "")?;
        assert_eq!(check(), Ok(()));
        fs::write(other.path().join("ovn_ic_nb_db.db"), "")?;
        assert!(check().is_err_and(|it| it.contains("cp -p")));
        for name in ["ovn_ic_sb_db.db", "ovn_ic_zones.json", "aside-1"] {
            fs::write(own.path().join(name), "")?;
            assert_eq!(check(), Ok(()), "{name}");
            fs::remove_file(own.path().join(name))?;
        }
        Ok(())
    }
}
