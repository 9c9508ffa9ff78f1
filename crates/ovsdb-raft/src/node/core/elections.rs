//! When a member campaigns, which candidate it considers, and which member succeeds it as the leader.
//!
//! openraft compares the logs and stores the vote. Its own timers and its lease are off.

use std::time::{Duration, Instant};

use super::{MemberCore, RaftState};
use crate::entry::{Index, ServerId};
use crate::status::ElectionReason;
use crate::wire::message::VoteRequest;

/// Number of heartbeats that a leader sends per election timer.
const HEARTBEATS_PER_TIMER: u32 = 4;
/// At this many bytes of unhandled messages, heartbeats may be stuck in the backlog, so the election is postponed.
const LARGE_BACKLOG_BYTES: usize = 8 << 20;
/// Maximum number of members that campaign before this one when the leader's process has exited.
const MAX_RANK: u32 = 16;
/// A member that has been silent for this long, or for the election timer if that is longer, is not chosen as the next
/// leader.
const MIN_SILENCE: Duration = Duration::from_secs(1);

/// An election that this server has started.
#[derive(Debug, Clone)]
pub struct LastElection {
    pub started: Instant,
    /// Time at which this server won it, or `None` if it did not.
    pub won: Option<Instant>,
    pub reason: ElectionReason,
}

/// The action to take at a member's deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::node) enum TimerAction {
    SendHeartbeat,
    Campaign,
    Wait,
}

/// How to handle a vote request or a pre-vote request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::node) enum VoteDecision {
    /// The candidate gets the vote if its log is up to date, and if this server has not voted in that term.
    ConsiderVote,
    /// The candidate gets the pre-vote if its log is up to date.
    ConsiderPreVote,
    /// A vote request gets no reply, because the leader is alive.
    IgnoreWhileLeaderIsAlive,
    /// A pre-vote request from an earlier term gets no reply.
    IgnoreOutdated,
    /// A pre-vote request gets no reply, because this server is syncing a vote or a term.
    IgnoreWhileSaving,
    /// A request gets no reply, because this server has lost its log.
    Abstain,
    /// A pre-vote request is rejected with this server's term, so that a candidate in an earlier term can adopt it.
    RejectPreVote,
}

impl MemberCore {
    /// Returns when [`on_deadline`](Self::on_deadline) is due.
    pub fn deadline(&self, is_leader: bool) -> Instant {
        if is_leader {
            self.next_heartbeat
        } else {
            self.timer.deadline()
        }
    }

    /// Decides what is due now. The deadline may have moved since the caller has read it.
    pub fn on_deadline(&mut self, raft: &RaftState, now: Instant, jitter: f64) -> TimerAction {
        if let Some(vote) = raft.last_vote {
            self.timer.voted(vote, jitter);
        }
        if now < self.deadline(raft.is_leader) {
            TimerAction::Wait
        } else if raft.is_leader {
            self.next_heartbeat = now + self.timer.timer() / HEARTBEATS_PER_TIMER;
            // If this server steps down, it must leave the next leader time to win its election.
            self.timer.postpone(now, jitter);
            TimerAction::SendHeartbeat
        } else if raft.is_saving_vote {
            self.timer.wait_for_disk(now);
            TimerAction::Wait
        } else if self.may_have_unread_heartbeats(raft, now) {
            self.timer.listen(now);
            TimerAction::Wait
        } else {
            self.campaign(raft, now, jitter)
        }
    }

    /// Starts an election, unless this server is not a member or has lost its log.
    pub fn campaign(&mut self, raft: &RaftState, now: Instant, jitter: f64) -> TimerAction {
        self.timer.campaign_started(now, jitter);
        if !raft.members.contains_key(&self.own_id) || self.has_lost_log {
            return TimerAction::Wait;
        }
        self.election_started(ElectionReason::Timeout, now);
        self.pre_vote_since = Some(now);
        TimerAction::Campaign
    }

    /// Records the start of an election, for `cluster/status`.
    pub fn election_started(&mut self, reason: ElectionReason, now: Instant) {
        self.election = Some(LastElection {
            started: now,
            won: None,
            reason,
        });
    }

    /// Handles the exit of a peer's process. If the peer was the leader, the other members campaign without waiting for
    /// the election timer, staggered in the order of their IDs.
    pub fn on_process_ended(
        &mut self,
        raft: &RaftState,
        server: ServerId,
        now: Instant,
        jitter: f64,
    ) {
        if raft.leader == Some(server) {
            self.timer.leader_disconnected(now, self.rank(raft), jitter);
        }
    }

    /// Returns the number of followers that campaign before this one when the leader is gone.
    fn rank(&self, raft: &RaftState) -> u32 {
        let followers = raft.members.keys().filter(|id| raft.leader != Some(**id));
        let rank = followers.take_while(|id| **id != self.own_id).count();
        u32::try_from(rank).unwrap_or(MAX_RANK).min(MAX_RANK)
    }

    /// Returns whether this leader has to step down, because it has held followers for an election timer without having
    /// a quorum. `has_connection` is whether it has a connection with any other member.
    ///
    /// A follower that gets heartbeats ignores all candidates, and a majority may need its vote. A leader that reaches
    /// no member holds none. It stays, so that a member that returns restores the quorum without an election, even one
    /// that has lost its log and must not vote.
    pub fn must_step_down(&mut self, raft: &RaftState, has_connection: bool, now: Instant) -> bool {
        // A leader that is removing itself could not campaign again, and would refuse its vote to all shorter logs.
        let is_holding = raft.is_leader
            && raft.members.contains_key(&self.own_id)
            && !self.leadership.has_quorum()
            && (has_connection || self.followers(raft, now) > 0);
        self.holding_since = is_holding.then(|| self.holding_since.unwrap_or(now));
        let is_due = |since: &mut Instant| now - *since >= self.timer.timer();
        self.holding_since.take_if(is_due).is_some()
    }

    /// Returns whether there is a live leader, which may be this server.
    pub fn has_leader(&self, raft: &RaftState, now: Instant) -> bool {
        if raft.is_leader {
            self.has_replies_of_quorum(raft, now)
        } else {
            self.timer.has_leader(now) || self.may_have_unread_heartbeats(raft, now)
        }
    }

    fn may_have_unread_heartbeats(&self, raft: &RaftState, now: Instant) -> bool {
        raft.unhandled_bytes >= LARGE_BACKLOG_BYTES && self.timer.may_have_unread_heartbeats(now)
    }

    /// Records that a server is a candidate. A leader that requests votes for a later term has stepped down.
    pub fn on_candidate(
        &mut self,
        raft: &RaftState,
        from: ServerId,
        request: &VoteRequest,
        now: Instant,
    ) {
        self.last_campaigns.heard(from, now);
        if !request.is_prevote {
            self.on_leader_sought(raft, from, now);
        }
        // A pre-vote request contains the term before the election.
        let election_term = request.term.saturating_add(request.is_prevote.into());
        if raft.leader == Some(from) && election_term > raft.stored_term {
            self.timer.leader_resigned(now, self.rank(raft));
        }
    }

    /// Decides how to handle a candidate's request. `is_legacy` is whether the candidate is an `ovsdb-server`.
    ///
    /// No decision here can elect two leaders or lose an entry. Two rules prevent that, and openraft applies them
    /// afterwards: a server has one vote in a term, and gives it only to a candidate whose log is at least as up to
    /// date as its own. This function can only withhold a request from openraft, which is equivalent to losing the
    /// message. So a wrong estimate of the leader's health delays an election or permits a needless one, and does
    /// nothing worse.
    ///
    /// A vote request is ignored while the leader is alive (Raft dissertation, section 4.2.3). Refusing it would not be
    /// enough: a server that considers a request adopts its term, and its next append reply then deposes the leader. A
    /// server that was cut off or removed could do that again and again. A leadership transfer is the exception,
    /// because the leader itself has asked for that election.
    ///
    /// A pre-vote (section 9.6) promises nothing, so any number of candidates may get one. It only keeps a server that
    /// cannot win from raising its term. The request contains the term before the election, so an equal term is not
    /// outdated. A candidate in an earlier term has to learn the current one: it may be the only one whose log can win,
    /// and could never get a pre-vote otherwise.
    ///
    /// A server that is syncing its vote is taking part in an election that may still succeed. Granting a pre-vote
    /// would let a new election cancel that one, and with slow disks this would happen every time.
    pub fn on_vote_request(
        &self,
        raft: &RaftState,
        from: ServerId,
        request: &VoteRequest,
        is_legacy: bool,
        now: Instant,
    ) -> VoteDecision {
        let has_leader = self.has_leader(raft, now);
        let is_outdated = request.term < raft.stored_term;
        match request.is_prevote {
            _ if self.has_lost_log => VoteDecision::Abstain,
            false if has_leader && !request.leadership_transfer => {
                VoteDecision::IgnoreWhileLeaderIsAlive
            }
            false => VoteDecision::ConsiderVote,
            true if raft.is_saving_vote => VoteDecision::IgnoreWhileSaving,
            // `ovsdb-server` sends no reply either. The sender learns the later term from this server's own requests.
            true if is_outdated && is_legacy => VoteDecision::IgnoreOutdated,
            true if is_outdated || has_leader => VoteDecision::RejectPreVote,
            true if self.wins_tie(raft, from, request, now) => VoteDecision::RejectPreVote,
            true => VoteDecision::ConsiderPreVote,
        }
    }

    /// Breaks the tie when a pre-vote request crosses this server's own. Returns true if the sender has to yield. If
    /// both were granted, the two servers would split the vote, which costs several syncs and part of an election
    /// timer.
    fn wins_tie(
        &self,
        raft: &RaftState,
        from: ServerId,
        request: &VoteRequest,
        now: Instant,
    ) -> bool {
        let is_asking = self
            .pre_vote_since
            .is_some_and(|at| now - at < self.timer.pre_vote_time());
        let theirs = (request.term, request.last_log_term, request.last_log_index);
        is_asking
            && self.own_id < from
            && theirs == (raft.stored_term, raft.last_term, raft.last_index)
    }

    /// Returns whether a non-member may act as a leader or a candidate. It may have been added after the last entry of
    /// this server's log. It must not disrupt a live leader, because server IDs can be forged.
    pub fn accepts_nonmember(&self, raft: &RaftState, server: ServerId, now: Instant) -> bool {
        // A file with a single member may be an old copy, from before the other members were added.
        raft.leader == Some(server) || !self.has_leader(raft, now) || raft.members.len() <= 1
    }

    /// Returns the candidate that should take over from this leader, or `None` if none is alive. Each candidate is a
    /// member with the index of its last entry.
    pub fn successor(
        &self,
        candidates: Vec<(ServerId, Index)>,
        now: Instant,
    ) -> Option<(ServerId, Index)> {
        // Each member replies to several heartbeats per election timer.
        let limit = MIN_SILENCE.max(self.timer.timer());
        candidates
            .into_iter()
            .filter(|(server, _)| {
                *server != self.own_id && self.was_seen_within(*server, limit, now)
            })
            .max_by_key(|(_, matched)| *matched)
    }

    /// Returns whether this server has won its last election within the last election timer.
    pub fn is_new_leader(&self, now: Instant) -> bool {
        self.became_leader_within(self.timer.timer(), now)
    }

    pub(super) fn became_leader_within(&self, time: Duration, now: Instant) -> bool {
        let won = self.election.as_ref().and_then(|election| election.won);
        won.is_some_and(|won| now - won < time)
    }
}
