//! The last known state of another node.

use std::time::{Duration, Instant};

use ovsdb_raft::wire::ClusterId;

use crate::node_report::{NodeReport, PeerState};
use crate::wait_reason::Reachability;

/// How long a node must be unreachable before it counts as having no cluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct UnreachableTimeouts {
    /// Its host refuses connections, so no server runs there.
    refused: Duration,
    /// Nothing responds, or the node was connected and is not any more.
    no_response: Duration,
    /// It accepts connections and sends nothing: it can be a busy or stopped member.
    no_message: Duration,
}

impl UnreachableTimeouts {
    /// For a node that may create a cluster only by its position in `NODE_IPS`, or because a peer named it. Its network
    /// may not be up yet, and the other nodes may have a cluster.
    pub(super) const LONG: UnreachableTimeouts = UnreachableTimeouts {
        refused: Duration::from_secs(5),
        no_response: Duration::from_secs(30),
        no_message: Duration::from_secs(30),
    };
    /// For a node that an administrator chose, by `LEADER_IP` or by listing its standalone database first.
    pub(super) const SHORT: UnreachableTimeouts = UnreachableTimeouts {
        refused: Duration::from_secs(1),
        no_response: Duration::from_secs(3),
        no_message: Duration::from_secs(10),
    };
}

/// The last known state of another node.
#[derive(Debug, Clone)]
pub(super) struct Peer {
    /// Whether the settings or the local file name it. Other nodes are known only because they connected.
    pub(super) listed: bool,
    /// Its last report.
    pub(super) report: Option<NodeReport>,
    /// Whether the connection that the report came on is open.
    pub(super) connected: bool,
    /// Whether it keeps closing connections without a message.
    pub(super) closes_connections: bool,
    timeouts: UnreachableTimeouts,
    reachability: Reachability,
    /// When `reachability` last changed.
    since: Instant,
}

impl Peer {
    pub(super) fn new(listed: bool, timeouts: UnreachableTimeouts, now: Instant) -> Peer {
        Peer {
            listed,
            timeouts,
            report: None,
            connected: false,
            closes_connections: false,
            reachability: Reachability::NoResponse,
            since: now,
        }
    }

    pub(super) fn accepted_connection(&mut self, now: Instant) {
        self.set_reachability(Reachability::NoMessage, now);
    }

    pub(super) fn unreachable(&mut self, refused: bool, now: Instant) {
        self.closes_connections = false;
        let reachability = if refused {
            Reachability::Refused
        } else {
            Reachability::NoResponse
        };
        self.set_reachability(reachability, now);
    }

    /// Repeated attempts with the same result do not restart the timeout.
    fn set_reachability(&mut self, reachability: Reachability, now: Instant) {
        if !self.connected && self.reachability != reachability {
            (self.reachability, self.since) = (reachability, now);
        }
    }

    pub(super) fn reported(&mut self, report: NodeReport) {
        self.closes_connections = false;
        // Some messages of an ovn-ic-db member have no announcement.
        if let PeerState::Member { cluster, .. } = report.state
            && self.current_report().is_some_and(|it| it.is_ovn_ic_db)
            && !report.is_ovn_ic_db
        {
            return self.behaves_as_member(cluster, true);
        }
        self.report = Some(report);
        self.connected = true;
    }

    /// Keeps the node's own report, which contains more.
    pub(super) fn behaves_as_member(&mut self, cluster: Option<ClusterId>, connected: bool) {
        let known = match self.report.as_ref().map(|report| &report.state) {
            Some(PeerState::Member { cluster: known, .. }) => {
                cluster.is_none() || *known == cluster
            }
            // A present report of another state is newer than what only shows on a failed connection.
            Some(_) => self.connected && !connected,
            None => false,
        };
        if !known {
            let state = PeerState::member_without_report(cluster);
            self.report = Some(NodeReport::of_ovsdb_server(state));
        }
        self.connected |= connected;
    }

    pub(super) fn disconnected(&mut self, now: Instant) {
        if std::mem::take(&mut self.connected) {
            (self.reachability, self.since) = (Reachability::Disconnected, now);
        }
    }

    /// Returns why no report can come, or `None` if the node is connected.
    pub(super) fn reachability(&self) -> Option<Reachability> {
        (!self.connected).then_some(self.reachability)
    }

    /// Returns when the node counts as having no cluster, or `None` if it is connected.
    pub(super) fn times_out_at(&self) -> Option<Instant> {
        let timeout = match self.reachability()? {
            Reachability::NoResponse | Reachability::Disconnected => self.timeouts.no_response,
            Reachability::Refused => self.timeouts.refused,
            Reachability::NoMessage => self.timeouts.no_message,
        };
        Some(self.since + timeout)
    }

    pub(super) fn has_timed_out(&self, now: Instant) -> bool {
        self.times_out_at().is_some_and(|at| at <= now)
    }

    /// Returns the last report if the node is connected.
    pub(super) fn current_report(&self) -> Option<&NodeReport> {
        self.report.as_ref().filter(|_| self.connected)
    }
}
