//! A small Debian with systemd in a container, to install packages on.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::docker::{Container, docker, privileged};
use super::sandbox::LABEL;
use crate::client::Client;
use crate::programs::{Program, executable};
use crate::wait::wait_for;
use crate::world::interconnect::Side;

/// Mounts the hierarchy of control groups that systemd needs, wherever the host has it, and starts systemd.
const INIT: &str = "umount --recursive /sys/fs/cgroup
mount -t cgroup2 cgroup2 /sys/fs/cgroup
exec /sbin/init";

/// Apt does not ask, and uses the packages of the image. Its files need no sync, as the kernel outlives the host.
const INSTALL: &str = "DEBIAN_FRONTEND=noninteractive apt-get --yes --quiet=2 \
    --option=Dpkg::Options::=--force-unsafe-io";

/// Pause between two attempts of a wait. Each attempt starts several processes.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// One host. Its container is removed when it is dropped.
#[derive(Debug)]
pub struct DebianHost {
    container: Container,
}

impl DebianHost {
    /// Runs a test on a new host with a release of Debian, such as `bookworm`.
    ///
    /// # Errors
    /// If the host does not start, or the test fails. The error of a test contains the journal of the service.
    pub fn test(release: &str, test: impl FnOnce(&Self) -> Result<()>) -> Result<()> {
        let host = Self::start(release)?;
        test(&host).with_context(|| {
            let journal = host.run("journalctl --unit=ovn-ic-db --lines=40 --no-pager");
            let journal = journal.unwrap_or_else(|error| format!("{error:#}"));
            format!("journal of ovn-ic-db.service:\n{journal}")
        })
    }

    fn start(release: &str) -> Result<Self> {
        let script = crate::repository().join("tests/kit/setup/make-systemd-base.sh");
        let image = output_of(Command::new(script).arg(release))?;
        let name = format!("dist-test-{release}-{:08x}", fastrand::u32(..));
        let label = format!("{LABEL}={}", std::process::id());
        let mut options = vec!["run", "--detach", "--name", &name];
        options.extend([
            "--label",
            &label,
            "--cgroupns=private",
            "--env=container=docker",
        ]);
        options.extend(["--tmpfs=/run", "--tmpfs=/run/lock", "--tmpfs=/tmp"]);
        options.extend(privileged()?);
        options.extend([&image, "sh", "-c", INIT]);
        docker(&options)?;
        let host = Self {
            container: Container { name },
        };
        host.wait_for_boot()?;
        Ok(host)
    }

    /// Kills all processes and boots again, with an empty `/run`.
    ///
    /// # Errors
    /// If systemd does not start, or a unit fails.
    pub fn reboot(&self) -> Result<()> {
        docker(&["restart", "-t", "0", &self.container.name])?;
        self.wait_for_boot()
    }

    fn wait_for_boot(&self) -> Result<()> {
        let line = ["systemctl", "is-system-running", "--wait"];
        self.container.wait_for(&line).map(drop)
    }

    /// Runs a line of the shell, and returns its output with the errors.
    ///
    /// # Errors
    /// If the line fails. The error contains its output.
    pub fn run(&self, line: &str) -> Result<String> {
        let line = format!("exec 2>&1; {line}");
        self.container.exec(&["bash", "-c", &line])
    }

    /// Runs `apt-get` with these arguments, and returns its output.
    ///
    /// # Errors
    /// If it fails.
    pub fn apt(&self, arguments: &str) -> Result<String> {
        self.run(&format!("{INSTALL} {arguments}"))
    }

    /// Builds the package of ovn-ic-db with this version, and copies it to `/opt/VERSION.deb`.
    ///
    /// # Errors
    /// If the program or a tool is missing.
    pub fn copy_package(&self, version: &str) -> Result<()> {
        let dir = tempfile::tempdir()?;
        // Packages for tests need not be small.
        let package = make_package(version, "none", dir.path())?;
        self.copy_file(Path::new(&package), &format!("/opt/{version}.deb"))
    }

    /// Copies a file of this machine to the host.
    ///
    /// # Errors
    /// If the file or the target's directory does not exist.
    pub fn copy_file(&self, file: &Path, target: &str) -> Result<()> {
        let file = file.to_str().context("UTF-8")?;
        docker(&["cp", file, &format!("{}:{target}", self.container.name)]).map(drop)
    }

    /// Connects to a database over TCP.
    ///
    /// # Errors
    /// If the host does not serve it.
    pub fn client(&self, side: Side) -> Result<Client> {
        let port = match side {
            Side::Northbound => 6645,
            Side::Southbound => 6646,
        };
        let address: IpAddr = self
            .container
            .inspect(".NetworkSettings.IPAddress")?
            .parse()?;
        Ok(Client::tcp(SocketAddr::new(address, port))?)
    }

    /// Waits until a line of the shell succeeds, and returns its output.
    ///
    /// # Errors
    /// If it does not succeed in time.
    pub fn wait_for(&self, line: &str) -> Result<String> {
        wait_for(line, || {
            let output = self.run(line);
            Ok(output.inspect_err(|_| std::thread::sleep(RETRY_PAUSE)).ok())
        })
    }
}

impl Drop for DebianHost {
    fn drop(&mut self) {
        // A drop cannot return an error.
        let _ = self.container.remove();
    }
}

/// Builds the package of ovn-ic-db in a directory, with one of the compressors of `dpkg-deb`. Returns its path.
///
/// # Errors
/// If the program or a tool is missing.
pub fn make_package(version: &str, compressor: &str, directory: &Path) -> Result<String> {
    let script = crate::repository().join("packaging/make-deb.sh");
    let mut command = Command::new(script);
    command.arg(executable(Program::OvnIcDb)?).arg(directory);
    command.env("DPKG_DEB_COMPRESSOR_TYPE", compressor);
    output_of(command.env("VERSION", version))
}

fn output_of(command: &mut Command) -> Result<String> {
    let output = command
        .output()
        .with_context(|| format!("{command:?} does not start"))?;
    ensure!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}
