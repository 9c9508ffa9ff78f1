//! The nodes of a run, and the commands that an operator runs on them.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use test_harness::cluster::status::{Status, announced};
use test_harness::keys::with_tls;
use test_harness::node::Node;
use test_harness::wait::{Wait, eventually};
use test_harness::world::Side;

use super::hosts::{self, Hosts, NODES, TENANT, ZONES, address};
use super::setup::{Guard, Setup, Tls};

/// Timeout of a command while the disks are fast.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of slow syncs by which the timeout of a command grows.
const SYNCS_PER_COMMAND: u32 = 10;

pub struct Nodes {
    /// Three nodes. A standalone server uses only the first.
    pub all: Vec<Node>,
    pub setup: Setup,
    /// The delay of a sync on the slow disks, or zero if there are none.
    sync_delay: Duration,
    /// The steps and commands with their times, to be read alongside the logs.
    journal: File,
}

impl Nodes {
    /// Starts the nodes with the transit switch `ts`, and with TLS and the guard if the set-up has them.
    pub fn start(setup: Setup, hosts: &Hosts, directory: &Path) -> Result<Self> {
        let create = |number| {
            let node = Node::of_cluster(directory, number)?.within(&hosts.enter(number));
            node.intercept_syncs()?;
            let node = node.set("CHAOS_DIR", &directory.to_string_lossy());
            Ok(match setup.tls {
                Tls::Settings => with_tls(node, &hosts.keys).set("OVN_IC_DB_PLAINTEXT", "refuse"),
                Tls::Off | Tls::Rows => node,
            })
        };
        let mut nodes = Self {
            all: NODES.into_iter().map(create).collect::<Result<_>>()?,
            setup,
            sync_delay: Duration::ZERO,
            journal: File::create(directory.join("journal"))?,
        };
        (0..setup.node_count()).try_for_each(|node| nodes.launch(node))?;
        nodes.wait_until_healthy()?;
        nodes.ctl(0, Side::Northbound, &["--may-exist", "ts-add", "ts"])?;
        nodes.ctl(0, Side::Southbound, &["init"])?;
        if setup.tls == Tls::Rows {
            nodes.turn_on_tls_by_rows(&hosts.keys)?;
        }
        nodes.turn_on_guard()?;
        Ok(nodes)
    }

    fn turn_on_tls_by_rows(&mut self, keys: &Path) -> Result<()> {
        let [key, cert, ca] =
            ["key", "cert", "cacert"].map(|it| keys.join(it).display().to_string());
        for side in Side::BOTH {
            let target = format!("pssl:{}", hosts::port(side));
            self.ctl(
                0,
                side,
                &["set-ssl", &key, &cert, &ca, "--", "set-connection", &target],
            )?;
        }
        for node in 0..self.setup.node_count() {
            self.all[node].stop()?;
            self.launch(node)?;
        }
        self.wait_until_healthy()
    }

    fn turn_on_guard(&self) -> Result<()> {
        for (n, host) in (1..).zip(ZONES.map(address)) {
            let clients = match self.setup.guard {
                Guard::Off => return Ok(()),
                Guard::Addresses if n == 1 => format!("--from {host},{}", address(TENANT)),
                Guard::Addresses => format!("--from {host}"),
                Guard::Certificates => format!("--certificate az{n}"),
            };
            let prefixes = format!("192.168.{n}.0/24,10.{n}.0.0/16");
            self.run(
                0,
                &format!("guard zone az{n} {clients} --prefixes {prefixes}"),
            )?;
        }
        self.run(0, "guard enforce")
    }

    /// Returns a node as `NODE_IPS` spells it.
    pub fn host(&self, node: usize) -> String {
        if self.setup.host_names {
            hosts::name(node)
        } else {
            address(node).to_string()
        }
    }

    /// Starts a node, and waits only until it listens.
    pub fn launch(&mut self, number: usize) -> Result<()> {
        let hosts = NODES.map(|node| self.host(node));
        let node = &mut self.all[number];
        if self.setup.clustered {
            node.set_variable("NODE_IPS", &hosts.join(","));
            node.set_variable("LOCAL_IP", &hosts[number]);
            node.set_variable("OVN_IC_DB_ELECTION_TIMER", &self.setup.timer.to_string());
        }
        self.launch_as_set(number)
    }

    /// Starts a node with the variables that it has.
    pub fn launch_as_set(&mut self, number: usize) -> Result<()> {
        let node = &mut self.all[number];
        let output = File::options()
            .create(true)
            .append(true)
            .open(node.path("output"))?;
        node.launch_to(output.try_clone()?, output)?;
        node.wait("the socket", |node| Ok(node.client("sb").ok().map(drop)))
    }

    /// Makes the disks of these nodes slow, and all others fast.
    pub fn set_slow_disks(&mut self, slow: &[usize]) -> Result<()> {
        self.sync_delay = Duration::ZERO;
        for node in &self.all {
            if slow.contains(&node.number()) {
                self.sync_delay = self.setup.slow_sync();
                node.delay_syncs(self.sync_delay)?;
            } else {
                node.delay_syncs(Duration::ZERO)?;
            }
        }
        Ok(())
    }

    /// Returns the nodes that run and are not frozen.
    pub fn working(&self) -> impl Iterator<Item = &Node> {
        self.all.iter().filter(|node| node.works())
    }

    pub fn note(&self, text: &str) -> Result<()> {
        let now = time::OffsetDateTime::now_utc().time();
        Ok(writeln!(&self.journal, "{now} {}", text.trim_end())?)
    }

    /// Runs `ovn-ic-db LINE` once. `$CHAOS_DIR` is the directory of the run.
    pub fn try_run(&self, node: usize, line: &str) -> Result<()> {
        let (status, said) = self.all[node].container_cli().run(line)?;
        self.note(&format!("node {node}: {line}: status {status}: {said}"))?;
        ensure!(status == 0, "node {node}: {line}: {said}");
        Ok(())
    }

    /// Repeats a command until it succeeds, as any command can meet an election.
    pub fn run(&self, node: usize, line: &str) -> Result<()> {
        let seconds = (COMMAND_TIMEOUT + self.sync_delay * SYNCS_PER_COMMAND).as_secs();
        eventually(|| self.try_run(node, &format!("{line} --timeout={seconds}")))
    }

    /// Does the same for `ovn-ic-nbctl` or `ovn-ic-sbctl`.
    pub fn ctl(&self, node: usize, side: Side, arguments: &[&str]) -> Result<()> {
        let arguments = [&["--no-leader-only"], arguments].concat();
        eventually(|| self.all[node].ctl(side, &arguments)).map(drop)
    }

    pub fn southbound_leader(&self) -> Result<usize> {
        let side = Side::Southbound;
        let leads = |node: &&Node| announced(&node.socket(side), side).is_ok_and(|it| it.leader);
        eventually(|| {
            self.working()
                .find(leads)
                .map(Node::number)
                .context("no leader")
        })
    }

    /// Checks the number of members that a node knows in both clusters.
    pub fn check_members(&self, node: usize, count: usize) -> Result<()> {
        for side in Side::BOTH {
            let status = Status::ask(&self.all[node].control_socket(side), side)?;
            let is_member = status.status == "cluster member" && status.leader != "unknown";
            ensure!(
                is_member && status.servers.len() == count,
                "node {node}, {side:?}: {status:?}"
            );
        }
        Ok(())
    }

    pub fn wait_until_healthy(&self) -> Result<()> {
        for node in 0..self.setup.node_count() {
            if self.setup.clustered {
                Wait::new("three members").until_ok(|| self.check_members(node, 3))?;
            }
            self.run(node, "health")?;
        }
        Ok(())
    }

    /// Checks that no node has exited by itself, and that none of its tasks has panicked.
    pub fn check_alive(&mut self) -> Result<()> {
        for node in &mut self.all {
            node.check_alive()?;
            ensure!(
                !node.said().contains("panicked"),
                "node {} has panicked",
                node.number()
            );
        }
        Ok(())
    }
}
