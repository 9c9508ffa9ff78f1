//! Makes the server join the other cluster, and restores the data of its old files to that cluster.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use ic_client::view_query::ViewQuery;
use ic_client::{ServerAddresses, local_socket};
use ic_files::backup::before_conversion;
use ic_files::inspection::inspect;
use ic_schemas::IcDatabase;
use ic_settings::{Environment, KeyFlags};
use ovsdb_daemon::program;
use ovsdb_engine::Version;
use ovsdb_net::address::{Address, Host};
use ovsdb_net::client::source;

use super::control::{LocalServer, UndecidedDatabase};
use super::waiting::Conflict;
use super::{Decision, print_joined, record_decision};
use crate::commands::backup;
use crate::commands::restore::{BackupFile, Databases, Source};

/// A database whose server has joined the other cluster.
struct Joined<'a> {
    undecided: &'a UndecidedDatabase,
    /// The data of this server, in the renamed file.
    backup: BackupFile,
    /// The file with the data that the restore has replaced. `None` if it has written nothing.
    saved: Option<PathBuf>,
}

/// Decides for the databases of a conflict, which must know the other cluster's servers.
pub async fn decide(server: &LocalServer, conflict: &Conflict) -> anyhow::Result<()> {
    let mut query = ViewQuery {
        servers: addresses(Vec::new())?,
        limit: server.limit,
    };
    let use_own_member = |query: &mut ViewQuery, database| {
        let socket = addresses(vec![local_socket(&server.run_directory, database)])?;
        query.servers.replace(database, &socket);
        anyhow::Ok(())
    };
    for undecided in conflict.selected.iter().chain(&conflict.unselected) {
        query
            .servers
            .replace(undecided.database, &undecided.addresses()?);
    }
    for database in &conflict.settled {
        use_own_member(&mut query, *database)?;
    }
    // Detects most errors before anything is changed.
    let backups = conflict
        .selected
        .iter()
        .map(|it| read_file(it.database, &it.file));
    let backups = backups
        .collect::<anyhow::Result<_>>()
        .context("nothing was changed")?;
    let mut checked = Databases::prepare(backups, Source::OtherCluster, &query).await?;
    for target in &mut checked.targets {
        let access = target.server().guard_access(query.limit).await?;
        if access.is_some_and(|access| access.caller.filtered) {
            // The other cluster's guard takes this host for an operator only at the socket of its own member.
            use_own_member(&mut query, target.backup().database)?;
        }
    }
    drop(checked);

    // If the second database cannot join, the first one still needs its data.
    let (mut joined, mut outcome) = (Vec::new(), Ok(()));
    for undecided in &conflict.selected {
        // Clients may write to the file until the server joins the other cluster, so it is read again.
        let renamed = server.join_other(undecided.database).await;
        match renamed.and_then(|it| read_file(undecided.database, &it)) {
            Ok(backup) => joined.push(Joined {
                undecided,
                backup,
                saved: None,
            }),
            Err(error) => {
                outcome = Err(error.context(undecided.database.database()));
                break;
            }
        }
    }
    if !joined.is_empty() {
        restore(joined, &query).await?;
    }
    outcome
}

fn addresses(servers: Vec<Address>) -> anyhow::Result<ServerAddresses> {
    let (keys, environment) = (KeyFlags::default(), Environment::of_process());
    Ok(ServerAddresses::from_addresses(
        servers,
        &keys,
        &environment,
    )?)
}

/// Restores the old files to the other cluster, and saves the data that they replace.
async fn restore(mut joined: Vec<Joined<'_>>, query: &ViewQuery) -> anyhow::Result<()> {
    let backups = joined.iter().map(|it| it.backup.clone()).collect();
    let mut databases = match Databases::prepare(backups, Source::OtherCluster, query).await {
        Ok(databases) => databases,
        Err(error) => return Err(not_restored(error, &joined)?),
    };
    let outcome = databases.restore(query, |database, present| {
        let mut own = joined
            .iter_mut()
            .filter(|it| it.backup.database == database);
        own.try_for_each(|it| it.save(present))
    });
    let outcome = outcome.await;
    for database in &databases.restored {
        for done in joined.extract_if(.., |it| it.backup.database == *database) {
            if let Some(path) = &done.saved {
                let (name, path) = (database.database(), path.display());
                program::print(&format!(
                    "{name}: the data of the other cluster was saved as {path}\n"
                ));
            }
            print_joined(*database, &done.backup.path);
            record_decision(done.undecided, Decision::KeepThis).await;
        }
    }
    if let Err(error) = outcome {
        return Err(not_restored(error, &joined)?);
    }
    databases.warn_of_held_zones(query, &[]).await;
    Ok(())
}

impl Joined<'_> {
    /// Saves the other cluster's data next to this server's file.
    fn save(&mut self, present: &Version) -> anyhow::Result<()> {
        let comment = "saved before it was replaced";
        let newest = before_conversion::keep_contents(&self.undecided.file, present, comment)?;
        // Only the file of the last attempt has all writes of the other cluster's clients.
        if let Some(outdated) = self.saved.replace(newest) {
            fs::remove_file(outdated)?;
        }
        Ok(())
    }
}

/// Saves the data of the databases that were not restored as standalone files. Returns `error` with the way to restore
/// those.
fn not_restored(error: anyhow::Error, joined: &[Joined<'_>]) -> anyhow::Result<anyhow::Error> {
    let mut copies = Vec::new();
    for Joined {
        undecided, backup, ..
    } in joined
    {
        let comment = "not restored to the other cluster";
        let saved = before_conversion::keep_contents(&undecided.file, &backup.version, comment)?;
        let copy = backup::backup_path(Path::new("DIR"), backup.database);
        copies.push(format!("{} to {}", saved.display(), copy.display()));
    }
    let only = match joined {
        [only] => format!("--only={} ", only.backup.database.short()),
        _ => String::new(),
    };
    Ok(error.context(format!(
        "the server joined the other cluster, but its data was not restored there. To restore it, copy {}, and run \"ovn-ic-db restore {only}DIR\"",
        copies.join(" and ")
    )))
}

/// Reads the file of this machine's server as a backup. Later connections come from its member's address, by which the
/// other cluster's guard knows this node.
fn read_file(database: IcDatabase, path: &Path) -> anyhow::Result<BackupFile> {
    let inspected = inspect(path, &|_| {});
    let inspected = inspected.map_err(|problem| anyhow!("{}: {problem}", path.display()))?;
    if let Some(member) = &inspected.member
        && let Some(own) = Host::of_address(&member.header.identity.local_address)
    {
        source::share(own);
    }
    let version = inspected
        .version
        .with_context(|| format!("{}: contains no data", path.display()))?;
    Ok(BackupFile {
        database,
        path: path.to_owned(),
        transaction: Some(version.id()).filter(|it| !it.is_nil()),
        version,
    })
}
