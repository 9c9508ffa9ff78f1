//! `ovn-ic-db run`: serves both interconnection databases in one process.

mod listen_hosts;
mod loading;
mod own_name_to_bind;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use anyhow::Context;
use futures_util::future::join_all;
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::startup::StartupSettings;
use ic_settings::tls_rows::connections_column;
use ic_settings::{ConsoleOutput, Environment, Settings};
use ovsdb_daemon::database_server::{DatabaseServer, ServerResources, ServingOptions};
use ovsdb_daemon::logging::Logging;
use ovsdb_daemon::pid_file::PidFile;
use ovsdb_daemon::shutdown::{ShutdownSignal, Signals};
use ovsdb_daemon::tls_sources::TlsSources;
use ovsdb_net::client::{keys, source};
use ovsdb_net::tls::{SharedTls, Tls};
use ovsdb_server::admission::Admission;
use ovsdb_server::listener::Listener;
use ovsdb_server::remote::Remote;
use ovsdb_server::remotes::{DefaultOptions, TcpAdmission};
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use crate::backups::{Backups, restored_ports};
use crate::blank_host::Fence;
use crate::clock::register_skip_time;
use crate::guard::Guard;
use crate::hints;
use crate::hold::Hold;
use crate::http::{HttpContext, HttpServer};
use crate::member::leadership_transfer;
use crate::member::pending_decisions::{self, Decisions};
use crate::observed_server::ObservedServer;
use crate::pod_labels::PodLabels;
use crate::schemas::Schemas;
use crate::schemas::standalone::DelayedConversion;
use crate::start_screen::StartScreen;
use crate::tls_rows::TlsCheck;
use crate::transit_switches::agreement::SharedBlockedDeletion;
use crate::view::sessions::is_ovn_ic;
use crate::view::{Interconnection, InterconnectionConfig};
use crate::zones_file::ZonesFile;

/// Reply to the control command `version`.
const VERSION: &str = concat!("ovn-ic-db ", env!("CARGO_PKG_VERSION"));

/// Serves both databases until a signal or a control command stops the program. Clients beyond the capacity of the main
/// runtime are served on `overflow_runtime`, if there is one.
///
/// # Errors
/// If a database cannot be served.
pub async fn run(
    mut settings: Settings,
    startup: StartupSettings,
    directories: Directories,
    logging: Logging,
    tls: Option<Arc<Tls>>,
    overflow_runtime: Option<Handle>,
) -> anyhow::Result<()> {
    let signals = Signals::catch().context("cannot install signal handlers")?;
    let stop = ShutdownSignal::default();
    tokio::spawn(signals.serve(stop.clone(), logging.clone()));
    tracing::info!("{VERSION} starts as process {}", std::process::id());
    if let Some(tls) = &tls {
        tracing::info!("TLS is on: {}", tls.current());
        keys::share(tls);
        tokio::spawn(Arc::clone(tls).watch());
    }
    if let Some(cluster) = &settings.cluster {
        // The other nodes' guards recognize this node by that source address.
        source::share(cluster.nodes.own.clone());
    }
    if let Some(name) = settings.own_name_to_bind.clone() {
        let waiting =
            own_name_to_bind::resolve(&name, &settings, &directories, &logging, &stop, &tls);
        let Some(addresses) = waiting.await? else {
            tracing::info!("stopped");
            return Ok(());
        };
        (settings.listen, settings.own_name_to_bind) = (addresses, None);
    }
    listen_hosts::take_resolved(&mut settings).await;
    let mut running = RunningServers {
        startup,
        ..RunningServers::default()
    };
    let process = Process {
        settings: &settings,
        directories: &directories,
        logging: &logging,
        stop: &stop,
        tls: &tls,
        overflow_runtime: overflow_runtime.as_ref(),
        blocked_deletion: Arc::default(),
    };
    let outcome = tokio::select! {
        outcome = serve(&process, &mut running) => outcome,
        // Loading can be interrupted, as no transaction has been acknowledged yet.
        () = stop.asked() => Ok(()),
    };
    // Also needed after an error, as the control sockets are closed by this signal.
    stop.ask();
    running.close().await;
    if outcome.is_ok() {
        tracing::info!("stopped");
    }
    outcome
}

/// What is set up before the first server opens.
struct Process<'a> {
    settings: &'a Settings,
    directories: &'a Directories,
    logging: &'a Logging,
    stop: &'a ShutdownSignal,
    tls: &'a Option<Arc<Tls>>,
    overflow_runtime: Option<&'a Handle>,
    blocked_deletion: Arc<SharedBlockedDeletion>,
}

/// The tasks that have to be closed before the program exits.
#[derive(Default)]
struct RunningServers {
    servers: Vec<DatabaseServer>,
    labels: Option<PodLabels>,
    interconnection: Option<Interconnection>,
    /// The settings that the servers started with.
    startup: StartupSettings,
}

impl RunningServers {
    /// Closes the databases, and resets the pod labels at the same time.
    async fn close(self) {
        // Stop the observer first, so that closing the sessions does not look as if the zones had disconnected.
        if let Some(interconnection) = self.interconnection {
            interconnection.close().await;
        }
        // A leader needs several syncs to stop. Stopping two in sequence could exceed a pod's grace period.
        let servers = join_all(self.servers.into_iter().map(DatabaseServer::close));
        let labels = async {
            if let Some(labels) = self.labels {
                labels.reset().await;
            }
        };
        tokio::join!(servers, labels);
    }
}

/// Opens a server for each database, loads the databases, and accepts clients. Returns only with an error, or, if the
/// client ports are waiting for a host name, when that name resolves.
async fn serve(process: &Process<'_>, running: &mut RunningServers) -> anyhow::Result<()> {
    let Process {
        settings,
        directories,
        tls,
        ..
    } = *process;
    let RunningServers {
        servers,
        labels,
        interconnection,
        startup,
    } = running;
    let decisions: [Arc<Decisions>; 2] = Default::default();
    open_servers(process, &decisions, servers)?;
    let databases = install_guards(servers, settings);
    let guards: Vec<_> = databases
        .iter()
        .map(|(_, it)| Arc::clone(&it.guard))
        .collect();
    let schemas = share_schemas(&databases, settings);
    let zones_file = ZonesFile::open(&directories.databases);
    let (hold, fence) = install_hold_and_fence(&databases, settings, &zones_file);
    let view = start_view(
        process,
        startup,
        &databases,
        &schemas,
        zones_file,
        (Arc::clone(&hold), fence),
    );
    let handle = interconnection.insert(view).handle();

    let http_server = settings.http.map(open_http).transpose()?;
    let http_origin = http_server.as_ref().map(HttpServer::origin);
    // The HTTP server stops when this function returns.
    let _http_task = http_server.map(|server| {
        server.start(HttpContext {
            databases: databases.clone(),
            tls: tls.clone(),
            interconnection: Some(handle.clone()),
            names: settings.http_names.clone(),
        })
    });
    *labels = start_pod_labels(servers, settings);
    if let Some(name) = &settings.own_name_to_bind {
        own_name_to_bind::report(name, settings, servers).await;
        return Ok(());
    }

    for (database, server) in IcDatabase::BOTH.into_iter().zip(&mut *servers) {
        listen_hosts::start(database, settings, server);
    }
    let (failed, mut failures) = mpsc::channel(1);
    let files = loading::open_files(settings, directories).await?;
    crate::guard::expect_rules(&guards, &files);
    crate::guard::read_replaced_members(&guards, directories);
    let restored = restored_ports::of_file(&files[1]);
    loading::load(
        process, servers, files, &decisions, &schemas, &hold, &failed,
    )
    .await?;
    let delayed = DelayedConversion::new(&schemas, servers);
    servers[0].spawn(delayed.run());
    let backups = Backups::new(
        settings.makes_backups,
        &directories.databases,
        databases.clone(),
        handle,
        restored,
    );
    servers[0].spawn(backups.run());
    crate::service_manager::report_ready();
    if ConsoleOutput::of_process(settings) == ConsoleOutput::StartScreen {
        StartScreen::new(settings, directories, &databases, http_origin).show();
    }
    // The program exits if one database fails. Otherwise, the node would appear healthy without it.
    match failures.recv().await {
        Some(error) => Err(error),
        None => std::future::pending().await,
    }
}

/// Adds a server for each database to `servers`, where it stays after an error.
fn open_servers(
    process: &Process<'_>,
    decisions: &[Arc<Decisions>; 2],
    servers: &mut Vec<DatabaseServer>,
) -> anyhow::Result<()> {
    let Process {
        settings,
        directories,
        logging,
        stop,
        tls,
        overflow_runtime,
        ..
    } = *process;
    let default_options = DefaultOptions {
        probe_interval: settings.probe_interval,
        watch_hosts: true,
    };
    let memory = ovsdb_daemon::settings::client_memory(settings.client_memory);
    for (database, decisions) in IcDatabase::BOTH.into_iter().zip(decisions) {
        // Log lines about listeners and control sockets belong to this database.
        let _span = ovsdb_daemon::logging::of_database(database.short()).entered();
        let resources = open_resources(database, settings, directories, tls)?;
        let options = ServingOptions {
            version: VERSION.to_owned(),
            default_options,
            log: logging.database_log(Some(database.short())),
            stop: stop.clone(),
            memory: Arc::clone(&memory),
        };
        let server = DatabaseServer::open(resources, options, |context, commands| {
            let key_files = settings.tls.as_ref().map(|tls| &tls.files);
            pending_decisions::register(commands, decisions, key_files);
            leadership_transfer::register(commands, database, &context.members);
            register_skip_time(commands);
            // `ovn-ctl` asks whether the server is a standby. Its older releases read only the first line.
            commands.register("ovsdb-server/sync-status", Some(""), 0, 0, |_| async {
                Ok("state: active\n".to_owned())
            });
        })?;
        // `ovn-ctl` also listens on the remotes that `set-connection` writes to the database.
        let connections = connections_column(database);
        let remote_options = default_options.of(&connections);
        let remotes = &server.context().remote_reconciler;
        remotes.set_named([(connections, remote_options)].into());
        if let Some(overflow_runtime) = overflow_runtime {
            server
                .context()
                .service
                .set_overflow_runtime(overflow_runtime.clone());
        }
        servers.push(server);
    }
    Ok(())
}

/// Installs the guards of both servers, and returns the parts that the view, metrics and probes read.
fn install_guards(
    servers: &[DatabaseServer],
    settings: &Settings,
) -> Vec<(IcDatabase, Arc<ObservedServer>)> {
    let databases = IcDatabase::BOTH.into_iter().zip(servers);
    let databases =
        databases.map(|(database, server)| (database, observe(database, server, settings)));
    let databases: Vec<_> = databases.collect();
    if let [(_, northbound), (_, southbound)] = databases.as_slice() {
        Guard::pair(&northbound.guard, &southbound.guard);
    }
    databases
}

/// Returns the schema settings, which both servers share.
fn share_schemas(
    databases: &[(IcDatabase, Arc<ObservedServer>)],
    settings: &Settings,
) -> Arc<Schemas> {
    let schemas = Arc::new(Schemas::new(settings.schemas));
    let services = databases.iter().map(|(_, server)| &server.service);
    schemas.set_services(services.cloned().collect());
    schemas
}

/// Sets up the two protections of zones against an empty database. No client may have been accepted yet.
fn install_hold_and_fence(
    databases: &[(IcDatabase, Arc<ObservedServer>)],
    settings: &Settings,
    zones_file: &ZonesFile,
) -> (Arc<Hold>, Arc<Fence>) {
    let (_, northbound) = &databases[0];
    let hold = Hold::install(northbound, settings.protects_zones, zones_file.contents());
    let fence = Fence::new(databases, settings.transit_switches.clone());
    (hold, fence)
}

fn start_view(
    process: &Process<'_>,
    startup: &StartupSettings,
    databases: &[(IcDatabase, Arc<ObservedServer>)],
    schemas: &Arc<Schemas>,
    zones_file: ZonesFile,
    (hold, fence): (Arc<Hold>, Arc<Fence>),
) -> Interconnection {
    let Process {
        settings,
        directories,
        tls,
        ..
    } = *process;
    Interconnection::start(InterconnectionConfig {
        schemas: Arc::clone(schemas),
        program: VERSION,
        blocked_deletion: Arc::clone(&process.blocked_deletion),
        hold,
        fence,
        zones_file,
        startup: startup.clone(),
        shared_settings: settings.shared(&startup.settings),
        databases: databases.to_vec(),
        directory: directories.databases.clone(),
        tls: tls.clone(),
        client_ports: client_ports(settings),
        nodes: settings.cluster.as_ref().map(|cluster| {
            let nodes = cluster.nodes.all.iter().map(ToString::to_string);
            (cluster.nodes.own.to_string(), nodes.collect())
        }),
    })
}

/// Starts to update the pod's labels. Returns `None` if there are none to update.
fn start_pod_labels(servers: &[DatabaseServer], settings: &Settings) -> Option<PodLabels> {
    let (Some(pod), [northbound, southbound]) = (&settings.pod, servers) else {
        return None;
    };
    let databases = [northbound, southbound].map(|it| Arc::clone(&it.context().databases));
    PodLabels::start(pod, settings.leader_probe_interval, databases)
}

fn client_ports(settings: &Settings) -> [u16; 2] {
    IcDatabase::BOTH.map(|database| settings.port(database))
}

/// Creates the pid file and the sockets of a database. They exist before the database is loaded, which can take long.
fn open_resources(
    database: IcDatabase,
    settings: &Settings,
    directories: &Directories,
    tls: &Option<Arc<Tls>>,
) -> anyhow::Result<ServerResources> {
    let pid_file = PidFile::create(&directories.pid(database))?;
    let listen_unix = |path: PathBuf| {
        Listener::open(&Remote::Unix(path.clone()))
            .map_err(|error| hints::with_socket_hint(error, &path))
    };
    let control = listen_unix(directories.control(database))?;
    let plan = settings.port_plan(database);
    let (port, listeners) = (plan.port, Listener::open_all(&plan.addresses, plan.port));
    let mut listeners = listeners.map_err(|error| hints::with_port_hint(error, database, port))?;
    let keys = tls.clone().map(SharedTls::from).unwrap_or_default();
    if let Some(rules) = &settings.tls {
        let admission = Arc::new(Admission::new(keys.clone(), rules.plaintext));
        for listener in &mut listeners {
            listener.set_admission(Arc::clone(&admission));
        }
    }
    listeners.push(listen_unix(directories.socket(database))?);
    let remotes = listeners.iter().flat_map(Listener::remotes);
    Ok(ServerResources {
        pid_file: Some(pid_file),
        control: Some(control),
        renew_files: true,
        remotes: remotes.collect(),
        listeners,
        port: settings.own_name_to_bind.is_none().then_some(plan),
        run_dir: directories.run.clone(),
        keys,
        tcp: match &settings.tls {
            Some(rules) => TcpAdmission::Both(rules.plaintext),
            None => TcpAdmission::Plain,
        },
        // The settings take precedence over the keys that the database names.
        tls: TlsSources {
            only_restricts: tls.is_some(),
            ..TlsSources::of_database(database.database())
        },
        // A server may have to join a cluster before it has a database.
        allow_missing_databases: true,
    })
}

fn open_http(address: SocketAddr) -> anyhow::Result<HttpServer> {
    let has_tls = ic_settings::http_has_tls(&Environment::of_process())?;
    HttpServer::open(address, has_tls).map_err(|error| hints::with_http_hint(error, address))
}

/// Installs a server's guard, and returns the parts that the view, metrics and probes read.
fn observe(
    database: IcDatabase,
    server: &DatabaseServer,
    settings: &Settings,
) -> Arc<ObservedServer> {
    let context = server.context();
    context
        .service
        .set_move_check(move |it| is_ovn_ic(database, it));
    let nodes = settings.cluster.iter().flat_map(|it| &it.nodes.all);
    let guard = Guard::install(
        database.database(),
        &context.service,
        &context.databases,
        &nodes.cloned().collect::<Vec<_>>(),
    );
    tokio::spawn(Arc::clone(&guard).keep_up());
    Arc::new(ObservedServer {
        service: Arc::clone(&context.service),
        databases: Arc::clone(&context.databases),
        members: Arc::clone(&context.members),
        accepts: Arc::clone(&context.accepts),
        port: context.remote_reconciler.remotes().served_port().cloned(),
        remotes: Arc::clone(context.remote_reconciler.remotes()),
        tls_check: TlsCheck::start(database, context),
        guard,
        expected_by: OnceLock::new(),
    })
}
