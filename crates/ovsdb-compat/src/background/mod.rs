//! The processes of one server (ovsdb-server(1), "Daemon Options"): the original process, the monitor (`--monitor`),
//! and the worker, which serves the clients and runs in the background with `--detach`. Each process starts the next
//! one by executing the program again.

mod crash_signals;
mod detach;
mod monitor;
mod user;

pub use crash_signals::die_of_sent_signals;
pub use detach::{leave_session, report_ready};
pub use monitor::supervise;
pub use user::become_user;

use std::ffi::OsString;
use std::fs::File;
use std::io::Read;
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::Context;

use super::known::PROCESS_ROLE;
use super::options::Options;
use super::process_role::ProcessRole;

/// The message on the standard output by which a process reports to its parent that the server is ready.
const READY: &[u8] = b"ready\n";

/// Returns the role of the process that this one starts and waits for, or `None` if this one serves itself.
pub fn next_role(options: &Options) -> Option<ProcessRole> {
    match options.process_role {
        ProcessRole::Called if options.monitor => Some(ProcessRole::Monitor {
            detached: options.detach,
        }),
        ProcessRole::Called if options.detach => Some(ProcessRole::Worker {
            detached: true,
            saves: false,
        }),
        ProcessRole::Called | ProcessRole::Worker { .. } => None,
        ProcessRole::Monitor { detached } => Some(ProcessRole::Worker {
            detached,
            saves: true,
        }),
    }
}

enum StartResult {
    Ready(Child),
    /// The process has ended. It has reported the reason itself.
    Exited(ExitStatus),
}

/// Starts the program with the same arguments in another role, and waits until the server is ready. `saved` is the file
/// with the saved configuration, which becomes the standard input.
fn start(
    arguments: &[OsString],
    role: ProcessRole,
    saved: Option<&File>,
) -> anyhow::Result<StartResult> {
    let program = std::env::current_exe().context("the program does not find itself")?;
    let input = match saved {
        Some(file) => file.try_clone()?.into(),
        None => Stdio::null(),
    };
    let mut child = Command::new(program)
        // The hidden option comes first: after a `--` among the arguments it would be the name of a file.
        .args(["ovsdb-server", &format!("--{PROCESS_ROLE}={}", role.name())])
        .args(arguments)
        .stdin(input)
        .stdout(Stdio::piped())
        .spawn()
        .context("no process can be started in the background")?;
    let mut message = Vec::new();
    if let Some(output) = child.stdout.take() {
        output.take(READY.len() as u64).read_to_end(&mut message)?;
    }
    if message == READY {
        Ok(StartResult::Ready(child))
    } else {
        Ok(StartResult::Exited(child.wait()?))
    }
}

/// Starts the process that continues in the background. Returns whether the server is ready.
///
/// # Errors
/// If the process cannot be started.
pub fn start_detached(arguments: &[OsString], role: ProcessRole) -> anyhow::Result<bool> {
    match start(arguments, role, None)? {
        StartResult::Ready(_) => Ok(true),
        StartResult::Exited(_) => Ok(false),
    }
}
