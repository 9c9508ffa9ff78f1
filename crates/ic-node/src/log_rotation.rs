//! Rotates the log files, because a container has no `logrotate`.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use ic_schemas::IcDatabase;
use ovsdb_daemon::logging::Logging;

/// Size in bytes above which a log file is rotated, replacing the previously rotated file.
const MAX_SIZE: u64 = 50 << 20;
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Rotates the files until the process exits. Uses a dedicated thread, because their disk may hang.
pub fn start(logging: Logging, files: [(IcDatabase, PathBuf); 2]) -> io::Result<()> {
    let watch = move || {
        // Reopening can fail on a full disk. Without a retry, the renamed file would grow forever.
        let mut must_reopen = [false; 2];
        loop {
            for ((database, path), must_reopen) in files.iter().zip(&mut must_reopen) {
                if *must_reopen || rename_if_large(path) {
                    *must_reopen = matches!(logging.reopen(Some(database.short())), Some(Err(_)));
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

/// Returns whether the file was renamed. The new name does not collide with those that `logrotate` uses.
fn rename_if_large(path: &Path) -> bool {
    let is_large = fs::symlink_metadata(path).is_ok_and(|it| it.is_file() && it.len() > MAX_SIZE);
    is_large && fs::rename(path, path.with_added_extension("old")).is_ok()
}
