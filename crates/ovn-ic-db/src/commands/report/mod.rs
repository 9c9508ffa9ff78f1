//! `ovn-ic-db report`: collects diagnostics into a single text for a bug report.

mod facts;
mod logs;
mod redaction;
mod sections;

pub use facts::query_settings;

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::ExitCode;

use ic_client::exit;
use ovsdb_daemon::program;

use crate::command_line::ReportFlags;
use facts::Facts;

/// The first line of a report.
const TITLE: &str = "Report of ovn-ic-db\n";
/// What to know before a report is shared.
const NOTICE: &str =
    "The report contains addresses and names, but no key. Read it before sharing.\n";

/// Runs the command. Returns exit status 0 if the report was written, whatever it lacks.
pub fn main(flags: &ReportFlags) -> Result<ExitCode, ExitCode> {
    // The text is read elsewhere.
    ic_terminal::set_width(ic_terminal::WIDTH);
    let facts = Facts::collect(flags)?;
    let text = format!("{TITLE}{NOTICE}{}", sections::all(&facts));
    let status = match flags.file.as_deref().filter(|path| *path != "-") {
        None => program::print(&text),
        Some(path) => {
            write(path, &text).map_err(|it| {
                exit::failure(format!("{}: cannot be written: {it}", path.display()))
            })?;
            program::print(&format!("The report is in {}\n", path.display()))
        }
    };
    let _ = io::stderr().write_all(NOTICE.as_bytes());
    Ok(status)
}

/// Writes a file that only its owner can read. It replaces an earlier report or an empty file, and nothing else.
fn write(path: &Path, text: &str) -> io::Result<()> {
    if path.symlink_metadata().is_ok_and(|found| found.is_file()) {
        let mut start = Vec::new();
        let mut title = File::open(path)?.take(TITLE.len() as u64);
        title.read_to_end(&mut start)?;
        if start.is_empty() || start == TITLE.as_bytes() {
            fs::remove_file(path)?;
        }
    }
    let mut options = OpenOptions::new();
    match options.write(true).create_new(true).mode(0o600).open(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(io::Error::other(
            "it exists and is not a report; name another file, or none for the standard output",
        )),
        opened => opened?.write_all(text.as_bytes()),
    }
}
