//! One server with a file for each database.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::{Bound, Fault, Home, revive};
use crate::programs::Program;
use crate::server::{Options, Server, Source, create_database};
use crate::world::interconnect::debian_schema;

/// The server.
#[derive(Debug)]
pub struct SingleServer {
    pub(super) server: Server,
}

impl SingleServer {
    /// Starts `program` with new databases. The file of the Northbound database is in `dir`.
    ///
    /// # Errors
    /// If the program does not start.
    pub fn start(program: Program, dir: &Path) -> Result<Self> {
        let northbound = dir.join("nb.db");
        create_database(&northbound, &debian_schema(Bound::North.schema())?)?;
        let options = Options {
            tcp: true,
            arguments: vec![northbound.into()],
            ..Options::default()
        };
        let southbound = Source::Schema(debian_schema(Bound::South.schema())?);
        let server = Server::start(program, &southbound, &options)?;
        Ok(Self { server })
    }
}

impl Home for SingleServer {
    fn remotes(&self, _: Bound) -> String {
        format!("unix:{}", self.server.socket().display())
    }

    fn sockets(&self, _: Bound) -> Vec<PathBuf> {
        vec![self.server.socket()]
    }

    fn faults(&self) -> &'static [Fault] {
        &[Fault {
            name: "the server is killed",
            survived: false,
        }]
    }

    fn inflict(&mut self, _: usize) -> Result<()> {
        self.server.kill9();
        Ok(())
    }

    fn mend(&mut self) -> Result<()> {
        revive(std::slice::from_mut(&mut self.server))
    }

    fn servers(&mut self) -> Vec<&mut Server> {
        vec![&mut self.server]
    }
}
