//! The programs that can serve a node's files. A node of a cluster can change between them.

use std::fs::File;
use std::path::PathBuf;

use anyhow::{Result, bail, ensure};

use super::Node;
use crate::process::{self, Process};
use crate::programs::{Program, earlier_ovn_ic_db, executable, newer_ovsdb_server};

/// The programs of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Two servers of Debian's `ovsdb-server`.
    OvsdbServer,
    /// Two servers of `ovsdb-server` from Open vSwitch 3.5, which supports pre-votes.
    OvsdbServer35,
    /// One `ovn-ic-db run`.
    OvnIcDb,
    /// The same of an earlier version.
    EarlierOvnIcDb,
}

impl Kind {
    /// Returns whether this is a version of Open vSwitch's server.
    #[must_use]
    pub fn is_ovsdb_server(self) -> bool {
        matches!(self, Self::OvsdbServer | Self::OvsdbServer35)
    }

    fn executable(self) -> Result<PathBuf> {
        match self {
            Self::OvsdbServer => executable(Program::OvsdbServer),
            Self::OvsdbServer35 => newer_ovsdb_server(),
            Self::OvnIcDb => executable(Program::OvnIcDb),
            Self::EarlierOvnIcDb => earlier_ovn_ic_db(),
        }
    }

    /// Returns the kind that `CLUSTER_KIND` selects, `ours` (ovn-ic-db) or `reference` (`ovsdb-server`). The default is
    /// ovn-ic-db. A run with `ovsdb-server` checks the tests themselves.
    ///
    /// # Errors
    /// If the variable has another value.
    pub fn under_test() -> Result<Self> {
        match std::env::var("CLUSTER_KIND").as_deref() {
            Err(_) | Ok("ours") => Ok(Self::OvnIcDb),
            Ok("reference") => Ok(Self::OvsdbServer),
            Ok(other) => {
                bail!(
                    "invalid CLUSTER_KIND={other}: use ours (ovn-ic-db) or reference (ovsdb-server)"
                )
            }
        }
    }
}

impl Node {
    /// Returns the kind of the running programs, or of the last ones.
    #[must_use]
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Selects the program for the next start.
    ///
    /// # Errors
    /// If the node runs, or the program is missing.
    pub fn set_kind(&mut self, kind: Kind) -> Result<()> {
        ensure!(!self.runs(), "node {} is running", self.number);
        self.kind = kind;
        self.program = kind.executable()?;
        Ok(())
    }

    /// Starts one `ovsdb-server` for each list of arguments.
    pub(crate) fn launch_ovsdb_servers(&mut self, servers: &[Vec<String>]) -> Result<()> {
        let output = self.path("output");
        File::create(&output)?;
        for arguments in servers {
            // Without this, a write to a file at its size limit would end the program instead of failing.
            let mut command = process::command(&self.within, "env");
            command.args(["--ignore-signal=XFSZ", "--"]);
            command.arg(&self.program).args(arguments);
            command.envs(self.slow_disk_variables());
            self.processes
                .push(Process::spawn_logged(command, &output)?);
        }
        Ok(())
    }
}
