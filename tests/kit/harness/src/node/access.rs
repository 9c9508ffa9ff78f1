//! Clients and commands for a running node.

use std::fs;
use std::net::SocketAddr;

use anyhow::{Context, Result};
use serde_json::json;

use super::Node;
use crate::cli::Cli;
use crate::client::Client;
use crate::programs::tool;

impl Node {
    /// Connects to a database's client socket.
    pub fn client(&self, db: impl AsRef<str>) -> Result<Client> {
        Ok(Client::unix(&self.socket(db))?)
    }

    /// Returns the TCP port of a database.
    pub fn port(&self, db: impl AsRef<str>) -> Result<u16> {
        let remotes = self.control(db, &["ovsdb-server/list-remotes"])?;
        let port = remotes.lines().find_map(|line| line.strip_prefix("ptcp:"));
        let port = port.and_then(|rest| rest.split(':').next());
        Ok(port.with_context(|| remotes.clone())?.parse()?)
    }

    /// Runs a command on a database's control socket. Returns its output.
    pub fn control(&self, db: impl AsRef<str>, arguments: &[&str]) -> Result<String> {
        let (command, arguments) = arguments.split_first().context("no command")?;
        let reply = Client::unix(&self.control_socket(db))?.call(command, json!(arguments))?;
        Ok(reply.as_str().context("no text")?.to_owned())
    }

    /// Lets the time pass for which a standalone server waits before it converts its databases unasked.
    pub fn skip_conversion_delay(&self) -> Result<()> {
        self.control("sb", &["ovn-ic-db/skip-time", "30000"])
            .map(drop)
    }

    /// Runs `ovn-ic-nbctl` or `ovn-ic-sbctl` on a database's client socket. Returns its output.
    pub fn ctl(&self, db: impl AsRef<str>, arguments: &[&str]) -> Result<String> {
        let db = db.as_ref();
        let database = format!("--db=unix:{}", self.socket(db).display());
        let all = [&["--timeout=120", database.as_str()][..], arguments].concat();
        tool(&format!("ovn-ic-{db}ctl"), all)
    }

    /// Returns a shell in the node's directory. It has none of the node's settings, as with the Debian package.
    pub fn cli(&self) -> Cli {
        Cli::new()
            .at(self.folder())
            .set("OVN_RUNDIR", self.path("run"))
    }

    /// Returns [`Node::cli`] with the flags for the node's ports at 127.0.0.1 in `$TCP` and `$SSL`.
    pub fn cli_with_ports(&self) -> Result<Cli> {
        let (nb, sb) = (self.port("nb")?, self.port("sb")?);
        let flags = |scheme| format!("--nb {scheme}:127.0.0.1:{nb} --sb {scheme}:127.0.0.1:{sb}");
        Ok(self.cli().set("TCP", flags("tcp")).set("SSL", flags("ssl")))
    }

    /// Returns a shell with the node's variables and namespace, as in its container.
    pub fn container_cli(&self) -> Cli {
        let cli = self.cli().within(&self.within);
        self.environment
            .iter()
            .fold(cli, |cli, (name, value)| cli.set(name, value))
    }

    /// Returns the address of the HTTP server from the log.
    pub fn http_address(&mut self) -> Result<SocketAddr> {
        self.wait("the HTTP address", |node| {
            let said = node.said();
            let rest = said
                .split("HTTP: http")
                .nth(1)
                .and_then(|rest| rest.split("://").nth(1));
            Ok(rest.and_then(|rest| rest.split_once(' ')?.0.parse().ok()))
        })
    }

    /// Waits until a standalone node has logged that it serves both databases, and returns its output.
    pub fn startup_output(&mut self) -> Result<String> {
        self.wait("the end of the startup", |node| {
            Ok(Some(node.said()).filter(|said| said.matches(" rows, on").count() >= 2))
        })
    }

    /// Waits until a database's log file contains a text, and returns the log.
    pub fn wait_for_log(&mut self, db: &str, text: &str) -> Result<String> {
        let file = self.path(&format!("log/ovsdb-server-ic-{db}.log"));
        self.wait(text, |_| {
            Ok(fs::read_to_string(&file)
                .ok()
                .filter(|log| log.contains(text)))
        })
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
