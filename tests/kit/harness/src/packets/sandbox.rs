//! The namespaces that contain a world: one for processes, one for mounts, and one for each host's network.
//!
//! The first process of the sandbox waits for the end of its standard input, a pipe from this process. When it exits,
//! the kernel kills all others. The files and the hosts' network namespaces are in a private `/run` in memory, and go with
//! the last process. So nothing is left however this process ends, and names and ports cannot collide with other tests.

use std::fmt;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::programs::require;

/// Seconds after which a command line is killed.
const COMMAND_TIMEOUT: &str = "180";

/// The script of the first process. It prints its ID in the machine's `/proc`, before it replaces that.
/// Commands run in their host's folder, so each host has its own logs in `/var/log/ovn`.
const INIT: &str = "
read -r pid _ </proc/self/stat
mount -t proc proc /proc
mount -t tmpfs -o mode=755 world /run
mount -t tmpfs logs /var/log
ln -s /proc/self/cwd /var/log/ovn
mkdir -p /run/world/bin /run/hosts/internet /run/netns
touch /run/netns/internet
mount --bind /proc/self/ns/net /run/netns/internet
echo $pid
read -r _ || true";

/// The result of a command line.
#[derive(Clone, Debug)]
pub struct Output {
    /// The exit status, or `None` after a signal.
    pub status: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Output {
    /// Returns whether the exit status is 0.
    #[must_use]
    pub fn is_success(&self) -> bool {
        self.status == Some(0)
    }
}

impl fmt::Display for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.stdout, self.stderr)?;
        match self.status {
            Some(124) => write!(f, "[timeout after {COMMAND_TIMEOUT} s]"),
            Some(status) => write!(f, "[status {status}]"),
            None => write!(f, "[killed]"),
        }
    }
}

/// The namespaces. Dropping the sandbox kills all processes in them.
#[derive(Debug)]
pub struct Sandbox {
    unshare: Child,
    nsenter: PathBuf,
    /// The ID of the first process, as seen from outside.
    init: u32,
}

impl Sandbox {
    /// Creates the namespaces, with the host `internet` and the command `on`.
    ///
    /// # Errors
    /// If this process is not root, or the machine does not permit namespaces.
    pub fn create() -> Result<Self> {
        ensure!(
            rustix::process::geteuid().is_root(),
            "zones with real packets need root, to create namespaces and network devices"
        );
        let nsenter = require("nsenter", "util-linux")?;
        let mut unshare = Command::new(require("unshare", "util-linux")?)
            .args(["--pid", "--fork", "--kill-child", "--mount", "--net"])
            .args(["/bin/bash", "-ec", INIT])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let mut line = String::new();
        BufReader::new(unshare.stdout.take().context("no output")?).read_line(&mut line)?;
        let Ok(init) = line.trim().parse() else {
            drop(unshare.stdin.take());
            let status = unshare.wait()?;
            anyhow::bail!("cannot create namespaces: unshare ended with {status}");
        };
        let sandbox = Self {
            unshare,
            nsenter,
            init,
        };
        sandbox.write("steps.sh", include_str!("steps.sh"))?;
        sandbox.write("kube_ovn.sh", include_str!("kube_ovn.sh"))?;
        sandbox.write("bin/on", include_str!("on.sh"))?;
        sandbox.link("nsenter", sandbox.nsenter.clone())?;
        Ok(sandbox)
    }

    /// Returns the path of a file below the sandbox's `/run`, for this process.
    #[must_use]
    pub fn path(&self, file: &str) -> PathBuf {
        format!("/proc/{}/root/run/{file}", self.init).into()
    }

    /// Replaces a file in `/run/world`, so that no reader sees a part of it.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write(&self, file: &str, contents: &str) -> Result<()> {
        // A process of its own writes it. Otherwise a child that another thread starts could inherit the open file for
        // a moment, and running the file would fail with ETXTBSY.
        let mut writer = Command::new("/bin/sh")
            .args(["-ec", r#"cat >"$0~"; chmod 755 "$0~"; mv "$0~" "$0""#])
            .arg(self.path(&format!("world/{file}")))
            .stdin(Stdio::piped())
            .spawn()?;
        let input = writer.stdin.take().context("no input");
        let written = input?.write_all(contents.as_bytes());
        ensure!(writer.wait()?.success(), "cannot write {file}");
        Ok(written?)
    }

    /// Makes a program of the machine a command at all hosts.
    ///
    /// # Errors
    /// If there is a command of that name.
    pub fn link(&self, name: &str, program: PathBuf) -> Result<()> {
        let link = self.path(&format!("world/bin/{name}"));
        Ok(std::os::unix::fs::symlink(program.canonicalize()?, link)?)
    }

    /// Returns the arguments of `nsenter` that run `on` in the sandbox.
    #[must_use]
    pub fn entry(&self) -> String {
        format!("-t {} -m -p /run/world/bin/on", self.init)
    }

    /// Returns a command that runs a line of `bash -e` at a host, without a deadline. End it through its input, not by
    /// a signal: that would only reach `nsenter`.
    #[must_use]
    pub fn command(&self, host: &str, line: &str) -> Command {
        self.enter(host, &["bash", "-ec", line])
    }

    fn enter(&self, host: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.nsenter);
        command.args(self.entry().split(' ')).arg(host);
        command.args(arguments).stdin(Stdio::null());
        command
    }

    /// Runs a line of `bash -e` at a host, and waits for its end.
    ///
    /// # Errors
    /// If `nsenter` cannot be started.
    pub fn output(&self, host: &str, line: &str) -> Result<Output> {
        let arguments = ["timeout", COMMAND_TIMEOUT, "bash", "-ec", line];
        let output = self.enter(host, &arguments).output()?;
        Ok(Output {
            status: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        })
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        // `wait` closes the standard input first. A drop cannot return an error.
        let _ = self.unshare.wait();
    }
}
