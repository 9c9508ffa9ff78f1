//! One module for each command, named after it. The `ovsdb-server` command is in the crate `ovsdb-compat`.

mod backup;
mod check;
mod cluster;
mod compact;
mod completions;
mod config;
mod doctor;
mod events;
mod guard;
mod health;
mod man;
mod named_rows;
pub mod node_helper;
mod ping;
mod pki;
mod preview;
mod repair;
mod report;
mod restore;
pub mod run;
mod status;
mod trace;
mod version;
mod zone;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use ic_client::exit;
use ic_settings::config::Config;
use ic_settings::directories::Directories;
use ic_settings::node_file::NodeFile;
use ic_settings::{Environment, RunFlags, Settings};
use ovsdb_daemon::program;

use crate::command_line::{Command, CommandLine};
use crate::screen_output;

/// Applies the file that `OVN_IC_DB_CONFIG` names, or else the node's, so that a command knows its nodes, directories
/// and keys. A mistake in the file must not fail the probes of a server that runs.
fn use_settings_file(may_use_node_file: bool) {
    let (flags, variables) = (RunFlags::default(), Environment::of_process());
    match Config::named(&flags, &variables) {
        Ok(Some(config)) => Environment::override_process(config.below(&flags, &variables)),
        Ok(None) if may_use_node_file => {
            if let Some(mistake) = NodeFile::apply().and_then(|it| it.mistake.as_ref()) {
                program::notice(&format!("warning: {mistake}"));
            }
        }
        Ok(None) => {}
        Err(error) => program::notice(&format!("warning: {error}")),
    }
}

/// Returns the local server's socket directory, and prints any warnings about environment variables.
fn run_directory(flag: &Option<OsString>) -> Result<PathBuf, ExitCode> {
    let environment = Environment::of_process();
    let named = Settings::run_folder(flag, &environment).map_err(exit::invalid)?;
    let directory = Directories::look_for_run(named, &environment);
    program::warn_of(&environment);
    Ok(directory)
}

/// Runs the command, and returns its exit status. `Err` means that it stopped early and has already printed any error.
pub fn dispatch(line: CommandLine) -> Result<ExitCode, ExitCode> {
    screen_output::fit_screens();
    match line.command {
        // These select their file themselves, as it must be valid.
        None | Some(Command::Run(_) | Command::Config(_)) => {}
        // These read no setting, so a mistake in the node's file does not concern them.
        Some(
            Command::Check(_)
            | Command::Repair(_)
            | Command::Pki(_)
            | Command::Version
            | Command::Completions { .. }
            | Command::Man { .. }
            | Command::OvsdbServer { .. },
        ) => use_settings_file(false),
        Some(_) => use_settings_file(!line.selects_servers),
    }
    match line.command {
        None => run::main(&line.run),
        Some(Command::Run(flags)) => run::main(&flags),
        Some(Command::Config(command)) => Ok(config::main(&command)),
        Some(Command::Status(flags)) => status::main(&flags),
        Some(Command::Zone(command)) => zone::main(&command),
        Some(Command::Events(flags)) => events::main(&flags),
        Some(Command::Doctor(flags)) => doctor::main(&flags),
        Some(Command::Trace(flags)) => trace::main(&flags),
        Some(Command::Ping(flags)) => ping::main(&flags),
        Some(Command::Report(flags)) => report::main(&flags),
        Some(Command::Guard(flags)) => guard::main(&flags),
        Some(Command::Backup(flags)) => backup::main(&flags),
        Some(Command::Restore(flags)) => restore::main(&flags),
        Some(Command::Compact(flags)) => compact::main(&flags),
        Some(Command::Repair(flags)) => Ok(repair::main(&flags)),
        Some(Command::Check(flags)) => Ok(check::main(&flags)),
        Some(Command::Cluster(command)) => cluster::main(&command),
        Some(Command::Pki(flags)) => pki::main(&flags),
        Some(Command::Health(flags)) => health::main(&flags),
        Some(Command::Version) => Ok(version::main()),
        Some(Command::Completions { shell }) => Ok(completions::main(shell)),
        Some(Command::Man { directory }) => man::main(&directory),
        Some(Command::OvsdbServer { arguments }) => {
            Ok(ovsdb_compat::main(arguments, run::log_names()))
        }
    }
}
