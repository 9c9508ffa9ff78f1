//! `ovn-ic-db completions`: prints the completions of a shell.

use std::process::ExitCode;

use clap_complete::Shell;
use ovsdb_daemon::program;

use crate::command_line::definition;

pub fn main(shell: Shell) -> ExitCode {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut definition(), "ovn-ic-db", &mut script);
    program::print(&String::from_utf8_lossy(&script))
}
