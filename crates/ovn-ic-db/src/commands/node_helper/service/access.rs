//! Checks that the user of this process could run the server without any capability.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use ic_settings::config::with_values;
use ic_settings::directories::Directories;
use ic_settings::{RunFlags, Settings};
use rustix::fs::{Access, access};
use rustix::io::Errno;

use super::entries;
use crate::commands::node_helper::{ThisHost, start};

/// Returns the directories of the databases, the sockets and the logs.
pub fn directories(host: &ThisHost) -> Result<[PathBuf; 3]> {
    let values = host.server_values()?;
    with_values(&values, |environment| {
        let named = Settings::for_this_machine(&RunFlags::default(), environment)?.directories;
        Ok([
            host.directory()?,
            Directories::look_for_run(named.run, environment),
            named.logs.unwrap_or_else(|| "/var/log/ovn".into()),
        ])
    })
}

/// Fails with a line for each directory, key or file of the server that is out of reach.
pub fn check(host: &ThisHost) -> Result<()> {
    let mut errors = start::forecast(host, true)?.errors;
    for file in directories(host)?.iter().flat_map(|it| entries(it)) {
        if is_opened(&file)
            && access(&file, Access::READ_OK | Access::WRITE_OK) == Err(Errno::ACCESS)
        {
            errors.push(format!("{}: Permission denied", file.display()));
        }
    }
    ensure!(errors.is_empty(), errors.join("\n"));
    Ok(())
}

/// Returns whether the server opens this file. It leaves its backups and the files of other programs alone.
fn is_opened(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let prefixes = ["ovn_ic_", ".ovn_ic_", "ovsdb-server-ic-"];
    let suffixes = [
        ".db", ".~lock~", ".json", ".jsonl", ".pid", ".sock", ".ctl", ".log",
    ];
    prefixes.iter().any(|it| name.starts_with(it)) && suffixes.iter().any(|it| name.ends_with(it))
}
