//! Runs ovn-ic-db commands, such as `status` or `backup`, as an operator would run them in a shell.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::namespace::Namespace;
use crate::process;
use crate::programs::{Program, executable};
use crate::text::unwrapped;
use crate::wait::eventually;

/// Wraps the program in the shell. Queries give up after a few seconds by default, which a busy machine can exceed.
const LONG_TIMEOUTS: &str = r#"ovn-ic-db() {
    case "$*" in
    *--timeout*) ;;
    status* | zone* | events* | doctor* | trace* | report* | guard* | health* | "cluster members"* | "cluster status"*)
        set -- "$@" --timeout=120 ;;
    esac
    command ovn-ic-db "$@"
}"#;

/// The environment of commands. They inherit only `PATH` from the test.
#[derive(Clone, Debug, Default)]
pub struct Cli {
    variables: Vec<(OsString, OsString)>,
    directory: Option<PathBuf>,
    within: Vec<OsString>,
    /// Whether the default directories and the node's settings file apply.
    is_bare: bool,
}

/// The result of a command.
#[derive(Debug)]
pub struct Outcome {
    /// The exit status.
    pub status: i32,
    pub stdout: String,
    pub stderr: String,
}

impl Outcome {
    /// Returns the exit status and both outputs.
    pub fn merged(self) -> (i32, String) {
        (self.status, self.stdout + &self.stderr)
    }

    /// Returns the exit status and the parsed standard output.
    pub fn json(self) -> Result<(i32, Value)> {
        let value = serde_json::from_str(&self.stdout).with_context(|| format!("{self:?}"))?;
        Ok((self.status, value))
    }
}

impl Cli {
    /// Returns an environment without a local server. See also [`Node::cli`](crate::node::Node::cli).
    pub fn new() -> Cli {
        Cli::default()
    }

    /// Returns an operator's shell, which has no variables. The namespace must hide the machine's settings files and
    /// default directories.
    pub fn without_variables(mounts: &Namespace) -> Cli {
        Cli {
            within: mounts.enter(),
            is_bare: true,
            ..Cli::default()
        }
    }

    /// Sets an environment variable.
    pub fn set(mut self, name: impl AsRef<OsStr>, value: impl AsRef<OsStr>) -> Cli {
        self.variables
            .push((name.as_ref().into(), value.as_ref().into()));
        self
    }

    /// Sets the working directory.
    pub fn at(mut self, directory: &Path) -> Cli {
        self.directory = Some(directory.to_owned());
        self
    }

    /// Makes commands run in a namespace. `line` is the result of [`enter`](crate::namespace::Namespace::enter).
    pub fn within(mut self, line: &[OsString]) -> Cli {
        self.within = line.to_vec();
        self
    }

    /// Returns the command for a `bash` script. For a [`Process`](process::Process), start the script with `exec`.
    pub fn command(&self, script: &str) -> Result<Command> {
        let mut path = executable(Program::OvnIcDb)?
            .with_file_name("")
            .into_os_string();
        path.push(":");
        path.push(std::env::var_os("PATH").unwrap_or_default());
        let mut command = process::command(&self.within, "bash");
        command.args(["-euc", &format!("{LONG_TIMEOUTS}\n{script}"), "bash"]);
        command
            .env_clear()
            .env("PATH", path)
            .env("SHELL", "/bin/sh");
        if !self.is_bare {
            // The default directories may belong to a real server. Any setting also keeps that server's file away.
            command.envs(["OVN_RUNDIR", "OVN_DBDIR", "OVN_LOGDIR"].map(|name| (name, "/nowhere")));
        }
        command.envs(self.variables.iter().cloned());
        if let Some(directory) = &self.directory {
            command.current_dir(directory);
        }
        Ok(command)
    }

    fn execute(&self, script: &str, arguments: &[&str]) -> Result<Outcome> {
        let output = self.command(script)?.args(arguments).output()?;
        Ok(Outcome {
            status: output.status.code().context("ended by a signal")?,
            stdout: String::from_utf8(output.stdout)?,
            stderr: String::from_utf8(output.stderr)?,
        })
    }

    /// Runs a `bash` script. Returns its exit status and everything that it prints.
    pub fn shell(&self, script: &str) -> Result<(i32, String)> {
        Ok(self.execute(script, &[])?.merged())
    }

    /// Runs `ovn-ic-db LINE`. Returns its exit status and everything that it prints.
    pub fn run(&self, line: &str) -> Result<(i32, String)> {
        Ok(self.output(line, &[])?.merged())
    }

    /// Runs `ovn-ic-db LINE`, followed by arguments that the shell does not interpret.
    pub fn output(&self, line: &str, arguments: &[&str]) -> Result<Outcome> {
        self.execute(&format!("ovn-ic-db {line} \"$@\""), arguments)
    }

    /// Checks the exit status of `ovn-ic-db LINE`, and that it prints `words`, wrapped or not. Returns all that it prints.
    pub fn expect(&self, line: &str, status: i32, words: &str) -> Result<String> {
        let (found, said) = self.run(line)?;
        ensure!(
            found == status && has_words(&said, words),
            "{line}: expected status {status} and {words:?}, got status {found}:\n{said}"
        );
        Ok(said)
    }

    /// Repeats [`Cli::expect`] until it succeeds.
    pub fn wait(&self, line: &str, status: i32, words: &str) -> Result<String> {
        eventually(|| self.expect(line, status, words))
    }

    /// Repeats `ovn-ic-db LINE` until it prints `words`, with any exit status.
    pub fn wait_shown(&self, line: &str, words: &str) -> Result<String> {
        eventually(|| {
            let (_, said) = self.run(line)?;
            ensure!(has_words(&said, words), "{line}: no {words:?} in:\n{said}");
            Ok(said)
        })
    }
}

fn has_words(said: &str, words: &str) -> bool {
    said.contains(words) || unwrapped(said).contains(words)
}

/// Runs a command that must succeed without a warning. Returns its output.
pub fn says(arguments: &[&str]) -> Result<String> {
    let outcome = Cli::new().output("", arguments)?;
    ensure!(
        outcome.status == 0 && outcome.stderr.is_empty(),
        "{arguments:?}: {outcome:?}"
    );
    Ok(outcome.stdout)
}

/// Runs a command that must exit with status 1. Returns its error message.
pub fn fails(arguments: &[&str]) -> Result<String> {
    let outcome = Cli::new().output("", arguments)?;
    ensure!(outcome.status == 1, "{arguments:?}: {outcome:?}");
    Ok(outcome.stderr)
}
