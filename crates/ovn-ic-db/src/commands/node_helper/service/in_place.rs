//! Lets the service or the container continue with the databases of the old servers in their own directory.
//!
//! `OVN_DBDIR` names that directory only once the take-over has succeeded. Until then the server refuses to start beside
//! those files, so that `systemctl` cannot skip the take-over.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use ic_schemas::IcDatabase;
use ic_settings::config::DOCKER_FILE;
use ic_settings::directories::Directories;
use ic_settings::directories::host_data::{
    Contents, DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY, HostFiles,
};
use ic_settings::file::store;
use ic_settings::record::{DIRECTORY, RECORD_FILE};
use ovsdb_daemon::program;
use ovsdb_file::Holder;
use ovsdb_util::text::{self, shell_word};

use super::{output_of, run};
use crate::commands::node_helper::migration::OLD_SETTINGS_SCRIPT;
use crate::commands::node_helper::migration::options::{FILE, Options};
use crate::commands::node_helper::{Runner, ThisHost, create_dated_directory, warn};
use crate::lock_file;

const BACKUPS: &str = "/var/backups";

/// The databases of the old servers, which wait for the take-over.
pub struct OldFiles {
    pub directory: PathBuf,
    files: Vec<(IcDatabase, PathBuf)>,
}

impl OldFiles {
    /// Returns `None` if there are none, or if the node has data or a directory of its own.
    pub fn find(host: &ThisHost) -> Result<Option<OldFiles>> {
        let choice = host.choose(&host.config()?)?;
        let is_ours = choice.named().is_some_and(|it| !is_of_old_servers(&it));
        if host.runner == Runner::Other || !choice.is_open() || is_ours {
            return Ok(None);
        }
        let options = old_options(host)?;
        let directory = options.directory.clone();
        let directory = directory.unwrap_or(DISTRIBUTION_DIRECTORY.into());
        let mut files = Vec::from(IcDatabase::BOTH.map(|it| {
            let usual = Directories::database_name(it);
            (it, directory.join(options.get(it, FILE).unwrap_or(&usual)))
        }));
        files.retain(|(_, file)| file.is_absolute() && file.exists());
        let old = OldFiles { directory, files };
        let is_taken = choice.takes_over(&old.directory, old.is_seen_by_server());
        Ok((!old.files.is_empty() && is_taken).then_some(old))
    }

    /// Returns whether the server knows where to look for these files.
    pub fn is_seen_by_server(&self) -> bool {
        self.directory == Path::new(DISTRIBUTION_DIRECTORY) && self.have_usual_names()
    }

    pub fn were_served_by_container(&self) -> bool {
        Path::new(DOCKER_FILE).exists()
            && HostFiles::read(&self.directory).contents() == Contents::UsedDatabases
    }

    fn have_usual_names(&self) -> bool {
        let usual = |it| self.directory.join(Directories::database_name(it));
        self.files.iter().all(|(it, file)| *file == usual(*it))
    }

    /// Fails with the way out unless the server can take these files. Removes the setting of an earlier migration.
    pub fn prepare(&self, host: &ThisHost) -> Result<()> {
        store::edit(&host.settings_file, |file| {
            file.unset(DIRECTORY);
            Ok(())
        })?;
        for (_, file) in &self.files {
            if let Ok(Some(holder)) = lock_file::holder(file) {
                bail!(
                    "{} is in use by {holder}. Stop the old servers, usually with `systemctl stop ovn-ic-db`, and run \
                     `ovn-ic-db-node start`",
                    text::path(file)
                );
            }
        }
        let copies = self.files.iter().map(|(database, file)| {
            let name = Directories::database_name(*database);
            format!("cp -p {} {DEFAULT_DIRECTORY}/{name}", shell_word(file))
        });
        ensure!(
            // The container mounts no further directory.
            self.is_seen_by_server() || self.have_usual_names() && host.is_service(),
            "the options of the old servers name files that this one cannot serve in place. Copy them with `{}`, and \
             run `ovn-ic-db-node start`",
            Vec::from_iter(copies).join(" && ")
        );
        Ok(())
    }

    /// Makes these files the server's databases.
    pub fn serve(&self, host: &ThisHost) -> Result<()> {
        let directory = text::path(&self.directory);
        match self.copy() {
            Ok(copy) => {
                let copy = copy.display();
                program::print(&format!(
                    "The databases stay in {directory}, and {copy} has a copy of them.\n"
                ));
            }
            // The old servers have stopped, and a conversion keeps the earlier file too.
            Err(error) => warn(&format!("{BACKUPS} has no copy of the databases: {error}")),
        }
        host.edit(|config| {
            config.derive_directory(&self.directory);
            Ok(())
        })
    }

    /// Copies the files to a new directory, which gets its name only when it is complete.
    fn copy(&self) -> Result<PathBuf> {
        fs::create_dir_all(BACKUPS)?;
        let hidden = create_dated_directory(Path::new(BACKUPS), ".ovn-before")?;
        let files = self.files.iter().map(|it| &it.1);
        run(Command::new("cp").arg("-p").args(files).arg(&hidden))
            .and_then(|()| run(Command::new("sync").arg("--file-system").arg(&hidden)))
            .inspect_err(|_| drop(fs::remove_dir_all(&hidden)))?;
        let copy = PathBuf::from(hidden.to_string_lossy().replace("/.", "/"));
        fs::rename(hidden, &copy)?;
        Ok(copy)
    }
}

fn old_options(host: &ThisHost) -> Result<Options> {
    let options = output_of("sh", &["-c", OLD_SETTINGS_SCRIPT]);
    // The helper of a container may run in an image without a shell, where there are no units either.
    let options = options.or((host.runner == Runner::Container).then(String::new));
    Ok(Options::parse(
        &options.context("the old units cannot be read")?,
    ))
}

/// Secures the directory of a node that has served, and brings its record up to date if the server `has_started`.
pub fn keep(host: &ThisHost, has_started: bool) -> Result<()> {
    if host.runner == Runner::Other || !host.settings_file.exists() {
        return Ok(());
    }
    let old = old_options(host).ok().and_then(|it| it.directory);
    let date = |path: &Path| fs::metadata(path).and_then(|it| it.modified()).ok();
    host.edit(|config| {
        if !has_started && date(&config.path) < date(Path::new(RECORD_FILE)) {
            config.catch_up();
        }
        // The check before the start reports invalid settings.
        if config.check_syntax().is_ok()
            && let Ok(choice) = host.choose(config)
        {
            config.keep(&choice, old.as_deref(), host.is_service(), has_started);
        }
        Ok(())
    })
}

/// Returns whether the databases in a directory are the old servers', as before a migration or after a rollback.
pub fn is_of_old_servers(directory: &Path) -> bool {
    let file = directory.join(Directories::database_name(IcDatabase::Southbound));
    // The operator may have deleted the auxiliary files of a server that runs.
    let is_ours = matches!(lock_file::holder(&file), Ok(Some(Holder::Process(id)))
        if fs::read_link(format!("/proc/{id}/exe")).is_ok_and(|it| it.to_string_lossy().contains("bin/ovn-ic-db")));
    HostFiles::read(directory).contents() == Contents::NewDatabases && !is_ours
}
