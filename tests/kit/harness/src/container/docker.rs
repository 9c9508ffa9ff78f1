//! Docker's command line.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::process::output_of;
use crate::programs::require;
use crate::wait::{DEADLINE, wait_for};

/// Runs a program to its end, and returns its output.
///
/// # Errors
/// If the program is missing or fails. The error contains its output.
pub fn run(program: &str, debian_package: &str, arguments: &[&str]) -> Result<String> {
    output_of(Command::new(require(program, debian_package)?).args(arguments))
}

/// Runs `docker`, and returns its output.
///
/// # Errors
/// See [`run`].
pub fn docker(arguments: &[&str]) -> Result<String> {
    run("docker", "docker.io", arguments)
}

/// Returns the option `--privileged`, which Kube-OVN's guide uses. Docker rejects it on a machine that lacks a
/// capability itself, as sandboxes do. There the options grant what the tests need.
///
/// # Errors
/// If the kernel does not report the capabilities.
pub fn privileged() -> Result<Vec<&'static str>> {
    let status = fs::read_to_string("/proc/1/status")?;
    let bounds = status.lines().find_map(|line| line.strip_prefix("CapBnd:"));
    let available = u64::from_str_radix(bounds.context("no CapBnd")?.trim(), 16)?;
    let last: u32 = fs::read_to_string("/proc/sys/kernel/cap_last_cap")?
        .trim()
        .parse()?;
    Ok(if available.count_ones() == last + 1 {
        vec!["--privileged"]
    } else {
        vec![
            "--cap-add=SYS_ADMIN",
            "--cap-add=NET_ADMIN",
            // OVN's daemons keep this one when they change their user.
            "--cap-add=IPC_LOCK",
            "--security-opt=seccomp=unconfined",
        ]
    })
}

/// A container. Its sandbox removes it.
#[derive(Clone, Debug)]
pub struct Container {
    /// The name.
    pub name: String,
}

impl Container {
    /// Runs a command in the container, and returns its output.
    ///
    /// # Errors
    /// If the command fails. The error contains its output.
    pub fn exec(&self, line: &[&str]) -> Result<String> {
        docker(&[&["exec", &self.name][..], line].concat())
    }

    /// Runs `ovn-ic-nbctl` or `ovn-ic-sbctl` with the container's own server, leader or not. `line` is split at spaces.
    /// An election can end the command, so it is repeated until it succeeds, and must be idempotent.
    ///
    /// # Errors
    /// See [`Container::wait_for`].
    pub fn ctl(&self, program: &str, line: &str) -> Result<String> {
        let timeout = format!("--timeout={}", DEADLINE.as_secs());
        let mut words = vec![program, "--no-leader-only", &timeout];
        words.extend(line.split(' '));
        self.wait_for(&words)
    }

    /// Returns everything that the container has printed.
    ///
    /// # Errors
    /// If `docker` cannot be run.
    pub fn logs(&self) -> Result<String> {
        let output = Command::new(require("docker", "docker.io")?)
            .args(["logs", &self.name])
            .output()?;
        let [out, err] = [output.stdout, output.stderr].map(|bytes| {
            let text = String::from_utf8_lossy(&bytes);
            text.into_owned()
        });
        Ok(out + &err)
    }

    /// Returns a field of `docker inspect`.
    ///
    /// # Errors
    /// If there is no such field.
    pub fn inspect(&self, field: &str) -> Result<String> {
        let format = format!("{{{{{field}}}}}");
        Ok(docker(&["inspect", "--format", &format, &self.name])?
            .trim()
            .to_owned())
    }

    /// Waits until a command in the container succeeds, and returns its output.
    ///
    /// # Errors
    /// If the command does not succeed in time, or the container ends. The error contains the last failure.
    pub fn wait_for(&self, line: &[&str]) -> Result<String> {
        let mut last = String::new();
        let waited = wait_for(
            &format!("{} in {}", line.join(" "), self.name),
            || match self.exec(line) {
                Ok(said) => Ok(Some(said)),
                Err(error) => {
                    last = format!("{error:#}");
                    let has_exited = last.contains("is not running")
                        && self.inspect(".State.Running")? != "true";
                    ensure!(!has_exited, "{} has exited", self.name);
                    Ok(None)
                }
            },
        );
        waited.with_context(|| format!("{last}\n{}", self.logs().unwrap_or_default()))
    }

    /// Runs `docker stop`, and checks that the signal makes the program exit with status 0.
    ///
    /// # Errors
    /// If the program fails, or hangs until Docker kills it. The error contains its output.
    pub fn stop(&self) -> Result<()> {
        docker(&["stop", "-t", &DEADLINE.as_secs().to_string(), &self.name])?;
        let status = self.inspect(".State.ExitCode")?;
        ensure!(status == "0", "exit status {status}: {}", self.logs()?);
        Ok(())
    }

    /// Kills the container, as a crash would.
    ///
    /// # Errors
    /// If the container does not run.
    pub fn kill(&self) -> Result<()> {
        docker(&["kill", &self.name])?;
        // `docker start` does nothing while Docker still counts the container as running.
        docker(&["wait", &self.name]).map(drop)
    }

    /// Starts the container again after [`Container::kill`] or [`Container::stop`].
    ///
    /// # Errors
    /// If the container does not start.
    pub fn start(&self) -> Result<()> {
        docker(&["start", &self.name]).map(drop)
    }

    /// Removes the container and its volumes.
    ///
    /// # Errors
    /// If `docker rm` fails.
    pub fn remove(&self) -> Result<()> {
        docker(&["rm", "--force", "--volumes", &self.name]).map(drop)
    }
}
