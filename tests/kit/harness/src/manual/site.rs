//! The machines that the manual refers to. Runs the manual's sections on them.

use std::fs;
use std::process::Output;
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use super::document::{Step, example, steps};
use super::machine::Machine;
use super::output::missing;
use crate::container::artifacts::base_image;
use crate::container::{Container, Place, Sandbox, old};
use crate::keys::Authority;
use crate::process;
use crate::programs::require;
use crate::wait::eventually;
use crate::world::interconnect::Side;

/// The machines, with the addresses that the manual gives them.
const MACHINES: [(char, &str); 4] = [
    ('A', "192.168.65.3"),
    ('B', "192.168.65.4"),
    ('C', "192.168.65.5"),
    ('D', "192.168.65.6"),
];

/// What ran on the machines before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Old {
    /// One node, on A.
    Alone,
    /// A cluster of A, B and C.
    Cluster,
    /// The same with `ENABLE_SSL=true` and keys.
    ClusterWithTls,
}

/// The machines A to D.
#[derive(Debug)]
pub struct Site {
    machines: Vec<Machine>,
    sandbox: Sandbox,
}

impl Site {
    /// Machines with nothing on them.
    ///
    /// # Errors
    /// If there is no Docker or no image.
    pub fn new() -> Result<Site> {
        let mut sandbox = Sandbox::new()?;
        let machines = MACHINES.iter().enumerate();
        let machines =
            machines.map(|(number, (name, _))| Machine::make(&mut sandbox, *name, number));
        let machines = machines.collect::<Result<_>>()?;
        Ok(Site { machines, sandbox })
    }

    /// Types all commands of a section, and compares what they print with what it says.
    ///
    /// # Errors
    /// With the first command that does something else.
    pub fn follow(&self, link: &str) -> Result<()> {
        self.follow_on("ABCD", link)
    }

    /// Types only the commands for these machines, as for a single node.
    ///
    /// # Errors
    /// As [`Site::follow`].
    pub fn follow_on(&self, machines: &str, link: &str) -> Result<()> {
        let mut selected = Vec::new();
        for step in steps(link)? {
            let name: char = step
                .host
                .parse()
                .with_context(|| format!("{link}: no zones here"))?;
            if machines.contains(name) {
                self.machine(name).connect(&self.sandbox)?;
                selected.push((name, step));
            }
        }
        for (name, step) in selected {
            let (start, machine) = (Instant::now(), self.machine(name));
            let result = step.perform(|| self.type_in(machine, &step));
            result.with_context(|| {
                let log = machine.container().logs().unwrap_or_default();
                let log: Vec<&str> = log.lines().collect();
                let end = log[log.len().saturating_sub(30)..].join("\n");
                format!("{link}: the log of {name} ends:\n{end}")
            })?;
            let seconds = start.elapsed().as_secs_f32();
            println!("{seconds:5.1} s {link}: {name}# {}", step.command);
        }
        Ok(())
    }

    /// Runs a line on a machine, with the manual's addresses. Returns its exit status, and its output with the errors.
    ///
    /// # Errors
    /// If no process can be started.
    pub fn run(&self, machine: char, line: &str) -> Result<(Option<i32>, String)> {
        let output = self.machine(machine).run(&self.here(line))?;
        Ok((output.status.code(), said(&output)))
    }

    /// Runs the job of a page's crontab as `cron` would, and returns what that would mail.
    ///
    /// # Errors
    /// If the page has no such job.
    pub fn run_cron_job(&self, machine: char, page: &str) -> Result<String> {
        let crontab = example(page, "crontab")?;
        let (variables, job) = crontab.trim().rsplit_once('\n').context("no variables")?;
        let (_, command) = job.split_once(" root ").context("no user")?;
        ensure!(!command.replace("\\%", "").contains('%'), "cron cuts {job}");
        let (variables, command) = (variables.replace('\n', " "), command.replace("\\%", "%"));
        let line = format!("env -i {variables} /bin/sh -c '{command}'");
        Ok(self.run(machine, &line)?.1)
    }

    /// Runs a page's playbook for these machines. Returns whether it has succeeded, and its output.
    ///
    /// # Errors
    /// If the page has no playbook, or Ansible is missing.
    pub fn run_playbook(&self, machines: &str, page: &str) -> Result<(bool, String)> {
        let mut inventory = "[ovn_ic_db]\n".to_owned();
        for machine in machines.chars().map(|name| self.machine(name)) {
            machine.connect(&self.sandbox)?;
            inventory += &machine.inventory_line()?;
        }
        let directory = self.sandbox.folder();
        fs::write(directory.join("inventory"), inventory)?;
        fs::write(directory.join("playbook.yaml"), example(page, "yaml")?)?;
        let output = process::command(&[], require("ansible-playbook", "ansible-core")?)
            .args(["--inventory=inventory", "playbook.yaml"])
            .current_dir(directory)
            .env("LC_ALL", "C.UTF-8")
            .env("ANSIBLE_HOME", directory.join("ansible"))
            .env("ANSIBLE_REMOTE_TMP", directory.join("ansible"))
            .output()?;
        Ok((output.status.success(), said(&output)))
    }

    fn type_in(&self, machine: &Machine, step: &Step) -> Result<()> {
        let command = self.here(&step.command);
        let output = machine.run(&command)?;
        let said = said(&output);
        let told = || format!("{}# {command}\n{said}", step.host);
        let status = output.status.code();
        ensure!(status == Some(step.status), "{}: {}", output.status, told());
        let printed: Vec<String> = step.printed.iter().map(|line| self.here(line)).collect();
        if let Some(line) = missing(&printed, &said) {
            anyhow::bail!("not printed, or not in this order: {line:?}: {}", told());
        }
        Ok(())
    }

    /// A text of the document with the addresses that the machines have here.
    fn here(&self, text: &str) -> String {
        let pairs = MACHINES.iter().zip(&self.machines);
        pairs.fold(text.to_owned(), |text, ((_, said), machine)| {
            text.replace(said, &machine.address)
        })
    }

    fn machine(&self, name: char) -> &Machine {
        let found = MACHINES.iter().position(|(known, _)| *known == name);
        &self.machines[found.expect("a machine from A to D")]
    }

    /// The folders of a machine.
    #[must_use]
    pub fn place(&self, machine: char) -> &Place {
        &self.machine(machine).place
    }

    /// The folders of several machines.
    #[must_use]
    pub fn places(&self, machines: &str) -> Vec<Place> {
        let places = machines.chars().map(|name| self.place(name).clone());
        places.collect()
    }

    /// A machine's container.
    #[must_use]
    pub fn container(&self, machine: char) -> Container {
        self.machine(machine).container()
    }

    /// The image that the document calls `ovn-ic-db:latest`.
    #[must_use]
    pub fn first_image(&self) -> &str {
        &self.sandbox.images.ours
    }

    /// A comma list of the machines' addresses.
    #[must_use]
    pub fn hosts(&self, machines: &str) -> String {
        let all = machines.chars().map(|name| &self.machine(name).address);
        all.cloned().collect::<Vec<_>>().join(",")
    }

    /// The same for clients of one database.
    #[must_use]
    pub fn remotes(&self, machines: &str, side: Side) -> String {
        let port = match side {
            Side::Northbound => 6645,
            Side::Southbound => 6646,
        };
        let all = machines.chars().map(|name| &self.machine(name).address);
        let all: Vec<String> = all.map(|ip| format!("tcp:{ip}:{port}")).collect();
        all.join(",")
    }

    /// Starts what ran before, and waits until it serves.
    ///
    /// # Errors
    /// If it does not.
    pub fn start_old(&self, what: Old) -> Result<()> {
        let nodes = match what {
            Old::Alone => &self.machines[..1],
            Old::Cluster | Old::ClusterWithTls => &self.machines[..3],
        };
        // The take-over cannot see the sockets in the network that stands for the host's.
        let mut settings = vec!["--env=OVN_IC_DB_LISTEN=0.0.0.0"];
        if what == Old::ClusterWithTls {
            let authority = Authority::new(&self.sandbox.folder().join("authority"))?;
            let keys = authority.issue("node")?;
            for node in nodes {
                keys.put(&node.place.path().join("tls"))?;
            }
            settings.extend(["--env=ENABLE_SSL=true", "--env=OVN_LEADER_PROBE_INTERVAL=7"]);
        }
        let addresses: Vec<String> = nodes.iter().map(|node| node.address.clone()).collect();
        for (number, node) in nodes.iter().enumerate() {
            let cluster = (what != Old::Alone).then_some((number, addresses.as_slice()));
            let name = node.container_name();
            let network = node.connect(&self.sandbox)?;
            let options = [&settings[..], &[&network]].concat();
            let container = old::start(&self.sandbox, &name, &node.place, cluster, &options)?;
            old::wait_until_served(&container, &node.place)?;
        }
        Ok(())
    }

    /// Installs, enables and starts Debian's service on a machine, with its databases in `/var/lib/ovn`.
    ///
    /// # Errors
    /// If it does not serve.
    pub fn start_old_service(&self, machine: char) -> Result<()> {
        self.machine(machine).connect(&self.sandbox)?;
        let directory = self.place(machine).path();
        fs::create_dir(directory.join("service"))?;
        fs::write(directory.join("service/image"), base_image("bookworm-ovn")?)?;
        let options = "--db-ic-nb-create-insecure-remote=yes --db-ic-sb-create-insecure-remote=yes";
        let settings = format!("OVN_CTL_OPTS=\"{options}\"\n");
        fs::write(directory.join("default/ovn-ic"), settings)?;
        let run = |line: &str| {
            let (status, said) = self.run(machine, line)?;
            ensure!(status == Some(0), "{line}: {said}");
            Ok(())
        };
        run("systemctl enable ovn-ic-db && systemctl start ovn-ic-db")?;
        eventually(|| run("ovn-ic-nbctl show && ovn-ic-sbctl show"))
    }

    /// A machine that is gone: its container and what was on its disk.
    ///
    /// # Errors
    /// If something cannot be removed.
    pub fn lose(&self, machine: char) -> Result<()> {
        self.container(machine).remove()?;
        self.machine(machine).disconnect()?;
        // The directory itself stays, as the machine has it mounted.
        for entry in fs::read_dir(self.place(machine).path().join("etc"))? {
            let path = entry?.path();
            if path.is_dir() {
                fs::remove_dir_all(path)?;
            } else {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}

fn said(output: &Output) -> String {
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    format!("{out}{err}")
}
