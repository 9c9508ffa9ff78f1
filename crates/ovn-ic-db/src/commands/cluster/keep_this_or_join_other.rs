//! `ovn-ic-db cluster keep-this` and `join-other`: a person decides which data to keep if two clusters have data.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use ic_client::view_query::{ViewQuery, record};
use ic_client::waiting::{SILENCE, announce, reply_of};
use ic_client::{ServerAddresses, call_once, exit, local_socket};
use ic_files::backup::before_conversion;
use ic_files::hold_mark;
use ic_files::inspection::inspect;
use ic_protocol::control::{JOIN_OTHER, NOTHING_TO_UNDO, OTHER_SERVERS, UNDO_RECOVERY};
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::{Environment, KeyFlags};
use ovsdb_daemon::program;
use ovsdb_net::address::{Address, Host};
use ovsdb_net::client::{CallError, source};
use tokio::time::{Instant, sleep};

use crate::command_line::{DatabaseFilter, DecisionFlags};
use crate::commands::restore::{BackupFile, RestoreTarget, RulesSource, live_rows, restore_one};
use crate::commands::{backup, run_directory};

/// Pause before the server is queried again, as it may have been started just now.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Time that the server takes to look for the other cluster, and to wait for its own members. It is added to the timeout.
const DECISION_TIME: Duration = Duration::from_secs(10);

/// What is left to do after a recovery was undone.
const AFTER_UNDO: &str = "\
    Move the database files of the recovered node away before it starts again, or it replaces this cluster again.\n\
    Zones that have reached that node now log \"stale data\". Add any transit switch that only the recovered cluster had, \
    and then restart their ovn-ic.\n";

/// The error of a server that does not offer a control command.
#[derive(Debug, thiserror::Error)]
#[error("{0}: this server is not waiting for a decision")]
struct NotWaiting(&'static str);

/// The data to keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// The data of this server.
    KeepThis,
    /// The data of the other cluster.
    JoinOther,
}

/// A database whose server waits for a decision.
struct UndecidedDatabase {
    database: IcDatabase,
    /// The file with the data of this server.
    file: PathBuf,
    /// The client addresses of the other cluster's servers. Empty if none is known.
    servers: Vec<Address>,
    /// The TLS files of this server, as the shell may not have its variables.
    keys: KeyFlags,
}

/// Runs the command. Returns its exit status.
pub fn main(flags: &DecisionFlags, decision: Decision) -> Result<ExitCode, ExitCode> {
    let directory = run_directory(&flags.run_dir)?;
    let limit = Duration::from_secs(flags.timeout);
    let databases = DatabaseFilter::databases(flags.only);
    exit::block_on(async move {
        let start = Instant::now();
        let mut has_announced = false;
        // A server that was started just now has not contacted the other cluster yet.
        while let Some(reason) = decide_all(&directory, &databases, decision, limit).await? {
            if start.elapsed() + RETRY_INTERVAL > limit {
                return Err(reason);
            }
            if !has_announced && start.elapsed() >= SILENCE {
                has_announced = true;
                announce(&format!(
                    "this node's server to ask for a decision\n  {reason:#}"
                ));
            }
            sleep(RETRY_INTERVAL).await;
        }
        Ok(ExitCode::SUCCESS)
    })
}

/// Decides for each database that waits for it. If none does, returns the reason.
async fn decide_all(
    directory: &Path,
    databases: &[IcDatabase],
    decision: Decision,
    limit: Duration,
) -> anyhow::Result<Option<anyhow::Error>> {
    let (mut has_decided, mut has_undone, mut failure) = (false, false, None);
    let mut databases = databases.to_vec();
    if decision == Decision::KeepThis
        && databases.len() > 1
        && is_southbound_first(directory, limit).await.unwrap_or(false)
    {
        databases.sort_by_key(|it| *it == IcDatabase::Northbound);
    }
    for database in databases {
        let name = database.database();
        let waiting = run_control_command(directory, database, OTHER_SERVERS, limit).await;
        if decision == Decision::KeepThis {
            let time = if waiting.is_ok() {
                limit + DECISION_TIME
            } else {
                limit
            };
            match run_control_command(directory, database, UNDO_RECOVERY, time).await {
                Ok(report) if report.trim() != NOTHING_TO_UNDO => {
                    program::print(&format!("{name}: {report}"));
                    has_undone = true;
                    continue;
                }
                // A server of 0.4.0 lacks the command.
                Err(error) if waiting.is_ok() && !error.is::<NotWaiting>() => return Err(error),
                _ => {}
            }
        }
        let undecided = match waiting {
            Ok(reply) => parse_reply(database, &reply)?,
            Err(error) => {
                failure = Some(error);
                continue;
            }
        };
        let report = match decision {
            Decision::KeepThis => keep_this(directory, &undecided, limit).await,
            Decision::JoinOther => join_other(directory, database, limit)
                .await
                .map(|saved| joined(database, &saved)),
        };
        program::print(&report.context(name)?);
        record_decision(&undecided, decision).await;
        has_decided = true;
    }
    if has_undone {
        program::print(AFTER_UNDO);
    }
    Ok(failure.filter(|_| !has_decided && !has_undone))
}

/// Returns whether the other cluster holds back the zones. The northbound write ends that, and the zones must then find
/// the bindings of their ports. Fails if that write would be refused, which must happen before anything is changed.
async fn is_southbound_first(directory: &Path, limit: Duration) -> anyhow::Result<bool> {
    let database = IcDatabase::Northbound;
    let reply = run_control_command(directory, database, OTHER_SERVERS, limit).await?;
    let UndecidedDatabase {
        file,
        servers,
        keys,
        ..
    } = parse_reply(database, &reply)?;
    if servers.is_empty() {
        return Ok(false);
    }
    let backup = read_file(database, &file)?;
    let servers = ServerAddresses::from_addresses(servers, &keys, &Environment::of_process())?;
    let query = ViewQuery { servers, limit };
    let rows = live_rows(&query, database).await;
    if rows.as_ref().and_then(hold_mark::value).is_none() {
        return Ok(false);
    }
    RestoreTarget::prepare(backup, RulesSource::Live, &query.servers, limit).await?;
    Ok(true)
}

/// Adds the decision to the events of the other cluster, which this server joins.
async fn record_decision(undecided: &UndecidedDatabase, decision: Decision) {
    let name = undecided.database.database();
    let event = match decision {
        Decision::KeepThis => format!("replaced the data of {name} by that of a joining server"),
        Decision::JoinOther => format!("made a server with other data join, for {name}"),
    };
    let servers = undecided.servers.clone();
    if !servers.is_empty()
        && let Ok(servers) =
            ServerAddresses::from_addresses(servers, &undecided.keys, &Environment::of_process())
    {
        record(&servers, &event).await;
    }
}

/// Parses the reply to [`OTHER_SERVERS`].
fn parse_reply(database: IcDatabase, reply: &str) -> anyhow::Result<UndecidedDatabase> {
    let mut lines = reply.lines();
    let (Some(file), Some(servers)) = (lines.next(), lines.next()) else {
        bail!("{}: incomplete reply of the server", database.database());
    };
    let servers = servers.split_terminator(',').map(str::parse);
    Ok(UndecidedDatabase {
        database,
        file: file.into(),
        servers: servers.collect::<Result<_, _>>()?,
        keys: KeyFlags {
            private_key: lines.next().map(Into::into),
            certificate: lines.next().map(Into::into),
            ca_cert: lines.next().map(Into::into),
        },
    })
}

/// Makes the server join the other cluster. Returns the path that its file was renamed to.
async fn join_other(
    directory: &Path,
    database: IcDatabase,
    limit: Duration,
) -> anyhow::Result<PathBuf> {
    let reply = run_control_command(directory, database, JOIN_OTHER, limit + DECISION_TIME).await?;
    // Replies on the control socket end with a newline.
    Ok(reply.trim_end_matches('\n').into())
}

/// Makes the server join the other cluster, and restores the data of its old file to that cluster.
async fn keep_this(
    directory: &Path,
    undecided: &UndecidedDatabase,
    limit: Duration,
) -> anyhow::Result<String> {
    let UndecidedDatabase { database, file, .. } = undecided;
    ensure!(
        !undecided.servers.is_empty(),
        "nothing was changed: the server knows no node of the other cluster yet; repeat the command"
    );
    let at = |servers| {
        ServerAddresses::from_addresses(servers, &undecided.keys, &Environment::of_process())
    };
    let mut remotes = at(undecided.servers.clone())?;
    // Detects most errors before anything is changed.
    let backup = read_file(*database, file).context("nothing was changed")?;
    let mut target = RestoreTarget::prepare(backup, RulesSource::Live, &remotes, limit).await?;
    let access = target.server().guard_access(limit).await?;
    if access.is_some_and(|access| access.caller.filtered) {
        // The other cluster's guard takes this host for an operator only at the socket of its own member.
        remotes = at(vec![local_socket(directory, *database)])?;
    }

    // Clients may write to the file until the server joins the other cluster, so it is read again.
    let renamed = join_other(directory, *database, limit).await?;
    let backup = read_file(*database, &renamed)?;
    let version = backup.version.clone();
    match restore_to_other_cluster(backup, file, &remotes, limit).await {
        Ok(report) => Ok(report + &joined(*database, &renamed)),
        Err(error) => {
            let comment = "not restored to the other cluster";
            let backup = before_conversion::keep_contents(file, &version, comment)?;
            Err(error.context(format!(
                "the server joined the other cluster, but its data was not restored there. To restore it, copy {} to {} and run \"ovn-ic-db restore --only={} DIR\"",
                backup.display(),
                backup::backup_path(Path::new("DIR"), *database).display(),
                database.short()
            )))
        }
    }
}

/// Restores a backup to the other cluster. Saves the replaced data next to `file` first.
async fn restore_to_other_cluster(
    backup: BackupFile,
    file: &Path,
    remotes: &ServerAddresses,
    limit: Duration,
) -> anyhow::Result<String> {
    let name = backup.database.database();
    let mut target = RestoreTarget::prepare(backup, RulesSource::Stricter, remotes, limit).await?;
    let mut saved: Option<PathBuf> = None;
    let changes = restore_one(&mut target, remotes, limit, |present| {
        let comment = "saved before it was replaced";
        let newest = before_conversion::keep_contents(file, present, comment)?;
        // Only the file of the last attempt has all writes of the other cluster's clients.
        if let Some(outdated) = saved.replace(newest) {
            fs::remove_file(outdated)?;
        }
        Ok(())
    });
    let changes = changes.await?;
    let saved = saved.map(|path| path.display().to_string());
    let saved =
        saved.map(|path| format!("{name}: the data of the other cluster was saved as {path}\n"));
    Ok(changes + &saved.unwrap_or_default())
}

fn joined(database: IcDatabase, renamed: &Path) -> String {
    format!(
        "{}: joining the other cluster; the old file was renamed to {}\n",
        database.database(),
        renamed.display()
    )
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
    let version = inspected.version;
    Ok(BackupFile {
        database,
        path: path.to_owned(),
        version: version.with_context(|| format!("{}: contains no data", path.display()))?,
    })
}

/// Runs a command about a database on the control socket of this machine's server. Returns the reply.
async fn run_control_command(
    directory: &Path,
    database: IcDatabase,
    command: &str,
    limit: Duration,
) -> anyhow::Result<String> {
    let socket = directory.join(Directories::control_name(database));
    let remote = Address::Unix(socket.to_string_lossy().into_owned());
    let name = [database.database()];
    let call = call_once(&remote, command, &name);
    let reply = match reply_of(socket.display(), limit, call).await {
        Some(Ok(reply)) => reply,
        Some(Err(CallError::Rejected(why))) if why.contains("is not a valid command") => {
            return Err(NotWaiting(database.database()).into());
        }
        Some(Err(error)) => bail!("{}: {error}", socket.display()),
        None => bail!(
            "{}: no answer within {} s",
            socket.display(),
            limit.as_secs()
        ),
    };
    Ok(serde_json::from_slice(&reply)?)
}
