//! A cluster of several nodes: starts the nodes, connects to them, and keeps the files of a failed test.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use ovsdb_testkit::environment::short_temp_dir;
use serde_json::json;
use tempfile::TempDir;

use super::network::Network;
use super::options::Options;
use super::site::{Manner, Site};
use super::status::{Status, troubles};
use crate::client::Client;
use crate::keys::Authority;
use crate::node::{Kind, Node};
use crate::programs::tool;
use crate::wait::wait_for;
use crate::world::interconnect::Side;

/// A cluster of nodes, numbered from 0, with the spare nodes at the end. When it is dropped, the nodes are killed and
/// their files removed.
#[derive(Debug)]
pub struct Cluster {
    pub(super) nodes: Vec<Node>,
    site: Site,
    network: Network,
    dir: TempDir,
}

/// Starts a cluster, runs a test with it, kills the nodes, and checks their files with `ovsdb-tool`. After an error or
/// a panic the files and logs are kept, and the error contains their path.
///
/// # Errors
/// If the test fails, or the cluster does not start.
pub fn run<T>(options: &Options, test: impl FnOnce(&mut Cluster) -> Result<T>) -> Result<T> {
    let mut cluster = Cluster::new(options)?;
    cluster.dir.disable_cleanup(true);
    let outcome = cluster
        .found(&options.kinds)
        .and_then(|()| test(&mut cluster))
        .and_then(|value| cluster.check_files().map(|()| value));
    match outcome {
        Ok(value) => {
            cluster.dir.disable_cleanup(false);
            Ok(value)
        }
        // The cause comes before the long report, so that truncated output still shows it.
        Err(error) => Err(anyhow!("{error:?}\n{}", cluster.report())),
    }
}

impl Cluster {
    /// Creates the nodes without files, and does not start them.
    ///
    /// # Errors
    /// If the network or the directories cannot be created.
    pub fn new(options: &Options) -> Result<Self> {
        let (count, all) = (options.kinds.len(), options.kinds.len() + options.spare);
        let network = Network::make(options.wiring, all)?;
        let dir = tempfile::Builder::new()
            .prefix("cluster-")
            .tempdir_in(short_temp_dir())?;
        let nodes = (0..all).map(|number| {
            let within = [options.within.clone(), network.at_node(number)].concat();
            Node::of_cluster(dir.path(), number).map(|node| node.within(&within))
        });
        let keys = dir.path().join("tls");
        if options.tls {
            Authority::new(&keys)?.issue("node")?.put(&keys)?;
        }
        let nodes: Vec<Node> = nodes.collect::<Result<_>>()?;
        if let Some(delay) = options.sync_delay {
            for node in &nodes {
                node.intercept_syncs()?;
                node.delay_syncs(delay)?;
            }
        }
        Ok(Self {
            nodes,
            site: Site {
                addresses: (0..count).map(|number| network.address(number)).collect(),
                ports: network.ports(),
                tls: options.tls.then_some(keys),
                election_timer: options.election_timer,
                variables: options.variables.clone(),
            },
            network,
            dir,
        })
    }

    /// Starts a cluster, and waits until all nodes are members.
    ///
    /// # Errors
    /// See [`Cluster::new`] and [`Cluster::found`].
    pub fn started(options: &Options) -> Result<Self> {
        let mut cluster = Self::new(options)?;
        cluster.found(&options.kinds)?;
        Ok(cluster)
    }

    /// Replaces each `@N` in a text with the address of node N. This works only with loopback addresses.
    #[must_use]
    pub fn addressed(&self, text: &str) -> String {
        let first = self.network.address(0).to_string();
        text.replace('@', first.trim_end_matches('0'))
    }

    /// Starts ovn-ic-db without waiting, and without `LOCAL_IP`, `NODE_IPS`, `LEADER_IP` or HTTP. The words of
    /// `settings` that have the form `NAME=VALUE` are added to its environment, after [`Cluster::addressed`].
    ///
    /// # Errors
    /// If the node is running.
    pub fn launch_with(&mut self, number: usize, settings: &str) -> Result<()> {
        let settings = self.addressed(settings);
        let own: Vec<_> = settings
            .split_whitespace()
            .filter_map(|word| word.split_once('='))
            .collect();
        let node = &mut self.nodes[number];
        node.set_kind(Kind::OvnIcDb)?;
        self.site.configure(node, &own);
        node.launch()
    }

    /// Adds a spare node to the addresses that all later started nodes receive, and returns its number.
    ///
    /// # Errors
    /// If no spare node is left ([`Options::spare`]).
    pub fn add_node(&mut self) -> Result<usize> {
        let number = self.site.addresses.len();
        ensure!(number < self.nodes.len(), "no spare node is left");
        self.site.addresses.push(self.network.address(number));
        Ok(number)
    }

    /// Like [`Cluster::add_node`], and also allows the node to join if the cluster runs ovn-ic-db.
    ///
    /// # Errors
    /// If no spare node is left, or the cluster does not store the permission.
    pub fn allow_node(&mut self) -> Result<usize> {
        let number = self.add_node()?;
        if self.nodes[0].kind() == Kind::OvnIcDb {
            let line = format!("cluster add {}", self.network.address(number));
            self.wait(0, &line, 0, "may join")?;
        }
        Ok(number)
    }

    /// Starts every node, and waits until all are members. The first node creates the cluster.
    ///
    /// # Errors
    /// If a node does not start or does not become a member in time.
    pub fn found(&mut self, kinds: &[Kind]) -> Result<()> {
        for (number, kind) in kinds.iter().enumerate() {
            let manner = match number {
                0 => Manner::Found,
                _ => Manner::Join(0),
            };
            self.site.launch(&mut self.nodes[number], *kind, manner)?;
        }
        self.wait_until_whole().context("a new cluster")
    }

    /// Returns the number of nodes without the spare ones.
    #[must_use]
    pub fn size(&self) -> usize {
        self.site.addresses.len()
    }

    /// Returns a node.
    ///
    /// # Panics
    /// If there is no node with this number.
    #[must_use]
    pub fn node(&self, number: usize) -> &Node {
        &self.nodes[number]
    }

    /// Returns a node for changes and faults.
    ///
    /// # Panics
    /// If there is no node with this number.
    pub fn node_mut(&mut self, number: usize) -> &mut Node {
        &mut self.nodes[number]
    }

    /// Starts a node with its files, as the kind that it had last.
    ///
    /// # Errors
    /// If the node does not start.
    pub fn start(&mut self, number: usize) -> Result<()> {
        let kind = self.nodes[number].kind();
        self.start_as(number, kind)
    }

    /// Starts a node as this kind, with its files. A node without files joins the cluster.
    ///
    /// # Errors
    /// If the node does not start.
    pub fn start_as(&mut self, number: usize, kind: Kind) -> Result<()> {
        let other = (0..self.size()).find(|other| *other != number);
        let manner = Manner::Join(other.unwrap_or(number));
        self.site.launch(&mut self.nodes[number], kind, manner)
    }

    /// Starts an ovn-ic-db node without files. It creates a new cluster or joins one.
    ///
    /// # Errors
    /// If the node does not start.
    pub fn start_in(&mut self, number: usize, manner: Manner) -> Result<()> {
        self.site
            .launch(&mut self.nodes[number], Kind::OvnIcDb, manner)
    }

    /// Delays the syncs of all nodes, as slow shared storage does. Zero makes the disks fast again.
    ///
    /// # Errors
    /// If the cluster has no [`Options::sync_delay`].
    pub fn delay_syncs(&self, delay: Duration) -> Result<()> {
        self.nodes.iter().try_for_each(|it| it.delay_syncs(delay))
    }

    /// Returns the HTTP address of an ovn-ic-db node.
    #[must_use]
    pub fn http(&self, number: usize) -> SocketAddr {
        self.site.http(number)
    }

    /// Returns the directory of `key`, `cert` and `cacert`, or `None` in a cluster without TLS.
    #[must_use]
    pub fn keys(&self) -> Option<&Path> {
        self.site.tls.as_deref()
    }

    /// Returns the port for the other members of a database. It is the same on all nodes.
    #[must_use]
    pub fn raft_port(&self, side: Side) -> u16 {
        match side {
            Side::Northbound => self.site.ports.northbound_raft,
            Side::Southbound => self.site.ports.southbound_raft,
        }
    }

    /// Returns the network.
    #[must_use]
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// Returns the numbers of the nodes that run and are not frozen.
    #[must_use]
    pub fn working(&self) -> Vec<usize> {
        (0..self.nodes.len())
            .filter(|number| self.nodes[*number].works())
            .collect()
    }

    /// Returns the sockets of all nodes, including the spare ones, for clients of one database. They are in the order
    /// of the nodes.
    #[must_use]
    pub fn sockets(&self, side: Side) -> Vec<PathBuf> {
        self.nodes.iter().map(|node| node.socket(side)).collect()
    }

    /// Returns the value of `--db` for clients in the network: the TCP addresses of all nodes, including the spare
    /// ones, with commas.
    #[must_use]
    pub fn remotes(&self, side: Side) -> String {
        let port = match side {
            Side::Northbound => self.site.ports.northbound,
            Side::Southbound => self.site.ports.southbound,
        };
        let all = (0..self.nodes.len()).map(|number| self.network.address(number));
        let remotes: Vec<String> = all
            .map(|ip| format!("tcp:{}", SocketAddr::new(ip, port)))
            .collect();
        remotes.join(",")
    }

    /// Returns a member's `cluster/status`.
    ///
    /// # Errors
    /// If the member does not reply in time.
    pub fn status(&self, number: usize, side: Side) -> Result<Status> {
        Status::ask(&self.nodes[number].control_socket(side), side)
    }

    /// Connects to a member, as soon as it accepts clients. The session stays open when the schema is converted.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn client(&self, number: usize, side: Side) -> Result<Client> {
        let connect = || -> Result<Client> {
            let mut client = Client::unix(&self.nodes[number].socket(side))?;
            client.call("set_db_change_aware", json!([true]))?;
            Ok(client)
        };
        let what = format!("a session with node {number}");
        wait_for(&what, || Ok(connect().ok()))
    }

    /// Returns the health issues that an ovn-ic-db node reports.
    ///
    /// # Errors
    /// If the node does not reply in time.
    pub fn troubles(&self, number: usize, side: Side) -> Result<Vec<String>> {
        troubles(&self.nodes[number].socket(side), side)
    }

    /// Kills all nodes, and compares their files with `ovsdb-tool check-cluster`.
    ///
    /// # Errors
    /// If the files contain errors. The error contains the tool's output.
    pub fn check_files(&mut self) -> Result<()> {
        for node in &mut self.nodes {
            node.kill9();
        }
        for side in Side::BOTH {
            let files = self.nodes.iter().map(|node| node.file(side));
            let files = files.filter(|file| file.exists());
            tool(
                "ovsdb-tool",
                [PathBuf::from("check-cluster")].into_iter().chain(files),
            )?;
        }
        Ok(())
    }

    /// Returns the text of a node's log files, and the output of its last process.
    #[must_use]
    pub fn logs(&self, number: usize) -> String {
        let node = &self.nodes[number];
        let files = fs::read_dir(node.path("log"))
            .into_iter()
            .flatten()
            .flatten();
        let bytes = files.filter_map(|file| fs::read(file.path()).ok());
        String::from_utf8_lossy(&bytes.collect::<Vec<_>>().concat()).into_owned() + &node.said()
    }

    /// Returns the end of each node's logs, and the path of all files.
    #[must_use]
    pub fn report(&self) -> String {
        let mut text = String::new();
        for (number, node) in self.nodes.iter().enumerate() {
            let logs = fs::read_dir(node.folder().join("log"));
            for file in logs.into_iter().flatten().flatten() {
                let content = fs::read(file.path()).unwrap_or_default();
                let from = content.len().saturating_sub(1500);
                let end = String::from_utf8_lossy(&content[from..]);
                if !end.trim().is_empty() {
                    let name = file.file_name();
                    text += &format!("--- node {number}, end of {}:\n{end}\n", name.display());
                }
            }
        }
        format!("{text}all files are in {}", self.dir.path().display())
    }
}
