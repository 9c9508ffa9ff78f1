//! The status of a member and its administration, for the `cluster/...` commands.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ovsdb::Uuid;
use ovsdb_raft::admin::{AdminError, MemberAdmin};
use ovsdb_raft::failure_test::FailureTest;
use ovsdb_raft::node;
use ovsdb_raft::status::{
    ConnectionStatus, Election, ElectionReason, LogStatus, MemberState, MemberStatus,
    PeerLogProgress, Phase, Role, ServerStatus,
};

use super::ClusteredDatabase;

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn milliseconds_since(instant: Instant) -> u64 {
    milliseconds(instant.elapsed())
}

impl MemberAdmin for ClusteredDatabase {
    fn status(&self) -> MemberStatus {
        let Some(node) = self.node.get() else {
            return self.status_before_start();
        };
        let own = self.server;
        let status = node.status();
        let role = role(&status);
        let end = status.log.1;
        let servers = status.members.iter().map(|(id, peer)| ServerStatus {
            id: *id,
            address: peer.address.clone(),
            phase: match peer.committing {
                true => Phase::Committing,
                false => Phase::Stable,
            },
            vote: None,
            progress: (role == Role::Leader).then(|| {
                let matched = match *id == own {
                    true => end.saturating_sub(1),
                    false => peer.matched.unwrap_or(0),
                };
                PeerLogProgress {
                    next: matched + 1,
                    matched,
                }
            }),
            last_message: peer.heard.filter(|_| *id != own).map(milliseconds),
        });
        MemberStatus {
            name: self.name.clone(),
            cluster_id: status.cluster,
            server_id: own,
            address: node.identity().local_address.clone(),
            state: member_state(&status),
            remotes: status.joining.clone().unwrap_or_default(),
            changes: status.changes.iter().map(pending_change).collect(),
            role,
            term: node.term(),
            leader: match role {
                Role::Leader => Some(own),
                _ => status.place.leader.filter(|_| !has_lost_quorum(&status)),
            },
            vote: status.vote,
            election: status.election.as_ref().map(|election| Election {
                started: milliseconds_since(election.started),
                reason: match election.reason {
                    "timeout" => ElectionReason::Timeout,
                    _ => ElectionReason::LeadershipTransfer,
                },
                won: election.won.map(milliseconds_since),
            }),
            election_timer: status.election_timer,
            next_election_timer: status.next_election_timer,
            log: LogStatus {
                first: status.log.0,
                end,
                committed: status.committed,
                applied: status.applied,
            },
            connections: connections(&status),
            disconnections: status.disconnections,
            servers: servers.collect(),
            troubles: status
                .failure
                .iter()
                .chain(&status.troubles)
                .cloned()
                .collect(),
            decision: status.decision.clone(),
            damage: None,
        }
    }

    fn remove(&self, server: Uuid) -> Result<(), AdminError> {
        let node = self.started_node()?;
        let name = self.name.clone();
        tokio::spawn(async move {
            if let Err(error) = node.kick(server).await {
                tracing::warn!(db = &*name, "removing server {server} failed: {error}");
            }
        });
        Ok(())
    }

    fn ask_to_remove(&self, server: Uuid) -> bool {
        self.started_node()
            .is_ok_and(|node| node.ask_to_remove(server))
    }

    fn leave(&self) -> Result<(), AdminError> {
        let node = self.started_node()?;
        let name = self.name.clone();
        tokio::spawn(async move {
            if let Err(error) = node.leave().await {
                tracing::warn!(db = &*name, "leaving cluster failed: {error}");
            }
        });
        Ok(())
    }

    fn change_election_timer(&self, milliseconds: u64) -> Result<(), AdminError> {
        let node = self.started_node()?;
        tokio::spawn(async move { node.change_election_timer(milliseconds).await });
        Ok(())
    }

    fn set_backlog_threshold(&self, messages: usize, bytes: usize) -> Result<(), AdminError> {
        self.started_node()?.set_backlog(messages, bytes);
        Ok(())
    }

    fn transfer_leadership(&self, to: Option<Uuid>) -> Result<(), AdminError> {
        let node = self.started_node()?;
        tokio::spawn(async move { node.transfer_leadership(to).await });
        Ok(())
    }

    fn test_failure(&self, test: Option<FailureTest>) -> Result<(), AdminError> {
        self.started_node()?.fail(test);
        Ok(())
    }
}

impl ClusteredDatabase {
    /// Returns the node, or an error while the server is starting.
    fn started_node(&self) -> Result<Arc<node::Node>, AdminError> {
        let node = self.node.get().cloned();
        node.ok_or_else(|| AdminError("the server is starting".to_owned()))
    }

    fn status_before_start(&self) -> MemberStatus {
        MemberStatus {
            troubles: vec!["the server is starting".to_owned()],
            ..MemberStatus::joining(&self.name, self.server, String::new())
        }
    }
}

/// Returns whether the server is a member without a quorum. What it knows of the leader may then be out of date, even
/// if it is the leader itself.
fn has_lost_quorum(status: &node::NodeStatus) -> bool {
    let is_member = status.joining.is_none() && !status.left;
    is_member && !status.place.connected
}

fn member_state(status: &node::NodeStatus) -> MemberState {
    if status.left {
        MemberState::Left
    } else if status.failure.is_some() {
        MemberState::Failed
    } else if status.joining.is_some() {
        MemberState::Joining
    } else if status.leaving {
        MemberState::Leaving
    } else if status.is_catching_up {
        // Kube-OVN's health check restarts a disconnected member, which would begin the transfer again.
        MemberState::Member
    } else if has_lost_quorum(status) && (status.was_connected || status.election.is_some()) {
        MemberState::Disconnected
    } else {
        MemberState::Member
    }
}

/// Returns the role for display. A member without a quorum is shown as a candidate, as an `ovsdb-server` would be. Its
/// role in Raft does not change, because its pre-votes fail.
fn role(status: &node::NodeStatus) -> Role {
    match member_state(status) {
        MemberState::Disconnected => Role::Candidate,
        _ if status.is_leader => Role::Leader,
        _ if status.is_candidate => Role::Candidate,
        _ => Role::Follower,
    }
}

fn pending_change(change: &node::PendingChange) -> ServerStatus {
    ServerStatus {
        id: change.server,
        address: change.address.clone(),
        phase: change.phase,
        vote: None,
        progress: None,
        last_message: None,
    }
}

fn connections(status: &node::NodeStatus) -> Vec<ConnectionStatus> {
    let links = status.links.iter().map(|link| ConnectionStatus {
        server: link.server,
        address: link.address.clone(),
        dialled: link.dialled,
        connected: true,
        waiting: u64::try_from(link.waiting_bytes).unwrap_or(u64::MAX),
    });
    let broken = status
        .broken
        .iter()
        .map(|(address, server)| ConnectionStatus {
            server: *server,
            address: address.clone(),
            dialled: true,
            connected: false,
            waiting: 0,
        });
    links.chain(broken).collect()
}
