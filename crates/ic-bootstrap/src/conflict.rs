//! Decides what a member does if the nodes belong to two clusters.
//!
//! This happens when nodes could not reach each other, or when one returns with an old file. The cluster whose
//! connected members are a majority of the nodes stays. A member of another cluster learns of it in two ways: ovn-ic-db
//! members report the nodes that are connected ([`ConflictDetector::reported`]), and all other nodes are asked
//! ([`ConflictDetector::replied`]).
//!
//! An administrator's `cluster recover` on a member overrules the majority: the new cluster stays, and the one that it
//! has [replaced](crate::lineage) stops serving until an administrator undoes that. A recovery on any other node, such
//! as a removed one, only makes a second cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, Instant};

use ovsdb_net::address::Host;
use ovsdb_raft::wire::ClusterId;

use crate::lineage::replaces;
use crate::node_report::ClusterData;
use crate::wait_reason::NodeNames;

/// How long a statement is valid. Members report at least every 4 s.
const STATEMENT_VALIDITY: Duration = Duration::from_secs(12);
/// How long another cluster must have had the majority before a file is renamed for it: a member that reports a
/// connection to a dead host closes that connection within this time.
const CONFIRMATION_TIME: Duration = Duration::from_secs(5);
/// Maximum age of the other cluster's majority at that moment.
const MAX_MAJORITY_AGE: Duration = Duration::from_secs(6);
/// How long a node is remembered as one of another cluster after its last statement.
const STATEMENT_MEMORY: Duration = Duration::from_secs(60);
/// How long clients are rejected after the other cluster's majority was last seen. Its nodes may be restarting, and
/// what clients wrote here meanwhile would be lost.
const SUSPENSION_TIME: Duration = Duration::from_secs(60);
/// How long after a node has become a member its statements can still be about its previous cluster.
const MAX_STATEMENT_DELAY: Duration = Duration::from_secs(8);

/// A member's own cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterSummary {
    /// Its id.
    pub id: ClusterId,
    /// The nodes of all members.
    pub members: BTreeSet<Host>,
    /// The nodes of the connected members, this one included. Empty if they are no quorum.
    pub connected: BTreeSet<Host>,
    /// The data in the local file, with all entries of its log, committed or not.
    pub data: ClusterData,
}

/// The action of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConflictAction {
    /// Serves clients: its cluster has the majority, or no other one is known.
    Keep,
    /// Serves clients and reports the conflict: neither cluster has the majority.
    NoMajority(ClusterId),
    /// Rejects clients: the other cluster has the majority.
    Suspend(ClusterId),
    /// Renames its file to a backup and joins the other cluster, which has had the majority for long enough. Nothing is
    /// lost.
    Discard(ClusterId),
    /// Rejects clients, and waits for an administrator: its file has data.
    AskAdministrator(ClusterId),
    /// Rejects clients, and waits for an administrator: `cluster recover` has replaced its cluster. The new one is `None`
    /// while none of its nodes is known.
    Replaced(Option<ClusterId>),
    /// Serves clients, and reports that members of a cluster that its own has replaced still run.
    Outlive(ClusterId),
}

/// Collects the statements of other nodes about their clusters.
#[derive(Debug, Clone)]
pub struct ConflictDetector {
    own: Host,
    /// The hosts in `NODE_IPS`. If that is unset, this cluster's members take their place.
    nodes: Option<BTreeSet<Host>>,
    statements: BTreeMap<Host, Statement>,
    majority: Option<Majority>,
    /// The members, each with the time when it was added, or `None` if that was before the first decision.
    members: BTreeMap<Host, Option<Instant>>,
    /// The members that were seen in a successor of the own cluster. Empty if only an earlier process saw one, and
    /// `None` unless the cluster is replaced.
    replaced_by: Option<BTreeSet<Host>>,
    /// When the replacement was last undone. Reports up to then no longer count.
    undone_at: Option<Instant>,
}

/// The last statement of a node.
#[derive(Debug, Clone)]
struct Statement {
    cluster: ClusterId,
    connected: BTreeSet<Host>,
    /// The nodes of all members of that cluster, or `None` if they were not reported.
    members: Option<BTreeSet<Host>>,
    /// Whether it is a member's report. Otherwise it is a reply.
    is_report: bool,
    at: Instant,
}

impl Statement {
    fn is_valid(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.at) < STATEMENT_VALIDITY
    }
}

/// Another cluster that has the majority, or had it recently.
#[derive(Debug, Clone)]
struct Majority {
    cluster: ClusterId,
    /// Since when it has the majority without interruption, or `None` if it lost it.
    since: Option<Instant>,
    /// When it last had it.
    last: Instant,
    confirmed: bool,
}

/// Returns whether the connected nodes are more than half of all nodes.
pub fn are_majority(connected: &BTreeSet<Host>, nodes: &BTreeSet<Host>) -> bool {
    connected.intersection(nodes).count() * 2 > nodes.len()
}

impl ConflictDetector {
    /// Creates a detector without statements.
    pub fn new(own: Host, nodes: Option<BTreeSet<Host>>) -> ConflictDetector {
        ConflictDetector {
            own,
            nodes,
            statements: BTreeMap::new(),
            majority: None,
            members: BTreeMap::new(),
            replaced_by: None,
            undone_at: None,
        }
    }

    /// Records that an earlier process has seen a cluster that has replaced the own one.
    pub fn set_replaced(&mut self) {
        self.replaced_by.get_or_insert_default();
    }

    /// Returns whether a recovery has replaced the own cluster.
    pub fn is_replaced(&self) -> bool {
        self.replaced_by.is_some()
    }

    /// Returns whether none of the nodes that have replaced the own cluster is a member by now. A member that was down
    /// while they were removed takes them for members until it has caught up.
    pub fn was_replaced_by_removed_nodes(&self, own: &ClusterSummary) -> bool {
        self.replaced_by.as_ref().is_some_and(|nodes| {
            !nodes.is_empty() && !own.members.is_empty() && nodes.is_disjoint(&own.members)
        })
    }

    /// Forgets the replacement and its evidence. A successor that still runs replaces the own cluster again.
    pub fn undo_replacement(&mut self, now: Instant) {
        self.statements.clear();
        (self.replaced_by, self.majority, self.undone_at) = (None, None, Some(now));
    }

    /// Records a message of another cluster's member. `connected` contains the nodes that it reports as connected, or
    /// `None` if its version does not report them. The same applies to `members`.
    pub fn reported(
        &mut self,
        node: Host,
        cluster: ClusterId,
        connected: Option<BTreeSet<Host>>,
        members: Option<BTreeSet<Host>>,
        at: Instant,
    ) {
        if self.undone_at.is_some_and(|undone| at <= undone) {
            return;
        }
        let known = self.statements.get(&node);
        // A reply contains more than such a message.
        let is_known = |known: &Statement| known.cluster == cluster && known.is_valid(at);
        if connected.is_none() && known.is_some_and(is_known) {
            return;
        }
        if known.is_none_or(|known| known.at < at) {
            let statement = Statement {
                cluster,
                is_report: connected.is_some(),
                connected: connected.unwrap_or_default(),
                members,
                at,
            };
            self.statements.insert(node, statement);
        }
    }

    /// Records a node's reply: its cluster, and whether its member is connected to a quorum.
    pub fn replied(&mut self, node: Host, cluster: ClusterId, connected: bool, at: Instant) {
        let statement = Statement {
            cluster,
            connected: BTreeSet::from_iter(connected.then(|| node.clone())),
            members: None,
            is_report: false,
            at,
        };
        self.statements.insert(node, statement);
    }

    /// Returns the nodes to ask for their clusters. A cluster with the majority asks too, as a node that it misses may
    /// have been recovered.
    pub fn nodes_to_ask(&self, own: &ClusterSummary, now: Instant) -> Vec<Host> {
        let reports = |node: &Host| {
            let statement = self.statements.get(node);
            statement.is_some_and(|it| it.is_report && it.is_valid(now))
        };
        let mut nodes = self.other_nodes(own);
        nodes.retain(|node| !own.connected.contains(node) && !reports(node));
        nodes
    }

    /// Returns all other nodes and members.
    pub fn other_nodes(&self, own: &ClusterSummary) -> Vec<Host> {
        let all = self.nodes(own).union(&own.members);
        all.filter(|node| **node != self.own).cloned().collect()
    }

    /// Returns the member's action. Has to be called at least every second.
    pub fn decide(&mut self, own: &ClusterSummary, now: Instant) -> ConflictAction {
        let nodes = self.nodes(own).clone();
        // Any program can connect, and only these nodes count.
        self.statements.retain(|node, statement| {
            let is_listed = nodes.contains(node) || own.members.contains(node);
            let age = now.saturating_duration_since(statement.at);
            is_listed && statement.cluster != own.id && age < STATEMENT_MEMORY
        });
        let mut clusters = self.statements.values().map(|it| it.cluster);
        let successor: Option<ClusterId> = clusters.find(|other| replaces(*other, own.id));
        self.update_replacement(own, now);
        let mut valid = self.statements.values().filter(|it| it.is_valid(now));
        let predecessor: Option<ClusterId> = valid
            .find(|it| self.has_replaced(own, it.cluster))
            .map(|it| it.cluster);
        match (self.decide_by_majority(own, &nodes, now), predecessor) {
            (action @ ConflictAction::Discard(_), _) => action,
            // The other nodes were rebuilt after the recovery, so their cluster is the one to decide about.
            (action @ ConflictAction::AskAdministrator(_), _) if successor.is_none() => action,
            _ if self.is_replaced() => ConflictAction::Replaced(successor),
            (ConflictAction::Keep, Some(old)) => ConflictAction::Outlive(old),
            (action, _) => action,
        }
    }

    /// Records the members that have a successor of the own cluster.
    ///
    /// A statement counts only if its node was a member at that time. Otherwise a removed node that gives up its
    /// recovered cluster would replace this one by joining it.
    fn update_replacement(&mut self, own: &ClusterSummary, now: Instant) {
        // A member whose file fails lists no members.
        if own.members.is_empty() {
            return;
        }
        let added = (!self.members.is_empty()).then_some(now);
        self.members.retain(|node, _| own.members.contains(node));
        for node in &own.members {
            let added = *self.members.entry(node.clone()).or_insert(added);
            if let Some(statement) = self.statements.get(node)
                && replaces(statement.cluster, own.id)
                && added.is_none_or(|added| statement.at >= added + MAX_STATEMENT_DELAY)
            {
                self.replaced_by
                    .get_or_insert_default()
                    .insert(node.clone());
            }
        }
    }

    /// Returns whether the own cluster is a successor of `other`, and is not known to lack all of its members.
    fn has_replaced(&self, own: &ClusterSummary, other: ClusterId) -> bool {
        let of_other = self.statements.values().filter(|it| it.cluster == other);
        let mut lists = of_other.filter_map(|it| it.members.as_ref());
        replaces(own.id, other)
            && lists.all(|members| own.members.is_empty() || !members.is_disjoint(&own.members))
    }

    /// Decides as if the clusters that the own one has replaced did not exist, and as if it had not been replaced.
    fn decide_by_majority(
        &mut self,
        own: &ClusterSummary,
        nodes: &BTreeSet<Host>,
        now: Instant,
    ) -> ConflictAction {
        if are_majority(&own.connected, nodes) {
            self.majority = None;
            return ConflictAction::Keep;
        }
        self.update_majority(self.find_majority(own, nodes, now), now);
        let Some(majority) = &self.majority else {
            let mut rivals = self
                .statements
                .values()
                .filter(|it| !self.has_replaced(own, it.cluster));
            let other: Option<&Statement> = rivals.find(|it| it.is_valid(now));
            return other.map_or(ConflictAction::Keep, |other| {
                ConflictAction::NoMajority(other.cluster)
            });
        };
        let cluster = majority.cluster;
        let may_join = own.data == ClusterData::GeneratedSwitches && self.nodes.is_some();
        let age = now.saturating_duration_since(majority.last);
        match (majority.confirmed, may_join) {
            (false, _) => ConflictAction::Suspend(cluster),
            (true, false) => ConflictAction::AskAdministrator(cluster),
            (true, true) if age < MAX_MAJORITY_AGE => ConflictAction::Discard(cluster),
            (true, true) => ConflictAction::Suspend(cluster),
        }
    }

    /// Returns the nodes of other clusters, which reject members of this one.
    pub fn foreign_nodes(&self) -> BTreeSet<Host> {
        self.statements.keys().cloned().collect()
    }

    /// Returns the known nodes of a cluster.
    pub fn nodes_of(&self, cluster: ClusterId) -> BTreeSet<Host> {
        let statements = self.statements.iter();
        let statements = statements.filter(|(_, statement)| statement.cluster == cluster);
        let nodes =
            statements.flat_map(|(node, statement)| statement.connected.iter().chain([node]));
        nodes.filter(|node| **node != self.own).cloned().collect()
    }

    fn nodes<'a>(&'a self, own: &'a ClusterSummary) -> &'a BTreeSet<Host> {
        self.nodes.as_ref().unwrap_or(&own.members)
    }

    /// Returns the cluster that has the majority of the nodes, and until when the statements prove it.
    fn find_majority(
        &self,
        own: &ClusterSummary,
        nodes: &BTreeSet<Host>,
        now: Instant,
    ) -> Option<(ClusterId, Instant)> {
        let clusters = self.statements.values().map(|it| it.cluster);
        let clusters: BTreeSet<ClusterId> =
            clusters.filter(|it| !self.has_replaced(own, *it)).collect();
        clusters.into_iter().find_map(|cluster| {
            let others = nodes.iter().filter(|node| **node != self.own);
            let last = others.filter_map(|node| self.last_connected(node, cluster, now));
            let mut last: Vec<Instant> = last.collect();
            last.sort_unstable_by(|a, b| b.cmp(a));
            Some((cluster, *last.get(nodes.len() / 2)?))
        })
    }

    /// Returns when a node was last stated to be a connected member of a cluster.
    fn last_connected(&self, node: &Host, cluster: ClusterId, now: Instant) -> Option<Instant> {
        // A node's own statement overrides those of others about it.
        let own = self.statements.get(node);
        if own.is_some_and(|own| own.cluster != cluster && own.is_valid(now)) {
            return None;
        }
        let valid = self.statements.values().filter(|it| it.is_valid(now));
        let of_cluster = valid.filter(|it| it.cluster == cluster);
        let about_node = of_cluster.filter(|it| it.connected.contains(node));
        about_node.map(|it| it.at).max()
    }

    fn update_majority(&mut self, found: Option<(ClusterId, Instant)>, now: Instant) {
        match (found, &mut self.majority) {
            (Some((cluster, at)), Some(known)) if known.cluster == cluster => {
                let since = *known.since.get_or_insert(at);
                known.last = at;
                known.confirmed |= at.saturating_duration_since(since) >= CONFIRMATION_TIME;
            }
            (Some((cluster, at)), _) => {
                self.majority = Some(Majority {
                    cluster,
                    since: Some(at),
                    last: at,
                    confirmed: false,
                });
            }
            (None, Some(known)) if now.saturating_duration_since(known.last) < SUSPENSION_TIME => {
                known.since = None;
            }
            (None, _) => self.majority = None,
        }
    }
}

impl ConflictAction {
    /// Returns whether clients are shown that the member is disconnected.
    pub fn rejects_clients(self) -> bool {
        !matches!(
            self,
            ConflictAction::Keep | ConflictAction::NoMajority(_) | ConflictAction::Outlive(_)
        )
    }
}

/// Why a member without cluster settings cannot give up its cluster.
pub const CANNOT_JOIN: &str =
    "Without NODE_IPS and LOCAL_IP this node joins no other cluster: set them, or stop it";

/// The description of two conflicting clusters for the log and `status`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterConflict {
    /// What the member does.
    pub action: ConflictAction,
    /// The own cluster.
    pub own: ClusterId,
    /// The nodes of the other cluster.
    pub nodes: BTreeSet<Host>,
    /// The data in the local file.
    pub contents: String,
    /// The command that keeps the local data, and the one that discards it.
    pub commands: [String; 2],
    /// Whether the node has `NODE_IPS`, without which it cannot join the other cluster.
    pub can_join: bool,
}

impl fmt::Display for ClusterConflict {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ClusterConflict {
            action,
            own,
            nodes,
            contents,
            commands: [keep, join],
            can_join,
        } = self;
        let nodes: Vec<Host> = nodes.iter().cloned().collect();
        let nodes = NodeNames(&nodes);
        match action {
            ConflictAction::Keep => return write!(out, "no cluster but {own} is known"),
            ConflictAction::Suspend(other) | ConflictAction::Discard(other) => {
                return write!(
                    out,
                    "cluster {other} of {nodes} has the majority of the nodes: clients of cluster {own} here are sent there"
                );
            }
            ConflictAction::Outlive(old) => {
                return write!(
                    out,
                    "cluster {old}, which `cluster recover` has replaced, still runs on {nodes}. Run `ovn-ic-db status` there: they keep serving if they run ovsdb-server, or if this node was not their member. Then stop the nodes whose data you do not want, and move their database files away"
                );
            }
            ConflictAction::Replaced(new) => {
                write!(
                    out,
                    "DECISION NEEDED: `cluster recover` has replaced cluster {own} here"
                )?;
                if let Some(new) = new {
                    write!(out, " by cluster {new} of {nodes}")?;
                }
                write!(
                    out,
                    ". Clients are sent to the other nodes, and the file, which contains {contents}, stays as it is"
                )?;
            }
            ConflictAction::AskAdministrator(other) => write!(
                out,
                "DECISION NEEDED: cluster {other} of {nodes} has the majority of the nodes, but the file of cluster {own} here contains {contents}. Clients are sent to the other nodes, and the file stays as it is"
            )?,
            ConflictAction::NoMajority(other) => write!(
                out,
                "cluster {own} here, which contains {contents}, and cluster {other} of {nodes} both lack the majority of the nodes, and stay as they are. Start the other nodes, or decide"
            )?,
        }
        match (action, can_join) {
            (ConflictAction::Replaced(_), true) => write!(
                out,
                ". To discard the data here, and join the new cluster while it runs: `{join}`. To keep the data here, which overwrites that of the new cluster, or undoes the recovery if that cluster is gone: `{keep}`"
            ),
            (ConflictAction::Replaced(_), false) => write!(
                out,
                ". To join the new cluster, first set NODE_IPS and LOCAL_IP. If that cluster is gone, undo the recovery: `{keep}`"
            ),
            (_, true) => write!(
                out,
                ". To keep the data here, and discard that of the others: `{keep}`. To discard the data here, and join the others: `{join}`"
            ),
            (_, false) => return write!(out, ". {CANNOT_JOIN}"),
        }?;
        out.write_str(". In a container, put docker exec NAME before the command")
    }
}

#[cfg(test)]
mod tests;
