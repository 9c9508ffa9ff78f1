//! Records why a node without a cluster cannot connect to each of the other nodes. These reasons only explain the
//! node's decision, and never change it.

use std::collections::BTreeMap;

use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_raft::status::JoinObstacle;
use ovsdb_raft::wire::transport::{ConnectionEvent, PeerRejection};

use crate::decision::{BootstrapEvent, Decision};
use crate::wait_reason::NodeNames;

/// The nodes that this one dials without success.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Obstacles(pub BTreeMap<Host, JoinObstacle>);

impl Obstacles {
    /// Records an event of the connections, and what it was translated to. `others` are the nodes that are dialled.
    pub(super) fn record(
        &mut self,
        raw: &ConnectionEvent,
        event: &BootstrapEvent,
        others: &[Host],
    ) {
        let is_tls = matches!(
            raw,
            ConnectionEvent::Unreachable { no_tls: true, .. }
                | ConnectionEvent::Refused {
                    refusal: PeerRejection::Tls(_),
                    ..
                }
        );
        let (node, obstacle) = match event {
            BootstrapEvent::Unreachable { node, .. } if names::addresses(node).is_empty() => {
                (node, Some(JoinObstacle::Unresolved))
            }
            BootstrapEvent::Unreachable { node, .. } => (node, Some(JoinObstacle::Unreachable)),
            BootstrapEvent::ClosesConnections(node) => (node, Some(JoinObstacle::Closing)),
            BootstrapEvent::BehavesAsMember { node, .. } if is_tls => {
                (node, Some(JoinObstacle::Tls))
            }
            BootstrapEvent::Reported {
                node,
                incoming: false,
                ..
            } => (node, None),
            // A node that closes each connection accepts it first.
            BootstrapEvent::Connected(node)
                if !matches!(
                    self.0.get(node),
                    Some(JoinObstacle::Closing | JoinObstacle::Tls)
                ) =>
            {
                (node, None)
            }
            _ => return,
        };
        match obstacle.filter(|_| others.contains(node)) {
            Some(obstacle) => self.0.insert(node.clone(), obstacle),
            None => self.0.remove(node),
        };
    }

    /// Records the host under which the leader has refused this node, or `None` if that refusal no longer holds.
    pub(super) fn set_unlisted(&mut self, host: Option<Host>) {
        self.0.retain(|_, it| *it != JoinObstacle::Unlisted);
        self.0.extend(host.map(|it| (it, JoinObstacle::Unlisted)));
    }

    /// Returns for whom the node waits and why. `port` is the Raft port.
    pub fn explain(&self, decision: &Decision, port: u16) -> String {
        // Its `NODE_IPS` is out of date, so some of those nodes may be gone.
        if decision.stays_out() {
            return decision.to_string();
        }
        let with = |wanted| {
            let nodes = self.0.iter().filter(|(_, obstacle)| **obstacle == wanted);
            let nodes: Vec<_> = nodes.map(|(node, _)| node.clone()).collect();
            (!nodes.is_empty()).then(|| NodeNames(&nodes).to_string())
        };
        // Its `NODE_IPS` is not that of the members, so the other nodes in it do not matter.
        if let Some(host) = with(JoinObstacle::Unlisted) {
            return unlisted_text(&host);
        }
        let first = match (with(JoinObstacle::Closing), decision) {
            // The decision mistakes these nodes for ones without a cluster, so its text is omitted.
            (Some(nodes), Decision::Wait(_)) if !decision.needs_person() => {
                format!("its connections are closed at once by {nodes}, as by an enforcing guard")
            }
            (Some(nodes), _) => {
                format!("{decision}; its connections are closed at once by {nodes}")
            }
            (None, _) => decision.to_string(),
        };
        let others = [
            with(JoinObstacle::Unreachable)
                .map(|it| format!("no connection to port {port} of {it}")),
            with(JoinObstacle::Unresolved).map(|it| format!("cannot resolve {it}")),
            with(JoinObstacle::Tls).map(|it| format!("no TLS handshake with {it}")),
        ];
        let parts: Vec<_> = [first]
            .into_iter()
            .chain(others.into_iter().flatten())
            .collect();
        parts.join("; ")
    }
}

/// Returns why a node that connects from `host` is not added, and the way out.
pub(super) fn unlisted_text(host: &impl std::fmt::Display) -> String {
    format!(
        "no member lists {host} in NODE_IPS; to let this node join, run `ovn-ic-db cluster add {host}` on a member"
    )
}
