//! A node: `ovn-ic-db run` with its own directories.

mod access;
mod files;

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};

use crate::programs::require;
use crate::wait::wait_for;
use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use serde_json::json;
use tempfile::TempDir;

use crate::process::{self, Process};
use crate::programs::{Program, executable};
use crate::wait::DEADLINE;

pub use files::{OLD_SCHEMAS, old_database};

/// The program with its arguments and environment, which may be running.
pub struct Node {
    process: Option<Process>,
    directory: TempDir,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    /// The command line up to the program's path.
    words: Vec<String>,
    /// The user ID to run as. `None` for the user of the tests.
    user: Option<u32>,
    /// The start of a command line that enters the namespace of the node, or nothing.
    within: Vec<OsString>,
}

impl Node {
    /// Returns a program with free ports and without a transit switch. Its directories do not exist yet.
    pub fn new() -> Result<Node> {
        let directory = tempfile::Builder::new().prefix("ovn-ic-db-").tempdir()?;
        let program = Node {
            directory,
            arguments: ["run", "--nb-port=0", "--sb-port=0"]
                .map(str::to_owned)
                .to_vec(),
            environment: Vec::new(),
            words: vec![executable(Program::OvnIcDb)?.display().to_string()],
            user: None,
            process: None,
            within: Vec::new(),
        };
        let set = [
            ("OVN_DBDIR", "db"),
            ("OVN_RUNDIR", "run"),
            ("OVN_LOGDIR", "log"),
        ];
        let program = set.into_iter().fold(program, |program, (name, directory)| {
            let path = program
                .directory
                .path()
                .join(directory)
                .display()
                .to_string();
            program.set(name, &path)
        });
        Ok(program.set("TS_NAME", ""))
    }

    /// Sets an environment variable.
    pub fn set(mut self, name: &str, value: &str) -> Node {
        self = self.unset(name);
        self.environment.push((name.to_owned(), value.to_owned()));
        self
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
        self.words = vec![binary.display().to_string()];
        self.user = Some(user);
        Ok(self)
    }

    /// Makes a shell script start the program, as `"$0" "$@"`. The script has its own mount namespace. The tests must
    /// run as root.
    pub fn in_script(mut self, script: &str) -> Result<Node> {
        must_be_root()?;
        let unshare = require("unshare", "util-linux")?;
        let mut words = vec![unshare.display().to_string()];
        let others = ["--mount", "--kill-child", "--fork", "sh", "-c", script];
        words.extend(others.map(str::to_owned));
        words.append(&mut self.words);
        self.words = words;
        Ok(self)
    }

    /// Puts `line` before the program's command line, such as `ip netns exec NAME`.
    pub fn within(mut self, line: &[OsString]) -> Node {
        self.within = line.to_vec();
        self
    }

    /// Returns the path of `db/NAME`, `run/NAME` or `log/NAME`.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the path of a database's file, and creates its directory. `db` is `nb` or `sb`, here and below.
    pub fn database(&self, db: &str) -> Result<PathBuf> {
        fs::create_dir_all(self.path("db"))?;
        Ok(self.path(&format!("db/ovn_ic_{db}_db.db")))
    }

    /// Returns the path of a database's client socket.
    pub fn socket(&self, db: &str) -> PathBuf {
        self.path(&format!("run/ovn_ic_{db}_db.sock"))
    }

    /// Returns the path of a database's control socket.
    pub fn control_socket(&self, db: &str) -> PathBuf {
        self.path(&format!("run/ovn_ic_{db}_db.ctl"))
    }

    /// Starts the process without waiting.
    pub fn launch(&mut self) -> Result<()> {
        let output = fs::File::create(self.path("output"))?;
        self.launch_to(output.try_clone()?, output)
    }

    /// Starts the process without waiting, with other destinations for its standard output and standard error.
    pub fn launch_to(&mut self, output: impl Into<Stdio>, console: impl Into<Stdio>) -> Result<()> {
        ensure!(self.process.is_none(), "it runs already");
        let (first, others) = self.words.split_first().context("its name")?;
        let mut command = process::command(&self.within, first);
        if let Some(user) = self.user {
            command.uid(user).gid(user);
        }
        command
            .args(others)
            .args(&self.arguments)
            .env_clear()
            .envs(self.environment.iter().cloned())
            .current_dir(self.directory.path())
            .stdin(Stdio::null())
            .stdout(output)
            .stderr(console);
        self.process = Some(Process::spawn(command)?);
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
                client.deadline = DEADLINE;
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

    fn try_wait(&mut self) -> Result<Option<ExitStatus>> {
        Ok(match &mut self.process {
            Some(process) => process.exit_status()?,
            None => None,
        })
    }

    /// Waits for the end of the process.
    pub fn end(&mut self) -> Result<ExitStatus> {
        let status = wait_for("the program's end", || self.try_wait());
        let status = status.with_context(|| self.said())?;
        self.process = None;
        Ok(status)
    }

    /// Starts a process that ends by itself. Returns its exit status and output.
    pub fn run_to_end(&mut self) -> Result<(i32, String)> {
        self.launch()?;
        let status = self.end()?;
        Ok((status.code().context("a signal")?, self.said()))
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        self.process
            .as_ref()
            .context("the node is not running")?
            .signal(signal)
    }

    /// Stops the process by SIGTERM. Fails unless it ends successfully.
    pub fn stop(&mut self) -> Result<()> {
        self.signal(Signal::TERM)?;
        let status = self.end()?;
        ensure!(status.success(), "{status}: {}", self.said());
        Ok(())
    }

    /// Returns the process's ID, or `None` if it is not running.
    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Process::pid)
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

pub fn must_be_root() -> Result<()> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "this test becomes other users and mounts file systems: run it as root"
    );
    Ok(())
}
