//! Three nodes that search for their cluster. `tests/system/ovn/raft` includes this file too.

use anyhow::{Context, Result};
use ic_bootstrap::{
    ClusterNodes, Decision, Discovery, DiscoveryConfig, DiscoveryStep, LocalFileState,
    MemberAddresses, WaitReason,
};
use ovsdb_net::address::{Host, Transport};
use ovsdb_raft::wire::Announcement;
use ovsdb_raft::wire::transport::TransportConfig;
use ovsdb_testkit::wait::DEADLINE;
use tokio::net::TcpSocket;
use uuid::Uuid;

pub const DATABASE: &str = "D";

/// Nodes at 127.0.71.1 to 127.0.71.3, all on one port.
pub struct Nodes {
    port: u16,
    /// A socket at a fourth address, which keeps other tests on these addresses from getting the port.
    _reservation: TcpSocket,
}

impl Nodes {
    pub fn new() -> Result<Nodes> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(([127, 0, 71, 4], 0).into())?;
        Ok(Nodes {
            port: socket.local_addr()?.port(),
            _reservation: socket,
        })
    }

    pub fn ip(node: u8) -> Host {
        Host::V4([127, 0, 71, node].into())
    }

    pub fn addresses(&self) -> MemberAddresses {
        MemberAddresses {
            transport: Transport::Tcp,
            port: self.port,
        }
    }

    pub fn start(&self, node: u8, leader: Option<u8>) -> Result<Discovery> {
        let config = DiscoveryConfig {
            db: DATABASE.to_owned(),
            nodes: ClusterNodes {
                own: Nodes::ip(node),
                all: (1..=3).map(Nodes::ip).collect(),
                leader: leader.map(Nodes::ip),
            },
            host: Nodes::ip(node),
            addresses: self.addresses(),
            server: Uuid::new_v4(),
            file: LocalFileState::Missing,
            data: ic_bootstrap::StandaloneData::None,
            remotes: Vec::new(),
            announcement: Announcement::new([]),
            transport: TransportConfig {
                first_message_timeout: DEADLINE,
                probe_interval: DEADLINE,
                connect_timeout: DEADLINE,
                ..TransportConfig::default()
            },
        };
        Ok(Discovery::start(config)?)
    }
}

/// Waits for a decision that matches.
pub async fn wait_for_decision(
    discovery: &mut Discovery,
    matches: impl Fn(&Decision) -> bool,
) -> Result<()> {
    let search = async {
        loop {
            match discovery.next().await {
                DiscoveryStep::Decided(decision) if matches(&decision) => return,
                _ => {}
            }
        }
    };
    let found = tokio::time::timeout(DEADLINE, search).await;
    found.with_context(|| format!("after {DEADLINE:?}: {}", discovery.decision()))
}

pub fn waits_for_bootstrap_node(decision: &Decision) -> bool {
    matches!(decision, Decision::Wait(WaitReason::BootstrapNode(_)))
}
