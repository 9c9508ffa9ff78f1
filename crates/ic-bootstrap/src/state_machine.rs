//! Decides which node creates the cluster.
//!
//! A node that may create the cluster first needs the consent of every ovn-ic-db node that it is connected to. A node
//! consents by reporting that it supports the other one, and creates no cluster itself meanwhile. If several nodes want
//! to create it, the ones with less [`StandaloneData`] or a weaker [`Claim`] give up. Consent lasts until the
//! supported node gives up or has been disconnected for a while. So two connected nodes never both create a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use ovsdb_net::address::Host;

use crate::claim::{Candidate, Claim, StandaloneData, StandaloneServer};
use crate::cluster_choice::{ClusterChoice, KnownMember};
use crate::conflict::are_majority;
use crate::decision::{BootstrapEvent, BootstrapUpdate, Decision};
use crate::node_report::{NodeReport, PeerState};
use crate::peer::{Peer, UnreachableTimeouts};
use crate::wait_reason::{Reachability, WaitReason};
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
    data: StandaloneData,
    /// What the client ports of the other nodes have shown.
    serving: BTreeMap<Host, StandaloneServer>,
    peers: BTreeMap<Host, Peer>,
    /// Whether a peer expects this node to create the cluster.
    called: bool,
    /// The node that this one supports, which can be itself.
    supported: Option<Host>,
    decision: Decision,
}

impl Bootstrap {
    /// Creates the state machine without reports of other nodes. `remotes` are further nodes to ask, from the local
    /// file.
    pub fn new(
        nodes: &ClusterNodes,
        file: LocalFileState,
        data: StandaloneData,
        remotes: &[Host],
        now: Instant,
    ) -> Bootstrap {
        let own = &nodes.own;
        let asked = nodes.others().into_iter().chain(remotes.iter().cloned());
        let first: &Host = nodes.all.first().unwrap_or(own);
        let expected: &Host = nodes.leader.as_ref().unwrap_or(first);
        let timeouts = match file {
            LocalFileState::Standalone if expected == own => UnreachableTimeouts::SHORT,
            _ if nodes.leader.as_ref() == Some(own) => UnreachableTimeouts::SHORT,
            _ => UnreachableTimeouts::LONG,
        };
        let peers = asked
            .filter(|node| node != own)
            .map(|node| (node, Peer::new(true, timeouts, now)));
        let mut bootstrap = Bootstrap {
            own: own.clone(),
            nodes: nodes.all.iter().cloned().collect(),
            timeouts,
            is_first: first == own,
            leader: nodes.leader.clone(),
            expected: expected.clone(),
            file,
            data,
            serving: BTreeMap::new(),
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
            standalone: self.data,
            listed: None,
            members: None,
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
                let names_us = if report.is_ovn_ic_db {
                    report.leader.as_ref() == Some(&self.own)
                } else {
                    incoming && !report.is_member()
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
            BootstrapEvent::Serving(nodes) => self.serving = nodes,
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
                    members: peer.report.as_ref()?.members.clone(),
                    lists_own: peer
                        .report
                        .as_ref()?
                        .listed
                        .as_ref()
                        .map(|listed| listed.contains(&self.own)),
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
        let by_settings: Option<Claim> = match &self.leader {
            Some(leader) => (*leader == self.own).then_some(Claim::LeaderIp),
            None if self.called => Some(Claim::Called),
            None => self.is_first.then_some(Claim::First),
        };
        by_settings.or((self.data != StandaloneData::None).then_some(Claim::Data))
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
            Some(Candidate {
                data: report.standalone,
                claim,
                node: node.clone(),
            })
        });
        let best = others.chain(self.candidate()).max_by_key(Candidate::rank);
        best.map(|it| it.node)
    }

    fn candidate(&self) -> Option<Candidate> {
        Some(Candidate {
            data: self.data,
            claim: self.claim()?,
            node: self.own.clone(),
        })
    }

    /// Returns whether a node has, or may have, a standalone server that ranks above this node.
    fn is_outranked_by(&self, node: &Host) -> bool {
        let both = self.serving.get(node).zip(self.candidate());
        both.is_some_and(|(server, own)| server.may_outrank(node, &own))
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
            let choice: ClusterChoice<'_> = ClusterChoice {
                own: &self.own,
                nodes: &self.nodes,
                leader: self.leader.as_ref(),
                file: self.file,
                members: self.members().collect(),
            };
            return choice.decide();
        }
        if let LocalFileState::Damaged | LocalFileState::Left = self.file {
            return Decision::Wait(WaitReason::UnusableLocalFile(self.file));
        }
        let reachability: Option<Reachability> =
            self.peers.get(&self.expected).and_then(Peer::reachability);
        // A node with data only takes the place of the one that the settings select. Without that one, its file may be a
        // leftover, and the others may have a cluster.
        let lacks_expected = self.claim() == Some(Claim::Data) && reachability.is_some();
        match &self.supported {
            Some(node) if *node != self.own => {
                Decision::Wait(WaitReason::BootstrapNode(node.clone()))
            }
            Some(_) if !lacks_expected => self.create(now),
            _ => Decision::Wait(WaitReason::Expected {
                node: self.expected.clone(),
                by_leader_ip: self.leader.is_some(),
                reachability,
            }),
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
        // A node whose Raft port answers has been restarted, or is judged below.
        let (pending, serving): (Vec<Host>, Vec<Host>) =
            nodes(&|peer| !peer.connected && !peer.closes_connections)
                .into_iter()
                .filter(|node| self.is_outranked_by(node))
                .partition(|node| self.serving.get(node) == Some(&StandaloneServer::Pending));
        if !serving.is_empty() {
            return Decision::Wait(WaitReason::StandaloneServers(serving));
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
        if !pending.is_empty() {
            return Decision::Wait(WaitReason::NoReport(pending));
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
