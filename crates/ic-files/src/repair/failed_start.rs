//! Lets `status` report that the local server has exited because of a damaged file.
//!
//! Such a server leaves a link to the file in the run directory, the only directory that `status` knows. The file is
//! checked again each time, so a link that remains after a repair has no effect.

use std::fs;
use std::path::{Path, PathBuf};

use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ovsdb_net::address::Address;

use crate::inspection::{Problem, inspect};

fn link_path(run_directory: &Path, database: IcDatabase) -> PathBuf {
    run_directory
        .join(Directories::socket_name(database))
        .with_extension("damaged")
}

/// Creates the link if the server is about to exit because its file needs a repair, and removes it otherwise.
pub fn note_start(directories: &Directories, database: IcDatabase, needs_repair: bool) {
    let link = link_path(&directories.run, database);
    // Without the link, the log still has the reason.
    let _ = fs::remove_file(&link);
    if needs_repair {
        let _ = std::os::unix::fs::symlink(directories.database(database), link);
    }
}

/// Returns lines about the damaged files that keep the server with this socket from starting. The text is empty if there
/// are none, or if the server is not on this machine. Blocks.
pub fn describe_failed_start(server: &Address) -> String {
    let Address::Unix(socket) = server else {
        return String::new();
    };
    let describe = |database| {
        let file = fs::read_link(link_path(Path::new(socket).parent()?, database)).ok()?;
        let Err(Problem::Fault(fault)) = inspect(&file, &|_| {}) else {
            return None;
        };
        let text = format!(
            "The server cannot start: {} is damaged: {fault}; {}",
            file.display(),
            super::advice(&file)
        );
        Some(ovsdb_util::text::line(&text).into_owned() + "\n")
    };
    IcDatabase::BOTH.into_iter().filter_map(describe).collect()
}
