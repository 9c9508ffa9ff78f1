//! `ovn-ic-db completions` and `ovn-ic-db man`: shell completions and manual pages, from the definitions of the command
//! line.

use std::path::Path;
use std::process::ExitCode;

use clap::CommandFactory;
use clap_complete::Shell;
use ovsdb_daemon::program;

use crate::command_line::CommandLine;

/// The name of the program in completions and manual pages.
const NAME: &str = "ovn-ic-db";

/// Prints the completions of a shell.
pub fn print_completions(shell: Shell) -> ExitCode {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut CommandLine::command(), NAME, &mut script);
    program::print(&String::from_utf8_lossy(&script))
}

/// Writes a manual page for the program and for each subcommand. Replaces existing ones.
pub fn write_manual(directory: &Path) -> ExitCode {
    let written = std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(CommandLine::command(), directory));
    match written {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let error = format!("{}: {error}", directory.display());
            program::fail(&error, ExitCode::FAILURE)
        }
    }
}
