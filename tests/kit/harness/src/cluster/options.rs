//! The options of a new cluster.

use std::ffi::OsString;
use std::time::Duration;

use super::{Kind, Variables, Wiring};

/// The tests' default election timer in milliseconds, which is that of `ovsdb-server`. On a busy machine it can expire at any time.
pub const DEFAULT_TIMER: u32 = 1000;
/// An election timer in milliseconds that outlasts the stalls of a busy machine. A leader that exits is still replaced
/// at once.
pub const STEADY_TIMER: u32 = 10_000;

/// Options of a new cluster.
#[derive(Clone, Debug)]
pub struct Options {
    /// The kind of each node at the start. The first node creates the cluster.
    pub kinds: Vec<Kind>,
    /// Number of nodes that can be added later ([`super::Cluster::add_node`]).
    pub spare: usize,
    /// The network between the nodes.
    pub wiring: Wiring,
    /// Whether the members use TLS (`ssl:` addresses), with keys of `ovs-pki`.
    pub tls: bool,
    /// Additional environment variables for each ovn-ic-db node.
    pub variables: Variables,
    /// The election timer in milliseconds, or `None` for [`DEFAULT_TIMER`].
    pub election_timer: Option<u32>,
    /// The delay of each sync at the start, or `None` if the syncs are not intercepted
    /// ([`Node::intercept_syncs`](super::Node::intercept_syncs)).
    pub sync_delay: Option<Duration>,
    /// The start of the command line that enters a namespace for all nodes, or nothing.
    pub within: Vec<OsString>,
}

impl Options {
    /// Returns the options for three nodes of one kind.
    #[must_use]
    pub fn three(kind: Kind, wiring: Wiring) -> Self {
        Self {
            kinds: vec![kind; 3],
            spare: 0,
            wiring,
            tls: false,
            variables: Variables::default(),
            election_timer: None,
            sync_delay: None,
            within: Vec::new(),
        }
    }

    /// Returns the options for three ovn-ic-db nodes on loopback whose leader stays until the test causes a fault.
    #[must_use]
    pub fn steady() -> Self {
        Self {
            election_timer: Some(STEADY_TIMER),
            ..Self::three(Kind::OvnIcDb, Wiring::Loopback)
        }
    }
}
