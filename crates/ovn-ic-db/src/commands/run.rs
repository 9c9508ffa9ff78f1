//! `ovn-ic-db run`: reads the settings, starts the log and the runtime, and runs the node.

use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use ic_client::exit;
use ic_files::local_file::is_clustered;
use ic_node::{hints, log_rotation, run, zombie_reaper};
use ic_schemas::IcDatabase;
use ic_settings::config::{Config, Selection, check_spelling};
use ic_settings::directories::Directories;
use ic_settings::directories::choice::choose;
use ic_settings::directories::host_data::{Decision, Host, HostFiles, Starter};
use ic_settings::file::Values;
use ic_settings::misspelled::UnknownVariable;
use ic_settings::record::RECORD_FILE;
use ic_settings::startup::{Setting, StartupSettings};
use ic_settings::variables::{self, PROCESS_VARIABLES};
use ic_settings::{ConsoleOutput, Environment, RunFlags, Settings};
use ovsdb_daemon::logging::{DatabaseName, Logging};
use ovsdb_daemon::program;
use ovsdb_daemon::threads::Threads;
use ovsdb_util::text;

/// The program's name, version and commit.
pub const PROGRAM: &str = concat!("ovn-ic-db ", env!("PROGRAM_VERSION"));

/// Returns the names of the two databases, for the log.
pub fn log_names() -> [DatabaseName; 2] {
    IcDatabase::BOTH.map(|database| DatabaseName {
        short: database.short(),
        full: database.database(),
    })
}

/// Applies the settings file to this process, and returns the values that it contributes.
fn use_file(flags: &RunFlags, config: Option<&Config>) -> anyhow::Result<Values> {
    let variables = Environment::of_process();
    let Some(config) = config else {
        return Ok(Values::new());
    };
    config.check_syntax()?;
    let applied = config.below(flags, &variables);
    // Libraries read the real environment, some of them before `main`.
    let mut missing = applied.clone();
    missing.retain(|name, value| {
        PROCESS_VARIABLES.contains(&&**name)
            && !value.is_empty()
            && std::env::var_os(name).is_none()
    });
    if !missing.is_empty() {
        let mut again = Command::new(std::env::current_exe()?);
        return Err(again
            .args(std::env::args_os().skip(1))
            .envs(missing)
            .exec()
            .into());
    }
    Environment::override_process(applied.clone());
    Ok(applied)
}

pub fn main(flags: &RunFlags) -> Result<ExitCode, ExitCode> {
    let own_variables = Environment::of_process();
    let Selection { config, is_implied } =
        Config::select(flags, &own_variables).map_err(exit::invalid)?;
    // An invalid name of the directory is reported with the other settings, which adds its line.
    let choice = choose(flags, &own_variables, config.as_ref(), &HostFiles::read);
    let applied = use_file(flags, config.as_ref()).map_err(exit::invalid)?;
    let environment = Environment::of_process();
    let (variables, given) = (
        UnknownVariable::all(std::env::vars_os()),
        Setting::all(flags, &environment),
    );
    check_spelling(config.as_ref(), &variables, &given).map_err(exit::invalid)?;
    let mut unknown: Vec<_> = variables.iter().map(UnknownVariable::warning).collect();
    if let Some(config) = &config {
        let path = config.path.display();
        unknown.extend(is_implied.then(|| format!("the settings of this node apply: {path}")));
        unknown.extend(config.warnings());
    }
    let settings = match Settings::for_this_machine(flags, &environment) {
        Ok(settings) => settings,
        Err(error) => {
            // A misspelled variable may be why another one is rejected.
            for warning in &unknown {
                program::notice(&format!("warning: {warning}"));
            }
            let error = config.map_or(error.to_string(), |it| it.locate(&error, &applied));
            return Err(exit::invalid(error));
        }
    };
    let tls = settings.tls.as_ref().map(|it| it.load()).transpose();
    let tls = tls.map_err(exit::failure)?;
    let logging = Logging::start(settings.log_level, settings.log_shape, log_names(), true)
        .map_err(exit::failure)?;
    if ConsoleOutput::of_process(&settings) != ConsoleOutput::Log {
        logging.limit_console_to_warnings();
    }
    // The log would escape the line breaks within one message.
    let refuse = |refusal: String| {
        for line in refusal.lines() {
            program::fail_logged(&logging, &anyhow::anyhow!("{line}"));
        }
        ExitCode::FAILURE
    };
    // This comes first, as the next step creates a missing directory.
    let choice = choice.map_err(exit::invalid)?;
    choice
        .check(Starter::Server)
        .map_err(|it| refuse(it.to_string()))?;
    let directories = Directories::find(&settings.directories, &environment)
        .map_err(|error| program::fail_logged(&logging, &error.into()))?;
    match Host::read(&settings, &choice, &directories.databases, false).decide(Starter::Server) {
        Decision::Start => {}
        Decision::Warn(conflict) => {
            for line in conflict.to_string().lines() {
                tracing::warn!("{line}");
            }
        }
        Decision::Refuse(conflict) => return Err(refuse(conflict.to_string())),
    }
    for database in IcDatabase::BOTH {
        let path = directories.log(database);
        if let Err(error) = logging.open(Some(database.short()), &path) {
            tracing::warn!("{}: the log file cannot be opened: {error}", path.display());
        }
    }
    // The package's service has rules for `logrotate`.
    let is_service = ["NOTIFY_SOCKET", "INVOCATION_ID"]
        .iter()
        .all(|it| std::env::var_os(it).is_some());
    let logs = IcDatabase::BOTH.map(|it| (it, directories.log(it)));
    if !is_service && let Err(error) = log_rotation::start(logging.clone(), logs) {
        tracing::warn!("the log files will not be rotated: {error}");
    }
    for note in &directories.notes {
        tracing::info!("{note}");
    }
    let file_values = config
        .iter()
        .flat_map(Config::values)
        .filter(|(name, _)| variables::has_effect(name));
    let startup = StartupSettings {
        program: PROGRAM.to_owned(),
        file: config.as_ref().map(|it| text::path(&it.path)),
        file_values: file_values
            .map(|(name, value)| (name, text::value(&value)))
            .collect(),
        warnings: [environment.warnings(), settings.warnings.clone(), unknown].concat(),
        settings: given,
        log_directory: directories.logs.display().to_string(),
    };
    startup.log();
    let mut recorded = config.as_ref().map(Config::recorded).unwrap_or_default();
    recorded.retain(|name, _| applied.contains_key(name));
    if !recorded.is_empty() {
        let names = Vec::from_iter(recorded.into_keys()).join(", ");
        tracing::info!("from {RECORD_FILE}, as the settings file has lost them: {names}");
    }
    let has_member = || {
        let mut files = IcDatabase::BOTH
            .map(|database| directories.database(database))
            .into_iter();
        files.any(|file| is_clustered(&file))
    };
    let threads = if settings.cluster.is_some() || has_member() {
        Threads::of_member(settings.worker_threads)
    } else {
        Threads::of_server(settings.worker_threads)
    };
    let threads = threads.map_err(|error| program::fail_logged(&logging, &error.into()))?;
    let overflow_runtime = threads.overflow_runtime();
    let server = run::run(
        settings,
        startup,
        directories,
        logging.clone(),
        tls,
        overflow_runtime,
    );
    let server = async {
        tokio::spawn(zombie_reaper::reap());
        server.await.map_err(hints::with_hint)
    };
    program::run(threads, server).map_err(|error| program::fail_logged(&logging, &error))?;
    Ok(ExitCode::SUCCESS)
}
