//! Finds TLS files that the next reboot would delete. They can end up on a tmpfs because the default directory is the
//! one in which Kube-OVN mounts a secret.

use std::path::{Path, PathBuf};

use ovsdb_net::tls::Files;

/// The type of tmpfs, as in statfs(2).
const TMPFS: u32 = 0x0102_1994;

/// Returns a warning if one of the files is in the directory of run-time data.
pub fn lost_at_reboot(files: &Files) -> Option<String> {
    let paths: [&PathBuf; 3] = [&files.key, &files.certificate, &files.authorities];
    let path: &PathBuf = paths.into_iter().find(|path| is_volatile(path))?;
    Some(format!(
        "{} is lost at a reboot, and the server cannot start without it; keep the keys in /etc/ovn/tls, and set \
         OVN_IC_DB_PRIVATE_KEY, OVN_IC_DB_CERTIFICATE and OVN_IC_DB_CA_CERT",
        path.display()
    ))
}

/// Checks the file's directory, as a link in it vanishes too, and the file that it leads to.
fn is_volatile(path: &Path) -> bool {
    let Ok(target) = path.canonicalize() else {
        return false;
    };
    path.parent().is_some_and(is_run_time_data) || is_run_time_data(&target)
}

/// A container may mount a directory of the host's disk below `/run`.
fn is_run_time_data(path: &Path) -> bool {
    let Ok(inner) = path
        .strip_prefix("/run")
        .or_else(|_| path.strip_prefix("/var/run"))
    else {
        return false;
    };
    // Docker and systemd fill these two again for each start.
    !inner.starts_with("secrets")
        && !inner.starts_with("credentials")
        && rustix::fs::statfs(path).is_ok_and(|it| u32::try_from(it.f_type) == Ok(TMPFS))
}
