//! The two programs that are compared, and a running server of either one.

use std::io::BufRead;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use tempfile::TempDir;

use crate::dataset;

/// Maximum time until a server accepts connections.
const START_DEADLINE: Duration = Duration::from_secs(120);

/// A program with its durability setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Debian's `ovsdb-server`.
    OvsdbServer,
    /// ovn-ic-db with the durability of `ovsdb-server`: a transaction is synced before its reply only if it requests
    /// that.
    OvnIcDb,
    /// ovn-ic-db with every transaction synced before its reply.
    OvnIcDbDurable,
}

impl Role {
    /// Returns the name for the progress lines and the table.
    pub fn name(self) -> &'static str {
        match self {
            Role::OvsdbServer => "ovsdb-server",
            Role::OvnIcDb => "ovn-ic-db",
            Role::OvnIcDbDurable => "ovn-ic-db --durable=always",
        }
    }
}

/// The programs for the roles.
#[derive(Debug, Clone)]
pub struct Programs {
    ovsdb_server: PathBuf,
    /// Path of ovn-ic-db. `None` means that `ovsdb-server` runs in all roles.
    ovn_ic_db: Option<PathBuf>,
    /// Whether ovn-ic-db with the guard off takes the role of `ovsdb-server`, and enforces rules in its own.
    pub compares_guard: bool,
    /// Whether the reference is another build of ovn-ic-db.
    pub compares_builds: bool,
}

impl Programs {
    /// Finds both programs. With `same`, `ovsdb-server` runs in all roles.
    pub fn find(ovsdb_server: PathBuf, same: bool, compares_guard: bool) -> Result<Self> {
        let version = Command::new(&ovsdb_server).arg("--version").output();
        let version = version.with_context(|| {
            let program = ovsdb_server.display();
            format!("cannot run {program}: install Debian's package openvswitch-switch")
        })?;
        let compares_builds = version.stdout.starts_with(b"ovn-ic-db ");
        if same {
            return Ok(Self {
                ovsdb_server,
                ovn_ic_db: None,
                compares_guard,
                compares_builds,
            });
        }
        let ovn_ic_db = match std::env::var_os("OVN_IC_DB_BIN") {
            Some(path) => PathBuf::from(path),
            None => std::env::current_exe()?.with_file_name("ovn-ic-db"),
        };
        if !ovn_ic_db.is_file() {
            bail!(
                "{} does not exist: run `cargo build --release -p ovn-ic-db` or set OVN_IC_DB_BIN",
                ovn_ic_db.display()
            );
        }
        Ok(Self {
            ovsdb_server,
            ovn_ic_db: Some(ovn_ic_db),
            compares_guard,
            compares_builds,
        })
    }

    /// Lets ovn-ic-db run in the role of `ovsdb-server` too.
    pub fn with_own_build_as_reference(self) -> Self {
        Self {
            ovsdb_server: self.ovn_ic_db.clone().unwrap_or(self.ovsdb_server),
            compares_builds: true,
            ..self
        }
    }

    /// Returns whether `ovsdb-server` runs in all roles.
    pub fn same(&self) -> bool {
        self.ovn_ic_db.is_none()
    }

    /// Returns the first line that the program prints for `--version`.
    pub fn version(&self, role: Role) -> Result<String> {
        let mut command = Command::new(self.ovn_ic_db(role).unwrap_or(&self.ovsdb_server));
        let output = command.arg("--version").output()?;
        Ok(output
            .stdout
            .lines()
            .next()
            .transpose()?
            .unwrap_or_default())
    }

    /// Returns the path or name of `ovsdb-server`.
    pub fn ovsdb_server(&self) -> &Path {
        &self.ovsdb_server
    }

    /// Returns the path of ovn-ic-db if that program runs in this role, or `None` if `ovsdb-server` does.
    pub fn ovn_ic_db(&self, role: Role) -> Option<&Path> {
        match role {
            Role::OvsdbServer if self.compares_builds => Some(&self.ovsdb_server),
            Role::OvsdbServer if !self.compares_guard => None,
            _ => self.ovn_ic_db.as_deref(),
        }
    }

    fn command(&self, role: Role) -> Command {
        match self.ovn_ic_db(role) {
            None => Command::new(&self.ovsdb_server),
            Some(ovn_ic_db) => {
                let mut command = Command::new(ovn_ic_db);
                command.arg("ovsdb-server");
                command.arg(if role == Role::OvnIcDbDurable {
                    "--durable=always"
                } else {
                    "--durable=asked"
                });
                command
            }
        }
    }
}

/// The address that clients connect to.
#[derive(Debug, Clone)]
pub enum Endpoint {
    /// TCP, as in production.
    Tcp(SocketAddr),
    /// A Unix stream socket.
    Unix(PathBuf),
}

/// A running server with its own database. When it is dropped, its process is killed and its directory is removed.
pub struct Server {
    child: Child,
    dir: TempDir,
    tcp: SocketAddr,
    unix: bool,
    /// The time at which the process was started.
    pub started: Instant,
}

impl Server {
    /// Starts the program of `role` on a database with `rows` rows, in a new directory below `parent`. Returns at once.
    pub fn spawn(
        programs: &Programs,
        role: Role,
        parent: &Path,
        rows: usize,
        per_record: usize,
        unix: bool,
    ) -> Result<Self> {
        let dir = tempfile::Builder::new()
            .prefix("ovn-ic-db-bench-")
            .tempdir_in(parent)?;
        let at = |name: &str| dir.path().join(name);
        dataset::write_database(&at("db.db"), rows, per_record)?;
        let tcp = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
        let mut command = programs.command(role);
        command
            .arg("--no-chdir")
            .arg(format!("--remote=punix:{}", at("db.sock").display()))
            .arg(format!("--remote=ptcp:{}:127.0.0.1", tcp.port()))
            .arg(format!("--unixctl={}", at("db.ctl").display()))
            .arg(format!("--pidfile={}", at("db.pid").display()))
            .arg(format!("--log-file={}", at("db.log").display()))
            .arg("-vconsole:off")
            .arg(at("db.db"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(std::fs::File::create(at("stderr"))?);
        let started = Instant::now();
        let child = command
            .spawn()
            .with_context(|| format!("cannot start {command:?}"))?;
        Ok(Self {
            child,
            dir,
            tcp,
            unix,
            started,
        })
    }

    /// Returns the address for clients.
    pub fn endpoint(&self) -> Endpoint {
        if self.unix {
            Endpoint::Unix(self.dir.path().join("db.sock"))
        } else {
            Endpoint::Tcp(self.tcp)
        }
    }

    /// Compacts the database's file, and returns when that is done.
    pub fn compact(&self) -> Result<()> {
        appctl(&self.dir.path().join("db.ctl"), &["ovsdb-server/compact"]).map(drop)
    }

    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Repeats `attempt` every half millisecond until it succeeds. Fails when the server has ended or after
    /// [`START_DEADLINE`].
    pub fn until<T>(&mut self, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
        loop {
            let error = match attempt() {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            if let Some(status) = self.child.try_wait()? {
                bail!("the server ended ({status}): {}", self.log_end());
            }
            if self.started.elapsed() > START_DEADLINE {
                return Err(
                    error.context(format!("the server does not respond: {}", self.log_end()))
                );
            }
            std::thread::sleep(Duration::from_micros(500));
        }
    }

    /// Returns the end of the server's error output and log.
    fn log_end(&self) -> String {
        ["stderr", "db.log"]
            .map(|name| end_of(&self.dir.path().join(name)))
            .concat()
    }
}

/// Sends a command to a control socket, and returns its output.
pub fn appctl(socket: &Path, arguments: &[&str]) -> Result<String> {
    let output = Command::new("ovs-appctl")
        .arg("--target")
        .arg(socket)
        .args(arguments)
        .output()
        .context("cannot run ovs-appctl: install Debian's package openvswitch-common")?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        bail!("ovs-appctl {} failed: {said}", arguments.join(" "));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns the last ten lines of a text file.
pub fn end_of(file: &Path) -> String {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    let mut end = lines[lines.len().saturating_sub(10)..].join("\n");
    end.push('\n');
    end
}

impl Drop for Server {
    fn drop(&mut self) {
        // An error means that the process has already ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
