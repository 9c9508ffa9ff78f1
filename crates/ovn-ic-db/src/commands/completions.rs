//! `ovn-ic-db completions`: prints the completions of a shell.

use std::process::ExitCode;

use clap_complete::Shell;
use ovsdb_daemon::program;

use crate::command_line::definition;

pub fn main(shell: Shell) -> ExitCode {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut definition(), "ovn-ic-db", &mut script);
    // The script for Bash spells the hyphens of the program's name in two ways, so no subcommand would match its case.
    let script = String::from_utf8_lossy(&script);
    program::print(&script.replace("ovn__subcmd__ic__subcmd__db", "ovn__ic__db"))
}
