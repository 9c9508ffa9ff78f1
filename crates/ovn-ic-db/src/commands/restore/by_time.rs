//! `restore --at`: selects one of the backups that a node has made of itself.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use ic_client::flags::ServerFlags;
use ic_files::backup::local::{self, FOLDER, LocalBackup};
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::{Environment, Settings};
use ic_view::format::utc;
use ic_view::view::Timestamp;
use ovsdb_daemon::program;
use ovsdb_file::parent_dir;

use crate::command_line::{RestoreFlags, Since};
use crate::commands::config::running;

/// Returns the path of the last backup before a time, and says which that is. Blocks.
pub fn select(at: Since, flags: &RestoreFlags) -> Result<PathBuf> {
    let directory = match &flags.source {
        Some(directory) => directory.clone(),
        None => directory_of_node(&flags.servers)?,
    };
    let (own, set_aside) = (find(&directory)?, local::list_set_aside(&directory));
    let time = at.start(ovsdb_util::date::now());
    // Those that were set aside can be newer, but belong to a database that the operator has given up.
    if let Some(backup) = last_before(&own, time).or_else(|| last_before(&set_aside, time)) {
        program::print(&format!(
            "Using the backup of {}: {}\n",
            date(backup.time),
            backup.path.display()
        ));
        return Ok(backup.path.clone());
    }
    let (directory, backups) = (directory.display(), [set_aside, own].concat());
    if backups.is_empty() {
        bail!(
            "{directory} has no automatic backups; nothing was changed. Run this command on a node, or name a copy of \
             its directory {FOLDER}"
        );
    }
    let times = Vec::from_iter(
        backups
            .iter()
            .map(|backup| format!("  {}", date(backup.time))),
    );
    bail!(
        "no backup is from before {}; nothing was changed. {directory} has those of:\n{}",
        date(time),
        times.join("\n")
    )
}

fn last_before(backups: &[LocalBackup], time: Timestamp) -> Option<&LocalBackup> {
    let earlier = backups.iter().filter(|backup| backup.time <= time);
    earlier.max_by_key(|backup| backup.time)
}

/// Returns the directory of this machine's databases. A running server is asked first, as its settings may be others
/// than this command's, and the backups of another server must not be restored to it.
fn directory_of_node(servers: &ServerFlags) -> Result<PathBuf> {
    let environment = Environment::of_process();
    let run = Directories::look_for_run(
        Settings::run_folder(&servers.run_dir, &environment)?,
        &environment,
    );
    let file = running::status(&run, IcDatabase::Northbound).and_then(|status| status.file);
    let served = file.map(|file| parent_dir(Path::new(&file.path)));
    // The file may be the target of a link, or its path that of a container.
    if let Some(directory) =
        served.filter(|it| servers.run_dir.is_some() || it.join(FOLDER).exists())
    {
        return Ok(directory);
    }
    let named = Settings::database_folder(&None, &environment)?;
    Ok(Directories::look_for_databases(named, &environment))
}

/// Returns the backups in a directory of backups or of databases, the oldest first.
fn find(directory: &Path) -> Result<Vec<LocalBackup>> {
    let mut backups = Vec::new();
    for folder in [directory, &directory.join(FOLDER)] {
        let listed = local::list(folder);
        backups.extend(listed.with_context(|| {
            format!("{}: cannot be read; nothing was changed", folder.display())
        })?);
    }
    Ok(backups)
}

/// Returns a time in a form that `--at` accepts.
fn date(time: Timestamp) -> String {
    utc(time).strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}
