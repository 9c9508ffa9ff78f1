//! A real program that runs in the foreground as a child of the test.

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, kill_process};

use crate::cluster::guard;
use crate::process::{START_DEADLINE, wait_for};

/// The command line of a program, and its process if it runs. Dropping it kills the process.
#[derive(Debug)]
pub struct Daemon {
    executable: PathBuf,
    arguments: Vec<OsString>,
    environment: Vec<(OsString, OsString)>,
    output: PathBuf,
    child: Option<Child>,
}

impl Daemon {
    /// Creates a program without starting it. Its output is appended to the file `output`.
    #[must_use]
    pub fn new(executable: PathBuf, arguments: Vec<OsString>, output: PathBuf) -> Self {
        Self {
            executable,
            arguments,
            environment: Vec::new(),
            output,
            child: None,
        }
    }

    /// Sets additional environment variables.
    #[must_use]
    pub fn with_environment(mut self, environment: Vec<(OsString, OsString)>) -> Self {
        self.environment = environment;
        self
    }

    /// Replaces the executable for the next start.
    pub fn set_executable(&mut self, executable: PathBuf) {
        self.executable = executable;
    }

    /// Starts the program, also again after it was stopped.
    ///
    /// # Errors
    /// If the program does not start.
    pub fn start(&mut self) -> Result<()> {
        let output = File::options()
            .create(true)
            .append(true)
            .open(&self.output)?;
        let dir = self.output.parent().unwrap_or(Path::new("/"));
        let mut command = Command::new(&self.executable);
        command
            .args(&self.arguments)
            .envs(self.environment.iter().cloned())
            .current_dir(dir)
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output);
        let child = guard::spawn(command)
            .with_context(|| format!("cannot start {}", self.executable.display()))?;
        self.child = Some(child);
        Ok(())
    }

    /// Checks that the program still runs, if it was started.
    ///
    /// # Errors
    /// If the program has ended. The error contains its output.
    pub fn check_alive(&mut self) -> Result<()> {
        if let Some(child) = &mut self.child
            && let Some(status) = child.try_wait()?
        {
            let said = fs::read_to_string(&self.output).unwrap_or_default();
            bail!("{} ended: {status}\n{said}", self.executable.display());
        }
        Ok(())
    }

    /// Kills the program, as a crash would.
    ///
    /// # Errors
    /// If waiting for its end fails.
    pub fn kill9(&mut self) -> Result<()> {
        if let Some(mut child) = self.child.take() {
            // An error means that the program has already ended.
            let _ = child.kill();
            child.wait()?;
        }
        Ok(())
    }

    /// Sends a signal to the program.
    ///
    /// # Errors
    /// If the program does not run.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        let child = self.child.as_ref().context("not running")?;
        Ok(kill_process(Pid::from_child(child), signal)?)
    }

    /// Returns the process ID, or `None` if the program does not run.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Stops the program by SIGTERM, and waits for its end.
    ///
    /// # Errors
    /// If the program does not end in time.
    pub fn terminate(&mut self) -> Result<()> {
        self.signal(Signal::TERM)?;
        self.wait_for_end()
    }

    /// Waits for the end of the program after it was told to stop.
    ///
    /// # Errors
    /// If the program does not end in time.
    pub fn wait_for_end(&mut self) -> Result<()> {
        let child = self.child.as_mut().context("not running")?;
        wait_for(
            "the program's end",
            START_DEADLINE,
            || Ok(child.try_wait()?),
        )?;
        self.child = None;
        Ok(())
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // A drop cannot return an error.
        let _ = self.kill9();
    }
}
