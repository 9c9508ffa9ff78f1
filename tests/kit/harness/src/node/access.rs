//! Clients and commands for a running node.

use std::fs;

use anyhow::{Context, Result};

use super::Node;
use crate::client::Client;
use crate::programs::tool;

impl Node {
    /// Connects to a database's client socket.
    pub fn client(&self, db: &str) -> Result<Client> {
        Ok(Client::unix(&self.socket(db))?)
    }

    /// Returns the TCP port of a database.
    pub fn port(&self, db: &str) -> Result<u16> {
        let remotes = self.control(db, &["ovsdb-server/list-remotes"])?;
        let port = remotes.lines().find_map(|line| line.strip_prefix("ptcp:"));
        let port = port.and_then(|rest| rest.split(':').next());
        Ok(port.with_context(|| remotes.clone())?.parse()?)
    }

    /// Runs a command on a database's control socket. Returns its output.
    pub fn control(&self, db: &str, arguments: &[&str]) -> Result<String> {
        let socket = self.control_socket(db);
        let socket = socket.to_str().context("UTF-8")?;
        tool("ovs-appctl", [&["-t", socket][..], arguments].concat())
    }

    /// Runs `ovn-ic-nbctl` or `ovn-ic-sbctl` on a database's client socket. Returns its output.
    pub fn ctl(&self, db: &str, arguments: &[&str]) -> Result<String> {
        let database = format!("--db=unix:{}", self.socket(db).display());
        let all = [&["--timeout=30", database.as_str()][..], arguments].concat();
        tool(&format!("ovn-ic-{db}ctl"), all)
    }

    /// Returns the sorted names of the files in the run directory.
    pub fn run_files(&self) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(self.path("run"))? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        Ok(names)
    }
}
