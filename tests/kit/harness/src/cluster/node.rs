//! One node: its files, which are kept across restarts, and its programs. The node can change between Debian's
//! `ovsdb-server` and ovn-ic-db.

use std::ffi::OsString;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, fs};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Resource, Rlimit, Signal, prlimit};
use serde_json::json;

use super::network::Ports;
use crate::client::Client;
use crate::daemon::Daemon;
use crate::programs::{Program, earlier_ovn_ic_db, executable, newer_ovsdb_server};
use crate::world::interconnect::Side;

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

/// The start of a node that has no files yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// The node creates a new cluster. With ovn-ic-db, `LEADER_IP` is the node itself.
    Found,
    /// The node joins the cluster of the others. With ovn-ic-db, `LEADER_IP` is this other node.
    Join(usize),
}

/// The settings that all nodes of a cluster share.
#[derive(Clone, Debug)]
pub struct Site {
    /// The addresses of all nodes (`NODE_IPS`).
    pub addresses: Vec<IpAddr>,
    /// The ports of each node.
    pub ports: Ports,
    /// The directory of the TLS keys, or `None` if the members do not use TLS.
    pub tls: Option<PathBuf>,
}

/// Environment variables of ovn-ic-db nodes. They are added to the standard ones and replace those of the same name.
#[derive(Clone)]
pub struct Variables(Arc<EnvironmentOfNode>);

/// Names and values.
type Environment = Vec<(String, String)>;
type EnvironmentOfNode = dyn Fn(&Node, &Site) -> Environment;

impl Variables {
    /// Creates variables that `of` returns for each node.
    #[must_use]
    pub fn new(of: impl Fn(&Node, &Site) -> Environment + 'static) -> Self {
        Self(Arc::new(of))
    }
}

impl Default for Variables {
    fn default() -> Self {
        Self::new(|_, _| Vec::new())
    }
}

impl fmt::Debug for Variables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Variables").finish_non_exhaustive()
    }
}

impl Site {
    /// Returns the HTTP address of an ovn-ic-db node.
    #[must_use]
    pub fn http(&self, number: usize) -> SocketAddr {
        SocketAddr::new(self.addresses[number], self.ports.http)
    }
}

/// A node, running or not.
#[derive(Debug)]
pub struct Node {
    pub(super) number: usize,
    kind: Kind,
    pub(super) dir: PathBuf,
    /// The start of the command lines of its programs.
    pub(super) at: Vec<OsString>,
    variables: Variables,
    daemons: Vec<Daemon>,
    frozen: bool,
}

impl Node {
    /// Creates a node without files, and its directories. `at` is the start of the command lines of its programs.
    /// `variables` apply to ovn-ic-db.
    ///
    /// # Errors
    /// If the directories cannot be created.
    pub fn new(
        number: usize,
        dir: PathBuf,
        at: Vec<OsString>,
        variables: Variables,
    ) -> Result<Self> {
        for part in ["etc", "run", "log"] {
            fs::create_dir_all(dir.join(part))?;
        }
        Ok(Self {
            number,
            kind: Kind::OvsdbServer,
            dir,
            at,
            variables,
            daemons: Vec::new(),
            frozen: false,
        })
    }

    /// Returns the file of a database.
    #[must_use]
    pub fn file(&self, side: Side) -> PathBuf {
        self.dir.join(format!("etc/{}.db", side.file_stem()))
    }

    /// Returns the Unix socket for clients of a database.
    #[must_use]
    pub fn socket(&self, side: Side) -> PathBuf {
        self.dir.join(format!("run/{}.sock", side.file_stem()))
    }

    /// Returns the control socket of a database.
    #[must_use]
    pub fn control_socket(&self, side: Side) -> PathBuf {
        self.dir.join(format!("run/{}.ctl", side.file_stem()))
    }

    /// Returns the number of the node, from 0.
    #[must_use]
    pub fn number(&self) -> usize {
        self.number
    }

    /// Returns the additional variables of the test.
    pub(super) fn variables(&self, site: &Site) -> Environment {
        (self.variables.0)(self, site)
    }

    /// Returns the directory of the node. Files, sockets and logs are in `etc`, `run` and `log`.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.dir
    }

    /// Returns the kind of the running programs, or of the last ones.
    #[must_use]
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Returns whether the programs were started and not stopped.
    #[must_use]
    pub fn runs(&self) -> bool {
        !self.daemons.is_empty()
    }

    /// Returns whether the programs run and are not frozen.
    #[must_use]
    pub fn works(&self) -> bool {
        self.runs() && !self.frozen
    }

    /// Returns the process IDs: those of the northbound and the southbound `ovsdb-server`, or that of ovn-ic-db.
    #[must_use]
    pub fn pids(&self) -> Vec<u32> {
        self.daemons.iter().filter_map(Daemon::pid).collect()
    }

    /// Starts the programs with the existing files. If there are none, creates files according to `manner`.
    ///
    /// # Errors
    /// If the node runs already, or if a program is missing or does not start.
    pub fn start(&mut self, kind: Kind, site: &Site, manner: Manner) -> Result<()> {
        ensure!(!self.runs(), "node {} is already running", self.number);
        self.kind = kind;
        self.daemons = match kind {
            Kind::OvsdbServer => self.reference(executable(Program::OvsdbServer)?, site, manner)?,
            Kind::OvsdbServer35 => self.reference(newer_ovsdb_server()?, site, manner)?,
            Kind::OvnIcDb => vec![self.ours(executable(Program::OvnIcDb)?, site, manner)?],
            Kind::EarlierOvnIcDb => vec![self.ours(earlier_ovn_ic_db()?, site, manner)?],
        };
        for daemon in &mut self.daemons {
            daemon.start()?;
        }
        Ok(())
    }

    /// Kills all programs at once, as a crash of the machine would.
    pub fn kill9(&mut self) {
        for daemon in &self.daemons {
            // An error means that the program has already ended.
            let _ = daemon.signal(Signal::KILL);
        }
        self.daemons.clear();
        self.frozen = false;
    }

    /// Stops the programs as operators do: `ovsdb-server` by the control command `exit`, which transfers leadership,
    /// and ovn-ic-db by SIGTERM.
    ///
    /// # Errors
    /// If the programs do not end in time.
    pub fn stop(&mut self) -> Result<()> {
        match self.kind {
            Kind::OvsdbServer | Kind::OvsdbServer35 => {
                for side in Side::BOTH {
                    Client::unix(&self.control_socket(side))?.call("exit", json!([]))?;
                }
            }
            Kind::OvnIcDb | Kind::EarlierOvnIcDb => self.signal(Signal::TERM)?,
        }
        for mut daemon in std::mem::take(&mut self.daemons) {
            daemon
                .wait_for_end()
                .with_context(|| format!("node {}", self.number))?;
        }
        Ok(())
    }

    /// Freezes the programs (SIGSTOP).
    ///
    /// # Errors
    /// If the programs do not run.
    pub fn freeze(&mut self) -> Result<()> {
        self.frozen = true;
        self.signal(Signal::STOP)
    }

    /// Continues frozen programs (SIGCONT).
    ///
    /// # Errors
    /// If the programs do not run.
    pub fn thaw(&mut self) -> Result<()> {
        self.frozen = false;
        self.signal(Signal::CONT)
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        ensure!(self.runs(), "node {} is not running", self.number);
        self.daemons
            .iter()
            .try_for_each(|daemon| daemon.signal(signal))
    }

    /// Simulates a full disk: no file of the running programs can grow beyond the size of the larger database file.
    /// Writes fail with `EFBIG`. Returns that size in bytes.
    ///
    /// # Errors
    /// If the node does not run, or the limit cannot be set.
    pub fn fill_disk(&self) -> Result<u64> {
        let mut size = 0;
        for side in Side::BOTH {
            size = fs::metadata(self.file(side))?.len().max(size);
        }
        self.limit_files(Some(size))?;
        Ok(size)
    }

    /// Removes the limit of [`Node::fill_disk`].
    ///
    /// # Errors
    /// If the node does not run, or the limit cannot be removed.
    pub fn free_disk(&self) -> Result<()> {
        self.limit_files(None)
    }

    fn limit_files(&self, size: Option<u64>) -> Result<()> {
        ensure!(self.runs(), "node {} is not running", self.number);
        for pid in self.pids() {
            let pid = Pid::from_raw(pid.try_into()?);
            let limit = Rlimit {
                current: size,
                maximum: None,
            };
            prlimit(pid, Resource::Fsize, limit)?;
        }
        Ok(())
    }

    /// Checks that all started programs still run.
    ///
    /// # Errors
    /// If a program has ended. The error contains the end of its output.
    pub fn check_alive(&mut self) -> Result<()> {
        self.daemons.iter_mut().try_for_each(Daemon::check_alive)
    }

    /// Removes the files, as a replaced disk would. The node must not run.
    ///
    /// # Errors
    /// If the node runs, or the files cannot be removed.
    pub fn lose_disk(&mut self) -> Result<()> {
        ensure!(!self.runs(), "node {} is running", self.number);
        fs::remove_dir_all(self.dir.join("etc"))?;
        Ok(fs::create_dir(self.dir.join("etc"))?)
    }

    /// Runs a command of a control socket, and returns its output.
    ///
    /// # Errors
    /// If the command fails. The error contains its message.
    pub fn control(&self, side: Side, command: &str, arguments: &[&str]) -> Result<String> {
        let answer = Client::unix(&self.control_socket(side))?.call(command, json!(arguments))?;
        let text = answer.as_str();
        Ok(text
            .with_context(|| format!("{command}: {answer}"))?
            .to_owned())
    }
}
