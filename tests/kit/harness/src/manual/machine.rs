//! A machine of the manual: a mount namespace with its own `/etc/ovn` and other directories, in which the scripts of
//! `stand-ins` replace `docker`, `ssh` and `systemctl`.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Output;

use anyhow::Result;

use crate::container::{Container, Place, Sandbox};
use crate::namespace::{Isolation, Namespace};
use crate::programs::require;
use crate::{process, repository};

/// What the document calls the container.
const CONTAINER: &str = "ovn-ic-db";

/// Time after which a line is ended as hanging. One line can be many waits: `ovn-ic-db-node start` calls Docker dozens of
/// times, which takes a minute on a busy machine, and then gives the server 90 s of its own.
const COMMAND_TIMEOUT: &str = "10m";

/// Mounts the subdirectories of `$directory`. `$outside` is the root directory outside the namespace.
const MOUNTS: &str = r#"
for pair in etc:/etc/ovn run:/run/ovn log:/var/log/ovn backups:/var/backups sbin:/usr/local/sbin \
    lib:/var/lib/ovn default:/etc/default systemd:/etc/systemd; do
    target=${pair#*:}
    # A missing mount point must not be created on the real host, so links in a tmpfs replace its parent.
    if [ ! -d $target ]; then
        mount -n -t tmpfs tmpfs ${target%/*}
        find $outside${target%/*} -mindepth 1 -maxdepth 1 -exec ln -st ${target%/*} {} +
        mkdir $target
    fi
    mount -n --bind "$directory/${pair%:*}" $target
done
[ ! -d /usr/local/etc/ovn ] || mount -n -t tmpfs tmpfs /usr/local/etc/ovn
# If the real host has the package, ovn-ic-db-node would control that service.
[ ! -e /usr/bin/ovn-ic-db ] || mount -n --bind /dev/null /usr/bin/ovn-ic-db
# Commands would take this file as a sign that the package's settings file is the node's.
[ ! -e /usr/lib/sysusers.d/ovn-ic-db.conf ] || mount -n -t tmpfs tmpfs /usr/lib/sysusers.d
"#;

/// One machine. The sandbox removes its containers.
#[derive(Debug)]
pub struct Machine {
    /// Its letter.
    pub name: char,
    /// Its address in the sandbox's network.
    pub address: String,
    /// The folders that containers are given.
    pub place: Place,
    prefix: String,
    /// The script that runs its argument on this machine.
    login: PathBuf,
    /// The idle container that has the address, or `None` while the machine is off the network.
    network_holder: RefCell<Option<Container>>,
    _mounts: Namespace,
}

impl Machine {
    /// Creates the machine with the address of node `number`.
    pub(super) fn make(sandbox: &mut Sandbox, name: char, number: usize) -> Result<Machine> {
        let address = sandbox.address(number)?;
        let place = sandbox.place_named(&name.to_string())?;
        let prefix = sandbox.name(&name.to_string());
        for part in ["backups", "sbin", "lib", "default", "systemd"] {
            fs::create_dir(place.path().join(part))?;
        }
        let text = |path: &Path| path.display().to_string();
        let (directory, pid) = (text(place.path()), std::process::id());
        let setup = format!("directory='{directory}' outside=/proc/{pid}/root {MOUNTS}");
        let mounts = Namespace::create(&[Isolation::Mounts], &setup)?;

        let stand_ins = text(&repository().join("tests/kit/harness/src/manual/stand-ins"));
        let path = format!("{stand_ins}:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin");
        let variables = [
            ("PATH", path),
            ("REAL_DOCKER", text(&require("docker", "docker.io")?)),
            ("FIRST_IMAGE", sandbox.images.ours.clone()),
            ("SECOND_IMAGE", sandbox.images.second.clone()),
            ("SITE_DIR", text(sandbox.folder())),
            ("SITE_LABEL", sandbox.label()),
            ("MACHINE_DIR", directory),
            ("MACHINE_PREFIX", prefix.clone()),
        ];
        let exports = variables.map(|(name, value)| format!("export {name}='{value}'\n"));
        let enter = mounts.enter().join(OsStr::new(" "));
        let script = format!(
            "{}exec {} bash -c \"$1\"\n",
            exports.concat(),
            enter.display()
        );
        let login = sandbox.folder().join(format!("root@{address}"));
        fs::write(&login, script)?;
        Ok(Machine {
            name,
            address,
            place,
            prefix,
            login,
            network_holder: RefCell::new(None),
            _mounts: mounts,
        })
    }

    /// Puts the machine on the network, and returns the option of `docker run` that replaces `--network=host`.
    ///
    /// Like a real host, it then refuses connections while no server runs. The first node of a new cluster would wait
    /// half a minute for hosts that do not answer at all.
    pub(super) fn connect(&self, sandbox: &Sandbox) -> Result<String> {
        let mut holder = self.network_holder.borrow_mut();
        if holder.is_none() {
            let options = ["--network", sandbox.network()?, "--ip", &self.address];
            let command = [&sandbox.images.ours, "sleep", "infinity"];
            *holder = Some(sandbox.run(&format!("{}-host", self.name), &options, &command)?);
        }
        Ok(format!("--network=container:{}-host", self.prefix))
    }

    /// Takes the machine off the network. Its server must be gone already.
    pub(super) fn disconnect(&self) -> Result<()> {
        self.network_holder.take().map_or(Ok(()), |it| it.remove())
    }

    /// Runs a line of the shell on the machine.
    pub(super) fn run(&self, line: &str) -> Result<Output> {
        let mut command = process::command(&[], "timeout");
        command.args(["--kill-after=5", COMMAND_TIMEOUT, "sh"]);
        Ok(command.arg(&self.login).arg(line).output()?)
    }

    /// Returns the line of an Ansible inventory for this machine. Its modules run through a script that enters it.
    pub(super) fn inventory_line(&self) -> Result<String> {
        let python = self.place.path().join("python");
        let login = self.login.display();
        let script = format!("#!/bin/sh\nexec sh '{login}' \"/usr/bin/python3 $*\"\n");
        fs::write(&python, script)?;
        fs::set_permissions(&python, fs::Permissions::from_mode(0o755))?;
        Ok(format!(
            "{} ansible_connection=local ansible_become=false ansible_python_interpreter={}\n",
            self.name,
            python.display()
        ))
    }

    /// The container that the document calls `ovn-ic-db`.
    pub(super) fn container(&self) -> Container {
        Container {
            name: format!("{}-{CONTAINER}", self.prefix),
        }
    }

    /// The name of [`Machine::container`] for [`Sandbox::run`].
    pub(super) fn container_name(&self) -> String {
        format!("{}-{CONTAINER}", self.name)
    }
}
