//! The interconnection database under test.

use std::ffi::OsString;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::Result;
use rustix::process::Signal;

use super::database::Database;
use crate::browser::OTHER_HOST;
use crate::daemon::Daemon;
use crate::ports::free_port;
use crate::programs::{Program, executable, require};
use crate::server::create_database;

/// One of the two databases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// `OVN_IC_Northbound`.
    Northbound,
    /// `OVN_IC_Southbound`.
    Southbound,
}

/// A server or cluster that serves both databases, with faults for tests.
pub trait Interconnect {
    /// Returns the value of `--db` for clients: one remote, or several with commas.
    fn remotes(&self, side: Side) -> String;
    /// Returns the same for the clients on the host of a zone.
    fn remotes_of_zone(&self, _zone: u8, side: Side) -> String {
        self.remotes(side)
    }
    /// Returns the Unix socket of a server for reading a database.
    fn socket(&self, side: Side) -> PathBuf;
    /// Stops all servers gracefully, and starts them again with the same files.
    ///
    /// # Errors
    /// If a server does not stop or start.
    fn restart(&mut self) -> Result<()>;
    /// Kills all servers, as a crash would, and starts them again.
    ///
    /// # Errors
    /// If a server does not start.
    fn crash(&mut self) -> Result<()>;
}

/// The function that causes a fault.
pub type Inflict<'a> = Box<dyn FnMut(&mut dyn Interconnect) -> Result<()> + 'a>;

/// A fault during the sequence. After it both zones must converge without help, and no row may be missing.
pub struct Fault<'a> {
    /// The name in reports.
    pub name: &'a str,
    /// Causes the fault. Returns when the server should work again.
    pub inflict: Inflict<'a>,
}

/// Returns the faults that a standalone server must survive.
#[must_use]
pub fn standalone_faults() -> Vec<Fault<'static>> {
    vec![
        Fault {
            name: "restart of the server",
            inflict: Box::new(|server| server.restart()),
        },
        Fault {
            name: "kill -9 of the server",
            inflict: Box::new(|server| server.crash()),
        },
    ]
}

/// A server without a cluster: two `ovsdb-server` processes, or one ovn-ic-db.
#[derive(Debug)]
pub struct Standalone {
    daemons: Vec<Daemon>,
    dir: PathBuf,
    ports: Ports,
}

/// The TCP ports of a server. An `ovsdb-server` has no HTTP.
#[derive(Clone, Copy, Debug)]
struct Ports {
    northbound: u16,
    southbound: u16,
    http: u16,
}

impl Ports {
    fn free() -> Result<Self> {
        Ok(Self {
            northbound: free_port()?,
            southbound: free_port()?,
            http: free_port()?,
        })
    }

    fn of(self, side: Side) -> u16 {
        match side {
            Side::Northbound => self.northbound,
            Side::Southbound => self.southbound,
        }
    }
}

impl Standalone {
    /// Starts `program` with its files and sockets in `dir`, and without a transit switch.
    ///
    /// # Errors
    /// If the program does not start.
    pub fn start(program: Program, dir: &Path) -> Result<Self> {
        match program {
            Program::OvsdbServer => Self::reference(dir, Path::new(DEBIAN_SCHEMAS)),
            Program::OvnIcDb => {
                let ports = Ports::free()?;
                Self::with(vec![ours(dir, ports)?], dir, ports)
            }
        }
    }

    /// Starts two `ovsdb-server` processes with the schemas in the directory `schemas`.
    ///
    /// # Errors
    /// See [`Standalone::start`].
    pub fn reference(dir: &Path, schemas: &Path) -> Result<Self> {
        let ports = Ports::free()?;
        let mut daemons = Vec::new();
        for side in Side::BOTH {
            let schema = existing(&schemas.join(side.schema()))?;
            let port = Some(ports.of(side));
            daemons.push(ovsdb_server(dir, side.file_stem(), &schema, port)?);
        }
        Self::with(daemons, dir, ports)
    }

    /// Returns the HTTP address of ovn-ic-db.
    #[must_use]
    pub fn http(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.ports.http))
    }

    /// Sends a signal to the server's processes.
    ///
    /// # Errors
    /// If one does not run.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        self.daemons.iter().try_for_each(|it| it.signal(signal))
    }

    fn with(daemons: Vec<Daemon>, dir: &Path, ports: Ports) -> Result<Self> {
        let mut server = Self {
            daemons,
            dir: dir.to_owned(),
            ports,
        };
        server.start_all()?;
        Ok(server)
    }

    fn start_all(&mut self) -> Result<()> {
        for daemon in &mut self.daemons {
            daemon.start()?;
        }
        for side in Side::BOTH {
            look(self, side).wait_until_served(side.global_table())?;
        }
        for daemon in &mut self.daemons {
            daemon.check_alive()?;
        }
        Ok(())
    }
}

impl Interconnect for Standalone {
    fn remotes(&self, side: Side) -> String {
        format!("tcp:127.0.0.1:{}", self.ports.of(side))
    }

    fn socket(&self, side: Side) -> PathBuf {
        self.dir.join(format!("{}.sock", side.file_stem()))
    }

    fn restart(&mut self) -> Result<()> {
        for daemon in &mut self.daemons {
            daemon.terminate()?;
        }
        self.start_all()
    }

    fn crash(&mut self) -> Result<()> {
        for daemon in &mut self.daemons {
            daemon.kill9();
        }
        self.start_all()
    }
}

/// Returns access to one of the databases of `server`.
pub fn look(server: &dyn Interconnect, side: Side) -> Database {
    Database::new(server.socket(side), side.database())
}

impl Side {
    /// Both databases.
    pub const BOTH: [Self; 2] = [Self::Northbound, Self::Southbound];

    /// Returns the name of the database.
    #[must_use]
    pub fn database(self) -> &'static str {
        match self {
            Self::Northbound => "OVN_IC_Northbound",
            Self::Southbound => "OVN_IC_Southbound",
        }
    }

    /// Returns the start of its file names in a default installation.
    #[must_use]
    pub fn file_stem(self) -> &'static str {
        match self {
            Self::Northbound => "ovn_ic_nb_db",
            Self::Southbound => "ovn_ic_sb_db",
        }
    }

    /// Returns the file name of the schema in Debian's packages.
    #[must_use]
    pub fn schema(self) -> &'static str {
        match self {
            Self::Northbound => "ovn-ic-nb.ovsschema",
            Self::Southbound => "ovn-ic-sb.ovsschema",
        }
    }

    /// Returns the table that has the database's global row.
    #[must_use]
    pub fn global_table(self) -> &'static str {
        match self {
            Self::Northbound => "IC_NB_Global",
            Self::Southbound => "IC_SB_Global",
        }
    }
}

/// Directory of OVN's schemas in Debian's packages.
const DEBIAN_SCHEMAS: &str = "/usr/share/ovn";

/// Returns a schema file of Debian's OVN packages.
///
/// # Errors
/// If the file is missing. The error names the package.
pub fn debian_schema(name: &str) -> Result<PathBuf> {
    existing(&Path::new(DEBIAN_SCHEMAS).join(name))
}

fn existing(file: &Path) -> Result<PathBuf> {
    anyhow::ensure!(
        file.is_file(),
        "{} is missing: apt-get install ovn-common",
        file.display()
    );
    Ok(file.to_owned())
}

/// Prepares Debian's `ovsdb-server` with a new database `STEM.db` in `dir`. It is not started yet. It listens on
/// `STEM.sock`, and on a TCP port if one is given.
///
/// # Errors
/// If a program or the schema is missing.
pub fn ovsdb_server(dir: &Path, stem: &str, schema: &Path, port: Option<u16>) -> Result<Daemon> {
    let file = |end: &str| dir.join(format!("{stem}{end}")).display().to_string();
    create_database(Path::new(&file(".db")), schema)?;
    let mut arguments: Vec<OsString> = [
        "--no-chdir".to_owned(),
        format!("--remote=punix:{}", file(".sock")),
        format!("--unixctl={}", file(".ctl")),
        format!("--pidfile={}", file(".pid")),
        format!("--log-file={}", file(".log")),
        "-vconsole:off".to_owned(),
        file(".db"),
    ]
    .map(OsString::from)
    .to_vec();
    if let Some(port) = port {
        arguments.insert(0, format!("--remote=ptcp:{port}:127.0.0.1").into());
    }
    Ok(Daemon::new(
        require("ovsdb-server", "openvswitch-common")?,
        arguments,
        file(".out").into(),
    ))
}

fn ours(dir: &Path, ports: Ports) -> Result<Daemon> {
    fs::create_dir_all(dir)?;
    let path = dir.as_os_str().to_owned();
    let environment = vec![
        ("OVN_DBDIR".into(), path.clone()),
        ("OVN_RUNDIR".into(), path.clone()),
        ("OVN_LOGDIR".into(), path),
        (
            "OVN_IC_DB_NB_PORT".into(),
            ports.northbound.to_string().into(),
        ),
        (
            "OVN_IC_DB_SB_PORT".into(),
            ports.southbound.to_string().into(),
        ),
        ("OVN_IC_DB_LISTEN".into(), "127.0.0.1".into()),
        (
            "OVN_IC_DB_HTTP".into(),
            format!("127.0.0.1:{}", ports.http).into(),
        ),
        ("OVN_IC_DB_HTTP_NAMES".into(), OTHER_HOST.into()),
        // The same durability as that of `ovsdb-server`, so that the times can be compared.
        ("OVN_IC_DB_DURABLE".into(), "asked".into()),
        ("TS_NAME".into(), "".into()),
    ];
    Ok(Daemon::new(
        executable(Program::OvnIcDb)?,
        vec!["run".into()],
        dir.join("output"),
    )
    .with_environment(environment))
}
