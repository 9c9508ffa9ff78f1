//! Bounds the log files, as a container has no `logrotate`.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use ic_schemas::IcDatabase;
use ovsdb_daemon::logging::Logging;

/// Size in bytes above which a log file is renamed. That replaces the one that was renamed before.
const MAX_SIZE: u64 = 50 << 20;
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Rotates the files until the process exits, on a thread of its own: their disk may hang.
pub fn start(logging: Logging, files: [(IcDatabase, PathBuf); 2]) -> io::Result<()> {
    let watch = move || {
        // Opening can fail on a full disk, and the renamed file would then grow for ever.
        let mut must_reopen = [false; 2];
        loop {
            for ((database, path), must_reopen) in files.iter().zip(&mut must_reopen) {
                if *must_reopen || rename_if_large(path) {
                    *must_reopen = matches!(logging.reopen(Some(*database)), Some(Err(_)));
                }
            }
            std::thread::sleep(CHECK_INTERVAL);
        }
    };
    std::thread::Builder::new()
        .name("log".to_owned())
        .spawn(watch)
        .map(drop)
}

/// Returns whether the file was renamed. The new name is none that `logrotate` uses.
fn rename_if_large(path: &Path) -> bool {
    let is_large = fs::symlink_metadata(path).is_ok_and(|it| it.is_file() && it.len() > MAX_SIZE);
    is_large && fs::rename(path, path.with_added_extension("old")).is_ok()
}
