//! Servers that are the members of one clustered database, with any schema and the files of `ovsdb-tool`.

use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ovsdb_testkit::environment::short_temp_dir;
use serde_json::Value;
use tempfile::TempDir;

use super::{Options, Server, Source};
use crate::cluster::status::Status;
use crate::ports::free_port;
use crate::programs::{Program, tool};
use crate::wait::{eventually, wait_for};

/// Creates the file of the first member of a new cluster.
///
/// # Errors
/// If `ovsdb-tool` fails.
pub fn create_cluster(file: &Path, schema: &Path, address: &str) -> Result<()> {
    create_with_timer(file, schema, address, None)
}

fn create_with_timer(file: &Path, schema: &Path, address: &str, timer: Option<u32>) -> Result<()> {
    let timer = timer.map(|milliseconds| format!("--election-timer={milliseconds}"));
    let arguments = ["create-cluster".as_ref(), file, schema, address.as_ref()];
    tool("ovsdb-tool", timer.iter().map(Path::new).chain(arguments)).map(drop)
}

/// Creates the file of a server that joins a cluster through `remotes`.
///
/// # Errors
/// If `ovsdb-tool` fails.
pub fn join_cluster(file: &Path, database: &str, address: &str, remotes: &[String]) -> Result<()> {
    let arguments = [
        "join-cluster",
        file.to_str().context("UTF-8")?,
        database,
        address,
    ];
    let remotes = remotes.iter().map(String::as_str);
    tool("ovsdb-tool", arguments.into_iter().chain(remotes)).map(drop)
}

/// The servers, as a slice in the order in which they were added.
#[derive(Debug)]
pub struct Members {
    servers: Vec<Server>,
    addresses: Vec<String>,
    database: String,
    /// The election timer in milliseconds, or `None` for the default.
    election_timer: Option<u32>,
    dir: TempDir,
}

impl Members {
    /// Prepares a cluster with this schema text. It has no member yet.
    ///
    /// # Errors
    /// If the schema has no name, or cannot be written.
    pub fn new(schema: &str) -> Result<Self> {
        let parsed: Value = serde_json::from_str(schema)?;
        let database = parsed["name"].as_str().context("a schema without a name")?;
        let dir = tempfile::Builder::new()
            .prefix("members-")
            .tempdir_in(short_temp_dir())?;
        std::fs::write(dir.path().join("schema"), schema)?;
        Ok(Self {
            servers: Vec::new(),
            addresses: Vec::new(),
            database: database.to_owned(),
            election_timer: None,
            dir,
        })
    }

    /// Sets the election timer that the cluster is created with. A long one keeps the leader on a busy machine.
    #[must_use]
    pub fn with_election_timer(mut self, milliseconds: u32) -> Self {
        self.election_timer = Some(milliseconds);
        self
    }

    /// Starts one member for each program on free TCP ports, and waits until all have joined.
    ///
    /// # Errors
    /// If a server does not start or join.
    pub fn start(schema: &str, programs: &[Program], options: &Options) -> Result<Self> {
        let mut members = Self::new(schema)?;
        for program in programs {
            members.add(
                *program,
                &format!("tcp:127.0.0.1:{}", free_port()?),
                options,
            )?;
        }
        members.wait_until_whole()?;
        Ok(members)
    }

    /// Starts a server with this Raft address, and returns its index. The first one creates the cluster, and each
    /// later one joins through those before it. Does not wait until it has joined.
    ///
    /// # Errors
    /// If the server does not start.
    pub fn add(&mut self, program: Program, address: &str, options: &Options) -> Result<usize> {
        let remotes = self.addresses.clone();
        self.add_through(program, address, &remotes, options)
    }

    /// Works like [`Members::add`], but joins through `remotes`. With none, the server creates a cluster.
    ///
    /// # Errors
    /// If the server does not start.
    pub fn add_through(
        &mut self,
        program: Program,
        address: &str,
        remotes: &[String],
        options: &Options,
    ) -> Result<usize> {
        let index = self.servers.len();
        let file = self.path(&format!("{index}.db"));
        match remotes {
            [] => create_with_timer(&file, &self.path("schema"), address, self.election_timer)?,
            _ => join_cluster(&file, &self.database, address, remotes)?,
        }
        self.servers
            .push(Server::start(program, &Source::File(file), options)?);
        self.addresses.push(address.to_owned());
        Ok(index)
    }

    /// Returns a path in the directory of the database files.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the Raft address of a member.
    #[must_use]
    pub fn address(&self, index: usize) -> &str {
        &self.addresses[index]
    }

    /// Returns a member's `cluster/status`.
    ///
    /// # Errors
    /// If the member does not reply.
    pub fn status(&self, index: usize) -> Result<Status> {
        Status::parse(&self.servers[index].control("cluster/status", &[&self.database])?)
    }

    fn running(&self) -> impl Iterator<Item = usize> {
        (0..self.len()).filter(|index| self.servers[*index].pid().is_some())
    }

    /// Waits until each running server has joined, and knows a leader and all members.
    ///
    /// # Errors
    /// If that does not happen.
    pub fn wait_until_whole(&self) -> Result<()> {
        self.running()
            .try_for_each(|index| self.wait_for_member(index, self.len()))
    }

    /// Waits until a server has joined, and knows a leader and exactly `count` members.
    ///
    /// # Errors
    /// If that does not happen.
    pub fn wait_for_member(&self, index: usize, count: usize) -> Result<()> {
        let joined = eventually(|| {
            let status = self.status(index)?;
            let is_member = status.status == "cluster member" && status.leader != "unknown";
            ensure!(is_member && status.servers.len() == count, "{status:?}");
            Ok(())
        });
        joined.with_context(|| self.servers[index].said())
    }

    /// Waits until a running server is the leader, and returns its index.
    ///
    /// # Errors
    /// If none is elected.
    pub fn leader(&self) -> Result<usize> {
        let is_leader = |index: &usize| self.status(*index).is_ok_and(|it| it.role == "leader");
        wait_for("a leader", || Ok(self.running().find(is_leader)))
    }
}

impl Deref for Members {
    type Target = [Server];

    fn deref(&self) -> &[Server] {
        &self.servers
    }
}

impl DerefMut for Members {
    fn deref_mut(&mut self) -> &mut [Server] {
        &mut self.servers
    }
}
