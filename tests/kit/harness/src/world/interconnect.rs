//! The interconnection database under test.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use super::database::Database;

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
    let file = Path::new(DEBIAN_SCHEMAS).join(name);
    ensure!(
        file.is_file(),
        "{} is missing: apt-get install ovn-common",
        file.display()
    );
    Ok(file)
}
