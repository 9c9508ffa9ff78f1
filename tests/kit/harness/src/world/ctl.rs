//! The `ovn-*ctl` tools, run as operators and scripts do.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::programs::require;
use crate::wait::DEADLINE;

/// Returns the option that ends a tool of Open vSwitch or OVN, or a command of ovn-ic-db, only if it hangs.
#[must_use]
pub fn timeout_option() -> String {
    format!("--timeout={}", DEADLINE.as_secs())
}

/// One of the tools, with its database.
#[derive(Clone, Debug)]
pub struct Ctl {
    program: PathBuf,
    remotes: String,
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Said {
    /// The exit status, or -1 after a signal.
    pub status: i32,
    /// The standard output.
    pub output: String,
    /// The standard error.
    pub error: String,
}

impl Ctl {
    /// Creates a tool. `remotes` is the value of `--db`: one remote, or several with commas.
    ///
    /// # Errors
    /// If the program is missing. The error names the Debian package.
    pub fn new(program: &str, debian_package: &str, remotes: &str) -> Result<Self> {
        Ok(Self::at(require(program, debian_package)?, remotes))
    }

    /// Creates a tool from the path of its program.
    #[must_use]
    pub fn at(program: PathBuf, remotes: &str) -> Self {
        Self {
            program,
            remotes: remotes.to_owned(),
        }
    }

    /// Runs a command and returns its result, also if the command fails.
    ///
    /// # Errors
    /// If the program does not start.
    pub fn ask(&self, arguments: &[&str]) -> Result<Said> {
        let output = Command::new(&self.program)
            .arg(format!("--db={}", self.remotes))
            .arg(timeout_option())
            .args(arguments)
            .output()
            .with_context(|| format!("cannot start {}", self.program.display()))?;
        Ok(Said {
            status: output.status.code().unwrap_or(-1),
            output: String::from_utf8_lossy(&output.stdout).into_owned(),
            error: String::from_utf8_lossy(&output.stderr).into_owned(),
        })
    }

    /// Runs commands that must succeed, and returns their output. `line` is split at spaces, so no argument may contain
    /// one.
    ///
    /// # Errors
    /// If the commands fail. The error contains the standard error.
    pub fn run(&self, line: &str) -> Result<String> {
        let arguments: Vec<&str> = line.split_whitespace().collect();
        let said = self.ask(&arguments)?;
        ensure!(
            said.status == 0,
            "{} {line}: exit {}: {}",
            self.program.display(),
            said.status,
            said.error
        );
        Ok(said.output)
    }
}
