//! `ovn-ic-db check`: checks OVSDB files of any schema, without a server.

mod report;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use ic_files::backup::{copied, local};
use ic_files::inspection::{Problem, inspect, recover};
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ovsdb_daemon::program;
use ovsdb_file::{Disk, TornRecord};

use crate::command_line::CheckFlags;
use crate::lock_file;
use crate::progress::Progress;

/// The exit status for a damaged file.
const DAMAGED: u8 = 1;
/// The exit status for a file that cannot be read.
const UNREADABLE: u8 = 2;

/// Runs the command. Returns exit status 0 if all files are valid, 1 if a file is damaged, and 2 if a file cannot be
/// read or is missing.
pub fn main(flags: &CheckFlags) -> ExitCode {
    let statuses = flags.files.iter().map(|path| {
        if path.is_dir() {
            check_directory(path)
        } else {
            check(path)
        }
    });
    ExitCode::from(statuses.max().unwrap_or(0))
}

/// Checks the files `*.db` of a directory, or the automatic backups in it. Returns the worst exit status.
fn check_directory(directory: &Path) -> u8 {
    let backups = local::list(directory).unwrap_or_default();
    if let Some(worst) = backups
        .iter()
        .map(|backup| check_directory(&backup.path))
        .max()
    {
        return worst;
    }
    let why = match database_files(directory) {
        Ok(files) => match files.iter().map(|file| check(file)).max() {
            Some(worst) => match missing_database(&files) {
                Some(name) => format!("lacks {name}, so it has only one of the two databases"),
                None => return worst,
            },
            None => "contains no file *.db; name the files to check".to_owned(),
        },
        Err(error) => format!("cannot be read: {error}"),
    };
    let error = format!("{}: {why}", directory.display());
    program::fail(&error, ExitCode::FAILURE);
    UNREADABLE
}

/// Returns the name of the other database's file if a directory has only one of the two, which no backup may.
fn missing_database(files: &[PathBuf]) -> Option<String> {
    let names = IcDatabase::BOTH.map(Directories::database_name);
    let is_missing = |name: &String| !files.iter().any(|it| it.ends_with(name));
    let mut missing = names.into_iter().filter(is_missing);
    missing.next().filter(|_| missing.next().is_none())
}

fn database_files(directory: &Path) -> std::io::Result<Vec<PathBuf>> {
    let paths = std::fs::read_dir(directory)?.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<std::io::Result<Vec<_>>>()?;
    paths.retain(|path| path.extension().is_some_and(|it| it == "db") && !path.is_dir());
    paths.sort();
    Ok(paths)
}

/// Checks a file and prints the result. Returns the exit status.
fn check(path: &Path) -> u8 {
    let size = std::fs::metadata(path).map_or(0, |file| file.len());
    let progress = Progress::bytes(path.display().to_string(), size);
    let inspected = inspect(path, &|bytes| progress.set_bytes(bytes));
    progress.clear();
    let name = path.display();
    match inspected {
        Ok(inspected) => {
            let mut summary = report::summary(&inspected);
            // A backup has one record after the schema.
            if inspected.records == 2 && copied::is_unserved(&Disk, path).unwrap_or(false) {
                summary += &format!("; backup of {}", inspected.last.date_text());
            }
            match &inspected.torn {
                None => {
                    program::print(&format!("{name}: ok: {summary}\n"));
                    0
                }
                Some(torn) => report_torn(path, torn, &summary),
            }
        }
        Err(Problem::Fault(fault)) => {
            // Printed first, as `recover` reads the whole file again.
            program::print(&format!("{name}: error: {fault}\n"));
            if let Ok(recovered) = recover(path, &|_| {}) {
                program::print(&report::recoverable(path, &recovered));
            }
            DAMAGED
        }
        Err(Problem::Unreadable(error)) => {
            program::notice(&error.to_string());
            UNREADABLE
        }
    }
}

/// Reports an incomplete last record. Returns the exit status. The record is only a warning if a server has locked the
/// file, as the server may be writing it.
fn report_torn(path: &Path, torn: &TornRecord, summary: &str) -> u8 {
    let name = path.display();
    match lock_file::holder(path) {
        Ok(Some(holder)) => {
            let writing = report::may_be_writing(&holder);
            program::print(&format!(
                "{name}: ok: {summary}\n{name}: warning: {torn}\n{writing}"
            ));
            0
        }
        not_locked => {
            let hint = report::TORN_HINT;
            program::print(&format!(
                "{name}: error: {torn}\n  before that: {summary}\n{hint}"
            ));
            if let Err(error) = not_locked {
                program::print(&format!(
                    "  cannot check whether a server is writing the file: {error}\n"
                ));
            }
            DAMAGED
        }
    }
}
