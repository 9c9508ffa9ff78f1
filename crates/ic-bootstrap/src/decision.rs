//! The events and decisions of a node that has no cluster.

use std::collections::BTreeMap;
use std::fmt;

use ovsdb_net::address::Host;
use ovsdb_raft::wire::ClusterId;

use crate::claim::StandaloneServer;
use crate::node_report::NodeReport;
use crate::wait_reason::{NodeNames, WaitReason};

/// An event for [`Bootstrap`](crate::Bootstrap).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BootstrapEvent {
    /// A node accepted a connection. It has not sent anything yet.
    Connected(Host),
    /// A node reported its state.
    Reported {
        /// The sender.
        node: Host,
        /// Its state.
        report: NodeReport,
        /// Whether the sender made the connection.
        incoming: bool,
    },
    /// A node behaves as a member of a cluster.
    BehavesAsMember {
        /// The node.
        node: Host,
        /// Its cluster, if its messages show it.
        cluster: Option<ClusterId>,
        /// Whether its connection is open.
        connected: bool,
    },
    /// A node keeps closing connections without a message, as a member does whose guard does not know this node.
    ClosesConnections(Host),
    /// A connection attempt failed.
    Unreachable {
        /// The node.
        node: Host,
        /// Whether its host refused the connection. Otherwise nothing responded.
        refused: bool,
    },
    /// The last connection with a node was closed.
    Disconnected(Host),
    /// The client ports of the other nodes have shown these standalone servers.
    Serving(BTreeMap<Host, StandaloneServer>),
    /// Time has passed.
    Tick,
}

/// The action of a node without a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// Waits.
    Wait(WaitReason),
    /// Joins an existing cluster.
    Join {
        /// The cluster, or `None` if its id is not known.
        cluster: Option<ClusterId>,
        /// The members that are connected.
        connected: Vec<Host>,
        /// The members that are not.
        disconnected: Vec<Host>,
        /// Whether a connected member knows a leader.
        has_leader: bool,
    },
    /// Creates a new cluster. This decision is final.
    CreateCluster,
}

impl Decision {
    /// Returns whether only an administrator can decide, because there are several clusters with data.
    pub fn needs_person(&self) -> bool {
        matches!(self, Decision::Wait(WaitReason::Several(_)))
    }

    /// Returns whether the node was removed from its cluster, and stays out.
    pub fn stays_out(&self) -> bool {
        matches!(self, Decision::Wait(WaitReason::Removed(_)))
    }
}

/// The changes that an event caused.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BootstrapUpdate {
    /// The new decision, if it changed.
    pub decision: Option<Decision>,
    /// The new report for all other nodes, if it changed.
    pub report: Option<NodeReport>,
}

impl fmt::Display for Decision {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Decision::Wait(reason) => reason.fmt(out),
            Decision::CreateCluster => out.write_str("creating a new cluster"),
            Decision::Join {
                cluster,
                connected,
                disconnected,
                has_leader,
            } => {
                match cluster {
                    Some(cluster) => write!(out, "joining cluster {cluster} of ")?,
                    None => out.write_str("joining the cluster of ")?,
                }
                match (connected.as_slice(), disconnected.as_slice()) {
                    ([], nodes) => write!(out, "{}: waiting for a reply", NodeNames(nodes)),
                    (nodes, []) => NodeNames(nodes).fmt(out),
                    (nodes, away) => {
                        write!(
                            out,
                            "{} ({} disconnected)",
                            NodeNames(nodes),
                            NodeNames(away)
                        )
                    }
                }?;
                if !connected.is_empty() && !has_leader {
                    out.write_str(", no leader: waiting for a quorum")?;
                }
                Ok(())
            }
        }
    }
}
