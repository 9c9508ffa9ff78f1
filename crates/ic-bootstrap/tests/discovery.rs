//! Tests [`Discovery`] on loopback addresses, between nodes and with `ovsdb-server`.

use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use ic_bootstrap::{
    ClusterNodes, Decision, Discovery, DiscoveryConfig, DiscoveryStep, LocalFileState,
    MemberAddresses, WaitReason,
};
use ovsdb::{Schema, Uuid};
use ovsdb_engine::Version;
use ovsdb_file::{Disk, Lock};
use ovsdb_net::address::{Host, Transport};
use ovsdb_raft::file::{ClusterFile, NewClusterSpec, NewLogFile, Position};
use ovsdb_raft::wire::{Announcement, transport};
use test_harness::programs::require;

const DATABASE: &str = "D";
const TIMEOUT: Duration = Duration::from_secs(30);

/// Nodes at 127.0.N.1 to 127.0.N.3, on a port that was free when the test started.
struct Nodes {
    network: u8,
    port: u16,
}

impl Nodes {
    fn new(network: u8) -> Result<Nodes> {
        let listener = TcpListener::bind((format!("127.0.{network}.1"), 0))?;
        let port = listener.local_addr()?.port();
        Ok(Nodes { network, port })
    }

    fn ip(&self, node: u8) -> Host {
        Host::V4([127, 0, self.network, node].into())
    }

    fn address(&self, node: u8) -> String {
        let port = self.port;
        let transport = Transport::Tcp;
        MemberAddresses { transport, port }.of(&self.ip(node))
    }

    fn start(&self, node: u8, leader: Option<u8>) -> Result<Discovery> {
        let config = DiscoveryConfig {
            db: DATABASE.to_owned(),
            nodes: ClusterNodes {
                own: self.ip(node),
                all: (1..=3).map(|node| self.ip(node)).collect(),
                leader: leader.map(|leader| self.ip(leader)),
            },
            host: self.ip(node),
            addresses: MemberAddresses {
                transport: Transport::Tcp,
                port: self.port,
            },
            server: Uuid::new_v4(),
            file: LocalFileState::Missing,
            remotes: Vec::new(),
            announcement: Announcement::new([]),
            transport: transport::TransportConfig::default(),
        };
        Ok(Discovery::start(config)?)
    }

    /// Creates the file of a cluster whose only member is on this node, and returns the cluster's id.
    fn create_cluster(&self, node: u8, path: &Path) -> Result<Uuid> {
        let cluster_id = Uuid::new_v4();
        let spec = NewClusterSpec {
            start_after: Position::default(),
            server_id: Uuid::new_v4(),
            cluster_id,
            eid: Uuid::new_v4(),
            local_address: self.address(node),
            election_timer: None,
            date: 0,
            comment: None,
        };
        let schema = format!(
            r#"{{"name":"{DATABASE}","version":"1.0.0","tables":{{"T":{{"columns":{{"n":{{"type":"integer"}}}}}}}}}}"#
        );
        let schema = Schema::from_text(schema.as_bytes())?;
        let contents = NewLogFile::new_cluster(spec, &Version::empty(Arc::new(schema)))?;
        ClusterFile::create(Arc::new(Disk), Lock::acquire(path)?, &contents)?;
        Ok(cluster_id)
    }
}

/// Waits for a decision that matches.
async fn wait_for(discovery: &mut Discovery, matches: impl Fn(&Decision) -> bool) -> Result<()> {
    let search = async {
        loop {
            match discovery.next().await {
                DiscoveryStep::Decided(decision) if matches(&decision) => return,
                _ => {}
            }
        }
    };
    let found = tokio::time::timeout(TIMEOUT, search).await;
    found.with_context(|| format!("after {TIMEOUT:?}: {}", discovery.decision()))
}

fn waits_for_bootstrap_node(decision: &Decision) -> bool {
    matches!(decision, Decision::Wait(WaitReason::BootstrapNode(_)))
}

/// A process of `ovsdb-server`, which is killed when dropped.
struct OvsdbServer(Child);

impl OvsdbServer {
    fn start(database: &Path) -> Result<OvsdbServer> {
        let child = Command::new(require("ovsdb-server", "openvswitch-common")?)
            .args(["--no-chdir", "-vconsole:off", "--unixctl=none"])
            .arg(database)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        Ok(OvsdbServer(child))
    }
}

impl Drop for OvsdbServer {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test]
async fn first_node_creates_the_cluster_and_the_others_are_added() -> Result<()> {
    let nodes = Nodes::new(71)?;
    let mut first = nodes.start(1, None)?;
    let mut second = nodes.start(2, None)?;
    let mut third = nodes.start(3, None)?;
    let (a, b, c) = tokio::join!(
        wait_for(&mut first, |decision| *decision == Decision::CreateCluster),
        wait_for(&mut second, waits_for_bootstrap_node),
        wait_for(&mut third, waits_for_bootstrap_node),
    );
    a.and(b).and(c)?;

    // An ovsdb-server replaces the first node: its leader sends the fewest messages to a server that it adds.
    drop(first);
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("first.db");
    let id = nodes.create_cluster(1, &path)?;
    let _server = OvsdbServer::start(&path)?;
    let joins = |decision: &Decision| matches!(decision, Decision::Join { cluster, .. } if *cluster == Some(id));
    for discovery in [&mut second, &mut third] {
        wait_for(discovery, joins).await?;
    }
    for discovery in [&mut second, &mut third] {
        let added = async {
            loop {
                if let DiscoveryStep::Added { cluster, .. } = discovery.next().await {
                    return cluster;
                }
            }
        };
        let cluster = tokio::time::timeout(TIMEOUT, added).await?;
        ensure!(cluster == id, "another cluster");
    }
    Ok(())
}

#[tokio::test]
async fn request_of_joining_ovsdb_server_makes_node_create_cluster() -> Result<()> {
    let nodes = Nodes::new(72)?;
    let mut second = nodes.start(2, None)?;
    let waits =
        |decision: &Decision| matches!(decision, Decision::Wait(WaitReason::Expected { .. }));
    wait_for(&mut second, waits).await?;

    let directory = tempfile::tempdir()?;
    let path = directory.path().join("joining.db");
    let created = Command::new(require("ovsdb-tool", "openvswitch-common")?)
        .arg("join-cluster")
        .arg(&path)
        .args([DATABASE, &nodes.address(3), &nodes.address(2)])
        .output()?;
    ensure!(created.status.success(), "{created:?}");
    let _server = OvsdbServer::start(&path)?;
    wait_for(&mut second, |decision| *decision == Decision::CreateCluster).await
}

#[tokio::test]
async fn node_keeps_reporting_after_decision_to_create_cluster() -> Result<()> {
    let nodes = Nodes::new(73)?;
    let mut first = nodes.start(1, None)?;
    wait_for(&mut first, |decision| *decision == Decision::CreateCluster).await?;
    let mut third = nodes.start(3, Some(1))?;
    tokio::select! {
        found = wait_for(&mut third, waits_for_bootstrap_node) => found,
        _ = first.next() => bail!("the final decision changed"),
    }
}
