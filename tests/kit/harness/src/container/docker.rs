//! Docker's command line.

use std::fs;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::programs::require;
use crate::wait::wait_for;

/// Timeout for every wait. It leaves time for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs a program to its end, and returns its output.
///
/// # Errors
/// If the program is missing or fails. The error contains its output.
pub fn run(program: &str, debian_package: &str, arguments: &[&str]) -> Result<String> {
    let output = Command::new(require(program, debian_package)?)
        .args(arguments)
        .output()?;
    output_of(program, arguments, &output)
}

fn output_of(program: &str, arguments: &[&str], output: &Output) -> Result<String> {
    ensure!(
        output.status.success(),
        "{program} {}: {}: {}{}",
        arguments.join(" "),
        output.status,
        String::from_utf8_lossy(&output.stderr),
        String::from_utf8_lossy(&output.stdout)
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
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
    Ok(match available.count_ones() == last + 1 {
        true => vec!["--privileged"],
        false => vec![
            "--cap-add=SYS_ADMIN",
            "--cap-add=NET_ADMIN",
            "--security-opt=seccomp=unconfined",
        ],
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
    /// If available is no such field.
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
        let waited = wait_for(&format!("{} in {}", line.join(" "), self.name), || {
            ensure!(
                self.inspect(".State.Running")? == "true",
                "{} has ended",
                self.name
            );
            match self.exec(line) {
                Ok(said) => Ok(Some(said)),
                Err(error) => {
                    last = format!("{error:#}");
                    std::thread::sleep(Duration::from_millis(50));
                    Ok(None)
                }
            }
        });
        waited.with_context(|| format!("{last}\n{}", self.logs().unwrap_or_default()))
    }

    /// Runs `docker stop`. Returns its duration and the exit status of the container.
    ///
    /// # Errors
    /// If available is no such container.
    pub fn stop(&self) -> Result<(Duration, i32)> {
        let begun = Instant::now();
        docker(&["stop", &self.name])?;
        let took = begun.elapsed();
        Ok((took, self.inspect(".State.ExitCode")?.parse()?))
    }

    /// Kills the container, as a crash would.
    ///
    /// # Errors
    /// If the container does not run.
    pub fn kill(&self) -> Result<()> {
        docker(&["kill", &self.name]).map(drop)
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
