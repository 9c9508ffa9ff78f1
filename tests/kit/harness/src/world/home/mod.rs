//! The servers of the Northbound and the Southbound database in a complete OVN, and their faults.

pub mod clusters;
pub mod relayed;
pub mod standalone;

use std::fmt::Debug;
use std::path::PathBuf;

use anyhow::{Result, ensure};

use super::database::Database;
use crate::server::Server;
use crate::wait::wait_for;

/// One of the two databases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bound {
    /// `OVN_Northbound`.
    North,
    /// `OVN_Southbound`.
    South,
}

impl Bound {
    /// Both databases.
    pub const BOTH: [Self; 2] = [Self::North, Self::South];

    /// Returns the name of the database.
    #[must_use]
    pub fn database(self) -> &'static str {
        match self {
            Self::North => "OVN_Northbound",
            Self::South => "OVN_Southbound",
        }
    }

    /// Returns the file name of the schema in Debian's packages.
    #[must_use]
    pub fn schema(self) -> &'static str {
        match self {
            Self::North => "ovn-nb.ovsschema",
            Self::South => "ovn-sb.ovsschema",
        }
    }
}

/// A fault of the servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The name in reports.
    pub name: &'static str,
    /// Whether all clients can still write before the repair.
    pub survived: bool,
}

/// The servers of both databases.
pub trait Home: Debug {
    /// Returns the remotes of a database for clients, with commas.
    fn remotes(&self, bound: Bound) -> String;

    /// Returns the remotes of the Southbound database for the `ovn-controller` of a chassis. The first chassis is
    /// number 0.
    fn remotes_of_chassis(&self, number: usize) -> String {
        let _ = number;
        self.remotes(Bound::South)
    }

    /// Returns the sockets for reading a database.
    fn sockets(&self, bound: Bound) -> Vec<PathBuf>;

    /// Returns the faults that can be caused.
    fn faults(&self) -> &'static [Fault];

    /// Causes a fault, given by its index in [`Home::faults`].
    ///
    /// # Errors
    /// If a server cannot be killed.
    fn inflict(&mut self, fault: usize) -> Result<()>;

    /// Starts the killed servers again, with their existing files.
    ///
    /// # Errors
    /// If a server does not start.
    fn mend(&mut self) -> Result<()>;

    /// Returns all servers.
    fn servers(&mut self) -> Vec<&mut Server>;

    /// Returns the sockets of all servers that have the Southbound database.
    fn copies(&self) -> Vec<PathBuf> {
        self.sockets(Bound::South)
    }

    /// Checks that all servers still run.
    ///
    /// # Errors
    /// If a server has ended by itself.
    fn check_alive(&mut self) -> Result<()> {
        for server in self.servers() {
            ensure!(
                server.pid().is_some() && server.ended()?.is_none(),
                "the server ended: {}",
                server.said()
            );
        }
        Ok(())
    }

    /// Returns the end of each server's log and output.
    fn said(&mut self) -> String {
        let said: Vec<String> = self.servers().iter().map(|server| server.said()).collect();
        said.join("\n")
    }

    /// Waits until all servers of the Southbound database have the same rows.
    ///
    /// # Errors
    /// If that takes too long. The error lists the differences.
    fn wait_alike(&self) -> Result<()> {
        let name = Bound::South.database();
        let mut copies: Vec<Database> = self
            .copies()
            .into_iter()
            .map(|socket| Database::new(socket, name))
            .collect();
        let mut difference = String::new();
        let waited = wait_for("the same rows on all servers", || {
            difference = match copies.split_first_mut() {
                None => return Ok(Some(())),
                Some((first, others)) => difference_of(first, others)?,
            };
            Ok(difference.is_empty().then_some(()))
        });
        waited.map_err(|error| error.context(difference))
    }
}

/// Returns the difference between `first` and the first database that is not equal to it, or an empty string.
fn difference_of(first: &mut Database, others: &mut [Database]) -> Result<String> {
    let expected = first.contents()?;
    for copy in others {
        let found = copy.contents()?;
        if found != expected {
            let only = |here: &[String], there: &[String]| -> Vec<String> {
                let only = here.iter().filter(|line| !there.contains(line));
                only.cloned().collect()
            };
            return Ok(format!(
                "{}: missing {:#?}, unexpected {:#?}",
                copy.socket().display(),
                only(&expected, &found),
                only(&found, &expected)
            ));
        }
    }
    Ok(String::new())
}

/// Starts all servers that do not run.
fn revive(servers: &mut [Server]) -> Result<()> {
    servers
        .iter_mut()
        .filter(|server| server.pid().is_none())
        .try_for_each(Server::start_again)
}
