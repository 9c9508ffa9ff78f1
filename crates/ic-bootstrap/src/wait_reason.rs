//! The reasons why a node waits instead of creating or joining a cluster, as shown in the log and by `status`.

use std::fmt;

use ovsdb_net::address::Host;
use ovsdb_raft::wire::ClusterId;

use crate::LocalFileState;

/// Why a node neither creates a cluster nor joins one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WaitReason {
    /// These nodes have not reported yet whether they have a cluster.
    NoReport(Vec<Host>),
    /// These nodes close each connection at once, and the others are not a majority.
    ClosedOut(Vec<Host>),
    /// Each of these nodes supports another one, or none.
    NoConsent(Vec<(Host, Option<Host>)>),
    /// These nodes are unreachable, and there is evidence of a cluster.
    MayHaveCluster {
        /// The nodes that can have the cluster.
        nodes: Vec<Host>,
        /// The node that reports a cluster, or `None` if the local file does.
        reported_by: Option<Host>,
    },
    /// These nodes have a cluster file that they cannot use.
    UnusableFiles(Vec<Host>),
    /// The local file is of a former member, or damaged.
    UnusableLocalFile(LocalFileState),
    /// That node is about to create the cluster.
    BootstrapNode(Host),
    /// That node has to create the cluster by the settings.
    Expected {
        /// The node.
        node: Host,
        /// Whether `LEADER_IP` names it. Otherwise it is the first of `NODE_IPS`.
        by_leader_ip: bool,
        /// Why it does not report, or `None` if it does.
        reachability: Option<Reachability>,
    },
    /// These nodes run, or ran, standalone servers that outrank this node. A new cluster would replace their data.
    StandaloneServers(Vec<Host>),
    /// This node was removed from its cluster, and no member lists it.
    Removed(Host),
    /// This node has left its cluster, and no member that lists it has a leader.
    NoLeaderToRejoin,
    /// There are several clusters with data.
    Several(Vec<(ClusterId, Vec<Host>)>),
}

/// Why a node does not report its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reachability {
    /// Connection attempts time out.
    NoResponse,
    /// Its host refuses connections.
    Refused,
    /// It accepts connections, and has not sent a message.
    NoMessage,
    /// Its last connection was closed.
    Disconnected,
}

impl fmt::Display for WaitReason {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WaitReason::NoReport(nodes) => write!(
                out,
                "waiting for {} to report whether a cluster exists",
                NodeNames(nodes)
            ),
            WaitReason::ClosedOut(nodes) => write!(
                out,
                "not creating a cluster: connections are closed at once by {}, perhaps by the guard",
                NodeNames(nodes)
            ),
            WaitReason::NoConsent(nodes) => {
                out.write_str("not creating a cluster: ")?;
                for (position, (node, supported)) in nodes.iter().enumerate() {
                    let separator = if position == 0 { "" } else { ", " };
                    match supported {
                        Some(supported) if supported == node => {
                            write!(out, "{separator}{node} is about to create one")?;
                        }
                        Some(supported) => write!(out, "{separator}{node} supports {supported}")?,
                        None => write!(out, "{separator}{node} has not agreed")?,
                    }
                }
                Ok(())
            }
            WaitReason::MayHaveCluster { nodes, reported_by } => {
                write!(out, "waiting for {}: ", NodeNames(nodes))?;
                match reported_by {
                    Some(node) => write!(out, "{node} reports an existing cluster"),
                    None => out.write_str("the local file is of a server that joins a cluster"),
                }
            }
            WaitReason::UnusableFiles(nodes) => write!(
                out,
                "not creating a cluster: unusable cluster file on {}; start a member of that cluster, or move the file away and restart that node",
                NodeNames(nodes)
            ),
            WaitReason::UnusableLocalFile(state) => {
                let why = match state {
                    LocalFileState::Left => "belongs to a server that left its cluster",
                    _ => "is damaged",
                };
                write!(
                    out,
                    "waiting for a member of the cluster: the local file {why}, and is only replaced when the node can join"
                )
            }
            WaitReason::BootstrapNode(node) => {
                write!(out, "waiting for {node}, which is creating the cluster")
            }
            WaitReason::Expected {
                node,
                by_leader_ip,
                reachability,
            } => {
                let why = match by_leader_ip {
                    true => "LEADER_IP",
                    false => "the first of NODE_IPS",
                };
                let state = match reachability {
                    None => "it has none yet",
                    Some(Reachability::NoResponse) => "no response",
                    Some(Reachability::Refused) => "connection refused",
                    Some(Reachability::NoMessage) => "no message received",
                    Some(Reachability::Disconnected) => "disconnected",
                };
                write!(
                    out,
                    "waiting for {node} ({why}) to create the cluster: {state}"
                )
            }
            WaitReason::StandaloneServers(nodes) => write!(
                out,
                "not creating a cluster: a standalone server with data, or one that does not admit this node, was seen on {}; restart it with NODE_IPS and LOCAL_IP to keep its data, or else stop it and then restart this node",
                NodeNames(nodes)
            ),
            WaitReason::Removed(own) => write!(
                out,
                "this node is no longer a member, and no member lists it in NODE_IPS; to let it join again, run `ovn-ic-db cluster add {own}` on a member"
            ),
            WaitReason::NoLeaderToRejoin => out.write_str(
                "this node has left its cluster, and joins again only through a member that lists it and has a leader",
            ),
            WaitReason::Several(clusters) => {
                out.write_str("not joining: several clusters with data: ")?;
                for (position, (cluster, nodes)) in clusters.iter().enumerate() {
                    let separator = if position == 0 { "" } else { ", " };
                    write!(out, "{separator}{cluster} of {}", NodeNames(nodes))?;
                }
                out.write_str("; set LEADER_IP")
            }
        }
    }
}

/// Nodes as text: `A`, `A and B`, `A, B and C`.
#[derive(Debug)]
pub struct NodeNames<'a>(pub &'a [Host]);

impl fmt::Display for NodeNames<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, node) in self.0.iter().enumerate() {
            match position {
                0 => {}
                _ if position + 1 == self.0.len() => out.write_str(" and ")?,
                _ => out.write_str(", ")?,
            }
            write!(out, "{node}")?;
        }
        Ok(())
    }
}
