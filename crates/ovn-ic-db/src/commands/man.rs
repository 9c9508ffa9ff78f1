//! `ovn-ic-db man`: writes the manual pages, from the definitions of the command line.

use std::path::Path;
use std::process::ExitCode;

use ic_client::exit;

use crate::command_line::definition;

/// Writes a manual page for the program and for each subcommand. Replaces existing ones.
pub fn main(directory: &Path) -> Result<ExitCode, ExitCode> {
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(definition(), directory))
        .map_err(|error| exit::failure(format!("{}: {error}", directory.display())))?;
    Ok(ExitCode::SUCCESS)
}
