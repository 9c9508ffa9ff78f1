//! The namespaces that contain a world: one for processes, one for mounts, and one for each host's network.
//!
//! The files and the hosts' network namespaces are in a private, in-memory `/run`, and disappear when the last process
//! exits. So nothing is left behind regardless of how this process ends, and names and ports cannot collide with other
//! tests.

use std::fmt;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::namespace::{Isolation, Namespace};
use crate::programs::require;

/// Seconds after which a command line that hangs is killed.
const COMMAND_TIMEOUT: &str = "180";

/// The script that prepares the mounts. Commands run in their host's folder, so each host has its own logs in
/// `/var/log/ovn`.
const SETUP: &str = "
mount -t proc proc /proc
mount -t tmpfs -o mode=755 world /run
mount -t tmpfs backups /var/backups
mount -t tmpfs logs /var/log
ln -s /proc/self/cwd /var/log/ovn
mkdir -p /run/world/bin /run/hosts/internet /run/netns
touch /run/netns/internet
mount --bind /proc/self/ns/net /run/netns/internet";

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
    namespace: Namespace,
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
        // The namespace's shell writes the executable. If this process did, a child of another thread could inherit the
        // open file for a moment, and running the file would fail with ETXTBSY.
        let setup = format!(
            "{SETUP}\ninstall /dev/stdin /run/world/bin/on <<'END'\n{}END",
            include_str!("on.sh")
        );
        let kinds = [Isolation::Processes, Isolation::Mounts, Isolation::Network];
        let namespace = Namespace::create(&kinds, &setup)?;
        let sandbox = Self { namespace };
        sandbox.write("steps.sh", include_str!("steps.sh"))?;
        sandbox.write("kube_ovn.sh", include_str!("kube_ovn.sh"))?;
        sandbox.write("libovsdb.py", include_str!("libovsdb.py"))?;
        sandbox.write("production.sh", include_str!("production.sh"))?;
        sandbox.link("nsenter", require("nsenter", "util-linux")?)?;
        Ok(sandbox)
    }

    /// Returns the path of a file below the sandbox's `/run`, for this process.
    #[must_use]
    pub fn path(&self, file: &str) -> PathBuf {
        self.namespace.path(format!("/run/{file}"))
    }

    /// Writes a file in `/run/world`.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write(&self, file: &str, contents: &str) -> Result<()> {
        Ok(fs::write(self.path(&format!("world/{file}")), contents)?)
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
        format!("-t {} -m -p /run/world/bin/on", self.namespace.pid())
    }

    /// Returns a command that runs a line of `bash -e` at a host, without a deadline. End it through its input, not by
    /// a signal: that would only reach `nsenter`.
    #[must_use]
    pub fn command(&self, host: &str, line: &str) -> Command {
        self.enter(host, &["bash", "--norc", "-ec", line])
    }

    /// Does what `on.sh` does, but starts four programs fewer, as a test runs hundreds of lines.
    fn enter(&self, host: &str, arguments: &[&str]) -> Command {
        // A gateway's host name is a link to its host.
        let target = fs::read_link(self.path(&format!("hosts/{host}")));
        let host = target.map_or_else(|_| host.to_owned(), |it| it.display().to_string());
        let (network, home) = (format!("/run/netns/{host}"), format!("/run/hosts/{host}"));
        let mut command = self.namespace.command_in(&network, &home, arguments[0]);
        command.args(&arguments[1..]).env_clear().envs([
            ("PATH", "/usr/bin:/bin"),
            ("TERM", "dumb"),
            ("LANG", "C.UTF-8"),
            ("HOME", &home),
            ("HOST", &host),
            ("BASH_ENV", "/run/world/steps.sh"),
        ]);
        command
    }

    /// Runs a line of `bash -e` at a host, and waits for its end.
    ///
    /// # Errors
    /// If `nsenter` cannot be started.
    pub fn output(&self, host: &str, line: &str) -> Result<Output> {
        let arguments = ["timeout", COMMAND_TIMEOUT, "bash", "--norc", "-ec", line];
        let output = self.enter(host, &arguments).output()?;
        Ok(Output {
            status: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        })
    }
}
