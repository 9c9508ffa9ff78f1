//! A small Debian with systemd in a container, to install packages on.

use std::cell::RefCell;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::artifacts::{base_image, packages};
use super::docker::{Container, docker, privileged};
use super::owner::Owner;
use super::shell::Shell;
use crate::client::Client;
use crate::manual::{missing, steps};
use crate::wait::Wait;
use crate::world::interconnect::Side;

/// Mounts the hierarchy of control groups that systemd needs, wherever the host has it, and starts systemd.
const INIT: &str = "umount --recursive /sys/fs/cgroup
mount -t cgroup2 cgroup2 /sys/fs/cgroup
exec /sbin/init";

/// One host, with the package under test as `/mnt/0.0.1.deb` and `/mnt/0.0.2.deb`.
#[derive(Debug)]
pub struct DebianHost {
    container: Container,
    shell: RefCell<Shell>,
    _owner: Owner,
}

impl DebianHost {
    /// Runs a test on a new host with a [`base_image`], such as `bookworm`.
    ///
    /// # Errors
    /// If the host does not start, or the test fails. The error of a test contains the journal of the service.
    pub fn test(base: &str, test: impl FnOnce(&Self) -> Result<()>) -> Result<()> {
        Self::test_with(base, &[], test)
    }

    /// Does the same with further options of `docker run`.
    ///
    /// # Errors
    /// See [`DebianHost::test`].
    pub fn test_with(
        base: &str,
        options: &[&str],
        test: impl FnOnce(&Self) -> Result<()>,
    ) -> Result<()> {
        let host = Self::start(base, options)?;
        test(&host).with_context(|| {
            let journal = host.run("journalctl --unit=ovn-ic-db --lines=40 --no-pager");
            let journal = journal.unwrap_or_else(|error| format!("{error:#}"));
            format!("journal of ovn-ic-db.service:\n{journal}")
        })
    }

    fn start(base: &str, further: &[&str]) -> Result<Self> {
        let image = base_image(base)?;
        let packages = format!("--volume={}:/mnt:ro", packages()?.display());
        let owner = Owner::new();
        let (name, label) = (owner.name(base), owner.label());
        let mut options = vec!["run", "--detach", "--name", &name, &packages];
        options.extend([
            "--label",
            &label,
            "--cgroupns=private",
            "--env=container=docker",
        ]);
        options.extend(["--tmpfs=/run", "--tmpfs=/run/lock", "--tmpfs=/tmp"]);
        options.extend(["--tmpfs=/var/log/journal", "--tmpfs=/var/cache/apt"]);
        options.extend(privileged()?);
        options.extend(further);
        options.extend([&image, "sh", "-c", INIT]);
        docker(&options)?;
        let container = Container { name };
        let host = Self {
            shell: RefCell::new(Shell::open(&container)?),
            container,
            _owner: owner,
        };
        host.wait_for_boot()?;
        Ok(host)
    }

    /// Returns the host's container.
    #[must_use]
    pub fn container(&self) -> &Container {
        &self.container
    }

    /// Kills all processes and boots again, with an empty `/run`.
    ///
    /// # Errors
    /// If systemd does not start, or a unit fails.
    pub fn reboot(&self) -> Result<()> {
        docker(&["restart", "-t", "0", &self.container.name])?;
        self.shell.replace(Shell::open(&self.container)?);
        self.wait_for_boot()
    }

    fn wait_for_boot(&self) -> Result<()> {
        self.wait_for("systemctl is-system-running --wait")
            .map(drop)
    }

    /// Runs a line of the shell, and returns its output with the errors.
    ///
    /// # Errors
    /// If the line fails. The error contains its output.
    pub fn run(&self, line: &str) -> Result<String> {
        self.shell.borrow_mut().run(line)
    }

    /// Runs `apt-get` with these arguments, and returns its output.
    ///
    /// # Errors
    /// If it fails.
    pub fn apt(&self, arguments: &str) -> Result<String> {
        self.run(&format!(
            "DEBIAN_FRONTEND=noninteractive apt-get --yes --quiet=2 {arguments}"
        ))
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
        Ok(Client::tcp(SocketAddr::new(self.address()?, port))?)
    }

    /// Returns the address at which this machine and other hosts reach the host.
    ///
    /// # Errors
    /// If it has none.
    pub fn address(&self) -> Result<IpAddr> {
        let addresses = self.run("hostname --all-ip-addresses")?;
        Ok(addresses
            .split_whitespace()
            .next()
            .context("no address")?
            .parse()?)
    }

    /// Runs the commands that a section of the manual has for the host with this name.
    ///
    /// # Errors
    /// If one fails, or does not print what the manual says.
    pub fn follow_as(&self, name: &str, link: &str) -> Result<()> {
        self.follow_edited(name, link, str::to_owned)
    }

    /// Does the same with the changes to the commands that the section's text asks for.
    ///
    /// # Errors
    /// See [`DebianHost::follow_as`].
    pub fn follow_edited(&self, name: &str, link: &str, edit: fn(&str) -> String) -> Result<()> {
        for step in steps(link)?.iter().filter(|it| it.host == name) {
            step.perform(|| {
                let said = self.run(&edit(&step.command))?;
                ensure!(
                    missing(&step.printed, &said).is_none(),
                    "{}: {said}",
                    step.command
                );
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Waits until a line of the shell succeeds, and returns its output.
    ///
    /// # Errors
    /// If it does not succeed in time.
    pub fn wait_for(&self, line: &str) -> Result<String> {
        Wait::new(line).until_ok(|| self.run(line))
    }
}
