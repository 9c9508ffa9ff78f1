//! `ovn-ic-db ovsdb-server`: a server for any databases, with the command line of ovsdb-server(1).

mod background;
mod clustered;
mod commands;
pub mod configuration;
mod configurator;
mod known;
mod opening;
mod options;
mod paths;
mod process_role;
pub mod replication;
mod torn_tail;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, bail};
use ovsdb_daemon::database_server::{DatabaseServer, ServerResources, ServingOptions};
use ovsdb_daemon::logging::log_control::LogControl;
use ovsdb_daemon::logging::names::{Destination, Level};
use ovsdb_daemon::logging::specification;
use ovsdb_daemon::logging::{DatabaseName, Logging};
use ovsdb_daemon::pid_file::PidFile;
use ovsdb_daemon::program;
use ovsdb_daemon::settings::{Environment, Sources, client_memory, client_memory_limit, log_shape};
use ovsdb_daemon::shutdown::{ShutdownSignal, Signals};
use ovsdb_daemon::threads::worker_threads;
use ovsdb_net::tls::SharedTls;
use ovsdb_server::listener::Listener;
use ovsdb_server::remote::Remote;
use ovsdb_server::remotes::{DefaultOptions, TcpAdmission};
use ovsdb_util::text::os_error_text;
use parking_lot::Mutex;
use tracing::level_filters::LevelFilter;

use crate::configuration::{Configuration, SyncConfig, parse_argument};
use crate::replication::standby::ActiveBackup;
use crate::replication::upstream::SourceRemotes;
use commands::ConfiguratorCell;
use configurator::{ConfigSource, Configurator};
use opening::Opener;
use options::{Options, Request};
use paths::Paths;
use process_role::ProcessRole;

/// The environment variable with the default of `--syslog-method`.
const SYSLOG_METHOD_VARIABLE: &str = "OVS_SYSLOG_METHOD";

/// The output of `--version` and of the control command `version`.
const VERSION: &str = concat!("ovsdb-server (ovn-ic-db) ", env!("CARGO_PKG_VERSION"));

/// Runs the program with its arguments. Returns the exit status. Log lines use the short names of `databases`.
pub fn main(arguments: Vec<OsString>, databases: [DatabaseName; 2]) -> ExitCode {
    let request = match Request::parse(arguments.iter().cloned()) {
        Ok(request) => request,
        Err(error) => return fail(&error),
    };
    let options = match request {
        Request::Help => return program::print(include_str!("usage.txt")),
        Request::Version => return program::print(&format!("{VERSION}\n")),
        Request::Serve(options) => options,
    };
    let outcome = start(&options, &arguments, databases);
    outcome.unwrap_or_else(|error| fail(&format!("{error:#}")))
}

/// Prints an error under the name `ovsdb-server`.
fn fail(error: &str) -> ExitCode {
    program::fail_as("ovsdb-server", error, ExitCode::FAILURE)
}

/// Sets the process name that scripts search for (`pidof ovsdb-server`, or `/proc/PID/comm` in ovn-ctl). It would be
/// the name of the program file otherwise: each process of the server starts this file again.
fn set_process_name() {
    if let Err(error) = std::fs::write("/proc/self/comm", "ovsdb-server") {
        tracing::debug!("/proc/self/comm: {error}");
    }
}

/// Becomes the process that the options ask for: starts the next process and waits for it, or serves.
fn start(
    options: &Options,
    arguments: &[OsString],
    databases: [DatabaseName; 2],
) -> anyhow::Result<ExitCode> {
    set_process_name();
    let arguments = without_process_role(arguments);
    let next = background::next_role(options);
    if let (ProcessRole::Called, Some(role)) = (options.process_role, next)
        && options.detach
    {
        return Ok(if background::start_detached(&arguments, role)? {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        });
    }
    // A worker with a monitor stays in the session of the monitor.
    if options.process_role.is_detached()
        && !matches!(
            options.process_role,
            ProcessRole::Worker { saves: true, .. }
        )
    {
        background::leave_session().context("the session cannot be left")?;
    }
    let environment = Environment::of_process();
    let paths = Paths::complete(options, &environment)?;
    let sources = Sources {
        environment: &environment,
    };
    let memory_limit = client_memory_limit(&sources, &options.client_memory)?;
    let workers = worker_threads(&sources)?;
    let logging = start_log(options, &environment, databases)?;
    if !open_log(&logging, &paths) && matches!(options.log_file, Some(Some(_))) {
        // As in `ovsdb-server`, only the failure of a file that the command line names is fatal.
        return Ok(ExitCode::FAILURE);
    }
    for warning in environment.warnings() {
        tracing::warn!("{warning}");
    }
    ovsdb_server::file_form::set_differences(options.column_differences);
    if let Some(ProcessRole::Worker { detached, .. }) | Some(ProcessRole::Monitor { detached }) =
        next
    {
        let worker = ProcessRole::Worker {
            detached,
            saves: true,
        };
        logging.set_subprogram("monitor");
        let has_waiting_parent = options.process_role != ProcessRole::Called;
        let keep_working_dir = has_waiting_parent.then_some(options.keep_working_dir);
        return background::supervise(&arguments, worker, keep_working_dir);
    }
    if let Some(spec) = &options.user {
        let user = background::become_user(spec)?;
        if let Some(path) = &paths.log_file {
            let ids = (Some(user.uid.as_raw()), Some(user.gid.as_raw()));
            if let Err(error) = std::os::unix::fs::chown(path, ids.0, ids.1) {
                tracing::debug!("{}: stays as it is: {error}", path.display());
            }
        }
    }
    Ok(program::serve_as(
        "ovsdb-server",
        workers,
        run(options, paths, logging, memory_limit),
    ))
}

/// Removes the hidden option, which each process sets for the next one.
fn without_process_role(arguments: &[OsString]) -> Vec<OsString> {
    let option = format!("--{}=", known::PROCESS_ROLE);
    let arguments = arguments.iter();
    let others = arguments.filter(|argument| !argument.to_string_lossy().starts_with(&option));
    others.cloned().collect()
}

fn start_log(
    options: &Options,
    environment: &Environment<'_>,
    databases: [DatabaseName; 2],
) -> anyhow::Result<Logging> {
    let shape = log_shape(&Sources { environment }, &None)?;
    let logging = Logging::start(LevelFilter::INFO, shape, databases, false)?;
    let log = logging.database_log(None);
    for spec in &options.verbosity {
        let set = match spec.as_str() {
            "" => {
                log.set_level(None, None, Level::Debug);
                Ok(())
            }
            spec => specification::set(&log, spec),
        };
        set.map_err(|error| anyhow::anyhow!("processing \"{spec}\": {error}"))?;
    }
    let default = environment.get(SYSLOG_METHOD_VARIABLE);
    let default = default.map(|method| method.to_string_lossy().into_owned());
    let method = options.syslog_method.clone().or(default);
    let opened = logging.open_syslog(method.as_deref(), options.syslog_target.as_deref());
    opened.map_err(anyhow::Error::msg)?;
    Ok(logging)
}

/// Opens the log file, if one is configured. Returns `false` after a failure, which it has logged.
fn open_log(logging: &Logging, paths: &Paths) -> bool {
    let Some(path) = &paths.log_file else {
        return true;
    };
    let opened = logging.open(None, path);
    if let Err(error) = &opened {
        let (path, why) = (path.display(), os_error_text(error));
        tracing::warn!(target: "vlog", "failed to open {path} for logging: {why}");
    }
    // A file whose disk hangs is used later.
    opened.map_or_else(
        |error| error.kind() == std::io::ErrorKind::TimedOut,
        |()| true,
    )
}

/// Serves until the shutdown is requested or the server fails.
async fn run(
    options: &Options,
    paths: Paths,
    logging: Logging,
    memory_limit: Option<usize>,
) -> anyhow::Result<()> {
    let signals = Signals::catch().context("signals cannot be caught")?;
    let stop = ShutdownSignal::default();
    tokio::spawn(signals.serve(stop.clone(), logging.clone()));
    let serving = ServingOptions {
        version: VERSION.to_owned(),
        default_options: DefaultOptions::OVSDB_SERVER,
        log: logging.database_log(None),
        stop: stop.clone(),
        memory: client_memory(memory_limit),
    };
    let configurator = ConfiguratorCell::default();
    let keys = SharedTls::none();
    let resources = open_resources(options, &paths, keys.clone())?;
    let mut server = DatabaseServer::open(resources, serving, |context, commands| {
        commands::register(
            commands,
            context,
            &configurator,
            options.data_with_conversion,
        );
    })?;
    let outcome = tokio::select! {
        outcome = serve(options, &paths, keys, &configurator, &mut server, &logging) => outcome,
        () = stop.asked() => Ok(()),
    };
    // A file closes only when no write is in flight, which a busy active server could prevent forever.
    if let Some(configurator) = configurator.get() {
        configurator.opener().standbys.stop();
    }
    // After a failure as well: the control socket closes only then.
    stop.ask();
    server.close().await;
    outcome
}

/// Creates the pid file and the control socket. Other programs wait for them, so this precedes all slow work.
fn open_resources(
    options: &Options,
    paths: &Paths,
    keys: SharedTls,
) -> anyhow::Result<ServerResources> {
    let create = |path: &PathBuf| {
        if options.overwrite_pid_file {
            PidFile::overwrite(path)
        } else {
            PidFile::create(path)
        }
    };
    let pid_file = paths.pid_file.as_ref().map(create).transpose()?;
    let unix = |path: &PathBuf| Listener::open(&Remote::Unix(path.clone()));
    let control = paths.control.as_ref().map(unix).transpose()?;
    let mut tls = options.tls.clone();
    tls.base_dir.clone_from(&paths.working_dir);
    Ok(ServerResources {
        pid_file,
        control,
        renew_files: false,
        listeners: Vec::new(),
        port: None,
        remotes: Vec::new(),
        run_dir: paths.run_dir.clone(),
        keys,
        tcp: TcpAdmission::Plain,
        tls,
        allow_missing_databases: false,
    })
}

/// Returns the configuration from the command line.
fn configuration(options: &Options, paths: &Paths) -> Configuration {
    let sync = SyncConfig {
        from: options.sync_from.clone(),
        exclude: options.sync_exclude.clone(),
        backup: options.sync_from.is_some() && !options.active,
    };
    let default = || vec![paths.default_database.display().to_string()];
    let databases = options.databases.clone().unwrap_or_else(default);
    let databases = databases.iter().map(|text| parse_argument(text, &sync));
    Configuration {
        remotes: options.remotes.clone(),
        databases: databases.collect(),
        sync,
    }
}

/// Loads the databases and accepts clients. Returns after an error, or when the command of `--run` has ended.
async fn serve(
    options: &Options,
    paths: &Paths,
    keys: SharedTls,
    configurator_cell: &ConfiguratorCell,
    server: &mut DatabaseServer,
    logging: &Logging,
) -> anyhow::Result<()> {
    let context = server.context();
    // Cluster members may need the TLS keys before any database is loaded. Keys in a database are loaded later.
    if !options.tls.is_in_databases() {
        // It cannot fail without a lookup in a database.
        let _ = context.remote_reconciler.reconcile().await;
    }
    let run_dir = paths.run_dir.clone();
    let parse = move |text: &str| SourceRemotes::parse(text, &run_dir);
    let together = paths.config_file.is_none();
    let opener = Opener {
        context: Arc::clone(context),
        standbys: ActiveBackup::new(Arc::clone(&context.service), together, parse),
        sync: options.durability,
        working_dir: paths.working_dir.clone(),
        run_dir: paths.run_dir.clone(),
        keys,
        delayed_lines: Mutex::new(Some(Vec::new())),
    };
    let source = match (&paths.config_file, options.process_role) {
        (Some(path), _) => ConfigSource::File(path.clone()),
        (None, ProcessRole::Worker { saves: true, .. }) => {
            let input = rustix::io::dup(rustix::stdio::stdin())?;
            ConfigSource::Saved(Mutex::new(input.into()))
        }
        (None, _) => ConfigSource::None,
    };
    let configurator = Configurator::new(opener, source);
    if !configurator.configure(configuration(options, paths)).await {
        bail!("server configuration failed");
    }
    // It fails only if the cell is set already.
    let _ = configurator_cell.set(Arc::clone(&configurator));
    server.accept();
    if let ProcessRole::Worker { detached, saves } = options.process_role {
        if saves {
            server.spawn(background::die_of_sent_signals());
        }
        if detached {
            // Only now, so that errors at startup are still shown on the terminal.
            let log = logging.database_log(None);
            log.set_level(None, Some(Destination::Console), Level::Off);
        }
        background::report_ready(detached, options.keep_working_dir, saves)
            .context("the terminal cannot be left")?;
    }
    let Some(command) = &options.run else {
        // With `--run` these lines would mix with the output of the command.
        tracing::info!("{VERSION}");
        configurator.opener().log_delayed_lines();
        return std::future::pending().await;
    };
    let mut child = tokio::process::Command::new("/bin/sh")
        .args(["-c", command])
        .spawn()
        .with_context(|| format!("{command}: process failed to start"))?;
    let status = child.wait().await?;
    match status.code() {
        Some(0) => Ok(()),
        Some(code) => bail!("{command}: child exited, exit status {code}"),
        None => bail!("{command}: child exited, {status}"),
    }
}
