//! `data`: tells `ovn-ic-db-node start` and the installers whether the host's files allow a start.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use ic_schemas::IcDatabase;
use ic_settings::Settings;
use ic_settings::config::{database_directory, with_values};
use ic_settings::directories::Directories;
use ic_settings::directories::host_data::{Contents, Decision, Host, HostFiles, Starter};
use ic_settings::file::Values;
use ovsdb_daemon::program;

use super::service::in_place::{OldFiles, is_of_old_servers};
use super::service::sandbox;
use super::{SCRIPT, ThisHost, edit, warn};
use crate::lock_file;

/// Returns the files of the host, for a server with these settings. `listing` comes from the script.
pub fn files(values: &Values, listing: &[u8]) -> Result<HostFiles> {
    let mut files = HostFiles::read(&database_directory(values)?);
    files.add_listing(listing)?;
    Ok(files)
}

fn is_served(directory: &Path) -> bool {
    let file: PathBuf = directory.join(Directories::database_name(IcDatabase::Southbound));
    matches!(lock_file::holder(&file), Ok(Some(_)))
}

/// Fails if the start is refused, and otherwise returns the caller's next step:
///
/// - `serve`: nothing needs to be done.
/// - `take-over`: the databases are those of other servers, whose options are to be taken over.
/// - `in-place`: the same, if the databases are in the old service's directory. Only an installer gets this.
/// - `ask`: the operator should confirm the start, as the server is empty or replaces our container.
pub fn next_step(host: &ThisHost, caller: &str, listing: &[u8]) -> Result<&'static str> {
    let config = host.config()?;
    let starter = if caller == "start" {
        // An invalid line may be the one that names the directory.
        config.check_syntax()?;
        Starter::Operator
    } else {
        Starter::Installer
    };
    if let Some(old) = OldFiles::find(host)? {
        // The server refuses to start only beside files that it finds, and would otherwise start empty.
        sandbox::set_waiting(host, !old.is_seen_by_server())?;
        old.prepare(host)?;
        return Ok(match starter {
            Starter::Operator => "take-over",
            // The settings of our container may admit fewer clients than those of the old servers.
            _ if old.were_served_by_container() => "ask",
            _ => "in-place",
        });
    }
    let values = host.values_with(&config)?;
    let files = files(&values, listing)?;
    // A server with databases always starts, and would serve those of the old servers to all clients.
    sandbox::set_waiting(host, is_of_old_servers(&files.directory))?;
    let data = Host {
        is_chosen: with_values(&values, |it| Settings::database_folder(&None, it))?.is_some(),
        // Invalid settings are reported by the check that follows.
        is_cluster: edit::resolve(&values).map_or(true, |it| it.cluster.is_some()),
        is_served: is_served(&files.directory),
        files,
    };
    match data.decide(starter) {
        Decision::Refuse(conflict) => bail!("{conflict}"),
        Decision::Warn(conflict) => warn(&conflict.to_string()),
        Decision::Start => {}
    }
    Ok(match data.files.contents() {
        Contents::NewDatabases => "take-over",
        Contents::Nothing if starter == Starter::Operator && !data.is_cluster => {
            let notice = format!(
                "{} has no databases, so the server starts empty. If it replaces a server with files elsewhere, copy \
                 them there first, or the zones delete their transit switches",
                data.files.directory.display()
            );
            program::notice_as(SCRIPT, &notice);
            if data.is_chosen { "serve" } else { "ask" }
        }
        _ => "serve",
    })
}
