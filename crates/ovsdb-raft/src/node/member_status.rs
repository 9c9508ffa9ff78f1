//! Builds the [`MemberStatus`] that `cluster/status`, the client ports, probes and metrics show.

use std::time::Instant;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;

use super::raft_instance::RaftInstance;
use super::{Node, RunningMember};
use crate::entry::Servers;
use crate::status::{
    CATCHING_UP, ConnectionStatus, Election, LogStatus, MemberState, MemberStatus, PeerLogProgress,
    Phase, Role, ServerStatus,
};

/// The inputs that determine the displayed state and role.
#[derive(Debug, Clone, Copy, Default)]
struct Conditions {
    has_left: bool,
    has_failed: bool,
    /// Whether the server is not among the members, or its file is not in use.
    is_joining: bool,
    is_leaving: bool,
    is_catching_up: bool,
    is_connected: bool,
    /// Whether the server has had a quorum or has campaigned since startup. Until then, it is not shown as
    /// disconnected.
    has_taken_part: bool,
}

impl Conditions {
    /// Returns whether the server is a member without a quorum. Its knowledge of the leader may then be stale, even if
    /// it is the leader itself.
    fn has_lost_quorum(self) -> bool {
        !self.is_joining && !self.has_left && !self.is_connected
    }

    fn state(self) -> MemberState {
        if self.has_left {
            MemberState::Left
        } else if self.has_failed {
            MemberState::Failed
        } else if self.is_joining {
            MemberState::Joining
        } else if self.is_leaving {
            MemberState::Leaving
        } else if self.is_catching_up {
            // Kube-OVN's health check restarts a disconnected member, which would make the catch-up start over.
            MemberState::Member
        } else if self.has_lost_quorum() && self.has_taken_part {
            MemberState::Disconnected
        } else {
            MemberState::Member
        }
    }

    /// Returns the role for display. A member without a quorum is shown as a candidate, as an `ovsdb-server` would be.
    /// Its role in Raft does not change, because its pre-votes fail.
    fn role(self, in_raft: Option<ServerState>) -> Role {
        match (self.state(), in_raft) {
            (MemberState::Disconnected, _) | (_, Some(ServerState::Candidate)) => Role::Candidate,
            (_, Some(ServerState::Leader)) => Role::Leader,
            _ => Role::Follower,
        }
    }
}

impl Node {
    /// Returns why the file cannot be used, or `None` while it is in use.
    pub fn failure(&self) -> Option<String> {
        self.member.report.lock().failure.clone()
    }

    pub fn status(&self) -> MemberStatus {
        let member = &self.member;
        let identity = &member.identity;
        let own = identity.server_id;
        let mut status = MemberStatus::joining(&identity.name, own, identity.local_address.clone());
        status.cluster_id = self.cluster_id();
        status.connections = member.connection_statuses();
        (status.log.first, status.log.end) = (1, 1);

        let core = member.core.lock();
        let leadership = core.leadership.reported().clone();
        let mut conditions = Conditions {
            has_left: core.removal.has_left,
            is_leaving: core.removal.is_leaving,
            is_catching_up: core.leadership.is_catching_up(),
            is_connected: leadership.connected,
            ..Conditions::default()
        };
        status.election = core.election.as_ref().map(|election| Election {
            started: milliseconds_since(election.started),
            reason: election.reason,
            won: election.won.map(milliseconds_since),
        });
        drop(core);

        let report = member.report.lock();
        conditions.has_failed = report.failure.is_some();
        conditions.has_taken_part = report.was_connected || status.election.is_some();
        status.disconnections = report.disconnections;
        status.troubles.extend(report.failure.clone());
        status.troubles.extend(report.troubles.texts());
        status.decision.clone_from(&report.decision);
        let remotes = report.remotes.clone();
        drop(report);

        let instance = member.instance();
        let members = instance.as_ref().map(|instance| instance.members());
        let is_outside = |members: &Servers| !members.contains_key(&own) && !conditions.has_left;
        conditions.is_joining = members.as_ref().is_none_or(is_outside);
        let metrics = instance.as_ref().map(|instance| instance.raft.metrics());
        let in_raft = metrics.map(|metrics| metrics.borrow_watched().state);
        status.state = conditions.state();
        status.role = conditions.role(in_raft);
        status.leader = match status.role {
            // Probes take a known leader for readiness, and a new one serves only after it has applied its first entry.
            Role::Leader => (!conditions.is_catching_up).then_some(own),
            _ => leadership.leader.filter(|_| !conditions.has_lost_quorum()),
        };
        if conditions.is_joining {
            status.remotes = remotes;
        }
        if let Some((instance, members)) = instance.zip(members) {
            add_stored_state(&mut status, &instance);
            member.add_servers(&mut status, &instance, &members);
            if in_raft == Some(ServerState::Leader) {
                member.add_changes(&mut status, &members, &instance.shared.progress().members);
            }
            if conditions.is_catching_up {
                status.troubles.push(CATCHING_UP.to_owned());
            }
        }
        status
    }
}

fn add_stored_state(status: &mut MemberStatus, instance: &RaftInstance) {
    let store = &instance.store;
    status.term = store.term();
    status.vote = store.vote();
    status.election_timer = instance.election_timer();
    status.next_election_timer = store.next_election_timer();
    status.log = LogStatus {
        first: store.snapshot().map_or(0, |snapshot| snapshot.index) + 1,
        end: store.ends().1.index + 1,
        committed: store.commit_index(),
        applied: instance.shared.last().index,
    };
}

impl RunningMember {
    /// Returns the open connections, oldest first, followed by those that this server is trying to open.
    fn connection_statuses(&self) -> Vec<ConnectionStatus> {
        let peers = &self.wire.peers;
        let open = peers.links().into_iter().map(|link| ConnectionStatus {
            server: link.server,
            address: link.address,
            peer_address: link.peer_address,
            dialled: link.dialled,
            connected: true,
            waiting: u64::try_from(link.waiting_bytes).unwrap_or(u64::MAX),
        });
        let broken = peers.disconnected_targets().into_iter();
        let broken = broken.map(|(address, server)| ConnectionStatus {
            server,
            address,
            peer_address: None,
            dialled: true,
            connected: false,
            waiting: 0,
        });
        open.chain(broken).collect()
    }

    /// Adds the members to `status`, whose `role`, `term`, `vote` and `log` must already be set.
    fn add_servers(&self, status: &mut MemberStatus, instance: &RaftInstance, members: &Servers) {
        let replication = instance.raft.metrics().borrow_watched().replication.clone();
        let mut votes = self.report.lock().votes.clone();
        votes.extend(status.vote.map(|it| (status.server_id, (status.term, it))));
        votes.retain(|_, (term, _)| status.role == Role::Candidate && *term == status.term);
        let core = self.core.lock();
        for (id, address) in members {
            let mut server = ServerStatus::new(*id, address, Phase::Stable);
            server.vote = votes.get(id).map(|(_, candidate)| *candidate);
            let matched = if *id == status.server_id {
                status.log.end.saturating_sub(1)
            } else {
                server.last_message = core.last_seen.last(*id).map(milliseconds_since);
                let last = replication.as_ref().and_then(|all| all.get(id)?.as_ref());
                last.map_or(0, |last| last.index)
            };
            server.progress = (status.role == Role::Leader).then_some(PeerLogProgress {
                next: matched.saturating_add(1),
                matched,
            });
            status.servers.push(server);
        }
    }

    /// Adds what only a leader knows: which servers it is adding, followed by those that it is removing. `members` is
    /// the membership as of the last log entry, and `committed` as of the last committed entry.
    fn add_changes(&self, status: &mut MemberStatus, members: &Servers, committed: &Servers) {
        for server in &mut status.servers {
            if !committed.contains_key(&server.id) {
                server.phase = Phase::Committing;
            }
        }
        let adding = self.adding.lock();
        let adding = adding.iter().map(|(id, joining)| {
            let phase = if joining.caught_up {
                Phase::CaughtUp
            } else {
                Phase::CatchingUp
            };
            ServerStatus::new(*id, &joining.address, phase)
        });
        let removing = committed.iter();
        let removing =
            removing.map(|(id, address)| ServerStatus::new(*id, address, Phase::Removing));
        let changes = adding.chain(removing);
        status.changes = changes
            .filter(|server| !members.contains_key(&server.id))
            .collect();
    }
}

fn milliseconds_since(instant: Instant) -> u64 {
    u64::try_from(instant.elapsed().as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_without_a_quorum_is_a_candidate_unless_it_starts_or_catches_up() {
        let shown =
            |conditions: Conditions, in_raft| (conditions.state(), conditions.role(Some(in_raft)));
        let starting = Conditions::default();
        let isolated = Conditions {
            has_taken_part: true,
            ..starting
        };
        let catching_up = Conditions {
            is_catching_up: true,
            ..isolated
        };
        for conditions in [starting, catching_up] {
            let expected = (MemberState::Member, Role::Follower);
            assert_eq!(shown(conditions, ServerState::Follower), expected);
        }
        for in_raft in [ServerState::Leader, ServerState::Follower] {
            let expected = (MemberState::Disconnected, Role::Candidate);
            assert_eq!(shown(isolated, in_raft), expected);
        }
    }
}
