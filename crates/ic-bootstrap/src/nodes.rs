//! The nodes of a cluster, and the addresses of their members.

use ovsdb_net::address::{Address, Host, Transport};
use ovsdb_net::names;

/// The nodes of a cluster, as this node's settings name them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterNodes {
    /// This node, one of `all`. If only one of both is a name, it is so after [`ClusterNodes::listed`].
    pub own: Host,
    /// All nodes in the order of `NODE_IPS`, without duplicates.
    pub all: Vec<Host>,
    /// The node that `LEADER_IP` names. It need not be one of `all`.
    pub leader: Option<Host>,
}

impl ClusterNodes {
    /// Returns the nodes to connect to: all others, and the one that `LEADER_IP` names.
    pub fn others(&self) -> Vec<Host> {
        let leader = self.leader.iter().filter(|it| !self.all.contains(it));
        let all = self.all.iter().chain(leader);
        all.filter(|node| **node != self.own).cloned().collect()
    }

    /// Returns a host as the settings spell it, or unchanged if they do not have it. Files and other nodes may have a
    /// name where the settings have its IP address, or the reverse. Decisions compare only hosts that have passed here.
    pub fn listed(&self, host: &Host) -> Host {
        let found = names::find_host(host, self.all.iter());
        let found = found.or_else(|| names::find_host(host, self.leader.iter()));
        found.unwrap_or(host).clone()
    }

    /// Returns the node of an address such as `tcp:HOST:PORT`, or `None` if the text is not one.
    pub fn node_at(&self, address: &str) -> Option<Host> {
        Some(self.listed(&Host::of_address(address)?))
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
    /// Returns the address of a node's member: `tcp:HOST:PORT` or `ssl:[IPv6]:PORT`.
    pub fn of(self, node: &Host) -> String {
        let host = node.clone();
        let MemberAddresses { transport, port } = self;
        let address = Address::Network {
            transport,
            host,
            port,
        };
        address.to_string()
    }
}
