//! `ovn-ic-db man`: writes the manual pages, from the definitions of the command line.

use std::path::Path;
use std::process::ExitCode;

use ovsdb_daemon::program;

use crate::command_line::definition;

/// Writes a manual page for the program and for each subcommand. Replaces existing ones.
pub fn main(directory: &Path) -> ExitCode {
    let written = std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(definition(), directory));
    match written {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let error = format!("{}: {error}", directory.display());
            program::fail(&error, ExitCode::FAILURE)
        }
    }
}
