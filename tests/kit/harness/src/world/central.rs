//! The central part of a complete OVN: servers for the Northbound and the Southbound database, and two `ovn-northd`.
//! One of them is active, and the other one waits for the lock.

use std::path::{Path, PathBuf};

use anyhow::Result;
use serde_json::{Value, json};

use super::ctl::Ctl;
use super::daemons::{central_daemon, control_socket};
use super::database::{Database, text, uuid};
use super::home::{Bound, Home};
use crate::client::Client;
use crate::daemon::Daemon;
use crate::programs::require;
use crate::wait::wait_for;

/// Both databases, with their servers and clients.
#[derive(Debug)]
pub struct Central {
    /// `ovn-nbctl` for the Northbound database.
    pub nbctl: Ctl,
    /// `ovn-sbctl` for the Southbound database.
    pub sbctl: Ctl,
    /// The Northbound database.
    pub nb: Database,
    /// The Southbound database.
    pub sb: Database,
    /// The servers of both databases.
    pub home: Box<dyn Home>,
    northds: Vec<Northd>,
}

#[derive(Debug)]
struct Northd {
    daemon: Daemon,
    control: PathBuf,
}

impl Northd {
    fn new(name: &str, dir: &Path, home: &dyn Home) -> Result<Self> {
        let (nb, sb) = (home.remotes(Bound::North), home.remotes(Bound::South));
        let program = require("ovn-northd", "ovn-central")?;
        Ok(Self {
            daemon: central_daemon(program, name, dir, [nb.as_str(), sb.as_str()], Vec::new()),
            control: control_socket(name, dir),
        })
    }

    /// Returns whether this `ovn-northd` reports that it has the lock.
    fn is_active(&self) -> Result<bool> {
        let answer = Client::unix(&self.control)?.call("status", json!([]))?;
        Ok(answer
            .as_str()
            .is_some_and(|text| text.contains("Status: active")))
    }
}

impl Central {
    /// Starts the programs for these database servers, with files in `dir`.
    ///
    /// # Errors
    /// If a program is missing or does not start.
    pub fn start(home: Box<dyn Home>, dir: &Path) -> Result<Self> {
        let ctl = |program, bound| Ctl::new(program, "ovn-common", &home.remotes(bound));
        let look = |bound: Bound| Database::among(home.sockets(bound), bound.database());
        let mut central = Self {
            nbctl: ctl("ovn-nbctl", Bound::North)?,
            sbctl: ctl("ovn-sbctl", Bound::South)?,
            nb: look(Bound::North),
            sb: look(Bound::South),
            northds: vec![
                Northd::new("northd1", dir, &*home)?,
                Northd::new("northd2", dir, &*home)?,
            ],
            home,
        };
        central.nbctl.run("init")?;
        central.sbctl.run("init")?;
        central.northds[0].daemon.start()?;
        central.wait_for_active(0)?;
        central.northds[1].daemon.start()?;
        Ok(central)
    }

    /// Kills the active `ovn-northd`, and waits until the other one is active.
    ///
    /// # Errors
    /// If that takes too long, or both stay active.
    pub fn kill_active_northd(&mut self) -> Result<()> {
        // After a change of the database's leader, both may request the lock again, and either can get it.
        let active = wait_for("one ovn-northd that has the lock", || {
            let active: Vec<usize> = (0..self.northds.len())
                .filter(|number| self.northds[*number].is_active().unwrap_or(false))
                .collect();
            Ok((active.len() == 1).then(|| active[0]))
        })?;
        self.northds[active].daemon.kill9();
        self.wait_for_active(1 - active)
    }

    /// Waits until an `ovn-northd` has the lock.
    fn wait_for_active(&self, number: usize) -> Result<()> {
        let northd = &self.northds[number];
        wait_for("ovn-northd gets the lock", || {
            Ok(northd.is_active().is_ok_and(|active| active).then_some(()))
        })
    }

    /// Waits until every chassis has applied the Northbound database.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn synchronize(&self) -> Result<()> {
        self.nbctl.run("--wait=hv sync")?;
        Ok(())
    }

    /// Waits until a port is bound to this chassis, or to none, and the Northbound database shows it.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait_bound(&mut self, port: &str, chassis: Option<&str>) -> Result<()> {
        let expected = match chassis {
            None => String::new(),
            Some(name) => {
                let named = json!([["name", "==", name]]);
                let rows = self
                    .sb
                    .wait_for("the chassis", "Chassis", named, |rows| !rows.is_empty())?;
                uuid(&rows[0], "_uuid").to_owned()
            }
        };
        let named = json!([["logical_port", "==", port]]);
        let what = format!("{port} on {chassis:?}");
        self.sb.wait_for(&what, "Port_Binding", named, |rows| {
            rows.len() == 1 && uuid(&rows[0], "chassis") == expected
        })?;
        let named = json!([["name", "==", port]]);
        let up = Value::Bool(chassis.is_some());
        self.nb
            .wait_for(&what, "Logical_Switch_Port", named, |rows| {
                rows.len() == 1 && rows[0].get("up") == Some(&up)
            })?;
        Ok(())
    }

    /// Returns the logical flows, ports and chassis in the Southbound database as sorted lines. They contain no values
    /// that differ between runs.
    ///
    /// # Errors
    /// If a database does not reply.
    pub fn picture(&mut self) -> Result<Vec<String>> {
        let flows = self.sbctl.run("lflow-list")?;
        let mut lines: Vec<String> = flows
            .lines()
            .map(|line| match line.split_once(" (") {
                Some((datapath, rest)) if datapath.starts_with("Datapath:") => {
                    let pipeline = rest.split_once(')').unwrap_or_default().1;
                    format!("{datapath}{pipeline}")
                }
                _ => line.to_owned(),
            })
            .collect();
        for row in self.sb.select("Port_Binding", json!([]))? {
            let of = |column: &str| row.get(column).cloned().unwrap_or_default();
            lines.push(format!(
                "port {} key {} addresses {} up {}",
                of("logical_port"),
                of("tunnel_key"),
                of("mac"),
                of("up")
            ));
        }
        for row in self.sb.select("Chassis", json!([]))? {
            lines.push(format!("chassis {}", text(&row, "name")));
        }
        lines.sort();
        Ok(lines)
    }

    /// Checks that all started programs still run.
    ///
    /// # Errors
    /// If a program has ended by itself.
    pub fn check_alive(&mut self) -> Result<()> {
        for northd in &mut self.northds {
            northd.daemon.check_alive()?;
        }
        self.home.check_alive()
    }
}
