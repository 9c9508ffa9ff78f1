//! The commands of a server's control socket (ovsdb-server(1), "Runtime Management Commands").

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use anyhow::{Context, bail};
use ovsdb_file::SyncPolicy;
use ovsdb_raft::file::ClusterFile;
use ovsdb_raft::node::{self, JoinConnections};
use ovsdb_server::admission::Plaintext;
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_server::database::Database;
use ovsdb_server::database_handles::{DatabaseHandle, Databases, StandaloneDatabase};
use ovsdb_server::local_members::LocalMembers;
use ovsdb_server::remote;
use ovsdb_server::service::Service;
use ovsdb_server::standalone::DatabaseFile;
use ovsdb_util::blocking::spawn_blocking_work;

use crate::control::cluster_control;
use crate::control::statistics_commands;
use crate::control::vlog;
use crate::control::{CommandOutput, Commands};
use crate::logging::DatabaseLog;
use crate::remote_reconciler::RemoteReconciler;
use crate::shutdown::ShutdownSignal;

/// The name of the built-in database, which has no file.
const BUILT_IN_DATABASE: &str = "_Server";

/// The state of one server that its control commands read and change.
pub struct ServerContext {
    pub service: Arc<Service>,
    /// The databases that have files.
    pub databases: Arc<Databases>,
    /// The cluster members among them.
    pub members: Arc<LocalMembers>,
    /// The remotes that stay open regardless of the configuration, as they were opened.
    pub remotes: Vec<String>,
    /// The reconciler of the configured remotes.
    pub remote_reconciler: Arc<RemoteReconciler>,
    /// Whether clients are accepted.
    pub accepts: Arc<AtomicBool>,
}

impl ServerContext {
    /// Opens a standalone database for writing, and serves it.
    ///
    /// # Errors
    /// If a database of that name is served already, or the file cannot be written.
    pub fn add_standalone(
        &self,
        file: DatabaseFile,
        sync: SyncPolicy,
    ) -> anyhow::Result<Arc<Database>> {
        let name = file.version().schema().name.to_string();
        let path = file.path().to_owned();
        let (version, log) = file.start(sync)?;
        let service = &self.service;
        let Some(database) = service.add(version, Box::new(Arc::clone(&log))) else {
            log.close()
                .with_context(|| format!("{}: cannot be closed", path.display()))?;
            bail!(
                "{}: a database {name} is served already from another file",
                path.display()
            );
        };
        let handle = DatabaseHandle::Standalone(StandaloneDatabase {
            database: Arc::clone(&database),
            log,
        });
        self.databases.add(&name, handle);
        Ok(database)
    }

    /// Returns the remotes that stay open regardless of the configuration, with the methods that they accept now.
    pub fn fixed_remotes(&self) -> Vec<String> {
        let port = self.remote_reconciler.remotes().served_port();
        let mut remotes = self.remotes.clone();
        remotes.extend(port.into_iter().flat_map(|port| port.late_remotes()));
        let Some(rules) = port.and_then(|port| port.row_admission()) else {
            return remotes;
        };
        let with_tls = remotes.iter().flat_map(|name| {
            let tls = Some(remote::with_tls(name, true)).filter(|tls| tls != name);
            let stays = tls.is_none() || rules.plaintext == Plaintext::Allow;
            [tls, stays.then(|| name.clone())]
        });
        with_tls.flatten().collect()
    }

    /// Returns all remotes for a log line, with commas between them.
    pub fn addresses(&self) -> String {
        let mut all = self.fixed_remotes();
        all.extend(self.remote_reconciler.remotes().listening());
        all.join(", ")
    }

    /// Starts the cluster member of a database, and serves the database.
    ///
    /// # Errors
    /// If the incomplete last record cannot be saved, or the member cannot start.
    pub async fn add_member(
        &self,
        file: ClusterFile,
        settings: node::NodeConfig,
        connections: Option<JoinConnections>,
    ) -> anyhow::Result<Arc<ClusteredDatabase>> {
        let name = file.replayed().header.identity.name.clone();
        let save = move || (file.save_torn(), file);
        let (dropped, file) = spawn_blocking_work(save).await?;
        if let Some(dropped) = dropped {
            tracing::warn!(db = &*name, "{dropped}");
        }
        let service = Arc::clone(&self.service);
        let disk = file.file_system();
        let members = Arc::clone(&self.members);
        let member =
            ClusteredDatabase::start(service, members, file, disk, settings, connections).await?;
        self.databases
            .add(&name, DatabaseHandle::Member(member.clone()));
        Ok(member)
    }

    /// Stops a cluster member, and stops serving its database.
    pub async fn remove_member(&self, name: &str, member: &ClusteredDatabase) {
        member.stop().await;
        self.members.remove(name);
        self.databases.remove(name);
        self.service.remove(name);
    }
}

/// Returns all commands of a server's control socket.
pub fn commands(
    version: &str,
    context: Arc<ServerContext>,
    log: DatabaseLog,
    stop: ShutdownSignal,
) -> Commands {
    let mut commands = Commands::new(version);
    vlog::register(&mut commands, Arc::new(log));
    cluster_control::register(&mut commands, &context.members);
    commands.register("exit", Some(""), 0, 0, move |_| {
        tracing::info!("exit: stopping");
        stop.ask();
        std::future::ready(Ok(String::new()))
    });
    let cloned = Arc::clone(&context);
    commands.register("ovsdb-server/list-dbs", Some(""), 0, 0, move |_| {
        std::future::ready(Ok(lines(cloned.service.names())))
    });
    let cloned = Arc::clone(&context);
    commands.register("ovsdb-server/list-remotes", Some(""), 0, 0, move |_| {
        let mut remotes = cloned.fixed_remotes();
        remotes.extend(cloned.remote_reconciler.named().into_keys());
        remotes.sort();
        std::future::ready(Ok(lines(remotes)))
    });
    let cloned = Arc::clone(&context);
    let add = "ovsdb-server/add-remote";
    commands.register(add, Some("REMOTE"), 1, 1, move |names| {
        change_remotes(Arc::clone(&cloned), names, RemoteReconciler::add)
    });
    let cloned = Arc::clone(&context);
    let remove = "ovsdb-server/remove-remote";
    commands.register(remove, Some("REMOTE"), 1, 1, move |names| {
        change_remotes(Arc::clone(&cloned), names, RemoteReconciler::remove)
    });
    let cloned = Arc::clone(&context);
    commands.register("ovsdb-server/compact", Some(""), 0, 1, move |names| {
        compact(Arc::clone(&cloned), names)
    });
    let cloned = Arc::clone(&context);
    commands.register(
        "ovsdb-server/get-db-storage-status",
        Some("DB"),
        1,
        1,
        move |names| std::future::ready(storage_status(&cloned, &names)),
    );
    let cloned = Arc::clone(&context);
    commands.register("ovsdb-server/reconnect", Some(""), 0, 0, move |_| {
        cloned.service.disconnect_all();
        std::future::ready(Ok(String::new()))
    });
    let ServerContext {
        service,
        databases,
        members,
        ..
    } = &*context;
    statistics_commands::register(&mut commands, service, databases, members);
    commands
}

fn lines(names: Vec<String>) -> String {
    names.into_iter().map(|name| name + "\n").collect()
}

/// Adds or removes a remote. Replies when the change has taken effect.
pub async fn change_remotes(
    context: Arc<ServerContext>,
    names: Vec<String>,
    change: fn(&RemoteReconciler, &str) -> Result<(), String>,
) -> CommandOutput {
    let name = names.first().map_or("", String::as_str);
    change(&context.remote_reconciler, name)?;
    // An error can concern another remote. It is in the log.
    let _ = context.remote_reconciler.reconcile().await;
    Ok(String::new())
}

/// Compacts one database, or all without a name. Replies when the compactions have ended.
async fn compact(context: Arc<ServerContext>, names: Vec<String>) -> CommandOutput {
    let chosen = match names.first() {
        None => context.databases.all(),
        Some(name) if name == BUILT_IN_DATABASE => {
            return Err("cannot compact built-in databases".to_owned());
        }
        Some(name) => match context.databases.get(name) {
            Some(handle) => vec![(name.clone(), handle)],
            // A relay has no file.
            None if context.service.database(name).is_some() => Vec::new(),
            None => return Err("no database by that name".to_owned()),
        },
    };
    let mut failures = Vec::new();
    for (name, handle) in chosen {
        tracing::info!(db = name, "compacting {name} database by user request");
        if let Err(error) = handle.compact().await {
            tracing::warn!(db = name, "{name}: compaction failed: {error}");
            failures.push(error);
        }
    }
    if failures.is_empty() {
        return Ok(String::new());
    }
    Err(failures.join("\n"))
}

fn storage_status(context: &ServerContext, names: &[String]) -> CommandOutput {
    let name = names.first().map_or("", String::as_str);
    if let Some(handle) = context.databases.get(name) {
        return Ok(handle.storage_status());
    }
    match context.service.database(name) {
        Some(_) => Ok("status: ok".to_owned()),
        None => Err("Failed to find the database.".to_owned()),
    }
}
