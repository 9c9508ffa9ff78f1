//! Notices that the service sees an outdated file of the resolver.
//!
//! The unit hides `/etc`, and mounts only single files of it. If a program replaces one of them by a rename, as DHCP
//! clients do, the mount keeps the deleted file. Only a restart of the unit mounts the new one.

use std::os::unix::fs::MetadataExt;
use std::time::Duration;

const FILES: [&str; 4] = [
    "/etc/resolv.conf",
    "/etc/hosts",
    "/etc/nsswitch.conf",
    "/etc/host.conf",
];
const INTERVAL: Duration = Duration::from_secs(2);

/// Waits until one of the files has been replaced, and returns its path. Waits for ever unless systemd runs the
/// publisher, as nothing else is known to start it again.
pub async fn replaced() -> &'static str {
    let is_deleted = |path: &&str| std::fs::metadata(path).is_ok_and(|it| it.nlink() == 0);
    // A file that is outdated from the start would be so after a restart too.
    let files = Vec::from_iter(FILES.into_iter().filter(|it| !is_deleted(it)));
    if std::env::var_os("INVOCATION_ID").is_none() {
        return std::future::pending().await;
    }
    loop {
        tokio::time::sleep(INTERVAL).await;
        if let Some(path) = files.iter().copied().find(is_deleted) {
            return path;
        }
    }
}
