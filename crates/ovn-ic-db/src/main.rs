//! The two OVN interconnection databases and their tools in one program.
//!
//! `commands` has one module for each command, named after it. `run` starts a node (the crate `ic-node`). The other
//! commands are clients of a running server, or work on database files.

mod allocator;
mod command_line;
mod commands;
mod lock_file;
mod preflight;
mod progress;
mod screen_output;
mod stop_signals;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use ic_client::exit;
use ovsdb_daemon::program;

/// Name of the command, and of a link to this program, that takes the options of `ovsdb-server`.
const SERVER_COMMAND: &str = "ovsdb-server";

fn main() -> ExitCode {
    ovsdb_server::memory::set_pressure_handler(allocator::return_memory_at_once);
    program::end(command())
}

fn command() -> ExitCode {
    let mut arguments: Vec<OsString> = std::env::args_os().collect();
    // A link named `ovsdb-server` behaves like that program.
    let program_name = arguments.first().map(Path::new).and_then(Path::file_name);
    if program_name.is_some_and(|name| name == SERVER_COMMAND) {
        return ovsdb_compat::main(arguments.split_off(1), commands::run::log_names());
    }
    // `clap` cannot parse these options, such as `-vconsole:off`.
    if arguments.get(1).is_some_and(|word| word == SERVER_COMMAND) {
        return ovsdb_compat::main(arguments.split_off(2), commands::run::log_names());
    }
    // `clap` would offer even a hidden command in completions and suggestions.
    if arguments
        .get(1)
        .is_some_and(|word| word == commands::node_helper::NAME)
    {
        return commands::node_helper::main(&arguments[2..]);
    }
    let line = match command_line::parse(&arguments) {
        Ok(line) => line,
        Err(error) => return report_usage_error(&error, &arguments),
    };
    commands::dispatch(line).unwrap_or_else(|status| status)
}

/// Prints the error, or the text of `--help` or `--version`. Arguments in an error are escaped, as they may contain
/// control characters or secrets.
fn report_usage_error(error: &clap::Error, arguments: &[OsString]) -> ExitCode {
    let words = arguments.iter().skip(1);
    let words: Vec<_> = words
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    if let Some(message) = command_line::hints::message(error, &words) {
        return exit::invalid(message);
    }
    let message = error.to_string();
    if !error.use_stderr() || ovsdb_util::text::lines(&message) == message {
        error.exit();
    }
    exit::invalid(message)
}
