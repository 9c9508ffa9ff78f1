//! The monitor process (`--monitor`), which restarts the worker after a crash. Configuration changes made by control
//! commands survive the restart.

use std::ffi::OsString;
use std::fs::File;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, ExitCode, ExitStatus};
use std::time::{Duration, Instant};

use anyhow::Context;
use rustix::process::Signal;

use super::super::process_role::ProcessRole;
use super::{StartResult, report_ready, start};

/// Minimum time between two attempts to restart a worker that does not become ready.
const MIN_RESTART_INTERVAL: Duration = Duration::from_secs(10);

/// The signals that count as a crash, with their names in log lines.
const CRASH_SIGNALS: [(Signal, &str); 9] = [
    (Signal::ABORT, "Aborted"),
    (Signal::ALARM, "Alarm clock"),
    (Signal::BUS, "Bus error"),
    (Signal::FPE, "Floating point exception"),
    (Signal::ILL, "Illegal instruction"),
    (Signal::PIPE, "Broken pipe"),
    (Signal::SEGV, "Segmentation fault"),
    (Signal::XCPU, "CPU time limit exceeded"),
    (Signal::XFSZ, "File size limit exceeded"),
];

fn has_crashed(status: ExitStatus) -> bool {
    let signal = status.signal();
    signal.is_some_and(|signal| {
        CRASH_SIGNALS
            .iter()
            .any(|(crash, _)| crash.as_raw() == signal)
    })
}

/// Starts the worker with the role `worker`, and restarts it after each crash. Returns its exit status when it ends in
/// another way. `keep_working_dir` is `None` if this process runs in the foreground. Otherwise its parent waits until
/// the server is ready, and the value is that of [`report_ready`].
///
/// # Errors
/// If the worker cannot be started.
pub fn supervise(
    arguments: &[OsString],
    worker: ProcessRole,
    keep_working_dir: Option<bool>,
) -> anyhow::Result<ExitCode> {
    // The worker saves its configuration here, and the next one reads it. The file has no name.
    let saved = tempfile::tempfile().context("no file can be made for the configuration")?;
    let mut child = match start(arguments, worker, Some(&saved))? {
        StartResult::Ready(child) => child,
        StartResult::Exited(status) => return Ok(exit_code(status)),
    };
    if let Some(keep_working_dir) = keep_working_dir {
        report_ready(true, keep_working_dir, false).context("the terminal cannot be left")?;
    }
    let mut crashes = 0;
    loop {
        let status = child.wait()?;
        let pid = child.id();
        if !has_crashed(status) {
            tracing::info!("pid {pid} died, {}, exiting", describe(status));
            return Ok(exit_code(status));
        }
        crashes += 1;
        let reason = describe(status);
        tracing::error!("{crashes} crashes: pid {pid} died, {reason}, restarting");
        child = restart(arguments, worker, &saved)?;
    }
}

/// Starts the worker until it is ready.
fn restart(arguments: &[OsString], worker: ProcessRole, saved: &File) -> anyhow::Result<Child> {
    loop {
        let started = Instant::now();
        match start(arguments, worker, Some(saved))? {
            StartResult::Ready(child) => return Ok(child),
            StartResult::Exited(status) => {
                tracing::error!("the process that was started again exited: {status}");
                std::thread::sleep(MIN_RESTART_INTERVAL.saturating_sub(started.elapsed()));
            }
        }
    }
}

/// Describes how a process has ended, with the words of `ovsdb-server`.
fn describe(status: ExitStatus) -> String {
    let Some(signal) = status.signal() else {
        return format!("exit status {}", status.code().unwrap_or_default());
    };
    let crash = CRASH_SIGNALS
        .iter()
        .find(|(crash, _)| crash.as_raw() == signal);
    let name = match crash {
        Some((_, name)) => (*name).to_owned(),
        None => format!("signal {signal}"),
    };
    let core = if status.core_dumped() {
        ", core dumped"
    } else {
        ""
    };
    format!("killed ({name}){core}")
}

fn exit_code(status: ExitStatus) -> ExitCode {
    match status.code().and_then(|code| u8::try_from(code).ok()) {
        Some(code) => ExitCode::from(code),
        None => ExitCode::FAILURE,
    }
}
