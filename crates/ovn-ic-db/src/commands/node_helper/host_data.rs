//! `data`: tells `ovn-ic-db-node start` and the installers whether the host's files allow a start.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::directories::choice::{Choice, Origin};
use ic_settings::directories::host_data::{Contents, Decision, Host, Starter};
use ovsdb_daemon::program;

use super::service::in_place::{OldFiles, is_of_old_servers};
use super::service::sandbox;
use super::{SCRIPT, ThisHost, edit};
use crate::lock_file;

fn is_served(directory: &Path) -> bool {
    let file: PathBuf = directory.join(Directories::database_name(IcDatabase::Southbound));
    matches!(lock_file::holder(&file), Ok(Some(_)))
}

/// Fails if the start is refused, and otherwise returns the caller's next step:
///
/// - `serve`: nothing needs to be done.
/// - `take-over`: the databases are those of other servers, whose options are to be taken over.
/// - `in-place`: the same, if the databases are in the old service's directory. Only an installer gets this.
/// - `ask`: the operator should confirm the start, as the server is empty, replaces our container, or has lost its
///   settings.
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
    let mut choice = host.choose(&config)?;
    choice.files.add_listing(listing)?;
    // A server with databases always starts, and would serve those of the old servers to all clients.
    sandbox::set_waiting(host, is_of_old_servers(choice.directory()))?;
    // Invalid settings are reported by the check that follows.
    let is_cluster =
        edit::resolve(&host.values_with(&config)?).map_or(true, |it| it.cluster.is_some());
    let is_served = is_served(choice.directory());
    let mut notices = Vec::new();
    let step = step_with(choice, starter, is_cluster, is_served, &mut notices);
    notices.iter().for_each(|it| program::notice_as(SCRIPT, it));
    step
}

/// Returns the next step if no databases wait in the old service's directory. It performs no I/O.
pub fn step_with(
    choice: Choice,
    starter: Starter,
    is_cluster: bool,
    is_served: bool,
    notices: &mut Vec<String>,
) -> Result<&'static str> {
    choice.check(starter)?;
    let is_recorded = choice.origin == Origin::Record;
    let data = Host {
        is_chosen: choice.is_deliberate(),
        is_cluster,
        is_served,
        files: choice.files,
    };
    match data.decide(starter) {
        Decision::Refuse(conflict) => bail!("{conflict}"),
        Decision::Warn(conflict) => notices.push(format!("warning: {conflict}")),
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
            notices.push(notice);
            if data.is_chosen { "serve" } else { "ask" }
        }
        _ if starter == Starter::Installer && is_recorded => "ask",
        _ => "serve",
    })
}
