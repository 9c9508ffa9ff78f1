//! `ovn-ic-db run`: reads the settings, starts the log and the runtime, and runs the node.

use std::process::ExitCode;

use ic_node::directories::Directories;
use ic_node::member::file::is_clustered;
use ic_node::settings::startup::{Setting, StartupSettings};
use ic_node::settings::{ConsoleOutput, Environment, RunFlags, SettingError, Settings, misspelled};
use ic_node::{hints, run, zombie_reaper};
use ic_schemas::IcDatabase;
use ovsdb_daemon::logging::Logging;
use ovsdb_daemon::program;
use ovsdb_daemon::threads::Threads;
use ovsdb_net::tls::Tls;

pub fn main(flags: &RunFlags) -> ExitCode {
    let environment = Environment::of_process();
    let unknown = misspelled::warnings(std::env::vars_os());
    let settings = match Settings::resolve(flags, &environment) {
        Ok(settings) => settings,
        Err(error) => {
            // A misspelled variable may be why another one is rejected.
            for warning in &unknown {
                program::fail(&format!("warning: {warning}"), ExitCode::SUCCESS);
            }
            let status = ExitCode::from(SettingError::EXIT_STATUS);
            return program::fail(&error.to_string(), status);
        }
    };
    if let Err(error) = settings.check_addresses() {
        let status = ExitCode::from(SettingError::EXIT_STATUS);
        return program::fail(&error.to_string(), status);
    }
    let tls = match &settings.tls {
        None => None,
        Some(tls) => match Tls::load(tls.files.clone()) {
            Ok(tls) => Some(tls),
            Err(error) => {
                let error = format!(
                    "ENABLE_SSL=true: {error} (--private-key, --certificate and --ca-cert name the files)"
                );
                return program::fail(&error, ExitCode::FAILURE);
            }
        },
    };
    let logging = match Logging::start(settings.log_level, settings.log_shape, true) {
        Ok(logging) => logging,
        Err(error) => return program::fail(&error.to_string(), ExitCode::FAILURE),
    };
    if ConsoleOutput::of_process(&settings) != ConsoleOutput::Log {
        logging.limit_console_to_warnings();
    }
    let directories = match Directories::find(&settings.directories, &environment) {
        Ok(directories) => directories,
        Err(error) => return program::fail_logged(&logging, &error.into()),
    };
    for database in IcDatabase::BOTH {
        let path = directories.log(database);
        if let Err(error) = logging.open(Some(database), &path) {
            tracing::warn!("{}: the log file cannot be opened: {error}", path.display());
        }
    }
    for note in &directories.notes {
        tracing::info!("{note}");
    }
    let startup = StartupSettings {
        program: concat!("ovn-ic-db ", env!("PROGRAM_VERSION")).to_owned(),
        warnings: [environment.warnings(), settings.warnings.clone(), unknown].concat(),
        settings: Setting::all(flags, &environment),
        log_directory: directories.logs.display().to_string(),
    };
    startup.log();
    let has_member = || {
        let mut files = IcDatabase::BOTH
            .map(|database| directories.database(database))
            .into_iter();
        files.any(|file| is_clustered(&file))
    };
    let threads = match settings.cluster.is_some() || has_member() {
        true => Threads::of_member(),
        false => Threads::of_server(),
    };
    let threads = match threads {
        Ok(threads) => threads,
        Err(error) => return program::fail_logged(&logging, &error.into()),
    };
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
    match program::run(threads, server) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => program::fail_logged(&logging, &error),
    }
}
