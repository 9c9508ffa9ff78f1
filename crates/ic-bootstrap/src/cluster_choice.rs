//! Chooses the cluster that a node joins, from the reports of members.

use std::collections::{BTreeMap, BTreeSet};

use ovsdb_net::address::Host;
use ovsdb_raft::wire::ClusterId;

use crate::LocalFileState;
use crate::conflict::are_majority;
use crate::decision::Decision;
use crate::lineage::replaces;
use crate::node_report::ClusterData;
use crate::wait_reason::WaitReason;

/// A node that is or was a member of a cluster.
pub(super) struct KnownMember {
    pub(super) node: Host,
    pub(super) is_connected: bool,
    pub(super) cluster: Option<ClusterId>,
    pub(super) data: ClusterData,
    pub(super) has_leader: bool,
    pub(super) connected: BTreeSet<Host>,
    /// See [`NodeReport::members`](crate::NodeReport::members).
    pub(super) members: Option<BTreeSet<Host>>,
    /// Whether it lists the choosing node, or `None` if it does not report its list.
    pub(super) lists_own: Option<bool>,
}

/// The combined reports of one cluster's members.
#[derive(Default)]
struct Candidate {
    has_data: bool,
    has_leader: bool,
    connected: BTreeSet<Host>,
}

/// A node that knows of at least one member.
pub(super) struct ClusterChoice<'a> {
    pub(super) own: &'a Host,
    pub(super) nodes: &'a BTreeSet<Host>,
    /// The node that `LEADER_IP` names.
    pub(super) leader: Option<&'a Host>,
    pub(super) file: LocalFileState,
    pub(super) members: Vec<KnownMember>,
}

impl ClusterChoice<'_> {
    /// Returns the decision to join, or the reason to wait.
    pub(super) fn decide(mut self) -> Decision {
        let clusters = self.members.iter().filter_map(|it| it.cluster);
        let replaced: Vec<ClusterId> = clusters.filter(|it| self.is_replaced(*it)).collect();
        self.members
            .retain(|member| member.cluster.is_none_or(|it| !replaced.contains(&it)));
        let cluster: Option<ClusterId> = match self.choose() {
            Ok(cluster) => cluster,
            Err(reason) => return Decision::Wait(reason),
        };
        self.members
            .retain(|member| cluster.is_none() || member.cluster == cluster);
        let was_member = matches!(self.file, LocalFileState::Left | LocalFileState::Damaged);
        if was_member && is_unwanted(&self.members) {
            return Decision::Wait(WaitReason::Removed(self.own.clone()));
        }
        // Once this node reports that it joins, a leader adds it if any member lists it, or if the leader has no
        // list. So a member without a leader must not decide: it may have missed its own removal.
        let invites =
            |it: &KnownMember| it.is_connected && it.has_leader && it.lists_own != Some(false);
        if self.file == LocalFileState::Left && !self.members.iter().any(invites) {
            return Decision::Wait(WaitReason::NoLeaderToRejoin);
        }
        let (connected, disconnected): (Vec<KnownMember>, Vec<KnownMember>) = self
            .members
            .into_iter()
            .partition(|member| member.is_connected);
        Decision::Join {
            cluster,
            has_leader: connected.iter().any(|member| member.has_leader),
            connected: connected.into_iter().map(|member| member.node).collect(),
            disconnected: disconnected.into_iter().map(|member| member.node).collect(),
        }
    }

    /// Returns whether a node has a successor of `old`, and is not known to be outside of `old`.
    fn is_replaced(&self, old: ClusterId) -> bool {
        let may_be_member = |node: &Host| {
            let of_old = self.members.iter().filter(|it| it.cluster == Some(old));
            let mut lists = of_old.filter_map(|it| it.members.as_ref());
            lists.all(|members| members.contains(node))
        };
        self.members.iter().any(|other| {
            other.cluster.is_some_and(|new| replaces(new, old))
                && other
                    .connected
                    .iter()
                    .chain([&other.node])
                    .any(may_be_member)
        })
    }

    /// Chooses the cluster with the majority of the nodes; else the one of the node that `LEADER_IP` names; else the only
    /// one with data; else one that has a leader. Returns `None` if no member has shown its cluster's ID.
    fn choose(&self) -> Result<Option<ClusterId>, WaitReason> {
        let clusters: BTreeMap<ClusterId, Candidate> = self.candidates();
        let with_majority: Option<ClusterId> = clusters
            .iter()
            .find(|(_, candidate)| are_majority(&candidate.connected, self.nodes))
            .map(|(cluster, _)| *cluster);
        let of_leader: Option<ClusterId> = self
            .members
            .iter()
            .find(|member| Some(&member.node) == self.leader)
            .and_then(|member| member.cluster);
        if let Some(cluster) = with_majority.or(of_leader) {
            return Ok(Some(cluster));
        }
        if clusters.values().filter(|it| it.has_data).count() > 1 {
            let with_nodes = |cluster: &ClusterId| {
                let members = self.members.iter();
                let members = members.filter(|member| member.cluster == Some(*cluster));
                (*cluster, members.map(|it| it.node.clone()).collect())
            };
            return Err(WaitReason::Several(
                clusters.keys().map(with_nodes).collect(),
            ));
        }
        let best = clusters
            .iter()
            .min_by_key(|(id, it)| (!it.has_data, !it.has_leader, **id));
        Ok(best.map(|(cluster, _)| *cluster))
    }

    fn candidates(&self) -> BTreeMap<ClusterId, Candidate> {
        let mut clusters: BTreeMap<ClusterId, Candidate> = BTreeMap::new();
        for member in &self.members {
            let Some(cluster) = member.cluster else {
                continue;
            };
            let candidate: &mut Candidate = clusters.entry(cluster).or_default();
            candidate.has_data |= member.data == ClusterData::Other;
            if member.is_connected {
                candidate.has_leader |= member.has_leader;
                candidate.connected.extend(member.connected.iter().cloned());
                // An ovsdb-server does not report its connections.
                candidate
                    .connected
                    .extend(member.has_leader.then(|| member.node.clone()));
                candidate.connected.remove(self.own);
            }
        }
        clusters
    }
}

/// Returns whether the members are known not to list the choosing node.
///
/// Members without a leader only count if there are no others: they may have been removed too, and still list each other.
fn is_unwanted(members: &[KnownMember]) -> bool {
    let heard = || {
        members
            .iter()
            .filter(|it| it.is_connected || it.lists_own.is_some())
    };
    let has_leader = heard().any(|member| member.has_leader);
    let mut deciding = heard().filter(|it| it.has_leader == has_leader).peekable();
    deciding.peek().is_some() && deciding.all(|member| member.lists_own == Some(false))
}
