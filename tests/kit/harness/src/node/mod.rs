//! A node: `ovn-ic-db run` with its own directories.

mod access;
mod faults;
mod files;
mod kind;
mod many_cpus;
mod rows;
mod setups;
mod slow_disk;

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use anyhow::{Context, Result, bail, ensure};
use ovsdb_testkit::environment::short_temp_dir;
use rustix::process::Signal;
use serde_json::json;
use tempfile::TempDir;

use crate::client::Client;
use crate::process::{self, Process};
use crate::programs::{Program, executable, require, workers};
use crate::wait::wait_for;
use crate::world::interconnect::Side;

pub use files::{
    OLD_SCHEMAS, clustered_database, debian_database, old_database, old_schema, record,
};
pub use kind::Kind;

/// Lets the methods of [`Node`] take a side in place of `"nb"` or `"sb"`.
impl AsRef<str> for Side {
    fn as_ref(&self) -> &str {
        match self {
            Side::Northbound => "nb",
            Side::Southbound => "sb",
        }
    }
}

/// Compiles a library for preloading. `source` is relative to the repository.
fn compile_library(source: &str, library: &Path) -> Result<()> {
    let mut compiler = Command::new(require("cc", "gcc")?);
    compiler.args(["-shared", "-fPIC", "-o"]).arg(library);
    process::output_of(compiler.arg(crate::repository().join(source))).map(drop)
}

/// The program with its arguments and environment, which may be running. Its files are kept across restarts.
#[derive(Debug)]
pub struct Node {
    /// One ovn-ic-db, or one `ovsdb-server` for each database. Empty if the node is not running.
    processes: Vec<Process>,
    frozen: bool,
    number: usize,
    kind: Kind,
    program: PathBuf,
    directory: TempDir,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    /// The user ID to run as. `None` for the user of the tests.
    user: Option<u32>,
    /// The start of a command line that enters the namespace of the node, or nothing.
    within: Vec<OsString>,
}

impl Node {
    /// Returns a node with free loopback ports and without a transit switch. Its directories do not exist yet.
    pub fn new() -> Result<Node> {
        let directory = tempfile::Builder::new()
            .prefix("ovn-ic-db-")
            .tempdir_in(short_temp_dir())?;
        let node = Node::in_directory(directory, 0)?.set("OVN_IC_DB_LISTEN", "127.0.0.1");
        Ok(node.arguments(&["run", "--nb-port=0", "--sb-port=0"]))
    }

    /// Returns a node of the cluster that owns the directory `parent`.
    pub fn of_cluster(parent: &Path, number: usize) -> Result<Node> {
        let name = number.to_string();
        let mut builder = tempfile::Builder::new();
        builder.prefix(&name).rand_bytes(0).disable_cleanup(true);
        let node = Node::in_directory(builder.tempdir_in(parent)?, number)?;
        for part in ["db", "run", "log"] {
            fs::create_dir(node.path(part))?;
        }
        Ok(node)
    }

    fn in_directory(directory: TempDir, number: usize) -> Result<Node> {
        let mut node = Node {
            processes: Vec::new(),
            frozen: false,
            number,
            kind: Kind::OvnIcDb,
            program: executable(Program::OvnIcDb)?,
            directory,
            arguments: vec!["run".to_owned()],
            environment: Vec::new(),
            user: None,
            within: Vec::new(),
        };
        node.reset_environment();
        Ok(node)
    }

    /// Leaves only the variables that name the directories, turn off the default transit switch and set the workers.
    pub(crate) fn reset_environment(&mut self) {
        self.environment.clear();
        for (name, part) in [
            ("OVN_DBDIR", "db"),
            ("OVN_RUNDIR", "run"),
            ("OVN_LOGDIR", "log"),
        ] {
            let path = self.path(part);
            self.set_variable(name, &path.to_string_lossy());
        }
        self.set_variable("TS_NAME", "");
        if let Some((name, value)) = workers() {
            self.set_variable(name, value);
        }
    }

    /// Sets an environment variable.
    pub fn set(mut self, name: &str, value: &str) -> Node {
        self.set_variable(name, value);
        self
    }

    /// Sets an environment variable for the next start.
    pub fn set_variable(&mut self, name: &str, value: &str) {
        self.environment.retain(|(known, _)| known != name);
        self.environment.push((name.to_owned(), value.to_owned()));
    }

    /// Removes an environment variable.
    pub fn unset(mut self, name: &str) -> Node {
        self.environment.retain(|(known, _)| known != name);
        self
    }

    /// Sets the arguments. The default is `run` with free ports.
    pub fn arguments(mut self, arguments: &[&str]) -> Node {
        self.arguments = arguments.iter().map(|text| (*text).to_owned()).collect();
        self
    }

    /// Makes the program run as another user. The tests must run as root.
    pub fn with_user(mut self, user: u32) -> Result<Node> {
        must_be_root()?;
        fs::set_permissions(self.directory.path(), fs::Permissions::from_mode(0o755))?;
        // The other user may have no access to the directory of the built program.
        let binary = self.path("ovn-ic-db");
        let built = &executable(Program::OvnIcDb)?;
        fs::hard_link(built, &binary).or_else(|_| fs::copy(built, &binary).map(drop))?;
        self.program = binary;
        self.user = Some(user);
        Ok(self)
    }

    /// Puts `line` before the program's command line, such as [`Namespace::enter`](crate::namespace::Namespace::enter).
    pub fn within(mut self, line: &[OsString]) -> Node {
        self.within = line.to_vec();
        self
    }

    /// Returns the path of `db/NAME`, `run/NAME` or `log/NAME`.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the directory of the node.
    pub fn folder(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the number of the node in its cluster, from 0.
    pub fn number(&self) -> usize {
        self.number
    }

    /// Returns the path of a database's file. `db` is `"nb"`, `"sb"` or a [`Side`], here and below.
    pub fn file(&self, db: impl AsRef<str>) -> PathBuf {
        self.path(&format!("db/ovn_ic_{}_db.db", db.as_ref()))
    }

    /// Returns the path of a database's file, and creates its directory.
    pub fn database(&self, db: impl AsRef<str>) -> Result<PathBuf> {
        fs::create_dir_all(self.path("db"))?;
        Ok(self.file(db))
    }

    /// Returns the path of a database's client socket.
    pub fn socket(&self, db: impl AsRef<str>) -> PathBuf {
        self.path(&format!("run/ovn_ic_{}_db.sock", db.as_ref()))
    }

    /// Returns the path of a database's control socket.
    pub fn control_socket(&self, db: impl AsRef<str>) -> PathBuf {
        self.path(&format!("run/ovn_ic_{}_db.ctl", db.as_ref()))
    }

    /// Returns `ovn-ic-db` without arguments, in the node's namespace, environment and directory, as in its container.
    pub fn exec(&self) -> Command {
        let mut command = process::command(&self.within, &self.program);
        if let Some(user) = self.user {
            command.uid(user).gid(user);
        }
        command
            .env_clear()
            .envs(self.environment.iter().cloned())
            .current_dir(self.folder());
        command
    }

    /// Starts the process without waiting.
    pub fn launch(&mut self) -> Result<()> {
        let output = fs::File::create(self.path("output"))?;
        self.launch_to(output.try_clone()?, output)
    }

    /// Starts the process without waiting, with other destinations for its standard output and standard error.
    pub fn launch_to(&mut self, output: impl Into<Stdio>, console: impl Into<Stdio>) -> Result<()> {
        ensure!(!self.runs(), "node {} is already running", self.number);
        let mut command = self.exec();
        command.args(&self.arguments).stdout(output).stderr(console);
        command.envs(self.slow_disk_variables());
        self.processes.push(Process::spawn(command)?);
        Ok(())
    }

    /// Starts the process and waits until both databases accept clients.
    pub fn start(&mut self) -> Result<()> {
        self.launch()?;
        self.wait_for_databases()
    }

    /// Waits until both databases accept clients.
    pub fn wait_for_databases(&mut self) -> Result<()> {
        self.wait("the databases", |program| {
            for db in ["nb", "sb"] {
                let Ok(mut client) = program.client(db) else {
                    return Ok(None);
                };
                if client.call("list_dbs", json!([])).is_err() {
                    return Ok(None);
                }
            }
            Ok(Some(()))
        })
    }

    /// Waits until a condition returns a value. Fails if the process ends.
    pub fn wait<T>(
        &mut self,
        what: &str,
        mut condition: impl FnMut(&Node) -> Result<Option<T>>,
    ) -> Result<T> {
        let waited = wait_for(what, || {
            if let Some(status) = self.try_wait()? {
                bail!("the program ended with {status}");
            }
            condition(self)
        });
        waited.with_context(|| self.said())
    }

    /// Returns the exit status of a process that has exited, or `None` if all still run.
    fn try_wait(&mut self) -> Result<Option<ExitStatus>> {
        let mut statuses = self.processes.iter_mut().map(Process::exit_status);
        statuses.find_map(Result::transpose).transpose()
    }

    /// Fails if a program that was started has exited.
    pub fn check_alive(&mut self) -> Result<()> {
        match self.try_wait()? {
            Some(status) => bail!("node {} ended: {status}\n{}", self.number, self.said()),
            None => Ok(()),
        }
    }

    /// Waits until all processes have exited. Returns the exit status of the last one.
    pub fn end(&mut self) -> Result<ExitStatus> {
        let mut status = None;
        for mut process in std::mem::take(&mut self.processes) {
            status = Some(process.wait_for_exit().with_context(|| self.said())?);
        }
        status.context("the node is not running")
    }

    /// Starts a process that ends by itself. Returns its exit status and output.
    pub fn run_to_end(&mut self) -> Result<(i32, String)> {
        self.launch()?;
        let status = self.end()?;
        Ok((status.code().context("a signal")?, self.said()))
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        ensure!(self.runs(), "node {} is not running", self.number);
        self.processes.iter().try_for_each(|it| it.signal(signal))
    }

    /// Stops the node as operators do: ovn-ic-db by SIGTERM, and `ovsdb-server` by the control command `exit`, which
    /// transfers leadership. Fails unless ovn-ic-db exits successfully.
    pub fn stop(&mut self) -> Result<()> {
        if self.kind.is_ovsdb_server() {
            for side in Side::BOTH {
                Client::unix(&self.control_socket(side))?.call("exit", json!([]))?;
            }
            return self.end().map(drop);
        }
        self.signal(Signal::TERM)?;
        let status = self.end()?;
        ensure!(status.success(), "{status}: {}", self.said());
        Ok(())
    }

    /// Returns the process's ID, or `None` if it is not running.
    pub fn pid(&self) -> Option<u32> {
        self.processes.first().map(Process::pid)
    }

    /// Returns the process IDs: that of ovn-ic-db, or those of the northbound and the southbound `ovsdb-server`.
    pub fn pids(&self) -> Vec<u32> {
        self.processes.iter().map(Process::pid).collect()
    }

    /// Returns whether the node was started and not stopped.
    pub fn runs(&self) -> bool {
        !self.processes.is_empty()
    }

    /// Returns the output of the process.
    pub fn said(&self) -> String {
        fs::read_to_string(self.path("output")).unwrap_or_default()
    }

    /// Waits until the output contains a text, and returns it. Log lines are written by a thread of their own.
    pub fn wait_for_output(&mut self, text: &str) -> Result<String> {
        self.wait(text, |program| {
            Ok(Some(program.said()).filter(|output| output.contains(text)))
        })
    }
}

/// Fails unless the test runs as root.
pub fn must_be_root() -> Result<()> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "this test becomes other users: run it as root"
    );
    Ok(())
}
