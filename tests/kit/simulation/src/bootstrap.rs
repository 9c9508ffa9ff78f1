//! Nodes without a cluster, which create one or join the cluster that another node has created.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use ic_bootstrap::{
    ClusterNodes, Discovery, DiscoveryConfig, DiscoveryResult, LocalFileState, MemberAddresses,
};
use ovsdb::{Schema, Uuid};
use ovsdb_engine::Version;
use ovsdb_file::{FileSystem, Lock};
use ovsdb_net::address::Transport;
use ovsdb_raft::file::{
    ClusterFile, FileMembership, Identity, NewClusterSpec, NewLogFile, Position,
};
use ovsdb_raft::node::{JoinConnections, NodeConfig};
use serde::{Deserialize, Serialize};

use crate::database::{DATABASE, schema};

/// The port of all members.
const PORT: u16 = 6643;

/// The variable `LEADER_IP` of a cluster's nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaderIp {
    /// No node has the variable.
    Unset,
    /// All nodes have the address of the first node.
    First,
    /// All nodes but the first one have the address of the first node.
    FirstOnOthers,
}

impl LeaderIp {
    /// Returns the node that a node's variable names, or `None` if it is unset.
    pub fn of(self, node: usize) -> Option<usize> {
        match self {
            LeaderIp::Unset => None,
            LeaderIp::FirstOnOthers if node == 0 => None,
            LeaderIp::First | LeaderIp::FirstOnOthers => Some(0),
        }
    }
}

/// The settings of a node.
#[derive(Clone, Copy, Debug)]
pub struct NodeSettings {
    /// The member's number.
    pub number: usize,
    /// The number of nodes.
    pub nodes: usize,
    /// Which nodes have a `LEADER_IP`.
    pub leader_ip: LeaderIp,
    /// The election timer of a new cluster, in milliseconds.
    pub election_timer: u64,
}

/// Returns the address of a member.
pub fn address(number: usize) -> String {
    addresses().of(&ip(number).into())
}

/// Returns the file of a new cluster with one member.
pub fn new_cluster(
    cluster_id: Uuid,
    server_id: Uuid,
    local_address: String,
    election_timer: u64,
    has_guard: bool,
) -> NewLogFile {
    let spec = NewClusterSpec {
        start_after: Position::default(),
        server_id,
        cluster_id,
        eid: Uuid::new_v4(),
        local_address,
        election_timer: Some(election_timer),
        date: 0,
        comment: None,
    };
    let schema = Schema::from_text(schema("1.0.0", 0).as_bytes()).expect("a schema");
    let version = if has_guard {
        crate::guarded::first_version()
    } else {
        Version::empty(Arc::new(schema))
    };
    NewLogFile::new_cluster(spec, &version).expect("an address")
}

/// Returns the address of a node.
pub fn ip(number: usize) -> IpAddr {
    [10, 0, 0, u8::try_from(number + 1).expect("few members")].into()
}

fn addresses() -> MemberAddresses {
    MemberAddresses {
        transport: Transport::Tcp,
        port: PORT,
    }
}

/// The state of the local database file, if its server is not a member.
enum LocalFile {
    Missing(Lock),
    Joining(Box<ClusterFile>),
}

impl NodeSettings {
    /// Returns the file of the node's member, and the connections that a leader added it on. If the server is not a
    /// member, this waits until the node can create a cluster or a leader adds the server.
    pub async fn find_cluster(
        self,
        fs: Arc<dyn FileSystem>,
        path: &Path,
        settings: &NodeConfig,
    ) -> anyhow::Result<(ClusterFile, Option<JoinConnections>)> {
        let lock = fs.lock(path)?;
        let local = if fs.exists(path)? {
            let file = ClusterFile::open(fs.clone(), lock)?;
            if file.replayed().membership() != FileMembership::Joining {
                return Ok((file, None));
            }
            LocalFile::Joining(Box::new(file))
        } else {
            LocalFile::Missing(lock)
        };
        let discovery = self.discover(&local, settings)?;
        let server_id = discovery.server();
        let local_address = address(self.number);
        Ok(match (discovery.run(|_| {}).await, local) {
            (DiscoveryResult::CreateCluster, local) => {
                let contents = new_cluster(
                    Uuid::new_v4(),
                    server_id,
                    local_address,
                    self.election_timer,
                    false,
                );
                let file = match local {
                    LocalFile::Missing(lock) => ClusterFile::create(fs, lock, &contents)?,
                    LocalFile::Joining(file) => {
                        ClusterFile::replace(fs, file.into_lock(), &contents)?
                    }
                };
                (file, None)
            }
            (DiscoveryResult::Join(connections), LocalFile::Joining(file)) => {
                (*file, Some(connections))
            }
            (DiscoveryResult::Join(connections), LocalFile::Missing(lock)) => {
                let identity = Identity {
                    server_id,
                    cluster_id: None,
                    name: DATABASE.to_owned(),
                    local_address,
                };
                let others = (0..self.nodes).filter(|other| *other != self.number);
                let contents = NewLogFile::joining(identity, others.map(address).collect())?;
                (ClusterFile::create(fs, lock, &contents)?, Some(connections))
            }
        })
    }

    fn discover(self, local: &LocalFile, settings: &NodeConfig) -> std::io::Result<Discovery> {
        let host = |number| ovsdb_net::address::Host::from(ip(number));
        let leader = self.leader_ip.of(self.number).map(host);
        let (server, file) = match local {
            LocalFile::Missing(_) => (Uuid::new_v4(), LocalFileState::Missing),
            LocalFile::Joining(file) => {
                let identity = &file.replayed().header.identity;
                (identity.server_id, LocalFileState::Joining)
            }
        };
        Discovery::start(DiscoveryConfig {
            db: settings.db.clone(),
            nodes: ClusterNodes {
                own: host(self.number),
                all: (0..self.nodes).map(host).collect(),
                leader,
            },
            host: host(self.number),
            addresses: addresses(),
            server,
            file,
            data: ic_bootstrap::StandaloneData::None,
            remotes: Vec::new(),
            announcement: settings.announcement.clone(),
            transport: settings.wire.clone(),
        })
    }
}
