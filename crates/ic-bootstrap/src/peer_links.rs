//! Translates events of the connections into events of [`Bootstrap`](crate::Bootstrap).

use std::collections::BTreeMap;

use ovsdb_net::address::Host;
use ovsdb_raft::wire::transport::{self, CloseReason, ConnectionId, PeerRejection};

use crate::decision::BootstrapEvent;
use crate::node_report::NodeReport;
use crate::nodes::ClusterNodes;

/// Number of connections in a row that a node must close without a message before that is reported.
const MIN_SILENT_CLOSES: u32 = 3;

/// The peer nodes of the open connections.
#[derive(Debug)]
pub struct PeerLinks {
    nodes: ClusterNodes,
    links: BTreeMap<ConnectionId, PeerLink>,
    /// For the nodes that this one has dialled: how many connections each has closed since its last message.
    silent_closes: BTreeMap<Host, u32>,
}

#[derive(Debug)]
struct PeerLink {
    node: Host,
    /// Whether this node made the connection.
    outgoing: bool,
    /// Whether no message has come on it.
    is_silent: bool,
}

impl PeerLinks {
    pub fn new(nodes: ClusterNodes) -> PeerLinks {
        PeerLinks {
            nodes,
            links: BTreeMap::new(),
            silent_closes: BTreeMap::new(),
        }
    }

    /// Returns the node at the other end of a connection, if this node has made it.
    pub fn dialled_node(&self, link: ConnectionId) -> Option<Host> {
        let link = self.links.get(&link).filter(|link| link.outgoing)?;
        Some(link.node.clone())
    }

    /// Translates an event, or returns `None` if it shows nothing about a cluster.
    pub fn translate(&mut self, event: &transport::ConnectionEvent) -> Option<BootstrapEvent> {
        match event {
            transport::ConnectionEvent::Connected {
                link,
                address,
                dialled: outgoing,
                ..
            } => {
                let (node, outgoing) = (self.nodes.node_at(address)?, *outgoing);
                self.links.insert(
                    *link,
                    PeerLink {
                        node: node.clone(),
                        outgoing,
                        is_silent: true,
                    },
                );
                // An incoming peer's first message shows which node it is.
                outgoing.then_some(BootstrapEvent::Connected(node))
            }
            transport::ConnectionEvent::Received { link, message, .. } => {
                let link = self.links.get_mut(link)?;
                link.is_silent = false;
                self.silent_closes.remove(&link.node);
                let Some((own_address, report)) = NodeReport::from_message(message) else {
                    return Some(BootstrapEvent::BehavesAsMember {
                        node: link.node.clone(),
                        cluster: Some(message.head.cluster?),
                        connected: true,
                    });
                };
                // A name that is not listed may turn out to be a listed node once it has resolved. The source address
                // stands in for it, so that the node is not counted twice.
                if !link.outgoing
                    && let Some(own_address) = own_address.map(|it| self.nodes.listed(&it))
                    && (!own_address.is_name() || self.nodes.others().contains(&own_address))
                {
                    link.node = own_address;
                }
                Some(BootstrapEvent::Reported {
                    node: link.node.clone(),
                    report: report.listed_in(&self.nodes),
                    incoming: !link.outgoing,
                })
            }
            transport::ConnectionEvent::Disconnected { link, why, .. } => {
                let link = self.links.remove(link)?;
                let node = link.node;
                if self.links.values().any(|link| link.node == node) {
                    return None;
                }
                let by_peer = matches!(why, CloseReason::ByPeer | CloseReason::Failed(_));
                if link.outgoing && link.is_silent && by_peer {
                    let closes = self.silent_closes.entry(node.clone()).or_default();
                    *closes = closes.saturating_add(1);
                    if *closes == MIN_SILENT_CLOSES {
                        return Some(BootstrapEvent::ClosesConnections(node));
                    }
                }
                Some(BootstrapEvent::Disconnected(node))
            }
            // A server runs there and cannot report its state. It can have a cluster. An administrator has to correct
            // the certificates before a new cluster is created.
            transport::ConnectionEvent::Unreachable {
                address,
                no_tls: true,
                ..
            }
            | transport::ConnectionEvent::Refused {
                address,
                refusal: PeerRejection::Tls(_) | PeerRejection::Misrouted(_),
                ..
            } => Some(BootstrapEvent::BehavesAsMember {
                node: self.nodes.node_at(address)?,
                cluster: None,
                connected: false,
            }),
            transport::ConnectionEvent::Unreachable {
                address, refused, ..
            } => {
                let (node, refused) = (self.nodes.node_at(address)?, *refused);
                self.silent_closes.remove(&node);
                Some(BootstrapEvent::Unreachable { node, refused })
            }
            transport::ConnectionEvent::Refused { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use ovsdb_raft::wire::message::{AddServerRequest, BecomeLeader};
    use ovsdb_raft::wire::{Body, Head, Message};
    use uuid::Uuid;

    use super::*;

    fn node(last: u8) -> Host {
        Host::V4([10, 0, 0, last].into())
    }

    fn links() -> PeerLinks {
        PeerLinks::new(ClusterNodes {
            own: node(1),
            all: vec![node(1), node(2)],
            leader: None,
        })
    }

    fn connected(link: u64, address: &str, dialled: bool) -> transport::ConnectionEvent {
        transport::ConnectionEvent::Connected {
            link: ConnectionId(link),
            server: None,
            address: address.into(),
            dialled,
        }
    }

    fn received(link: u64, cluster: Option<u128>, body: Body) -> transport::ConnectionEvent {
        transport::ConnectionEvent::Received {
            link: ConnectionId(link),
            message: Message {
                head: Head {
                    cluster: cluster.map(Uuid::from_u128),
                    from: Uuid::from_u128(1),
                    to: None,
                    comment: None,
                },
                body,
            },
            reservation: ovsdb_raft::wire::transport::MessageMemory::default(),
        }
    }

    fn unreachable(address: &str, no_tls: bool) -> transport::ConnectionEvent {
        transport::ConnectionEvent::Unreachable {
            server: None,
            address: address.into(),
            error: String::new(),
            refused: !no_tls,
            no_tls,
        }
    }

    #[test]
    fn failed_tls_handshake_counts_as_member() {
        let member = Some(BootstrapEvent::BehavesAsMember {
            node: node(2),
            cluster: None,
            connected: false,
        });
        let mut links = links();
        let no_tls = unreachable("ssl:10.0.0.2:6647", true);
        assert_eq!(links.translate(&no_tls), member);
        let rejected = transport::ConnectionEvent::Refused {
            link: ConnectionId(1),
            server: None,
            address: "ssl:10.0.0.2:6647".into(),
            refusal: PeerRejection::Tls("rejected".into()),
        };
        assert_eq!(links.translate(&rejected), member);
    }

    fn disconnected(link: u64) -> transport::ConnectionEvent {
        transport::ConnectionEvent::Disconnected {
            link: ConnectionId(link),
            server: None,
            address: String::new(),
            why: CloseReason::ByPeer,
            remaining: 0,
        }
    }

    fn request(address: &str) -> Body {
        Body::AddServerRequest(AddServerRequest {
            address: address.into(),
        })
    }

    #[test]
    fn node_is_disconnected_with_its_last_connection() {
        let mut links = links();
        let dialled = connected(1, "tcp:10.0.0.2:6647", true);
        assert_eq!(
            links.translate(&dialled),
            Some(BootstrapEvent::Connected(node(2)))
        );
        // The source address of an incoming connection is not the peer's member address, which its request contains.
        let incoming = connected(2, "tcp:10.0.0.77:40000", false);
        assert_eq!(links.translate(&incoming), None);
        let request_to_join = received(2, None, request("tcp:[10.0.0.2]:6647"));
        assert!(matches!(
            links.translate(&request_to_join),
            Some(BootstrapEvent::Reported { node: sender, incoming: true, .. }) if sender == node(2)
        ));
        let request_to_join = received(1, None, request("tcp:10.0.0.99:6647"));
        assert!(matches!(
            links.translate(&request_to_join),
            Some(BootstrapEvent::Reported { node: sender, incoming: false, .. }) if sender == node(2)
        ));
        assert_eq!(links.translate(&disconnected(1)), None);
        assert_eq!(
            links.translate(&disconnected(2)),
            Some(BootstrapEvent::Disconnected(node(2)))
        );
        assert_eq!(links.translate(&disconnected(2)), None);
    }

    #[test]
    fn node_that_keeps_closing_without_a_message_may_be_guarded() {
        let mut links = links();
        let closes = (1..=7).filter(|&link| {
            links.translate(&connected(link, "tcp:10.0.0.2:6647", true));
            if link == 3 {
                links.translate(&received(link, None, request("tcp:10.0.0.2:6647")));
            }
            links.translate(&disconnected(link)) == Some(BootstrapEvent::ClosesConnections(node(2)))
        });
        assert_eq!(closes.collect::<Vec<_>>(), [6]);
    }

    #[test]
    fn messages_between_members_show_a_cluster() {
        let mut links = links();
        let other = || Body::BecomeLeader(BecomeLeader { term: 1 });
        assert_eq!(links.translate(&received(7, Some(9), other())), None);
        links.translate(&connected(1, "tcp:10.0.0.2:6647", true));
        let cluster = Some(Uuid::from_u128(9));
        let member = |cluster, connected| BootstrapEvent::BehavesAsMember {
            node: node(2),
            cluster,
            connected,
        };
        assert_eq!(
            links.translate(&received(1, Some(9), other())),
            Some(member(cluster, true))
        );
        assert_eq!(links.translate(&received(1, None, other())), None);
        let refused = |refusal| transport::ConnectionEvent::Refused {
            link: ConnectionId(3),
            server: None,
            address: "tcp:10.0.0.2:50000".into(),
            refusal,
        };
        let misrouted = refused(PeerRejection::Misrouted(Uuid::from_u128(5)));
        assert_eq!(links.translate(&misrouted), Some(member(None, false)));
        assert_eq!(links.translate(&refused(PeerRejection::NoMessage)), None);
    }

    #[test]
    fn unreachable_nodes_are_identified_by_address() {
        let mut links = links();
        assert_eq!(
            links.translate(&unreachable("tcp:[10.0.0.2]:6647", false)),
            Some(BootstrapEvent::Unreachable {
                node: node(2),
                refused: true
            })
        );
        assert_eq!(links.translate(&unreachable("unix:path", false)), None);
    }
}
