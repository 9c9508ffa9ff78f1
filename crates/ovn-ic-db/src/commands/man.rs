//! `ovn-ic-db man`: writes the manual pages, from the definitions of the command line and of the variables.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use clap_mangen::roff::{Inline, Roff, bold, roman};
use ic_client::exit;
use ic_settings::variables::{PROCESS_VARIABLES, VARIABLES};

use crate::command_line::definition;

/// The start of the section ENVIRONMENT.
const INTRODUCTION: &str = "Flags override these variables, which override the `NAME=VALUE` lines of the settings file. \
    A node's own file is `/etc/default/ovn-ic-db` with the service, and `/etc/ovn/ovn-ic-db.env` with a container.";

/// Writes a manual page for the program and for each subcommand. Replaces existing ones.
pub fn main(directory: &Path) -> Result<ExitCode, ExitCode> {
    write_pages(directory)
        .map_err(|error| exit::failure(format!("{}: {error}", directory.display())))?;
    Ok(ExitCode::SUCCESS)
}

fn write_pages(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    clap_mangen::generate_to(definition(), directory)?;
    let page = directory.join("ovn-ic-db-run.1");
    let mut page = File::options().append(true).open(page)?;
    page.write_all(environment().render().as_bytes())
}

/// Returns the section ENVIRONMENT, to which the package's settings file refers.
fn environment() -> Roff {
    let mut section = Roff::new();
    section.control("SH", ["ENVIRONMENT"]);
    section.text(with_bold_code(INTRODUCTION));
    for variable in VARIABLES {
        let mut text = format!("{} Default: {}.", variable.description, variable.default);
        text.extend(variable.flag.map(|flag| format!(" Flag: `{flag}`.")));
        section.control("TP", []).control("B", [variable.name]);
        section.text(with_bold_code(&text));
    }
    let others = PROCESS_VARIABLES.join("`, `");
    let others = format!("A settings file also accepts `{others}`.");
    section.control("PP", []).text(with_bold_code(&others));
    section
}

/// Converts a text whose only markup is backticks.
fn with_bold_code(text: &str) -> Vec<Inline> {
    let parts = text.split('`').zip([false, true].into_iter().cycle());
    parts
        .map(|(part, is_code)| if is_code { bold(part) } else { roman(part) })
        .collect()
}
