//! Loads the files of both databases, and serves them standalone or as a member of a cluster.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ic_bootstrap::{LocalFileState, StandaloneData};
use ic_files::local_file::{self, LocalFile};
use ic_files::repair;
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::{ClusterSettings, Settings};
use ovsdb_daemon::database_server::DatabaseServer;
use ovsdb_engine::Version;
use ovsdb_server::standalone::DatabaseFile;
use tokio::sync::mpsc;
use tracing::Instrument as _;

use super::Process;
use crate::hold::Hold;
use crate::member::own_contents::standalone_data;
use crate::member::pending_decisions::Decisions;
use crate::member::{ClusterMember, Host, ThisHost};
use crate::schemas::Schemas;
use crate::tls_rows::TlsRows;
use crate::transit_switches::reconciler::SwitchReconciler;
use crate::{hints, hold, standalone};

/// How long clients are kept waiting by a server that has not joined a cluster yet. Joining can take arbitrarily long,
/// so they are then told that the database is unavailable, and try other servers.
const MAX_JOIN_WAIT: Duration = Duration::from_secs(3);

/// Opens the files of both databases, so that both are checked before either is changed.
pub(super) async fn open_files(
    settings: &Settings,
    directories: &Directories,
) -> anyhow::Result<[LocalFile; 2]> {
    let cluster = settings.cluster.clone();
    let [northbound, southbound] = IcDatabase::BOTH
        .map(|database| open_file(database, directories.database(database), cluster.clone()));
    let (northbound, southbound) = tokio::join!(northbound, southbound);
    for (database, opened) in IcDatabase::BOTH.into_iter().zip([&northbound, &southbound]) {
        let error = match opened {
            Ok(LocalFile::Damaged(file)) if cluster.is_none() => Some(&file.error),
            other => other.as_ref().err(),
        };
        repair::note_start(
            directories,
            database,
            error.is_some_and(hints::is_repairable),
        );
    }
    if let (Err(_), Err(error)) = (&northbound, &southbound) {
        // The program exits with the first error, so the second one is logged here.
        let span = ovsdb_daemon::logging::of_database(IcDatabase::Southbound.short());
        span.in_scope(|| tracing::error!("{}", hints::text_with_hint(error)));
    }
    Ok([northbound?, southbound?])
}

/// Loads both databases and accepts clients. `failed` receives the error of a member that cannot continue.
pub(super) async fn load(
    process: &Process<'_>,
    servers: &mut [DatabaseServer],
    found: [LocalFile; 2],
    decisions: &[Arc<Decisions>; 2],
    schemas: &Arc<Schemas>,
    hold: &Arc<Hold>,
    failed: &mpsc::Sender<anyhow::Error>,
) -> anyhow::Result<()> {
    let Process {
        settings,
        directories,
        tls,
        ..
    } = *process;
    let is_member = found.iter().any(|it| matches!(it, LocalFile::Clustered(_)));
    let mut tls_rows = Vec::new();
    for ((database, local_file), server) in IcDatabase::BOTH.into_iter().zip(&found).zip(&*servers)
    {
        let context = Arc::clone(server.context());
        let rows = TlsRows::at_startup(
            database,
            settings,
            directories,
            context,
            local_file,
            is_member,
        );
        tls_rows.push(rows.await?);
    }
    for (database, local_file) in IcDatabase::BOTH.into_iter().zip(&found) {
        if let LocalFile::Standalone(file) = local_file {
            schemas.add_file(database, file.version());
        }
    }
    let standalone: [Option<&Version>; 2] = found.each_ref().map(|file| match file {
        LocalFile::Standalone(file) => Some(file.version()),
        _ => None,
    });
    let data: StandaloneData = standalone_data(standalone, &settings.transit_switches);
    let found = prepare_hold(Arc::clone(hold), directories, found).await?;
    let databases = IcDatabase::BOTH.into_iter().zip(decisions).zip(tls_rows);
    for ((((database, decisions), tls_rows), local_file), server) in
        databases.zip(found).zip(servers)
    {
        server.spawn(Arc::clone(&tls_rows).keep_key_list());
        match local_file {
            LocalFile::Missing(_) | LocalFile::Standalone(_) if settings.cluster.is_none() => {
                // Releases the lock, which is acquired again below.
                drop(local_file);
                serve_standalone(
                    settings,
                    database,
                    directories.database(database),
                    schemas,
                    server,
                )
                .await?;
                server.spawn(async move { tls_rows.follow_changes().await });
            }
            local_file => {
                let context = Arc::clone(server.context());
                context.service.set_starting(true);
                if local_file.state() != LocalFileState::Member {
                    let service = Arc::clone(&context.service);
                    server.spawn(async move {
                        tokio::time::sleep(MAX_JOIN_WAIT).await;
                        service.set_starting(false);
                    });
                }
                if database == IcDatabase::Northbound {
                    let path = directories.database(database);
                    let is_damaged = local_file.state() == LocalFileState::Damaged;
                    server.spawn(hold::mark_after_repair(
                        Arc::clone(hold),
                        Arc::clone(&context),
                        path,
                        is_damaged,
                    ));
                }
                // Clients are accepted before the server has joined a cluster.
                server.accept();
                let member = ClusterMember::new(
                    database,
                    directories,
                    settings,
                    tls.clone(),
                    decisions.clone(),
                    context,
                    Arc::new(ThisHost),
                )
                .with_schemas(Arc::clone(schemas))
                .with_blocked_deletion(Arc::clone(&process.blocked_deletion))
                .with_standalone_data(data)
                .with_tls_rows(tls_rows);
                let task = member.start(local_file).await?;
                let failed = failed.clone();
                server.spawn(async move {
                    let error = task.await;
                    // The receiver is gone if the other database has failed first.
                    let _ = failed.send(error).await;
                });
            }
        }
    }
    Ok(())
}

/// Passes a standalone northbound file to the hold, whether it stays standalone or becomes a cluster.
async fn prepare_hold(
    hold: Arc<Hold>,
    directories: &Directories,
    found: [LocalFile; 2],
) -> anyhow::Result<[LocalFile; 2]> {
    let [LocalFile::Standalone(file), southbound] = found else {
        return Ok(found);
    };
    let path = directories.database(IcDatabase::Northbound);
    let span = ovsdb_daemon::logging::of_database(IcDatabase::Northbound.short());
    let prepare = move || span.in_scope(|| hold.prepare_file(&path, *file));
    let file = tokio::task::spawn_blocking(prepare).await??;
    Ok([LocalFile::Standalone(Box::new(file)), southbound])
}

async fn serve_standalone(
    settings: &Settings,
    database: IcDatabase,
    path: PathBuf,
    schemas: &Arc<Schemas>,
    server: &mut DatabaseServer,
) -> anyhow::Result<()> {
    let file =
        prepare_standalone(database, path, Arc::clone(schemas), settings.protects_zones).await?;
    let path = file.path().to_owned();
    let span = ovsdb_daemon::logging::of_database(database.short());
    let opened = span.in_scope(|| server.add(file, settings.durability))?;
    if database == IcDatabase::Northbound {
        let mut reconciler = SwitchReconciler::new(
            Arc::clone(&opened),
            settings.transit_switches.clone(),
            settings.leader_probe_interval,
        );
        reconciler.start().await;
        server.spawn(reconciler.run());
    }
    // Apply the `Connection` rows' options, such as `read_only`, before the first client connects. Errors are logged.
    let reconciler = &server.context().remote_reconciler;
    let _ = reconciler.reconcile().instrument(span).await;
    let version = opened.committed().version.clone();
    let (schema, rows) = (version.schema(), version.row_count());
    tracing::info!(
        db = database.short(),
        "{}: {}, schema {}, {rows} rows, on {}",
        schema.name,
        path.display(),
        schema.version,
        server.addresses()
    );
    server.accept();
    Ok(())
}

async fn open_file(
    database: IcDatabase,
    path: PathBuf,
    cluster: Option<ClusterSettings>,
) -> anyhow::Result<LocalFile> {
    let open = move || local_file::open(ThisHost.file_system(), database, &path, cluster.as_ref());
    tokio::task::spawn_blocking(move || {
        ovsdb_daemon::logging::of_database(database.short()).in_scope(open)
    })
    .await?
}

async fn prepare_standalone(
    database: IcDatabase,
    path: PathBuf,
    schemas: Arc<Schemas>,
    protects_zones: bool,
) -> anyhow::Result<DatabaseFile> {
    let prepare = move || standalone::prepare(database, &path, &schemas, protects_zones);
    tokio::task::spawn_blocking(move || {
        ovsdb_daemon::logging::of_database(database.short()).in_scope(prepare)
    })
    .await?
}
