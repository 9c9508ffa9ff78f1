//! The networks of test clusters: the addresses of the nodes and the links between them.

mod ipv6;
mod loopback;
mod namespaces;
pub mod slow;

use std::ffi::OsString;
use std::net::IpAddr;

use anyhow::{Result, bail};

use ipv6::Ipv6;
use loopback::Loopback;
pub use namespaces::Namespaces;

/// The kind of network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wiring {
    /// Loopback addresses of this machine. Every program can connect to the nodes, and no link can be cut.
    Loopback,
    /// One network namespace for each node, and one for a router between them. Each direction of a link can be cut by
    /// itself.
    Namespaces,
    /// IPv6 addresses of one network namespace. No link can be cut.
    Ipv6,
}

/// The TCP ports of a node. They are the same on all nodes of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    /// Port for clients of `OVN_IC_Northbound`.
    pub northbound: u16,
    /// Port for clients of `OVN_IC_Southbound`.
    pub southbound: u16,
    /// Port for the other members of `OVN_IC_Northbound`.
    pub northbound_raft: u16,
    /// Port for the other members of `OVN_IC_Southbound`.
    pub southbound_raft: u16,
    /// Port of an ovn-ic-db node for HTTP.
    pub http: u16,
}

/// The default ports.
const USUAL: Ports = Ports {
    northbound: 6645,
    southbound: 6646,
    northbound_raft: 6647,
    southbound_raft: 6648,
    http: 6649,
};

/// The network of one cluster. Nodes are numbered from 0.
#[derive(Debug)]
pub enum Network {
    /// See [`Wiring::Loopback`].
    Loopback(Loopback),
    /// See [`Wiring::Namespaces`].
    Namespaces(Namespaces),
    /// See [`Wiring::Ipv6`].
    Ipv6(Ipv6),
}

impl Network {
    /// Creates a network for `nodes` nodes.
    ///
    /// # Errors
    /// If the machine does not permit it. The error contains the reason.
    pub fn make(wiring: Wiring, nodes: usize) -> Result<Self> {
        Ok(match wiring {
            Wiring::Loopback => Self::Loopback(Loopback::find(nodes)?),
            Wiring::Namespaces => Self::Namespaces(Namespaces::make(nodes)?),
            Wiring::Ipv6 => Self::Ipv6(Ipv6::make(nodes)?),
        })
    }

    /// Returns the address of a node.
    #[must_use]
    pub fn address(&self, node: usize) -> IpAddr {
        match self {
            Self::Loopback(loopback) => loopback.address(node).into(),
            Self::Namespaces(_) => Namespaces::address(node).into(),
            Self::Ipv6(_) => Ipv6::address(node).into(),
        }
    }

    /// Returns the ports of every node.
    #[must_use]
    pub fn ports(&self) -> Ports {
        match self {
            Self::Loopback(loopback) => loopback.ports(),
            Self::Namespaces(_) | Self::Ipv6(_) => USUAL,
        }
    }

    /// Returns the start of a command line that runs at a node.
    #[must_use]
    pub fn at_node(&self, node: usize) -> Vec<OsString> {
        match self {
            Self::Loopback(_) => Vec::new(),
            Self::Namespaces(namespaces) => namespaces.at_node(node),
            Self::Ipv6(ipv6) => ipv6.enter(),
        }
    }

    /// Returns the start of a command line that can connect to all nodes over TCP, whatever links between nodes are
    /// cut.
    #[must_use]
    pub fn at_client(&self) -> Vec<OsString> {
        match self {
            Self::Loopback(_) => Vec::new(),
            Self::Namespaces(namespaces) => namespaces.at_router(),
            Self::Ipv6(ipv6) => ipv6.enter(),
        }
    }

    /// Returns the network, if its links can be cut.
    ///
    /// # Errors
    /// If it is another kind of network.
    pub fn links(&self) -> Result<&Namespaces> {
        match self {
            Self::Loopback(_) | Self::Ipv6(_) => bail!("the links of this network cannot be cut"),
            Self::Namespaces(namespaces) => Ok(namespaces),
        }
    }
}
