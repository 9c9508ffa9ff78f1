//! The two OVN interconnection databases and their tools in one program.
//!
//! `run` serves both databases, as `settings` and `directories` configure it. The other commands are clients of a
//! running server or work on database files. `ovsdb-server` is a command, too: it replaces the program of that name.

mod backup_command;
mod backup_copy;
mod check_command;
mod client;
mod cluster_command;
mod cluster_member;
mod command_line;
mod compact_command;
mod decision_command;
mod directories;
mod doctor_command;
mod documentation_command;
mod events_command;
mod health_command;
mod hints;
mod inspection;
mod leadership_transfer;
mod lock_file;
mod member_list;
mod membership;
mod open_standalone;
mod other_clusters;
mod own_contents;
mod pending_decisions;
mod pki_command;
mod pod_labels;
mod progress;
mod recover_command;
mod repair;
mod restore_command;
mod run;
mod schema_upgrader;
mod screen_output;
mod server_status;
mod service_manager;
mod settings;
mod shell_word;
mod start_screen;
mod status_command;
mod stop_signals;
mod switch_reconciler;
mod transit_switches;
mod unjoined_member;
mod view_query;
mod zombie_reaper;
mod zone_command;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::Parser;
use ic_schemas::IcDatabase;
use ovsdb_daemon::logging::Logging;
use ovsdb_daemon::program;
use ovsdb_daemon::threads::Threads;
use ovsdb_net::tls::Tls;

use command_line::{ClusterCommand, Command, CommandLine, RunFlags};
use decision_command::Decision;
use directories::Directories;
use settings::{ConsoleOutput, Environment, SettingError, Settings, variables};

/// Returns the memory of deleted rows to the system, on a background thread. The allocator of glibc keeps most of it,
/// and with mimalloc a row takes up to twice the memory. `build.rs` has the setting.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Name of the command, and of a link to this program, that takes the options of `ovsdb-server`.
const SERVER_COMMAND: &str = "ovsdb-server";

fn main() -> ExitCode {
    program::end(command())
}

fn command() -> ExitCode {
    let mut arguments: Vec<OsString> = std::env::args_os().collect();
    // A link named `ovsdb-server` behaves like that program.
    let program_name = arguments.first().map(Path::new).and_then(Path::file_name);
    if program_name.is_some_and(|name| name == SERVER_COMMAND) {
        return ovsdb_compat::main(arguments.split_off(1));
    }
    // `clap` cannot parse these options, such as `-vconsole:off`.
    if arguments.get(1).is_some_and(|word| word == SERVER_COMMAND) {
        return ovsdb_compat::main(arguments.split_off(2));
    }
    let line = match CommandLine::try_parse_from(arguments) {
        Ok(line) => line,
        Err(error) => return report_usage_error(&error),
    };
    match line.command {
        None => run(&line.run),
        Some(Command::Run(flags)) => run(&flags),
        Some(Command::Status(flags)) => status_command::main(&flags),
        Some(Command::Zone(command)) => zone_command::main(&command),
        Some(Command::Events(flags)) => events_command::main(&flags),
        Some(Command::Doctor(flags)) => doctor_command::main(&flags),
        Some(Command::Backup(flags)) => backup_command::main(&flags),
        Some(Command::Restore(flags)) => restore_command::main(&flags),
        Some(Command::Compact(flags)) => compact_command::main(&flags),
        Some(Command::Repair(flags)) => repair::main(&flags),
        Some(Command::Check(flags)) => check_command::main(&flags),
        Some(Command::Cluster(ClusterCommand::Members(flags))) => cluster_command::members(&flags),
        Some(Command::Cluster(ClusterCommand::Remove(flags))) => cluster_command::remove(&flags),
        Some(Command::Cluster(ClusterCommand::TransferLeader(flags))) => {
            cluster_command::transfer_leader(&flags)
        }
        Some(Command::Cluster(ClusterCommand::FoundFrom(flags))) => recover_command::main(&flags),
        Some(Command::Cluster(ClusterCommand::KeepThis(flags))) => {
            decision_command::main(&flags, Decision::KeepThis)
        }
        Some(Command::Cluster(ClusterCommand::JoinOther(flags))) => {
            decision_command::main(&flags, Decision::JoinOther)
        }
        Some(Command::Pki(flags)) => pki_command::main(&flags),
        Some(Command::Health(flags)) => health_command::main(&flags),
        Some(Command::Completions { shell }) => documentation_command::print_completions(shell),
        Some(Command::Man { directory }) => documentation_command::write_manual(&directory),
        Some(Command::OvsdbServer { arguments }) => ovsdb_compat::main(arguments),
    }
}

/// Prints the error, or the text of `--help` or `--version`. Arguments in an error are escaped, as they may contain
/// control characters or secrets.
fn report_usage_error(error: &clap::Error) -> ExitCode {
    let message = error.to_string();
    if !error.use_stderr() || ovsdb_util::text::lines(&message) == message {
        error.exit();
    }
    program::fail(&message, ExitCode::from(SettingError::EXIT_STATUS))
}

fn run(flags: &RunFlags) -> ExitCode {
    let environment = Environment::of_process();
    let settings = match Settings::resolve(flags, &environment) {
        Ok(settings) => settings,
        Err(error) => {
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
    let unknown = variables::warnings_for_unknown(std::env::vars_os());
    let normalized = environment.warnings();
    for warning in normalized.iter().chain(&settings.warnings).chain(&unknown) {
        tracing::warn!("{warning}");
    }
    let has_member = || {
        let mut files = IcDatabase::BOTH
            .map(|database| directories.database(database))
            .into_iter();
        files.any(|file| membership::is_clustered(&file))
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
