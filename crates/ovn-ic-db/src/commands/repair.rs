//! `ovn-ic-db repair`.

use std::fs::File;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, anyhow, bail};
use ic_client::exit;
use ic_files::inspection::{Problem, readable_log, recover};
use ic_files::local_file::is_clustered;
use ic_files::repair::{advice, cut, dropped_entries, request_path};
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
    let Some((damage, location)) = recovered.damage.and_then(|damage| {
        let location = damage.fault.location?;
        Some((damage, location))
    }) else {
        // This server would drop an incomplete write itself. But `ovn-ctl` cannot convert such a file after a rollback,
        // and replaces it with an empty database.
        let Some(torn) = recovered.file.torn else {
            return Ok(NOT_DAMAGED.to_owned());
        };
        let copy = cut(&lock, torn.offset)?;
        return Ok(format!(
            "repaired: removed an incomplete record\n  only in the copy {}: {torn}",
            copy.display()
        ));
    };
    let copy = cut(&lock, location.offset)?;
    Ok(format!(
        "repaired: {}\n  kept: {} rows, the last transaction of {}\n  only in the copy {}: {}",
        damage.fault,
        recovered
            .file
            .version
            .as_ref()
            .map_or(0, Version::row_count),
        recovered.file.last.date_text(),
        copy.display(),
        damage.lost
    ))
}

/// Asks the server of a member's file to repair it. Only the server can find out when that is safe.
fn request_repair(path: &Path) -> anyhow::Result<String> {
    let (log, Some(offset)) = readable_log(path).map_err(unusable)? else {
        return Ok(NOT_DAMAGED.to_owned());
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
        "repair requested; the log is readable up to index {}{dropped}\n  \
         Run this command on each node with a damaged file, and start all nodes. The servers then continue with the \
         newest data that any of them can read. Each saves its damaged file as FILE.damaged-DATE.\n  \
         If they wait for a node that is lost permanently, and `ovn-ic-db status` shows a quorum on no other node, see \
         docs/user/lost-majority.md.",
        log.entries.last().index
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
