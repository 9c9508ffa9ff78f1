//! The nodes of a cluster, and the addresses of their members.

use std::net::IpAddr;

use ovsdb_net::address::{Address, Host, Transport};

/// The nodes of a cluster, as this node's settings name them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterNodes {
    /// The address of this node, one of `all`.
    pub own: IpAddr,
    /// All nodes in the order of `NODE_IPS`, without duplicates.
    pub all: Vec<IpAddr>,
    /// The node that `LEADER_IP` names. It need not be one of `all`.
    pub leader: Option<IpAddr>,
}

impl ClusterNodes {
    /// Returns the nodes to connect to: all others, and the one that `LEADER_IP` names.
    pub fn others(&self) -> Vec<IpAddr> {
        let leader = self.leader.filter(|leader| !self.all.contains(leader));
        let all = self.all.iter().copied().chain(leader);
        all.filter(|node| *node != self.own).collect()
    }
}

/// The transport and port of the members of one database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemberAddresses {
    /// TCP or TLS.
    pub transport: Transport,
    /// The port, which is the same on all nodes.
    pub port: u16,
}

impl MemberAddresses {
    /// Returns the address of a node's member: `tcp:IP:PORT` or `ssl:[IPv6]:PORT`.
    pub fn of(self, node: IpAddr) -> String {
        let host = match node {
            IpAddr::V4(ip) => Host::V4(ip),
            IpAddr::V6(ip) => Host::V6(ip, None),
        };
        let MemberAddresses { transport, port } = self;
        let address = Address::Network {
            transport,
            host,
            port,
        };
        address.to_string()
    }
}
