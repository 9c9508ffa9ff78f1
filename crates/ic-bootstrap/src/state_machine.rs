//! Decides which node creates the cluster.
//!
//! A node that may create the cluster first needs the consent of every ovn-ic-db node that it is connected to. A node
//! consents by reporting that it supports the other one, and creates no cluster itself meanwhile. If several nodes want
//! to create it, the ones with a weaker [`Claim`] give up. Consent lasts until the supported node gives up or has been
//! disconnected for a while. So two connected nodes never both create a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use ovsdb_net::address::Host;
use ovsdb_raft::wire::ClusterId;

use crate::claim::{Claim, rank};
use crate::conflict::are_majority;
use crate::decision::{BootstrapEvent, BootstrapUpdate, Decision};
use crate::node_report::{ClusterData, NodeReport, PeerState};
use crate::peer::{Peer, UnreachableTimeouts};
use crate::wait_reason::WaitReason;
use crate::{ClusterNodes, LocalFileState};

/// Maximum number of tracked nodes. Others are ignored, as a program can connect from any number of addresses.
const MAX_PEERS: usize = 64;

/// The decision of one node about one database.
#[derive(Debug, Clone)]
pub struct Bootstrap {
    own: Host,
    nodes: BTreeSet<Host>,
    timeouts: UnreachableTimeouts,
    /// Whether this node is the first of `NODE_IPS`.
    is_first: bool,
    leader: Option<Host>,
    /// The node that has to create the cluster by the settings.
    expected: Host,
    file: LocalFileState,
    peers: BTreeMap<Host, Peer>,
    /// Whether a peer expects this node to create the cluster.
    called: bool,
    /// The node that this one supports, which can be itself.
    supported: Option<Host>,
    decision: Decision,
}

/// A node that is or was a member of a cluster.
struct KnownMember {
    node: Host,
    is_connected: bool,
    cluster: Option<ClusterId>,
    data: ClusterData,
    has_leader: bool,
    connected: BTreeSet<Host>,
}

/// The combined reports of one cluster's members.
#[derive(Default)]
struct Candidate {
    has_data: bool,
    has_leader: bool,
    connected: BTreeSet<Host>,
}

impl Bootstrap {
    /// Creates the state machine without reports of other nodes. `remotes` are further nodes to ask, from the local
    /// file.
    pub fn new(
        nodes: &ClusterNodes,
        file: LocalFileState,
        remotes: &[Host],
        now: Instant,
    ) -> Bootstrap {
        let own = &nodes.own;
        let asked = nodes.others().into_iter().chain(remotes.iter().cloned());
        let timeouts = match file {
            LocalFileState::Standalone => UnreachableTimeouts::SHORT,
            _ if nodes.leader.as_ref() == Some(own) => UnreachableTimeouts::SHORT,
            _ => UnreachableTimeouts::LONG,
        };
        let peers = asked
            .filter(|node| node != own)
            .map(|node| (node, Peer::new(true, timeouts, now)));
        let first = nodes.all.first().unwrap_or(own);
        let mut bootstrap = Bootstrap {
            own: own.clone(),
            nodes: nodes.all.iter().cloned().collect(),
            timeouts,
            is_first: first == own,
            leader: nodes.leader.clone(),
            expected: nodes.leader.as_ref().unwrap_or(first).clone(),
            file,
            peers: peers.collect(),
            called: false,
            supported: None,
            decision: Decision::CreateCluster,
        };
        bootstrap.supported = bootstrap.choose_supported(now);
        bootstrap.decision = bootstrap.decide(now);
        bootstrap
    }

    /// Returns the current decision.
    pub fn decision(&self) -> &Decision {
        &self.decision
    }

    /// Returns the report for the other nodes.
    pub fn report(&self) -> NodeReport {
        let state = match self.file {
            // A leader only adds a server that is joining.
            _ if matches!(self.decision, Decision::Join { .. }) => PeerState::Joining,
            LocalFileState::Damaged => PeerState::Damaged,
            LocalFileState::Left => PeerState::Left,
            LocalFileState::Joining => PeerState::Joining,
            _ if self.members().next().is_some() => PeerState::Joining,
            _ => PeerState::Nothing,
        };
        NodeReport {
            state,
            supports: self.supported.clone(),
            claim: self
                .claim()
                .filter(|_| self.supported.as_ref() == Some(&self.own)),
            leader: self.leader.clone(),
            is_ovn_ic_db: true,
        }
    }

    /// Returns when the next [`BootstrapEvent::Tick`] is due, or `None` if only other events can change the decision.
    pub fn next_tick(&self, now: Instant) -> Option<Instant> {
        let times = self.peers.values().filter_map(Peer::times_out_at);
        times.filter(|at| *at > now).min()
    }

    /// Handles an event.
    pub fn handle(&mut self, event: BootstrapEvent, now: Instant) -> BootstrapUpdate {
        let before = self.report();
        self.record(event, now);
        if self.decision == Decision::CreateCluster {
            return BootstrapUpdate::default();
        }
        self.supported = self.choose_supported(now);
        let decision = self.decide(now);
        let earlier = std::mem::replace(&mut self.decision, decision);
        // The report depends on the decision.
        let report = self.report();
        BootstrapUpdate {
            decision: (earlier != self.decision).then(|| self.decision.clone()),
            report: (report != before).then_some(report),
        }
    }

    fn record(&mut self, event: BootstrapEvent, now: Instant) {
        match event {
            BootstrapEvent::Connected(node) => {
                self.update_peer(&node, |peer| peer.accepted_connection(now));
            }
            BootstrapEvent::Unreachable { node, refused } => {
                self.update_peer(&node, |peer| peer.unreachable(refused, now));
            }
            BootstrapEvent::Reported {
                node,
                report,
                incoming,
            } => {
                // An ovsdb-server connects only to the server that it wants to join.
                let names_us = match report.is_ovn_ic_db {
                    true => report.leader.as_ref() == Some(&self.own),
                    false => incoming && !report.is_member(),
                };
                self.called |= names_us;
                if names_us || report.is_member() {
                    self.add(&node, now);
                }
                self.update_peer(&node, |peer| peer.reported(report));
            }
            BootstrapEvent::BehavesAsMember {
                node,
                cluster,
                connected,
            } => {
                if connected {
                    self.add(&node, now);
                }
                self.update_peer(&node, |peer| peer.behaves_as_member(cluster, connected));
            }
            BootstrapEvent::ClosesConnections(node) => {
                self.update_peer(&node, |peer| peer.closes_connections = true);
            }
            BootstrapEvent::Disconnected(node) => {
                self.update_peer(&node, |peer| peer.disconnected(now));
                self.peers.retain(|_, peer| peer.listed || peer.connected);
            }
            BootstrapEvent::Tick => {}
        }
    }

    fn update_peer(&mut self, node: &Host, change: impl FnOnce(&mut Peer)) {
        if let Some(peer) = self.peers.get_mut(node) {
            change(peer);
        }
    }

    /// Tracks a node that the settings do not name, while it is connected.
    fn add(&mut self, node: &Host, now: Instant) {
        if *node != self.own && self.peers.len() < MAX_PEERS {
            let timeouts = self.timeouts;
            self.peers
                .entry(node.clone())
                .or_insert_with(|| Peer::new(false, timeouts, now));
        }
    }

    /// Returns the nodes that were members by their last reports.
    fn members(&self) -> impl Iterator<Item = KnownMember> {
        self.peers
            .iter()
            .filter_map(|(node, peer)| match &peer.report.as_ref()?.state {
                PeerState::Member {
                    cluster,
                    data,
                    has_leader,
                    connected,
                } => Some(KnownMember {
                    node: node.clone(),
                    is_connected: peer.connected,
                    cluster: *cluster,
                    data: *data,
                    has_leader: *has_leader,
                    connected: connected.clone(),
                }),
                _ => None,
            })
    }

    /// Returns why this node may create the cluster, or `None` if it may not.
    fn claim(&self) -> Option<Claim> {
        match self.file {
            LocalFileState::Missing | LocalFileState::Standalone | LocalFileState::Joining => {}
            _ => return None,
        }
        match &self.leader {
            Some(leader) => (*leader == self.own).then_some(Claim::LeaderIp),
            None if self.called => Some(Claim::Called),
            None => self.is_first.then_some(Claim::First),
        }
    }

    /// Returns the node that is to create the cluster: this one, or another one that is about to.
    fn choose_supported(&self, now: Instant) -> Option<Host> {
        if self.members().next().is_some()
            || matches!(self.file, LocalFileState::Damaged | LocalFileState::Left)
        {
            return None;
        }
        if let Some(supported) = &self.supported
            && self.consent_lasts(supported, now)
        {
            return Some(supported.clone());
        }
        let others = self.peers.iter().filter_map(|(node, peer)| {
            let report = peer.current_report()?;
            let claim = report
                .claim
                .filter(|_| report.supports.as_ref() == Some(node))?;
            Some((claim, node.clone()))
        });
        let own = self.claim().map(|claim| (claim, self.own.clone()));
        let best = others
            .chain(own)
            .max_by_key(|(claim, node)| rank(*claim, node));
        best.map(|(_, node)| node)
    }

    /// Returns whether this node still supports another one. It supports itself only until a peer reports a stronger
    /// claim.
    fn consent_lasts(&self, supported: &Host, now: Instant) -> bool {
        let Some(peer) = self.peers.get(supported) else {
            return false;
        };
        match peer.current_report() {
            Some(report) => report.supports.as_ref() == Some(supported),
            None => !peer.has_timed_out(now),
        }
    }

    fn decide(&self, now: Instant) -> Decision {
        if self.members().next().is_some() {
            return self.join();
        }
        if let LocalFileState::Damaged | LocalFileState::Left = self.file {
            return Decision::Wait(WaitReason::UnusableLocalFile(self.file));
        }
        match &self.supported {
            Some(node) if *node == self.own => self.create(now),
            Some(node) => Decision::Wait(WaitReason::BootstrapNode(node.clone())),
            None => {
                let peer = self.peers.get(&self.expected);
                Decision::Wait(WaitReason::Expected {
                    node: self.expected.clone(),
                    by_leader_ip: self.leader.is_some(),
                    reachability: peer.and_then(Peer::reachability),
                })
            }
        }
    }

    /// Chooses the cluster to join: the one with the majority of the nodes; else the one of the node that `LEADER_IP`
    /// names; else the only one with data; else one that has a leader.
    fn join(&self) -> Decision {
        let mut clusters: BTreeMap<ClusterId, Candidate> = BTreeMap::new();
        for member in self.members() {
            let Some(cluster) = member.cluster else {
                continue;
            };
            let candidate = clusters.entry(cluster).or_default();
            candidate.has_data |= member.data == ClusterData::Other;
            if member.is_connected {
                candidate.has_leader |= member.has_leader;
                candidate.connected.extend(member.connected);
                // An ovsdb-server does not report its connections.
                let connected = member.has_leader.then_some(member.node);
                candidate.connected.extend(connected);
            }
        }
        let mut with_majority = clusters.iter().filter(|(_, candidate)| {
            let mut connected = candidate.connected.clone();
            connected.remove(&self.own);
            are_majority(&connected, &self.nodes)
        });
        let of_leader = self
            .members()
            .find(|member| Some(&member.node) == self.leader.as_ref())
            .and_then(|member| member.cluster);
        let mut with_data = clusters
            .iter()
            .filter(|(_, candidate)| candidate.has_data)
            .map(|(cluster, _)| *cluster);
        let cluster = if let Some((cluster, _)) = with_majority.next() {
            Some(*cluster)
        } else {
            match (with_data.next(), with_data.next()) {
                _ if of_leader.is_some() => of_leader,
                (Some(_), Some(_)) => {
                    let members = |cluster: &ClusterId| {
                        let members = self.members();
                        let members = members.filter(|member| member.cluster == Some(*cluster));
                        (*cluster, members.map(|member| member.node).collect())
                    };
                    let several = clusters.keys().map(members).collect();
                    return Decision::Wait(WaitReason::Several(several));
                }
                (Some(only), None) => Some(only),
                _ => {
                    let by_leader =
                        |(id, candidate): &(&ClusterId, &Candidate)| (!candidate.has_leader, **id);
                    let best = clusters.iter().min_by_key(by_leader);
                    best.map(|(cluster, _)| *cluster)
                }
            }
        };
        let members = self
            .members()
            .filter(|member| cluster.is_none() || member.cluster == cluster);
        let (connected, disconnected): (Vec<_>, Vec<_>) =
            members.partition(|member| member.is_connected);
        Decision::Join {
            cluster,
            has_leader: connected.iter().any(|member| member.has_leader),
            connected: connected.into_iter().map(|member| member.node).collect(),
            disconnected: disconnected.into_iter().map(|member| member.node).collect(),
        }
    }

    /// Returns [`Decision::CreateCluster`], or the reason to wait if another node may have a cluster or has not
    /// consented.
    fn create(&self, now: Instant) -> Decision {
        let nodes = |matches: &dyn Fn(&Peer) -> bool| -> Vec<Host> {
            let peers = self.peers.iter().filter(|(_, peer)| matches(peer));
            peers.map(|(node, _)| node.clone()).collect()
        };
        fn state(peer: &Peer) -> Option<&PeerState> {
            peer.report.as_ref().map(|report| &report.state)
        }
        let unusable =
            nodes(&|peer| matches!(state(peer), Some(PeerState::Damaged | PeerState::Left)));
        if !unusable.is_empty() {
            return Decision::Wait(WaitReason::UnusableFiles(unusable));
        }
        // These are guarded members, or proxies without a backend. If the connected nodes are a majority, the others
        // cannot have a quorum, and the timeout decides.
        let closing = nodes(&|peer| peer.closes_connections);
        let mut present: BTreeSet<Host> = nodes(&|peer| peer.connected).into_iter().collect();
        present.insert(self.own.clone());
        if !closing.is_empty() && !are_majority(&present, &self.nodes) {
            return Decision::Wait(WaitReason::ClosedOut(closing));
        }
        let without_report = nodes(&|peer| !peer.connected && !peer.has_timed_out(now));
        if !without_report.is_empty() {
            return Decision::Wait(WaitReason::NoReport(without_report));
        }
        let timed_out = nodes(&|peer| peer.has_timed_out(now));
        let joining = nodes(&|peer| state(peer) == Some(&PeerState::Joining));
        if !timed_out.is_empty() && (self.file == LocalFileState::Joining || !joining.is_empty()) {
            return Decision::Wait(WaitReason::MayHaveCluster {
                nodes: timed_out,
                reported_by: joining.first().cloned(),
            });
        }
        let without_consent: Vec<_> = self
            .peers
            .iter()
            .filter(|(_, peer)| peer.listed)
            .filter_map(|(node, peer)| Some((node.clone(), peer.current_report()?)))
            .filter(|(_, report)| {
                report.is_ovn_ic_db && report.supports.as_ref() != Some(&self.own)
            })
            .map(|(node, report)| (node, report.supports.clone()))
            .collect();
        if !without_consent.is_empty() {
            return Decision::Wait(WaitReason::NoConsent(without_consent));
        }
        Decision::CreateCluster
    }
}
