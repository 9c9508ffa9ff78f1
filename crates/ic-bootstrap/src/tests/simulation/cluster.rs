//! A simplified model of Raft: leaders, writes and membership changes.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::world::{Disk, Process, World};

/// A server's file: its id, and the writes in its log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Server {
    pub(super) cluster: Uuid,
    pub(super) id: u64,
    pub(super) log: BTreeSet<u64>,
}

/// The last committed configuration: the nodes by server id.
#[derive(Debug, Clone, Default)]
pub(super) struct Cluster {
    pub(super) servers: BTreeMap<u64, usize>,
    last_id: u64,
}

impl World {
    /// Returns the server that runs on a node, or `None` if it is not a member by its cluster's configuration.
    pub(super) fn running(&self, node: usize) -> Option<&Server> {
        let it = &self.nodes[node];
        let (Process::Member(_), Disk::Member(server)) = (&it.process, &it.disk) else {
            return None;
        };
        let cluster = self.clusters.get(&server.cluster)?;
        cluster.servers.contains_key(&server.id).then_some(server)
    }

    /// Returns the running members of a cluster that a node is connected to, including the node itself.
    pub(super) fn connected_members(
        &self,
        cluster: Uuid,
        node: usize,
    ) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(move |other| {
            self.are_connected(node, *other)
                && self
                    .running(*other)
                    .is_some_and(|server| server.cluster == cluster)
        })
    }

    /// Returns the leader: the member with the longest log among those that are connected to a quorum.
    pub(super) fn leader(&self, cluster: Uuid) -> Option<usize> {
        let all = self.clusters.get(&cluster)?.servers.len();
        let members = (0..self.nodes.len()).filter(|node| {
            self.running(*node)
                .is_some_and(|server| server.cluster == cluster)
                && self.connected_members(cluster, *node).count() * 2 > all
        });
        let length = |node: &usize| self.running(*node).map_or(0, |server| server.log.len());
        members.max_by_key(|node| (length(node), std::cmp::Reverse(*node)))
    }

    /// Copies the leader's log to a member. Returns whether the member is connected to a leader.
    pub(super) fn copy_leader_log(&mut self, node: usize) -> bool {
        let Some(cluster) = self.running(node).map(|server| server.cluster) else {
            return false;
        };
        let leader = self.leader(cluster);
        let Some(leader) = leader.filter(|leader| self.are_connected(node, *leader)) else {
            return false;
        };
        let log = self.running(leader).map(|server| &server.log);
        if self.running(node).map(|server| &server.log) != log
            && let Some(log) = log.cloned()
            && let Disk::Member(server) = &mut self.nodes[node].disk
        {
            server.log = log;
        }
        true
    }

    /// Writes for a client. All members that are connected to the leader have the write when it is acknowledged.
    pub(super) fn write(&mut self, node: usize) {
        let serves =
            matches!(&self.nodes[node].process, Process::Member(member) if member.serves());
        if !serves || !self.copy_leader_log(node) {
            return;
        }
        let Some(cluster) = self.running(node).map(|server| server.cluster) else {
            return;
        };
        let Some(leader) = self.leader(cluster) else {
            return;
        };
        let write = self.now;
        self.note(format!(
            "{node} acknowledges a write to {}",
            cluster.as_u128()
        ));
        for member in self.connected_members(cluster, leader).collect::<Vec<_>>() {
            if let Disk::Member(server) = &mut self.nodes[member].disk {
                server.log.insert(write);
            }
        }
    }

    /// Creates a cluster, and returns its only member.
    pub(super) fn create_cluster(&mut self, node: usize) -> Server {
        let id = Uuid::from_u128(self.clusters.len() as u128 + 1);
        self.note(format!("{node} creates cluster {}", id.as_u128()));
        let cluster = Cluster {
            servers: [(1, node)].into(),
            last_id: 1,
        };
        self.clusters.insert(id, cluster);
        Server {
            cluster: id,
            id: 1,
            log: BTreeSet::new(),
        }
    }

    /// Adds a node to a cluster, and removes the node's earlier server. Returns `None` without a connection to a
    /// leader.
    pub(super) fn add(&mut self, node: usize, cluster: Uuid) -> Option<Server> {
        let leader = self.leader(cluster)?;
        if !self.are_connected(node, leader) {
            return None;
        }
        let log = self.running(leader)?.log.clone();
        let its = self.clusters.get_mut(&cluster)?;
        its.last_id += 1;
        let id = its.last_id;
        its.servers.retain(|_, at| *at != node);
        its.servers.insert(id, node);
        Some(Server { cluster, id, log })
    }

    /// Removes a node's server, if there is a leader.
    pub(super) fn kick(&mut self, node: usize) {
        let Disk::Member(server) = &self.nodes[node].disk else {
            return;
        };
        let cluster = server.cluster;
        if self.leader(cluster).is_some_and(|leader| leader != node) {
            self.note(format!("{node} is removed"));
            if let Some(its) = self.clusters.get_mut(&cluster) {
                its.servers.retain(|_, at| *at != node);
            }
        }
    }

    /// Returns whether a node's cluster has a quorum without this disk, or this disk is its last one.
    pub(super) fn can_lose(&self, node: usize) -> bool {
        let Disk::Member(lost) = &self.nodes[node].disk else {
            return true;
        };
        let Some(cluster) = self.clusters.get(&lost.cluster) else {
            return true;
        };
        let remains = |(id, at): &(&u64, &usize)| {
            **at != node
                && matches!(&self.nodes[**at].disk, Disk::Member(server)
                    if server.cluster == lost.cluster && server.id == **id)
        };
        let remaining = cluster.servers.iter().filter(remains).count();
        remaining == 0 || remaining * 2 > cluster.servers.len()
    }

    /// Creates the file of a cluster's member on one node. `without_majority` adds two members whose disks are lost.
    pub(super) fn create_member_file(&mut self, node: usize, without_majority: bool) -> Uuid {
        let server = self.create_cluster(node);
        let cluster = server.cluster;
        let others = (1..3).map(|step| (node + step) % self.nodes.len());
        let others: Vec<usize> = others.filter(|_| without_majority).collect();
        if let Some(its) = self.clusters.get_mut(&cluster) {
            its.servers
                .extend(others.into_iter().map(|at| (at as u64 + 10, at)));
            its.last_id = 100;
        }
        self.nodes[node].disk = Disk::Member(server);
        cluster
    }
}
