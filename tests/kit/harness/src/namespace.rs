//! A test's Linux namespaces, which a helper process keeps open.
//!
//! The helper waits for end of file on its standard input, a pipe from the test. When it exits, the kernel removes the
//! namespaces, so nothing is left behind regardless of how the test ends. A user other than root also gets a user
//! namespace.

use std::ffi::{OsStr, OsString};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::process::{self, Process};
use crate::programs::require;

/// What a namespace separates from the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Network devices, addresses and ports.
    Network,
    /// Mounted file systems.
    Mounts,
    /// Process IDs. All processes in the namespace are killed with it.
    Processes,
}

/// One namespace of each of several kinds.
#[derive(Debug)]
pub struct Namespace {
    holder: Process,
    /// The ID of the first process in the namespace, as seen from outside.
    pid: u32,
    /// The options that select the kinds, for `unshare` and for `nsenter`.
    options: Vec<&'static str>,
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

impl Namespace {
    /// Creates namespaces, and runs the `bash` script `setup` in them. The script must print nothing.
    ///
    /// # Errors
    /// If the machine does not permit namespaces, or the script fails.
    pub fn create(kinds: &[Isolation], setup: &str) -> Result<Self> {
        Self::start(&[], kinds, setup)
    }

    /// Creates a network namespace.
    ///
    /// # Errors
    /// See [`Namespace::create`].
    pub fn network() -> Result<Self> {
        Self::create(&[Isolation::Network], "")
    }

    /// Creates a network namespace to which this one may move devices.
    ///
    /// # Errors
    /// See [`Namespace::create`].
    pub fn inner(&self) -> Result<Self> {
        Self::start(&self.enter(), &[Isolation::Network], "")
    }

    fn start(within: &[OsString], kinds: &[Isolation], setup: &str) -> Result<Self> {
        let options: Vec<_> = kinds
            .iter()
            .map(|kind| match kind {
                Isolation::Network => "--net",
                Isolation::Mounts => "--mount",
                Isolation::Processes => "--pid",
            })
            .collect();
        let mut command = process::command(within, require("unshare", "util-linux")?);
        if within.is_empty() && !is_root() {
            command.arg("--map-root-user");
        }
        if kinds.contains(&Isolation::Processes) {
            command.args(["--fork", "--kill-child"]);
        }
        // The ID is read first, as `setup` may replace the machine's `/proc`.
        let script =
            format!("read -r pid _ </proc/self/stat\n{setup}\necho $pid\nread -r _ || true");
        command.args(&options).args(["/bin/bash", "-ec", &script]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut holder = Process::spawn(command)?;
        let mut line = String::new();
        BufReader::new(holder.child.stdout.take().context("no output")?).read_line(&mut line)?;
        let pid = line.trim().parse().ok();
        let pid = pid.context("cannot set up a namespace: this needs root or user namespaces")?;
        Ok(Self {
            holder,
            pid,
            options,
        })
    }

    /// Returns the ID of the process that identifies the namespace.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Returns the path by which the test reaches an absolute path among the namespace's mounts.
    #[must_use]
    pub fn path(&self, inside: impl AsRef<Path>) -> PathBuf {
        format!("/proc/{}/root{}", self.pid, inside.as_ref().display()).into()
    }

    /// Returns the start of a command line that runs in the namespace. With [`Isolation::Mounts`], it runs in `/`.
    #[must_use]
    pub fn enter(&self) -> Vec<OsString> {
        let target = format!("--target={}", self.pid);
        let mut line = vec!["nsenter", &target];
        if !is_root() {
            line.extend(["--user", "--preserve-credentials"]);
        }
        line.extend(&self.options);
        line.push("--");
        line.into_iter().map(OsString::from).collect()
    }

    /// Returns a [`process::command`] that runs in the namespace.
    #[must_use]
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        process::command(&self.enter(), program)
    }

    /// Returns a command that runs in the namespace, but in `directory` and in the network namespace that is mounted at
    /// `network`. Both are paths among the namespace's mounts.
    ///
    /// # Panics
    /// Without [`Isolation::Processes`], as nothing would kill the program when the test exits.
    #[must_use]
    pub fn command_in(&self, network: &str, directory: &str, program: &str) -> Command {
        assert!(self.options.contains(&"--pid"));
        let mut line = self.enter();
        line.retain(|word| word != "--net" && word != "--");
        let mut command = Command::new(&line[0]);
        command.args(&line[1..]);
        command.arg(format!("--net={}", self.path(network).display()));
        command.arg(format!("--wd={}", self.path(directory).display()));
        command.args(["--", program]).stdin(Stdio::null());
        command
    }

    /// Runs commands of `ip` in the namespace.
    ///
    /// # Errors
    /// If a command fails. The error contains its output.
    pub fn ip(&self, lines: &str) -> Result<()> {
        let ip = require("ip", "iproute2")?;
        self.run(&[&ip.to_string_lossy(), "-batch", "-"], lines)
    }

    /// Runs a program in the namespace, and waits until it exits.
    ///
    /// # Errors
    /// If the program fails. The error contains its output.
    pub fn run(&self, arguments: &[&str], input: &str) -> Result<()> {
        let mut command = self.command(arguments[0]);
        command.args(&arguments[1..]);
        let mut child = command
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let mut stdin = child.stdin.take().context("no input")?;
        let fed = stdin.write_all(input.as_bytes());
        drop(stdin);
        let output = child.wait_with_output()?;
        ensure!(
            output.status.success() && fed.is_ok(),
            "{arguments:?} with {input:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(())
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // `wait` closes the standard input first. Unlike a kill, it returns only when the processes in a namespace of
        // process IDs are gone. A drop cannot return an error.
        let _ = self.holder.child.wait();
    }
}
