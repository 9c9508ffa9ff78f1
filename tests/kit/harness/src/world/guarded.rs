//! A standalone ovn-ic-db whose guard is enforcing. Each zone comes from an address of its own.

use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};

use super::ctl::timeout_option;
use super::interconnect::{Interconnect, Side};
use super::standalone::Standalone;
use crate::process::output_of;
use crate::programs::{Program, executable};
use crate::relay::Relay;

/// The server, and for each zone and side a proxy that gives the zone its address.
pub struct Guarded {
    server: Standalone,
    relays: Vec<(u8, Side, Relay)>,
}

impl Guarded {
    /// Starts the server with rules for az1 and az2.
    ///
    /// # Errors
    /// If the server does not start, or a command fails.
    pub fn start() -> Result<Self> {
        let mut guarded = Self {
            server: Standalone::start()?,
            relays: Vec::new(),
        };
        for zone in [1, 2] {
            let host = Ipv4Addr::new(127, 0, 1, zone);
            guarded.guard(&format!("zone az{zone} --from {host}"))?;
            for side in Side::BOTH {
                let address = guarded.server.address(side);
                guarded
                    .relays
                    .push((zone, side, Relay::from_host(address, host)?));
            }
        }
        guarded.guard("enforce")?;
        Ok(guarded)
    }

    fn guard(&self, line: &str) -> Result<String> {
        let mut command = Command::new(executable(Program::OvnIcDb)?);
        command
            .arg("guard")
            .args(line.split_whitespace())
            .arg(timeout_option());
        output_of(command.arg("--run-dir").arg(self.server.node.path("run")))
    }

    /// Checks that the guard still enforces, and has refused nothing since the first start.
    ///
    /// # Errors
    /// If it has.
    pub fn check_nothing_refused(&self) -> Result<()> {
        let shown = self.guard("")?;
        ensure!(
            shown.starts_with("The guard is enforcing. It holds back nothing."),
            "{shown}"
        );
        // Only the logs outlast the restarts.
        for side in ["nb", "sb"] {
            let log = fs::read_to_string(
                self.server
                    .node
                    .path(&format!("log/ovsdb-server-ic-{side}.log")),
            )?;
            let refusals: Vec<&str> = log
                .lines()
                .filter(|line| line.contains("refused: guard"))
                .collect();
            ensure!(refusals.is_empty(), "{refusals:#?}");
        }
        Ok(())
    }
}

impl Interconnect for Guarded {
    fn remotes(&self, side: Side) -> String {
        format!("unix:{}", self.socket(side).display())
    }

    fn remotes_of_zone(&self, zone: u8, side: Side) -> String {
        let mut relays = self.relays.iter();
        let relay = relays.find(|(number, its_side, _)| (*number, *its_side) == (zone, side));
        relay.map(|(.., relay)| relay.remote()).unwrap_or_default()
    }

    fn socket(&self, side: Side) -> PathBuf {
        self.server.socket(side)
    }

    fn restart(&mut self) -> Result<()> {
        self.server.restart()
    }

    fn crash(&mut self) -> Result<()> {
        self.server.crash()
    }
}
