//! A command line that can be started again after its process has exited.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use rustix::process::Signal;

use crate::process::{self, Process};

/// The command line of a program, and its process if it runs. Dropping it kills the process.
#[derive(Debug)]
pub struct Daemon {
    executable: PathBuf,
    arguments: Vec<OsString>,
    environment: Vec<(OsString, OsString)>,
    output: PathBuf,
    within: Vec<OsString>,
    process: Option<Process>,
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
            within: Vec::new(),
            process: None,
        }
    }

    /// Sets additional environment variables.
    #[must_use]
    pub fn with_environment(mut self, environment: Vec<(OsString, OsString)>) -> Self {
        self.environment = environment;
        self
    }

    /// Makes the program run in the namespace that `within` enters.
    #[must_use]
    pub fn within(self, within: Vec<OsString>) -> Self {
        Self { within, ..self }
    }

    /// Replaces the executable for the next start.
    pub fn set_executable(&mut self, executable: PathBuf) {
        self.executable = executable;
    }

    /// Appends arguments for the next start.
    pub fn add_arguments(&mut self, arguments: &[String]) {
        self.arguments.extend(arguments.iter().map(OsString::from));
    }

    /// Starts the program, also again after it was stopped.
    ///
    /// # Errors
    /// If the program does not start.
    pub fn start(&mut self) -> Result<()> {
        let dir = self.output.parent().unwrap_or(Path::new("/"));
        let mut command = process::command(&self.within, &self.executable);
        command
            .args(&self.arguments)
            .envs(self.environment.iter().cloned())
            .current_dir(dir);
        self.process = Some(Process::spawn_logged(command, &self.output)?);
        Ok(())
    }

    /// Checks that the program still runs, if it was started.
    ///
    /// # Errors
    /// If the program has ended. The error contains its output.
    pub fn check_alive(&mut self) -> Result<()> {
        if let Some(process) = &mut self.process
            && let Some(status) = process.exit_status()?
        {
            let said = fs::read_to_string(&self.output).unwrap_or_default();
            bail!("{} ended: {status}\n{said}", self.executable.display());
        }
        Ok(())
    }

    /// Kills the program, as a crash would.
    pub fn kill9(&mut self) {
        self.process = None;
    }

    /// Sends a signal to the program.
    ///
    /// # Errors
    /// If the program does not run.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        self.process.as_ref().context("not running")?.signal(signal)
    }

    /// Returns the process ID, or `None` if the program does not run.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Process::pid)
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
        self.process
            .take()
            .context("not running")?
            .wait_for_exit()
            .map(drop)
    }
}
