//! Elections and leadership transfers of the model.

use std::time::Duration;

use ovsdb_raft::entry::{ServerId, Term};
use ovsdb_raft::wire::Body;
use ovsdb_raft::wire::message::{BecomeLeader, VoteReply, VoteRequest};

use super::raft::{LegacyRaft, Peer, PreVotes, Role};

impl LegacyRaft {
    /// Starts an election. It begins with pre-votes if the version supports them, except for a leadership transfer.
    pub(super) fn start_election(&mut self, now: Duration, leadership_transfer: bool) {
        let pre_vote = self.pre_votes != PreVotes::None && !leadership_transfer;
        self.request_votes(now, pre_vote, leadership_transfer);
    }

    fn request_votes(&mut self, now: Duration, pre_vote: bool, leadership_transfer: bool) {
        self.become_follower(None);
        self.role = Role::Candidate { pre_vote };
        if !pre_vote {
            self.disk.term += 1;
            self.disk.vote = Some(self.disk.server);
        }
        self.reset_election_timer(now);
        let request = VoteRequest {
            term: self.disk.term,
            last_log_index: self.disk.end() - 1,
            last_log_term: self.disk.last_term(),
            leadership_transfer,
            is_prevote: pre_vote,
        };
        for peer in self.others() {
            self.peers.insert(peer, Peer::default());
            self.send(peer, Body::VoteRequest(request.clone()));
        }
        self.count_votes(now);
    }

    fn count_votes(&mut self, now: Duration) {
        let votes = self.peers.values().filter(|peer| peer.voted).count();
        match self.role {
            Role::Candidate { pre_vote } if self.is_majority(votes + 1) => {
                if pre_vote {
                    self.request_votes(now, false, false)
                } else {
                    self.become_leader(now)
                }
            }
            _ => {}
        }
    }

    /// Returns whether candidates' terms are ignored, because there can be a live leader.
    fn ignores_candidates(&self, now: Duration) -> bool {
        let timer = Duration::from_millis(self.disk.election_timer());
        match self.role {
            Role::Leader => true,
            Role::Follower => now < self.election_base + timer,
            Role::Candidate { .. } => false,
        }
    }

    pub(super) fn vote_request(&mut self, now: Duration, from: ServerId, request: &VoteRequest) {
        // The server replies even to a request whose term it ignores, with its own term.
        let ignored = !request.leadership_transfer && self.ignores_candidates(now);
        if !ignored && !self.accept_term(request.term) {
            return;
        }
        // ovsdb-server compares the logs only before its first vote in a term, also for pre-votes.
        if self.disk.vote.is_none() {
            let last = (self.disk.last_term(), self.disk.end() - 1);
            if (request.last_log_term, request.last_log_index) < last {
                return;
            }
            if !request.is_prevote {
                self.disk.vote = Some(from);
            }
            self.reset_election_timer(now);
        }
        let vote = if request.is_prevote {
            from
        } else {
            self.disk.vote.unwrap_or_default()
        };
        let reply = VoteReply {
            term: self.disk.term,
            vote,
            is_prevote: request.is_prevote,
        };
        self.send(from, Body::VoteReply(reply));
    }

    pub(super) fn vote_reply(&mut self, now: Duration, from: ServerId, reply: &VoteReply) {
        if !self.accept_term(reply.term) {
            return;
        }
        let Role::Candidate { pre_vote } = self.role else {
            return;
        };
        if self.pre_votes == PreVotes::Correct && reply.is_prevote != pre_vote {
            return;
        }
        let own = self.disk.server;
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.voted = reply.vote == own;
        }
        self.count_votes(now);
    }

    /// Handles the leader's request to take over the leadership.
    pub(super) fn transfer_request(&mut self, now: Duration, term: Term) {
        if self.accept_term(term) {
            self.start_election(now, true);
        }
    }

    /// Transfers the leadership to the follower with the newest log. Returns false if this server does not lead or has
    /// no followers.
    pub fn transfer_leadership(&mut self) -> bool {
        let peers = self.peers.iter().filter(|_| self.role == Role::Leader);
        let Some((to, _)) = peers.max_by_key(|(_, peer)| peer.match_index) else {
            return false;
        };
        let request = BecomeLeader {
            term: self.disk.term,
        };
        self.send(*to, Body::BecomeLeader(request));
        true
    }
}
