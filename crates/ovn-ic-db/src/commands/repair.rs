//! `ovn-ic-db repair`.

use std::fs::File;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, anyhow, bail};
use ic_client::exit;
use ic_files::inspection::{Problem, inspect, latest_version, readable_log, recover};
use ic_files::local_file::is_clustered;
use ic_files::repair::{advice, cut, cut_standalone_file, dropped_entries, request_path};
use ovsdb_daemon::program;
use ovsdb_engine::Version;
use ovsdb_file::Lock;

use crate::command_line::RepairFlags;

/// Runs the command. Returns exit status 0 if all files are valid or repaired, or will be by their server.
pub fn main(flags: &RepairFlags) -> ExitCode {
    let mut status = ExitCode::SUCCESS;
    for path in &flags.files {
        let name = path.display();
        match repair(path) {
            Ok(text) => drop(program::print(&format!("{name}: {text}\n"))),
            Err(error) => status = exit::failure(format!("{name}: not repaired: {error:#}")),
        }
    }
    status
}

const NOT_DAMAGED: &str = "needs no repair; nothing was changed";
const REMOVED_INCOMPLETE: &str = "removed an incomplete record";
const HOLD_NOTE: &str = "\n  Zones that have seen newer data are held back. Start the server, and restore a backup or add the \
                         missing transit switches.";

fn repair(path: &Path) -> anyhow::Result<String> {
    let found = std::fs::metadata(path).context("cannot be accessed")?;
    if found.is_dir() {
        let directory = ovsdb_util::text::shell_word(path);
        bail!("is a directory; name the files that \"ovn-ic-db check {directory}\" finds damaged");
    }
    if is_clustered(path) {
        request_repair(path)
    } else {
        repair_standalone(path)
    }
}

fn repair_standalone(path: &Path) -> anyhow::Result<String> {
    let lock = Lock::acquire(path).context("stop its server first")?;
    let recovered = recover(lock.file(), &|_| {}).map_err(unusable)?;
    let file = &recovered.file;
    let kept = match row_count(file.version.as_ref()) {
        0 => "kept: 0 rows".to_owned(),
        rows => format!(
            "kept: {rows} rows, the last transaction of {}",
            file.last.date_text()
        ),
    };
    let Some(repaired) = cut_standalone_file(&lock, &recovered)? else {
        return Ok(format!("{NOT_DAMAGED}\n  {kept}"));
    };
    let (what, lost) = match &recovered.damage {
        Some(damage) => (damage.fault.to_string(), damage.lost.to_string()),
        None => (
            REMOVED_INCOMPLETE.to_owned(),
            file.torn.iter().map(ToString::to_string).collect(),
        ),
    };
    let note = if repaired.holds_zones { HOLD_NOTE } else { "" };
    Ok(format!(
        "repaired: {what}\n  {kept}\n  only in the copy {}: {lost}{note}",
        repaired.copy.display()
    ))
}

fn row_count(version: Option<&Version>) -> usize {
    version.map_or(0, Version::row_count)
}

/// Asks the server of a member's file to repair it. Only the server can find out when that is safe.
fn request_repair(path: &Path) -> anyhow::Result<String> {
    let (log, offset) = readable_log(path).map_err(unusable)?;
    let rows = row_count(latest_version(&log).as_ref());
    let Some(offset) = offset else {
        return remove_incomplete_write(path, &format!("kept: {rows} rows"));
    };
    if log.servers().is_none_or(|servers| servers.len() == 1) {
        bail!("the readable part names no other member; {}", advice(path));
    }
    let request = request_path(path, offset);
    match File::create_new(&request) {
        Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => {
            return Err(error).with_context(|| format!("{}: cannot be created", request.display()));
        }
        _ => ovsdb_file::owner::inherit(&request),
    }
    let recovered = recover(path, &|_| {}).ok();
    let dropped = recovered.and_then(|recovered| dropped_entries(path, &recovered));
    let dropped = dropped.map_or_else(String::new, |text| format!("; {text}"));
    Ok(format!(
        "repair requested; the log is readable up to index {}, which keeps {rows} rows{dropped}\n  \
         Run this command on each node with a damaged file, and start all nodes. The servers then continue with the \
         newest data that any of them can read. Each saves its damaged file as FILE.damaged-DATE.\n  \
         If they wait for a node that is lost permanently, and `ovn-ic-db status` shows a quorum on no other node, see \
         docs/user/lost-majority.md.",
        log.entries.last().index
    ))
}

/// Removes an incomplete last write from the file of a stopped member. Its server would do the same, but after a rollback
/// `ovsdb-tool check-cluster` rejects the file.
fn remove_incomplete_write(path: &Path, kept: &str) -> anyhow::Result<String> {
    let find_torn = || inspect(path, &|_| {}).ok()?.torn;
    // A running server may be writing that record, so only what is found under the lock counts.
    let lock = find_torn().and_then(|_| Lock::acquire(path).ok());
    let Some((lock, torn)) = lock.and_then(|lock| Some((lock, find_torn()?))) else {
        return Ok(format!("{NOT_DAMAGED}\n  {kept}"));
    };
    let copy = cut(&lock, torn.offset)?;
    Ok(format!(
        "repaired: {REMOVED_INCOMPLETE}\n  {kept}\n  only in the copy {}: {torn}",
        copy.display()
    ))
}

fn unusable(problem: Problem) -> anyhow::Error {
    match problem {
        Problem::Fault(fault) => anyhow!(
            "nothing can be recovered: {fault}; use the file of another server, or a backup"
        ),
        Problem::Unreadable(error) => error.into(),
    }
}
