//! A simulated member: its reports, and its reaction to other clusters.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Instant;

use uuid::Uuid;

use super::cluster::Server;
use super::world::{Disk, MemberMessage, Process, Step, Time, World, address};
use crate::conflict::{ClusterSummary, ConflictAction, ConflictDetector, are_majority};
use crate::{ClusterData, ClusterNodes, LocalFileState, NodeReport, PeerState};

/// Time between two checks of a member, in milliseconds.
const TICK_INTERVAL: Time = 1_000;
/// Time until a member detects that it has no quorum, or that a host is unreachable.
const DETECTION_TIME: Time = 4_000;
/// Time between two connection attempts to nodes of other clusters.
const CONNECT_INTERVAL: Time = 4_000;
/// Time between two queries to nodes without reports.
const QUERY_INTERVAL: Time = 3_000;

pub(super) struct Member {
    conflicts: ConflictDetector,
    action: ConflictAction,
    cluster: Uuid,
    report: NodeReport,
    /// When the member was last connected to a leader, or `None` if it never was.
    leader_seen_at: Option<Time>,
    /// When each member was last connected.
    members_seen_at: BTreeMap<usize, Time>,
    next_connect: Time,
    next_query: Time,
    /// The number of changes in the world when the cluster was last complete, or `None` if it is not.
    complete_at: Option<u64>,
}

impl Member {
    pub(super) fn new(settings: &ClusterNodes, server: &Server) -> Member {
        let nodes = settings.all.iter().copied().collect();
        let report = NodeReport::member(server.cluster, ClusterData::Other, false, BTreeSet::new());
        Member {
            conflicts: ConflictDetector::new(settings.own, Some(nodes)),
            action: ConflictAction::Keep,
            cluster: server.cluster,
            report,
            leader_seen_at: None,
            members_seen_at: BTreeMap::new(),
            next_connect: 0,
            next_query: 0,
            complete_at: None,
        }
    }

    /// Records a node's reply to the query that precedes the member's start.
    pub(super) fn add_reply(&mut self, node: usize, cluster: Uuid, connected: bool, now: Instant) {
        self.conflicts
            .replied(address(node), cluster, connected, now);
    }

    pub(super) fn report(&self) -> NodeReport {
        self.report.clone()
    }

    /// Returns whether clients are shown that the member is connected.
    pub(super) fn serves(&self) -> bool {
        !self.action.rejects_clients() && self.report.has_leader()
    }

    pub(super) fn action(&self) -> ConflictAction {
        self.action
    }
}

impl NodeReport {
    fn has_leader(&self) -> bool {
        matches!(
            self.state,
            PeerState::Member {
                has_leader: true,
                ..
            }
        )
    }
}

impl World {
    /// Updates a member's report, and checks for other clusters.
    pub(super) fn tick_member(&mut self, node: usize) {
        let (now, instant) = (self.now, self.instant());
        let process = self.nodes[node].start_number;
        self.plan(now + TICK_INTERVAL, Step::Tick(node, process));
        let changes = self.changes;
        // A complete cluster has no conflict until the next change.
        if matches!(&self.nodes[node].process, Process::Member(member) if member.complete_at == Some(changes.0))
        {
            return;
        }
        let has_leader = self.copy_leader_log(node);
        let Disk::Member(server) = self.nodes[node].disk.clone() else {
            return;
        };
        if self.running(node).is_none() {
            let leader = self.leader(server.cluster);
            if leader.is_some_and(|leader| self.are_connected(node, leader)) {
                // It was removed while offline, and the leader reports it.
                self.nodes[node].disk = Disk::Joining;
                self.bootstrap(node, LocalFileState::Joining);
            }
            return;
        }
        let its = self.clusters.get(&server.cluster);
        let members: BTreeSet<usize> = its
            .into_iter()
            .flat_map(|its| its.servers.values().copied())
            .collect();
        let connected: Vec<usize> = self.connected_members(server.cluster, node).collect();
        let old = self.nodes[node].old;
        let nodes: BTreeSet<IpAddr> = self.nodes[node].settings.all.iter().copied().collect();
        let Process::Member(member) = &mut self.nodes[node].process else {
            return;
        };
        if has_leader {
            member.leader_seen_at = Some(now);
        }
        member
            .members_seen_at
            .extend(connected.into_iter().map(|other| (other, now)));
        let is_recent = |at: &Time| now < at + DETECTION_TIME;
        let connected: BTreeSet<IpAddr> =
            match member.leader_seen_at.as_ref().is_some_and(is_recent) {
                true => {
                    let seen = member.members_seen_at.iter();
                    let seen = seen.filter(|(other, at)| members.contains(other) && is_recent(at));
                    seen.map(|(other, _)| address(*other)).collect()
                }
                false => BTreeSet::new(),
            };
        let own = ClusterSummary {
            id: server.cluster,
            members: members.iter().copied().map(address).collect(),
            connected,
            data: match server.log.is_empty() {
                true => ClusterData::GeneratedSwitches,
                false => ClusterData::Other,
            },
        };
        let has_majority = !old && are_majority(&own.connected, &nodes);
        let (data, named) = match (old, has_majority) {
            (true, _) => (own.data, BTreeSet::new()),
            (false, true) => (ClusterData::Other, own.connected.clone()),
            (false, false) => (own.data, own.connected.clone()),
        };
        let report = NodeReport::member(own.id, data, !own.connected.is_empty(), named);
        let is_new = report != member.report;
        member.report = report;
        let is_complete = own.members == own.connected && nodes.is_subset(&own.members);
        let is_stable = changes.1 + 2 * DETECTION_TIME < now;
        member.complete_at = (is_complete && is_stable).then_some(changes.0);
        let connects = member.next_connect <= now;
        if connects {
            member.next_connect = now + CONNECT_INTERVAL;
        }
        let mut to_query = Vec::new();
        let action = match old {
            true => ConflictAction::Keep,
            false => {
                if member.next_query <= now {
                    member.next_query = now + QUERY_INTERVAL;
                    to_query = member.conflicts.nodes_to_ask(&own, instant);
                }
                member.conflicts.decide(&own, instant)
            }
        };
        let before = std::mem::replace(&mut member.action, action);
        if before != action {
            self.note(format!("{node}: {action:?}"));
        }
        if is_new {
            for other in 0..self.nodes.len() {
                self.send_report(node, other);
            }
        }
        let foreign = match &self.nodes[node].process {
            Process::Member(member) if !old && !has_majority => member.conflicts.foreign_nodes(),
            _ => BTreeSet::new(),
        };
        let named = self.others(node);
        for other in 0..self.nodes.len() {
            if to_query.contains(&address(other)) {
                self.query(node, other);
            }
            // A member connects to the addresses of the others, even if another server runs there now.
            let is_peer =
                members.contains(&other) || (has_majority || old) && named.contains(&other);
            if connects && is_peer && !foreign.contains(&address(other)) {
                self.send_hello(node, other);
            }
        }
        if let ConflictAction::Discard(_) = action {
            self.discard_file(node);
        }
    }

    fn send_to_member(&mut self, from: usize, to: usize, message: MemberMessage) {
        if self.are_connected(from, to) && !self.is_lost() {
            let at = self.arrival(from, to);
            let process = self.nodes[to].start_number;
            self.plan(
                at,
                Step::DeliverToMember {
                    to,
                    process,
                    message,
                },
            );
        }
    }

    fn send_hello(&mut self, node: usize, other: usize) {
        if let Process::Member(member) = &self.nodes[node].process {
            let (cluster, report) = (member.cluster, member.report());
            self.send_to_member(node, other, MemberMessage::Hello(node, cluster, report));
        }
    }

    /// Queries a node's server for its cluster.
    fn query(&mut self, node: usize, other: usize) {
        if let Process::Member(member) = &self.nodes[other].process {
            let (cluster, serves) = (member.cluster, member.serves());
            self.send_to_member(other, node, MemberMessage::Reply(other, cluster, serves));
        }
    }

    /// Returns the connected members of other clusters: their nodes, clusters, and whether they serve clients.
    pub(super) fn foreign_servers(&self, node: usize, own: Uuid) -> Vec<(usize, Uuid, bool)> {
        let all = (0..self.nodes.len()).filter(|other| self.are_connected(node, *other));
        let foreign = all.filter_map(|other| match &self.nodes[other].process {
            Process::Member(member) if member.cluster != own => {
                Some((other, member.cluster, member.serves()))
            }
            _ => None,
        });
        foreign.collect()
    }

    pub(super) fn handle_message(&mut self, node: usize, message: MemberMessage) {
        let now = self.instant();
        let it = &mut self.nodes[node];
        let (Process::Member(member), Disk::Member(server)) = (&mut it.process, &it.disk) else {
            return;
        };
        match message {
            MemberMessage::Hello(other, cluster, report) if cluster != server.cluster => {
                let PeerState::Member {
                    data, connected, ..
                } = report.state
                else {
                    return;
                };
                if it.old {
                    // The rule of older versions: a cluster without data is discarded, and of two the one with the
                    // greater id.
                    let has_data = !server.log.is_empty();
                    let is_weaker = data == ClusterData::Other || server.cluster > cluster;
                    if !has_data && is_weaker {
                        self.discard_file(node);
                    }
                    return;
                }
                let named = (!connected.is_empty()).then_some(connected);
                member
                    .conflicts
                    .reported(address(other), cluster, named, now);
            }
            MemberMessage::Reply(other, cluster, connected) => {
                member
                    .conflicts
                    .replied(address(other), cluster, connected, now);
            }
            MemberMessage::Hello(..) => {}
        }
    }

    /// Renames the file to a backup, so that the node joins the other cluster.
    fn discard_file(&mut self, node: usize) {
        let Disk::Member(server) = self.nodes[node].disk.clone() else {
            return;
        };
        let id = server.cluster.as_u128();
        self.note(format!("{node} discards its file of cluster {id}"));
        if !server.log.is_empty() {
            let writes = server.log.len();
            self.violations
                .push(format!("{node} discards {writes} acknowledged writes"));
        }
        let nodes = &self.nodes[node].settings.all;
        let connected = (0..self.nodes.len()).filter(|other| {
            let its = self.running(*other).map(|server| server.cluster);
            its == Some(server.cluster) && self.are_connected(node, *other)
        });
        let listed = connected
            .filter(|other| nodes.contains(&address(*other)))
            .count();
        let leader = self.leader(server.cluster);
        if leader.is_some_and(|leader| self.are_connected(node, leader)) && listed * 2 > nodes.len()
        {
            self.violations.push(format!(
                "{node} leaves cluster {id}, which has the majority of the nodes"
            ));
        }
        self.nodes[node].disk = Disk::Joining;
        self.bootstrap(node, LocalFileState::Joining);
    }
}
