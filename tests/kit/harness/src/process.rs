//! A child process that does not outlive its test, however the test ends.
//!
//! The kernel kills such a child (`PR_SET_PDEATHSIG`, set by `setpriv`) when the thread that started it ends. So one
//! thread starts all of them, and runs until the test's process exits.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::LazyLock;
use std::sync::mpsc::{Sender, channel};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};

use crate::wait::wait_for;

type SpawnRequest = (Command, Sender<io::Result<Child>>);

static SPAWNER: LazyLock<Sender<SpawnRequest>> = LazyLock::new(|| {
    let (requests, inbox) = channel::<SpawnRequest>();
    std::thread::spawn(move || {
        for (mut command, reply) in inbox {
            let child = command.spawn();
            // The command holds the child's ends of its pipes.
            drop(command);
            // The caller waits for this message, so the channel is open.
            let _ = reply.send(child);
        }
    });
    requests
});

/// Returns a command whose program is killed when the test's process exits. `within` is empty, or the result of
/// [`Namespace::enter`](crate::namespace::Namespace::enter).
///
/// The program must not change its user or its capabilities, as the kernel then forgets to kill it.
#[must_use]
pub fn command(within: &[OsString], program: impl AsRef<OsStr>) -> Command {
    let setpriv = ["setpriv", "--pdeathsig", "KILL", "--"].map(OsString::from);
    let line = [within, &setpriv].concat();
    let mut command = Command::new(&line[0]);
    command.args(&line[1..]).arg(program).stdin(Stdio::null());
    command
}

/// Runs a command to its end, and returns its standard output.
///
/// # Errors
/// If the command fails. The error contains its output.
pub fn output_of(command: &mut Command) -> Result<String> {
    let output = command.output();
    let output = output.with_context(|| format!("cannot start {command:?}"))?;
    ensure!(
        output.status.success(),
        "{command:?}: {}: {}{}",
        output.status,
        String::from_utf8_lossy(&output.stderr),
        String::from_utf8_lossy(&output.stdout)
    );
    Ok(String::from_utf8(output.stdout)?)
}

/// A child process. Dropping it kills the process, as a crash would, and waits until it is gone.
#[derive(Debug)]
pub struct Process {
    /// The child, for access to its pipes.
    pub child: Child,
}

impl Process {
    /// Starts a [`command`].
    ///
    /// # Errors
    /// If the process cannot be created.
    pub fn spawn(command: Command) -> Result<Self> {
        let failure = format!("cannot start {command:?}");
        let (reply, child) = channel();
        SPAWNER.send((command, reply))?;
        let child = child.recv()?.context(failure)?;
        Ok(Self { child })
    }

    /// Starts a [`command`] whose output is appended to a file.
    ///
    /// # Errors
    /// If the file or the process cannot be created.
    pub fn spawn_logged(mut command: Command, output: &Path) -> Result<Self> {
        let output = File::options().create(true).append(true).open(output)?;
        command.stdout(output.try_clone()?).stderr(output);
        Self::spawn(command)
    }

    /// Returns the process ID.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal.
    ///
    /// # Errors
    /// If the process is gone.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    /// Returns the exit status, or `None` while the process runs.
    ///
    /// # Errors
    /// If the status cannot be read.
    pub fn exit_status(&mut self) -> Result<Option<ExitStatus>> {
        Ok(self.child.try_wait()?)
    }

    /// Waits until the process exits.
    ///
    /// # Errors
    /// If it hangs.
    pub fn wait_for_exit(&mut self) -> Result<ExitStatus> {
        wait_for("the program's exit", || self.exit_status())
    }

    /// Sends SIGTERM, and waits until the process exits.
    ///
    /// # Errors
    /// If it hangs. It is killed then.
    pub fn terminate(mut self) -> Result<ExitStatus> {
        self.signal(Signal::TERM)?;
        self.wait_for_exit()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // An error means that the process is already gone.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
