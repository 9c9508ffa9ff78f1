//! The settings that a cluster gives to its nodes.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use super::network::Ports;
use crate::node::Node;

/// The start of a node that has no files yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// The node creates a new cluster. With ovn-ic-db, `LEADER_IP` is the node itself.
    Found,
    /// The node joins the cluster of the others. With ovn-ic-db, `LEADER_IP` is this other node.
    Join(usize),
}

/// The settings that all nodes of a cluster share.
#[derive(Clone, Debug)]
pub struct Site {
    /// The addresses of all nodes (`NODE_IPS`).
    pub addresses: Vec<IpAddr>,
    /// The ports of each node.
    pub ports: Ports,
    /// The directory of the TLS keys, or `None` if the members do not use TLS.
    pub tls: Option<PathBuf>,
    /// The election timer of a new cluster in milliseconds, or `None` for [`super::DEFAULT_TIMER`].
    pub election_timer: Option<u32>,
    /// Additional environment variables of ovn-ic-db.
    pub variables: Variables,
}

/// Environment variables of ovn-ic-db nodes. They are added to the standard ones and replace those of the same name.
#[derive(Clone)]
pub struct Variables(Arc<EnvironmentOfNode>);

/// Names and values.
type Environment = Vec<(String, String)>;
type EnvironmentOfNode = dyn Fn(&Node, &Site) -> Environment;

impl Variables {
    /// Creates variables that `of` returns for each node.
    #[must_use]
    pub fn new(of: impl Fn(&Node, &Site) -> Environment + 'static) -> Self {
        Self(Arc::new(of))
    }

    pub(super) fn of(&self, node: &Node, site: &Site) -> Environment {
        (self.0)(node, site)
    }
}

impl Default for Variables {
    fn default() -> Self {
        Self::new(|_, _| Vec::new())
    }
}

impl fmt::Debug for Variables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Variables").finish_non_exhaustive()
    }
}

impl Site {
    /// Returns the HTTP address of an ovn-ic-db node.
    #[must_use]
    pub fn http(&self, number: usize) -> SocketAddr {
        SocketAddr::new(self.addresses[number], self.ports.http)
    }
}
