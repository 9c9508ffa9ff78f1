//! Status of a member: its leadership for clients, and a report for administrators.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use uuid::Uuid;

use super::core::MemberCore;
use super::core::elections::LastElection;
use super::core::last_seen::LastSeen;
use super::foreign_members::ForeignMembers;
use super::health_issues::HealthIssues;
use super::raft_instance::RaftInstance;
use super::{Node, RunningMember};
use crate::entry::{Index, ServerId, Servers, Term};
use crate::replica::Leadership;
use crate::status::Phase;
use crate::wire::transport::ConnectionInfo;

/// Details for status reports.
#[derive(Debug, Default)]
pub(super) struct Diagnostics {
    /// Number of connections with members that were lost.
    pub(super) disconnections: u64,
    /// Addresses that a joining server sends its requests to.
    pub(super) remotes: Vec<String>,
    /// Reason for which the file cannot be used. `None` while it is in use.
    pub(super) failure: Option<String>,
    /// Time of the file's last failure. `None` if there was none, or if the file has recovered.
    pub(super) last_failure: Option<Instant>,
    /// Issues that an administrator should know about.
    pub(super) troubles: HealthIssues,
    /// Decision that an administrator must make. `None` if there is none.
    pub(super) decision: Option<String>,
    /// Members of other clusters that were rejected.
    pub(super) foreign_members: ForeignMembers,
    /// Whether the server was connected to a quorum at any time since its start.
    pub(super) was_connected: bool,
}

impl Diagnostics {
    /// Returns the details of a server that has just started. `remotes` is empty unless the server is joining.
    pub(super) fn new(remotes: Vec<String>) -> Diagnostics {
        Diagnostics {
            remotes,
            ..Diagnostics::default()
        }
    }
}

/// Status of a member, as this server knows it.
#[derive(Debug, Clone)]
pub struct PeerStatus {
    /// Its address for other members.
    pub address: String,
    /// Index of the last entry that it is known to have. `None` if that is unknown, as on any server but the leader.
    pub matched: Option<Index>,
    /// Time since its last message, or `None` if there was none.
    pub heard: Option<Duration>,
    /// Whether the entry that added it is not committed yet. Always false on a server that is not the leader.
    pub committing: bool,
}

/// A server that the leader is adding or removing.
#[derive(Debug, Clone)]
pub struct PendingChange {
    /// Its server ID.
    pub server: ServerId,
    /// Its address for other members.
    pub address: String,
    /// Current step of the change.
    pub phase: Phase,
}

/// Status of a member, for administrators.
#[derive(Debug, Clone)]
pub struct NodeStatus {
    /// ID of the cluster, or `None` if the server is joining and does not know it yet.
    pub cluster: Option<Uuid>,
    /// Addresses that a joining server sends its requests to. `None` if the server has joined and its file is in use.
    pub joining: Option<Vec<String>>,
    /// Whether the server is leaving its cluster.
    pub leaving: bool,
    /// Whether the server is no longer a member.
    pub left: bool,
    /// Reason for which the file cannot be used. `None` while it is in use.
    pub failure: Option<String>,
    /// Whether this server is the leader.
    pub is_leader: bool,
    /// Whether this server is a candidate in an election.
    pub is_candidate: bool,
    /// Whether the server was connected to a quorum at any time since its start.
    pub was_connected: bool,
    /// Whether the server is connected to a quorum, but lacks entries that were committed before.
    pub is_catching_up: bool,
    /// Leadership as reported to clients.
    pub place: Leadership,
    /// Server that received this server's vote in the current term, if any.
    pub vote: Option<ServerId>,
    /// Last election that this server has started, if any.
    pub election: Option<LastElection>,
    /// Election timer in milliseconds.
    pub election_timer: u64,
    /// Index of the first log entry after the file's snapshot, and the index after the last entry.
    pub log: (Index, Index),
    /// Index of the last committed entry, or 0 if there is none.
    pub committed: Index,
    /// Index of the last applied entry, or 0 if there is none.
    pub applied: Index,
    /// New election timer in milliseconds, if an entry that changes it is not committed yet.
    pub next_election_timer: Option<u64>,
    /// All members, including this server.
    pub members: BTreeMap<ServerId, PeerStatus>,
    /// Servers that this leader is adding or removing. Empty on other members.
    pub changes: Vec<PendingChange>,
    /// Connections with other servers, oldest first.
    pub links: Vec<ConnectionInfo>,
    /// Addresses that this server is trying to connect to, with the ID of their server if it is known.
    pub broken: Vec<(String, Option<ServerId>)>,
    /// Number of connections with members that were lost since the start.
    pub disconnections: u64,
    /// Issues that an administrator should know about.
    pub troubles: Vec<String>,
    /// Decision that an administrator must make. `None` if there is none.
    pub decision: Option<String>,
}

impl RunningMember {
    /// Determines the current leadership, and notifies the replica if it has changed.
    pub(super) fn update_leadership(&self, instance: &RaftInstance) {
        self.decide(instance, |core, raft, now| {
            let update = core.update_leadership(raft, now);
            self.counters.elections_won.add(update.has_won.into());
            self.counters
                .leader_changes
                .add(update.has_new_leader.into());
            self.wire.set_quorum_lost(update.is_isolated_leader);
            if let Some(previous) = update.previous {
                self.log_leadership_change(&previous, core);
                self.replica.leadership_changed(core.leadership.reported());
            }
        });
    }

    fn log_leadership_change(&self, previous: &Leadership, core: &MemberCore) {
        let current = core.leadership.reported();
        let (db, term) = (self.db(), current.term);
        match (previous.leading, current.leading) {
            (None, Some(_)) => tracing::info!(db, "term {term}: elected leader"),
            (Some(_), None) => tracing::info!(db, "term {term}: stepped down as leader"),
            _ => {}
        }
        // A member whose file keeps failing finds the same leader and quorum every second.
        let is_failing = self.report.lock().last_failure.is_some();
        if current.leader.is_some() && current.leader != previous.leader && !is_failing {
            let leader = current.leader.unwrap_or_default();
            tracing::info!(db, "server {leader} is leader for term {term}");
        }
        if previous.connected != current.connected {
            let connected = current.connected;
            tracing::debug!(db, "raft_is_connected: {connected}");
        }
        if previous.connected && core.removal.is_leaving {
            tracing::info!(db, "starting to leave cluster");
        } else if core.leadership.is_suspended {
            // The caller of `Node::suspend` logs the reason.
        } else if previous.connected && !current.connected {
            tracing::warn!(db, "disconnected from the cluster: no quorum");
        } else if !previous.connected && current.connected {
            self.report.lock().was_connected = true;
            if !is_failing {
                tracing::info!(db, "connected to the cluster: quorum available");
            }
        }
    }
}

impl RunningMember {
    /// Returns the servers that this leader is adding, except those that are members in the log already, followed by
    /// those that it is removing.
    fn changes(&self, members: &Servers, committed: &Servers) -> Vec<PendingChange> {
        let adding = self.adding.lock();
        let adding = adding
            .iter()
            .filter(|(id, _)| !members.contains_key(id))
            .map(|(id, joining)| PendingChange {
                server: *id,
                address: joining.address.clone(),
                phase: match joining.caught_up {
                    true => Phase::CaughtUp,
                    false => Phase::CatchingUp,
                },
            });
        let removing = committed
            .iter()
            .filter(|(id, _)| !members.contains_key(id))
            .map(|(id, address)| PendingChange {
                server: *id,
                address: address.clone(),
                phase: Phase::Removing,
            });
        adding.chain(removing).collect()
    }
}

impl Node {
    /// Returns the addresses of the members that this server is connected to, and its own. Returns `None` if it is not
    /// connected to a quorum of its cluster.
    pub fn connected_members(&self) -> Option<Vec<String>> {
        let member = &self.member;
        if !self.has_quorum() {
            return None;
        }
        let (own, peers) = (member.identity.server_id, &member.wire.peers);
        let members = member.instance()?.members().into_iter();
        let connected = members.filter(|(id, _)| *id == own || peers.is_connected(*id));
        Some(connected.map(|(_, address)| address).collect())
    }

    /// Returns whether this member is connected to a quorum of its cluster. Unlike [`Leadership::connected`], this
    /// ignores [`suspend`](Self::suspend).
    pub fn has_quorum(&self) -> bool {
        self.member.core.lock().leadership.has_quorum()
    }

    /// Sets whether this member is reported to clients as disconnected, so that they use other servers.
    pub fn suspend(&self, suspended: bool) {
        self.member.core.lock().leadership.is_suspended = suspended;
        self.member.wake.notify_one();
    }

    /// Returns the status of this member.
    pub fn status(&self) -> NodeStatus {
        let member = &self.member;
        let core = member.core.lock();
        let (leadership, election) = (core.leadership.reported().clone(), core.election.clone());
        let (leaving, left) = (core.removal.is_leaving, core.removal.has_left);
        let is_catching_up = core.leadership.is_catching_up();
        drop(core);
        let connections = member.wire.peers.links();
        let report = member.report.lock();
        let mut status = NodeStatus {
            cluster: self.cluster_id(),
            joining: None,
            leaving,
            left,
            failure: report.failure.clone(),
            is_leader: false,
            is_candidate: false,
            was_connected: report.was_connected,
            is_catching_up,
            place: leadership,
            vote: None,
            election,
            election_timer: crate::file::replay::DEFAULT_ELECTION_TIMER,
            log: (1, 1),
            committed: 0,
            applied: 0,
            next_election_timer: None,
            members: BTreeMap::new(),
            changes: Vec::new(),
            links: connections,
            broken: member.wire.peers.disconnected_targets(),
            disconnections: report.disconnections,
            troubles: report.troubles.texts(),
            decision: report.decision.clone(),
        };
        let remotes = report.remotes.clone();
        drop(report);
        let Some(instance) = member.instance() else {
            status.joining = Some(remotes);
            return status;
        };
        let members = instance.members();
        let own = member.identity.server_id;
        if !members.contains_key(&own) && !status.left {
            status.joining = Some(remotes);
        }
        let metrics = instance.raft.metrics();
        let metrics = metrics.borrow_watched();
        status.is_leader = metrics.state == ServerState::Leader;
        status.is_candidate = metrics.state == ServerState::Candidate;
        let matched = |id: &ServerId| {
            let replication = metrics.replication.as_ref()?;
            Some(replication.get(id)?.as_ref()?.index)
        };
        let committed = instance.shared.progress().members;
        status.members = peer_statuses(&members, matched, &member.core.lock().last_seen);
        if status.is_leader {
            for (id, peer) in &mut status.members {
                peer.committing = !committed.contains_key(id);
            }
            status.changes = member.changes(&members, &committed);
        }
        status.vote = instance.store.vote();
        status.election_timer = instance.election_timer();
        status.next_election_timer = instance.store.next_election_timer();
        let first = instance
            .store
            .snapshot()
            .map_or(0, |snapshot| snapshot.index)
            + 1;
        status.log = (first, instance.store.ends().1.index + 1);
        status.committed = instance.store.commit_index();
        status.applied = instance.shared.last().index;
        if is_catching_up {
            let text = "catching up with the leader; clients use other members until then";
            status.troubles.push(text.to_owned());
        }
        status
    }

    /// Returns the current term, or 0 if the server has not joined yet or its file cannot be used.
    pub fn term(&self) -> Term {
        self.member
            .instance()
            .map_or(0, |instance| instance.store.term())
    }
}

/// Returns the status of each member. `matched` returns the last index that a member is known to have.
fn peer_statuses(
    members: &Servers,
    matched: impl Fn(&ServerId) -> Option<Index>,
    last_seen: &LastSeen,
) -> BTreeMap<ServerId, PeerStatus> {
    let entry = |(id, address): (&ServerId, &String)| {
        let status = PeerStatus {
            address: address.clone(),
            matched: matched(id),
            heard: last_seen.last(*id).map(|at| at.elapsed()),
            committing: false,
        };
        (*id, status)
    };
    members.iter().map(entry).collect()
}
