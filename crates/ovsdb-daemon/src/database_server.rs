//! One service with its pid file, control socket, listening sockets and database files.
//!
//! The pid file and the sockets exist as soon as a server is opened, before any database is loaded: other programs
//! wait for them. Clients stay in the sockets' accept queues until [`DatabaseServer::accept`].

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::Context;
use ovsdb_file::SyncPolicy;
use ovsdb_net::tls::SharedTls;
use ovsdb_server::database::Database;
use ovsdb_server::listener::Listener;
use ovsdb_server::memory::ClientMemory;
use ovsdb_server::remote_context::{RemoteContext, SessionOptions};
use ovsdb_server::remotes::plan::PortPlan;
use ovsdb_server::remotes::{DefaultOptions, RemoteManager, ServedPort, TcpAdmission};
use ovsdb_server::service::Service;
use ovsdb_server::standalone::DatabaseFile;
use tokio::task::{JoinHandle, JoinSet};
use tracing::{Instrument as _, Span};

use crate::control::Commands;
use crate::control::server_commands;
use crate::control::server_commands::ServerContext;
use crate::file_renewal::FileRenewal;
use crate::logging::DatabaseLog;
use crate::pid_file::PidFile;
use crate::remote_reconciler::RemoteReconciler;
use crate::reporter::reporter;
use crate::shutdown::ShutdownSignal;
use crate::tls_sources::TlsSources;

/// The files and sockets that a server holds until it is closed, and how it opens more remotes.
pub struct ServerResources {
    /// The pid file; `None` if the server has none.
    pub pid_file: Option<PidFile>,
    /// The control socket; `None` if the server has none.
    pub control: Option<Listener>,
    /// Whether the pid file and the Unix sockets are created again after another program has removed them.
    pub renew_files: bool,
    /// The sockets for clients that stay open regardless of the configured remotes.
    pub listeners: Vec<Listener>,
    /// The plan of the TCP listeners, including those that open later. `None` if there will be none.
    pub port: Option<PortPlan>,
    /// The listeners as `ovsdb-server/list-remotes` names them.
    pub remotes: Vec<String>,
    /// The directory of relative paths in configured remotes.
    pub run_dir: PathBuf,
    /// The TLS keys of configured remotes.
    pub keys: SharedTls,
    /// How configured `ptcp:` remotes handle TLS.
    pub tcp: TcpAdmission,
    /// The sources of the TLS keys; empty if `keys` is complete.
    pub tls: TlsSources,
    /// Whether databases that a `db:` remote names may be added later. Otherwise a missing one is an error.
    pub allow_missing_databases: bool,
}

/// How a server serves.
pub struct ServingOptions {
    /// The answer of the control command `version`.
    pub version: String,
    /// The default session options of clients by TCP and TLS.
    pub default_options: DefaultOptions,
    /// The log that the commands of the control socket change.
    pub log: DatabaseLog,
    pub stop: ShutdownSignal,
    /// The memory of the clients of all servers in this process.
    pub memory: Arc<ClientMemory>,
}

/// One service with its sockets and files.
pub struct DatabaseServer {
    context: Arc<ServerContext>,
    listeners: Vec<Arc<Listener>>,
    port: Option<Arc<ServedPort>>,
    control: Option<JoinHandle<()>>,
    /// The span of log lines about this server.
    span: Span,
    tasks: JoinSet<()>,
    /// The task that creates removed files again. It holds the pid file until the server is closed.
    renewal: Option<JoinHandle<Option<PidFile>>>,
    /// The last field, as fields are dropped in order: without a pid file, another server may start on the same files.
    pid_file: Option<PidFile>,
}

impl DatabaseServer {
    /// Opens a server. Its control socket answers from then on. Log lines about its clients and control commands are in
    /// the current [`Span`].
    ///
    /// `register_more` adds commands to the control socket.
    pub fn open(
        resources: ServerResources,
        options: ServingOptions,
        register_more: impl FnOnce(&Arc<ServerContext>, &mut Commands),
    ) -> anyhow::Result<DatabaseServer> {
        let ServingOptions {
            version,
            default_options,
            log,
            stop,
            memory,
        } = options;
        let service = Service::with_memory(memory).context("cannot create the database _Server")?;
        let port = resources
            .port
            .map(|plan| ServedPort::new(plan, &resources.listeners, default_options.of("ptcp:")));
        let remotes = Arc::new(RemoteManager::new(
            Arc::clone(&service),
            resources.run_dir,
            resources.keys,
            resources.tcp,
            port.clone(),
        ));
        let remote_reconciler = RemoteReconciler::new(
            Arc::clone(&service),
            Arc::clone(&remotes),
            resources.tls,
            default_options,
            resources.allow_missing_databases,
        );
        let context = Arc::new(ServerContext {
            service,
            databases: Arc::default(),
            members: Arc::default(),
            remotes: resources.remotes,
            remote_reconciler,
            accepts: Arc::default(),
        });
        let (databases, members) = (&context.databases, &context.members);
        let (databases, members) = (Arc::clone(databases), Arc::clone(members));
        let reporter = reporter(&version, databases, members, port.clone(), log.clone());
        context.service.set_context_provider(reporter);
        let mut pid_file = resources.pid_file;
        let renewal = resources.renew_files.then(|| {
            let listeners = resources.control.iter().chain(&resources.listeners);
            let sockets = listeners.filter_map(Listener::unix_socket).collect();
            let renewal = FileRenewal::new(pid_file.take(), sockets, remotes);
            tokio::spawn(renewal.run(stop.clone()).in_current_span())
        });
        let control = resources.control.map(|listener| {
            let mut commands =
                server_commands::commands(&version, Arc::clone(&context), log, stop.clone());
            register_more(&context, &mut commands);
            let serve = async move {
                let name = listener.name().to_owned();
                let asked = async move { stop.asked().await };
                if let Err(error) = crate::control::serve(listener, Arc::new(commands), asked).await
                {
                    tracing::error!("{name}: control socket failed: {error}");
                }
            };
            tokio::spawn(serve.in_current_span())
        });
        Ok(DatabaseServer {
            context,
            listeners: resources.listeners.into_iter().map(Arc::new).collect(),
            port,
            control,
            span: Span::current(),
            tasks: JoinSet::new(),
            renewal,
            pid_file,
        })
    }

    /// Opens a standalone database for writing, and serves it.
    pub fn add(&self, file: DatabaseFile, sync: SyncPolicy) -> anyhow::Result<Arc<Database>> {
        self.context.add_standalone(file, sync)
    }

    /// Returns the service, its databases and its remotes.
    pub fn context(&self) -> &Arc<ServerContext> {
        &self.context
    }

    /// Returns all remotes for a log line, with commas between them.
    pub fn addresses(&self) -> String {
        self.context.addresses()
    }

    /// Starts to accept clients, and to maintain the remotes and the database files.
    pub fn accept(&mut self) {
        self.context.accepts.store(true, Ordering::Release);
        for listener in &self.listeners {
            let service = Arc::clone(&self.context.service);
            let span = self.span.clone();
            let listener = Arc::clone(listener);
            match self.port.clone().filter(|_| listener.port().is_some()) {
                Some(port) => {
                    let accepting = service.accept(listener, port);
                    self.tasks.spawn(accepting.instrument(span))
                }
                None => {
                    let origin = RemoteContext::new(listener.name(), SessionOptions::default());
                    let accepting = service.accept(listener, origin);
                    self.tasks.spawn(accepting.instrument(span))
                }
            };
        }
        let reconciler = &self.context.remote_reconciler;
        reconciler.remotes().accept();
        let reconciling = Arc::clone(reconciler).run();
        self.tasks.spawn(reconciling.instrument(self.span.clone()));
        let updating = Arc::clone(reconciler).update_status();
        self.tasks.spawn(updating.instrument(self.span.clone()));
        let databases = Arc::clone(&self.context.databases);
        let maintaining = databases.maintain();
        self.tasks.spawn(maintaining.instrument(self.span.clone()));
    }

    /// Spawns a task that is cancelled when the server closes.
    pub fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(task);
    }

    /// Closes the server. The shutdown must have been requested: the control socket closes only then.
    ///
    /// Clients receive the replies to transactions in progress. All acknowledged transactions are written to the files.
    pub async fn close(mut self) {
        if let Some(renewal) = self.renewal.take() {
            // The task is not cancelled, as a check in progress could leave a new file behind.
            self.pid_file = renewal.await.ok().flatten();
        }
        self.tasks.shutdown().await;
        self.listeners.clear();
        self.context.remote_reconciler.remotes().close();
        // Before the sessions are closed, so that clients learn of the new leader from `_Server`.
        self.context.databases.stop_members().await;
        self.context.service.close().await;
        let databases = Arc::clone(&self.context.databases);
        if let Err(error) = tokio::task::spawn_blocking(move || databases.close()).await {
            tracing::error!(parent: &self.span, "closing the database files failed: {error}");
        }
        if let Some(control) = self.control.take() {
            // The control socket closes within a time limit of its own.
            let _ = control.await;
        }
    }
}
