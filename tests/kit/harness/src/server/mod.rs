//! A server with the command line of `ovsdb-server`: the original program, or `ovn-ic-db ovsdb-server`.

mod members;
mod resources;

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use anyhow::{Context, Result, bail, ensure};
use ovsdb_testkit::environment::short_temp_dir;
use rustix::process::Signal;
use serde_json::{Value, json};
use sha1::{Digest, Sha1};
use tempfile::TempDir;

use crate::client::Client;
use crate::ports::free_port;
use crate::process::{self, Process};
use crate::programs::{Program, executable, workers};
use crate::wait::wait_for;

pub use members::{Members, create_cluster, join_cluster};

/// The data that a server starts with.
#[derive(Clone, Debug)]
pub enum Source {
    /// A new, empty database with the schema in this file.
    Schema(PathBuf),
    /// A new, empty database with this schema.
    SchemaText(String),
    /// This database file. It is used in place and kept.
    File(PathBuf),
    /// No file: the server is a relay of `DATABASE:REMOTES`.
    Relay(String),
}

/// Additions to the standard command line.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Whether the server also listens on a free TCP port of 127.0.0.1.
    pub tcp: bool,
    /// Additional arguments, before the database file.
    pub arguments: Vec<OsString>,
    /// Additional environment variables.
    pub environment: Vec<(OsString, OsString)>,
    /// Maximum number of open files (`ulimit -n`), or `None` for the default.
    pub file_limit: Option<u32>,
    /// Another version of the program, or `None` for the usual one.
    pub executable: Option<PathBuf>,
}

impl Options {
    /// Returns the options of a server that also listens on TCP.
    #[must_use]
    pub fn with_tcp() -> Self {
        Self {
            tcp: true,
            ..Self::default()
        }
    }
}

/// A running server, with a temporary directory for its sockets and logs. Dropping it kills the process and removes the
/// directory.
#[derive(Debug)]
pub struct Server {
    program: Program,
    options: Options,
    database: PathBuf,
    port: Option<u16>,
    process: Option<Process>,
    dir: TempDir,
}

/// Creates an empty standalone database file, whose only record is the schema. Unlike `ovsdb-tool create`, this needs
/// no installed program, and does not validate the schema.
///
/// # Errors
/// If the schema is not JSON, or the file exists.
pub fn create_database(file: &Path, schema: &Path) -> Result<()> {
    let text = fs::read_to_string(schema).with_context(|| schema.display().to_string())?;
    let record = format!("{}\n", serde_json::from_str::<Value>(&text)?);
    let mut content = format!("OVSDB JSON {} ", record.len()).into_bytes();
    for byte in Sha1::digest(&record) {
        write!(content, "{byte:02x}")?;
    }
    write!(content, "\n{record}")?;
    Ok(File::create_new(file)?.write_all(&content)?)
}

impl Server {
    /// Starts a server, and waits until it replies on its socket and its port.
    ///
    /// # Errors
    /// If the server does not start. The error contains the end of its output and log.
    pub fn start(program: Program, source: &Source, options: &Options) -> Result<Self> {
        let dir = tempfile::Builder::new()
            .prefix("ovsdb-")
            .tempdir_in(short_temp_dir())?;
        let database = match source {
            Source::File(file) => file.clone(),
            Source::Relay(of) => format!("relay:{of}").into(),
            Source::Schema(schema) => {
                let file = dir.path().join("db.db");
                create_database(&file, schema)?;
                file
            }
            Source::SchemaText(text) => {
                let schema = dir.path().join("db.ovsschema");
                fs::write(&schema, text)?;
                let file = dir.path().join("db.db");
                create_database(&file, &schema)?;
                file
            }
        };
        let port = if options.tcp {
            Some(free_port()?)
        } else {
            None
        };
        let mut server = Self {
            program,
            options: options.clone(),
            database,
            port,
            process: None,
            dir,
        };
        server.start_again()?;
        Ok(server)
    }

    /// Starts the process again after [`Server::kill9`] or [`Server::terminate`], with the same file, socket and port.
    ///
    /// # Errors
    /// See [`Server::start`]. Also if the server still runs.
    pub fn start_again(&mut self) -> Result<()> {
        ensure!(self.process.is_none(), "the server is still running");
        let executable = match &self.options.executable {
            Some(path) => path.clone(),
            None => executable(self.program)?,
        };
        let mut command = match self.options.file_limit {
            None => process::command(&[], executable),
            Some(limit) => {
                let mut shell = process::command(&[], "/bin/sh");
                let script = format!("ulimit -n {limit}; exec \"$0\" \"$@\"");
                shell.arg("-c").arg(script).arg(executable);
                shell
            }
        };
        if self.program == Program::OvnIcDb {
            command.arg("ovsdb-server").envs(workers());
        }
        command
            .arg("--no-chdir")
            .arg(prefixed("--remote=punix:", &self.socket()))
            .arg(prefixed("--unixctl=", &self.control_socket()))
            .arg(prefixed("--pidfile=", &self.dir.path().join("db.pid")))
            .arg(prefixed("--log-file=", &self.log()))
            .arg("-vconsole:off");
        if let Some(port) = self.port {
            command.arg(format!("--remote=ptcp:{port}:127.0.0.1"));
        }
        command
            .args(&self.options.arguments)
            .envs(self.options.environment.iter().cloned())
            .arg(&self.database)
            .current_dir(self.dir.path());
        self.process = Some(Process::spawn_logged(command, &self.output())?);
        let ready = wait_for("the server's first reply", || {
            if let Some(status) = self.ended()? {
                bail!("the server ended with {status}");
            }
            Ok(self.check_reachable().ok())
        });
        if let Err(error) = ready {
            let text = self.said();
            self.kill9();
            return Err(error.context(text));
        }
        Ok(())
    }

    /// Starts another program with the same file, socket and port.
    ///
    /// # Errors
    /// See [`Server::start_again`].
    pub fn start_as(&mut self, program: Program) -> Result<()> {
        self.program = program;
        self.start_again()
    }

    /// Checks that the server replies on its socket and its port.
    fn check_reachable(&self) -> Result<()> {
        self.client()?.call("list_dbs", json!([]))?;
        if self.port.is_some() {
            self.tcp_client()?.call("list_dbs", json!([]))?;
        }
        Ok(())
    }

    /// Returns the exit status if the process has ended by itself.
    ///
    /// # Errors
    /// If the status cannot be read.
    pub fn ended(&mut self) -> Result<Option<ExitStatus>> {
        match &mut self.process {
            None => Ok(None),
            Some(process) => process.exit_status(),
        }
    }

    /// Checks that the server still runs, unless it was stopped.
    ///
    /// # Errors
    /// If it has exited by itself. The error contains the end of its log.
    pub fn check_alive(&mut self) -> Result<()> {
        match self.ended()? {
            None => Ok(()),
            Some(status) => bail!("the server exited with {status}: {}", self.said()),
        }
    }

    /// Kills the process, as a crash would.
    pub fn kill9(&mut self) {
        self.process = None;
    }

    /// Stops the process by SIGTERM, and waits for its end.
    ///
    /// # Errors
    /// If the process does not run, or does not end in time. It is killed then.
    pub fn terminate(&mut self) -> Result<ExitStatus> {
        let process = self.process.take().context("the server is not running")?;
        process.terminate().with_context(|| self.said())
    }

    /// Sends a signal to the process.
    ///
    /// # Errors
    /// If the process does not run.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        self.process
            .as_ref()
            .context("the server is not running")?
            .signal(signal)
    }

    /// Stops the server with [`Server::terminate`] and starts it with [`Server::start_again`].
    ///
    /// # Errors
    /// See these two functions.
    pub fn restart(&mut self) -> Result<()> {
        self.terminate()?;
        self.start_again()
    }

    /// Connects over the Unix socket.
    ///
    /// # Errors
    /// If the server does not listen on it.
    pub fn client(&self) -> Result<Client> {
        Ok(Client::unix(&self.socket())?)
    }

    /// Connects over TCP.
    ///
    /// # Errors
    /// If the server was started without TCP, or does not accept the connection.
    pub fn tcp_client(&self) -> Result<Client> {
        let address = self.tcp_address().context("started without TCP")?;
        Ok(Client::tcp(address)?)
    }

    /// Runs a command of the control socket, as `ovs-appctl` does, and returns its output.
    ///
    /// # Errors
    /// If the command fails. The error contains its message.
    pub fn control(&self, command: &str, arguments: &[&str]) -> Result<String> {
        let mut client = Client::unix(&self.control_socket())?;
        match client.call(command, json!(arguments))? {
            Value::String(text) => Ok(text),
            other => bail!("{command}: expected a string, got {other}"),
        }
    }

    /// Returns the program that runs.
    #[must_use]
    pub fn program(&self) -> Program {
        self.program
    }

    /// Returns the process ID, or `None` if the server does not run.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Process::pid)
    }

    /// Returns the directory of the sockets and logs. It is removed when the server is dropped.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.dir.path()
    }

    /// Returns the Unix socket for clients.
    #[must_use]
    pub fn socket(&self) -> PathBuf {
        self.dir.path().join("db.sock")
    }

    /// Returns the control socket.
    #[must_use]
    pub fn control_socket(&self) -> PathBuf {
        self.dir.path().join("db.ctl")
    }

    /// Returns the TCP address for clients, or `None` if the server was started without TCP.
    #[must_use]
    pub fn tcp_address(&self) -> Option<SocketAddr> {
        self.port.map(|port| (Ipv4Addr::LOCALHOST, port).into())
    }

    /// Returns the database file.
    #[must_use]
    pub fn database(&self) -> &Path {
        &self.database
    }

    /// Returns the log file.
    #[must_use]
    pub fn log(&self) -> PathBuf {
        self.dir.path().join("db.log")
    }

    /// Returns the file for the standard output and the standard error.
    fn output(&self) -> PathBuf {
        self.dir.path().join("output")
    }

    /// Returns the end of the log and of the output, for error texts.
    #[must_use]
    pub fn said(&self) -> String {
        let mut text = format!("{:?} on {}", self.program, self.database.display());
        for file in [self.log(), self.output()] {
            let content = fs::read(&file).unwrap_or_default();
            let from = content.len().saturating_sub(4000);
            let end = String::from_utf8_lossy(&content[from..]);
            if !end.trim().is_empty() {
                text.push_str(&format!(
                    "\n--- end of {}:\n{}",
                    file.display(),
                    end.trim_end()
                ));
            }
        }
        text
    }
}

fn prefixed(option: &str, path: &Path) -> OsString {
    let mut argument = OsString::from(option);
    argument.push(path);
    argument
}
