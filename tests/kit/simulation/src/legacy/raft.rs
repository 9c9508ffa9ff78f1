//! The model as a state machine. Its inputs are messages and times, and its outputs are messages.

use std::collections::BTreeMap;
use std::time::Duration;

use ovsdb::Uuid;
use ovsdb_file::testing::Random;
use ovsdb_raft::entry::{Index, ServerId, Term};
use ovsdb_raft::wire::Body;
use serde::{Deserialize, Serialize};

use super::log::DurableState;

/// Maximum random delay that is added to the election timer, in milliseconds.
const ELECTION_RANGE: u64 = 1000;

/// The pre-vote behavior of a version of Open vSwitch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PreVotes {
    /// No pre-votes: versions before 3.3.
    None,
    /// Pre-votes, but replies to pre-vote requests of the same term also count as votes: versions 3.3.0 to 3.6.1.
    Confused,
    /// Correct pre-votes.
    Correct,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Follower,
    Candidate {
        /// Whether the candidate is still requesting pre-votes.
        pre_vote: bool,
    },
    Leader,
}

/// The replication and election state of another member.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Peer {
    /// The index of the next entry to send.
    pub next_index: Index,
    /// The index of the last entry that the member has confirmed.
    pub match_index: Index,
    /// Whether it has replied since the election timer last expired.
    pub replied: bool,
    /// Whether it has voted for this server in the present election.
    pub voted: bool,
}

/// The state machine of a server. Times count from the start of the simulation.
#[derive(Debug)]
pub struct LegacyRaft {
    /// The durable state.
    pub disk: DurableState,
    pub(super) pre_votes: PreVotes,
    pub(super) role: Role,
    pub(super) leader: Option<ServerId>,
    pub(super) commit_index: Index,
    pub(super) peers: BTreeMap<ServerId, Peer>,
    /// Transactions that followers forwarded, by their ids: the follower, and the index of the entry.
    pub(super) commands: BTreeMap<Uuid, (ServerId, Index)>,
    /// When the election timer was last reset.
    pub(super) election_base: Duration,
    pub(super) election_at: Duration,
    heartbeat_at: Duration,
    joining: bool,
    random: Random,
    pub(super) outgoing: Vec<(ServerId, Body)>,
}

impl LegacyRaft {
    /// Starts a server with its durable state. A server that is not a member starts no elections until it is added.
    pub fn start(disk: DurableState, pre_votes: PreVotes, seed: u64, now: Duration) -> LegacyRaft {
        let mut raft = LegacyRaft {
            joining: !disk.servers().contains_key(&disk.server),
            commit_index: disk.snapshot.index,
            disk,
            pre_votes,
            role: Role::Follower,
            leader: None,
            peers: BTreeMap::new(),
            commands: BTreeMap::new(),
            election_base: now,
            election_at: now,
            heartbeat_at: now,
            random: Random::new(seed),
            outgoing: Vec::new(),
        };
        raft.reset_election_timer(now);
        raft
    }

    /// Returns whether the server has not been added to the cluster yet.
    pub fn is_joining(&self) -> bool {
        self.joining
    }

    /// Returns the indexes and terms of the committed entries in the log.
    pub fn committed(&self) -> impl Iterator<Item = (Index, Term)> {
        let log = self.disk.log.iter().map(|entry| (entry.index, entry.term));
        log.take_while(|(index, _)| *index <= self.commit_index)
    }

    /// Removes and returns the messages to send.
    pub fn take_outgoing(&mut self) -> Vec<(ServerId, Body)> {
        std::mem::take(&mut self.outgoing)
    }

    pub(super) fn send(&mut self, to: ServerId, body: Body) {
        self.outgoing.push((to, body));
    }

    /// Returns the ids of all other members.
    pub(super) fn others(&self) -> Vec<ServerId> {
        let servers = self.disk.servers().keys().copied();
        servers.filter(|id| *id != self.disk.server).collect()
    }

    /// Returns whether `count` members are a majority.
    pub(super) fn is_majority(&self, count: usize) -> bool {
        count > self.disk.servers().len() / 2
    }

    pub(super) fn reset_election_timer(&mut self, now: Duration) {
        let delay = self.disk.election_timer() + self.random.below(ELECTION_RANGE);
        self.election_base = now;
        self.election_at = now + Duration::from_millis(delay);
    }

    /// Starts elections and sends heartbeats when they are due.
    pub fn tick(&mut self, now: Duration) {
        if !self.joining && now >= self.election_at {
            match self.role {
                Role::Leader if self.has_quorum() => {
                    self.peers
                        .values_mut()
                        .for_each(|peer| peer.replied = false);
                    self.reset_election_timer(now);
                }
                _ => self.start_election(now, false),
            }
        }
        if now >= self.heartbeat_at {
            self.heartbeat_at = now + Duration::from_millis(self.disk.election_timer() / 3);
            if self.role == Role::Leader {
                self.send_heartbeats();
            }
        }
    }

    fn has_quorum(&self) -> bool {
        let replied = self.peers.values().filter(|peer| peer.replied).count();
        self.is_majority(replied + 1)
    }

    /// Handles a message.
    pub fn receive(&mut self, now: Duration, from: ServerId, body: Body) {
        match body {
            Body::VoteRequest(request) => self.vote_request(now, from, &request),
            Body::VoteReply(reply) => self.vote_reply(now, from, &reply),
            Body::BecomeLeader(request) => self.transfer_request(now, request.term),
            Body::AppendRequest(request) => self.append_request(now, from, &request),
            Body::AppendReply(reply) => self.append_reply(from, &reply),
            Body::InstallSnapshotRequest(request) => self.snapshot_request(now, from, request),
            Body::InstallSnapshotReply(reply) => self.snapshot_reply(from, &reply),
            Body::ExecuteCommandRequest(request) => self.command_request(from, request),
            Body::AddServerReply(reply) if reply.success => self.joining = false,
            _ => {}
        }
    }

    /// Adopts a later term. Returns whether `term` is the present term now: messages of earlier terms are ignored.
    pub(super) fn accept_term(&mut self, term: Term) -> bool {
        if term > self.disk.term {
            self.disk.term = term;
            self.disk.vote = None;
            self.become_follower(None);
        }
        term == self.disk.term
    }

    pub(super) fn become_follower(&mut self, leader: Option<ServerId>) {
        self.role = Role::Follower;
        self.leader = leader;
        self.peers.clear();
        self.fail_commands();
    }
}
