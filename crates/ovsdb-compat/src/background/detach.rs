//! Running in the background (`--detach`).

use std::fs::File;
use std::io::{self, Write};

use rustix::stdio::{dup2_stderr, dup2_stdin, dup2_stdout};

use super::READY;

/// Leaves the session of the terminal. To be called in the process that runs in the background.
///
/// # Errors
/// If setsid(2) fails.
pub fn leave_session() -> io::Result<()> {
    rustix::process::setsid()?;
    Ok(())
}

/// Reports to the parent process that the server is ready. A process in the background (`detached`) also closes its
/// standard files, and changes to the root directory unless `keep_working_dir` is set. With `keep_input` the standard
/// input stays open, as it has the saved configuration.
///
/// # Errors
/// If the parent cannot be notified, or a system call fails.
pub fn report_ready(detached: bool, keep_working_dir: bool, keep_input: bool) -> io::Result<()> {
    let null = File::options().read(true).write(true).open("/dev/null")?;
    if detached {
        ovsdb_daemon::logging::flush();
        if !keep_working_dir {
            std::env::set_current_dir("/")?;
        }
        if !keep_input {
            dup2_stdin(&null)?;
        }
        dup2_stderr(&null)?;
    }
    let mut output = io::stdout();
    output.write_all(READY)?;
    output.flush()?;
    dup2_stdout(&null)?;
    Ok(())
}
