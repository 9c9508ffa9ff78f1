//! Compares a Debian package or an archive with the installed version, for `start --if-changed`.

use std::fs;
use std::path::Path;

use super::{UNIT, entries, output_of};

/// Where the archive's installer puts the unit of the server.
const UNIT_DIRECTORY: &str = "/usr/local/lib/systemd/system";

/// Returns whether the file `package`, whose contents are in `unpacked`, is the installed version.
pub fn is_installed(package: &str, unpacked: &Path) -> bool {
    if unpacked.join("install").exists() {
        return is_copy(&unpacked.join("usr"), Path::new("/usr"));
    }
    let format = "--showformat=${db:Status-Status} ${Version}";
    let present = output_of("dpkg-query", &["--show", format, "ovn-ic-db-server"]);
    let version = output_of("dpkg-deb", &["--field", package, "Version"]);
    version.is_some_and(|it| present == Some(format!("installed {it}")))
        && is_copy(&unpacked.join("usr/bin"), Path::new("/usr/bin"))
}

/// Returns whether `target` has all files of `source`, with the same contents.
fn is_copy(source: &Path, target: &Path) -> bool {
    if !source.is_dir() {
        return matches!((fs::read(source), fs::read(target)), (Ok(one), Ok(other)) if one == other);
    }
    entries(source).iter().all(|path| {
        let name = path.file_name().unwrap_or_default();
        let directory = if name == UNIT {
            Path::new(UNIT_DIRECTORY)
        } else {
            target
        };
        is_copy(path, &directory.join(name))
    })
}
