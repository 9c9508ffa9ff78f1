//! A member's decision logic: a state machine without I/O, locks or a clock.
//!
//! Each method of [`MemberCore`] reports an event and returns what the caller has to do. The caller passes the state of
//! openraft, the time, and a random number from 0 to 1 (`jitter`). `testdata/core` shows the rules as scripts.
//!
//! | Question | File |
//! |---|---|
//! | When does this member campaign or step down? Which candidate gets its vote? Who succeeds it as the leader? | `elections` |
//! | Whose pre-vote is assumed, because it cannot be requested? | `assumed_votes` |
//! | How long is the wait before an election? | `election_timer` |
//! | What do its clients learn about the leader and the quorum? | `leadership` |
//! | Which server is added, replaced or removed? | `membership` |
//! | When is a removed server notified, and when does it accept that? | `removal` |
//! | Which entries does a follower need? | `follower_log` |
//! | Which snapshot of a leader is installed? | `install_queue` |

pub(super) mod assumed_votes;
pub(super) mod election_timer;
pub(super) mod elections;
pub(super) mod follower_log;
pub(super) mod install_queue;
pub(super) mod last_seen;
pub(super) mod leadership;
pub(super) mod membership;
mod observed_timer;
pub(super) mod removal;
#[cfg(test)]
mod scripts;

use std::time::{Duration, Instant};

use self::assumed_votes::AssumedVotes;
use self::election_timer::ElectionTimer;
use self::elections::LastElection;
use self::last_seen::LastSeen;
use self::leadership::LeadershipState;
use self::membership::FirstSnapshots;
use self::removal::RemovalState;
use crate::entry::{Index, ServerId, Servers, Term};
use crate::raft::VoteSave;
use crate::wire::transport::Progress;

/// When a silent member is heard from again, its other delayed messages are expected to arrive within this time.
const DELAYED_ARRIVAL_TIME: Duration = Duration::from_millis(300);

/// The state of openraft, the log and the connections at the time of an event.
#[derive(Debug, Clone, Default)]
pub(super) struct RaftState {
    pub is_leader: bool,
    /// The leader of `term`, if it is known.
    pub leader: Option<ServerId>,
    /// The term that openraft has reported last.
    pub term: Term,
    /// The term in the log, which can be newer.
    pub stored_term: Term,
    /// The term of the last entry, applied or not.
    pub last_term: Term,
    /// The index of that entry.
    pub last_index: Index,
    /// The term of the last applied entry.
    pub applied_term: Term,
    /// The index of the last applied entry.
    pub applied_index: Index,
    /// The members as of the last entry.
    pub members: Servers,
    /// The members as of the last applied entry.
    pub applied_members: Servers,
    /// Size of the messages that are being received or handled, in bytes.
    pub unhandled_bytes: usize,
    /// Whether a vote or a term is being synced.
    pub is_saving_vote: bool,
    /// The most recent vote that this server has synced to disk, if any.
    pub last_vote: Option<VoteSave>,
}

/// The state that a member's decisions depend on, apart from the [`RaftState`].
#[derive(Debug)]
pub(super) struct MemberCore {
    own_id: ServerId,
    pub timer: ElectionTimer,
    /// Time of the next heartbeat, while this server is the leader.
    pub next_heartbeat: Instant,
    /// The last election that this server has started, if any.
    pub election: Option<LastElection>,
    /// Start of this server's last pre-vote, or `None` if there was none or a member has rejected it.
    pub pre_vote_since: Option<Instant>,
    assumed_votes: AssumedVotes,
    /// Time since which this leader holds followers without having a quorum, or `None` if it does not.
    holding_since: Option<Instant>,
    pub last_seen: LastSeen,
    /// For each member, the last time it acknowledged this server as leader.
    last_replies: LastSeen,
    /// For each member, the last time this leader heard from it after at least an election timer of silence.
    last_returns: LastSeen,
    /// Time at which each member last asked for a vote or a pre-vote.
    pub last_campaigns: LastSeen,
    /// Whether this member has started without its log, and has not caught up yet. It may lack entries that were
    /// committed with its acknowledgment, so its vote could elect a leader that lacks them too.
    pub has_lost_log: bool,
    pub first_snapshots: FirstSnapshots,
    pub leadership: LeadershipState,
    pub removal: RemovalState,
}

impl MemberCore {
    /// Creates the state of a server that has just started.
    pub fn new(
        own_id: ServerId,
        election_timer: Duration,
        now: Instant,
        jitter: f64,
    ) -> MemberCore {
        MemberCore {
            own_id,
            timer: ElectionTimer::new(election_timer, now, jitter),
            next_heartbeat: now,
            election: None,
            pre_vote_since: None,
            assumed_votes: AssumedVotes::default(),
            holding_since: None,
            last_seen: LastSeen::default(),
            last_replies: LastSeen::default(),
            last_returns: LastSeen::default(),
            last_campaigns: LastSeen::default(),
            has_lost_log: false,
            first_snapshots: FirstSnapshots::default(),
            leadership: LeadershipState::default(),
            removal: RemovalState::default(),
        }
    }

    /// Handles a change to the membership or the election timer in the log.
    pub fn on_settings_changed(
        &mut self,
        raft: &RaftState,
        election_timer: Duration,
        now: Instant,
    ) {
        if raft.applied_members.contains_key(&self.own_id) {
            self.removal.is_join_entry_lost = false;
        }
        self.note_added_members(raft, now);
        self.last_seen.set_members(&raft.members);
        self.last_replies.set_members(&raft.members);
        self.last_returns.set_members(&raft.members);
        self.last_campaigns.set_members(&raft.members);
        self.timer.set_timer(election_timer);
        if raft.members.keys().eq([&self.own_id]) && !raft.is_leader {
            self.timer.expire(now);
        }
    }

    /// Handles the arrival of any message.
    pub fn on_message(&mut self, from: ServerId, now: Instant) {
        // Followers do not send messages to each other, so to a new leader they would all look silent.
        let is_established =
            self.leadership.reported().leading.is_some() && !self.is_new_leader(now);
        if is_established && self.is_silent(from, now) {
            self.last_returns.heard(from, now);
        }
        self.last_seen.heard(from, now);
    }

    /// Returns whether a server has sent nothing for an election timer.
    pub fn is_silent(&self, server: ServerId, now: Instant) -> bool {
        !self.was_seen_within(server, self.timer.timer(), now)
    }

    /// Returns whether messages that arrive from a member now may have been delayed arbitrarily long by an outage.
    pub fn may_be_delayed(&self, server: ServerId, now: Instant) -> bool {
        let returned = self.last_returns.last(server);
        returned.is_some_and(|at| now - at < DELAYED_ARRIVAL_TIME)
    }

    /// Handles progress on large messages to and from a member, and receipts from a member with a slow disk.
    ///
    /// Heartbeats and their replies can wait indefinitely behind such a message, so its progress counts in their place.
    /// A failed member makes no progress, and every message is finite, so this cannot hide a failure for longer than
    /// one transfer.
    pub fn on_progress(
        &mut self,
        raft: &RaftState,
        server: ServerId,
        progress: Progress,
        jitter: f64,
    ) {
        if let Some(at) = progress.by_peer() {
            self.last_seen.heard(server, at);
            if raft.is_leader {
                self.last_replies.heard(server, at);
            }
        }
        // Receipts from the leader do not count as heartbeats. Its heartbeats are not delayed by the messages that it
        // receives, and a leader whose file has failed keeps receiving and rejecting forwarded transactions forever.
        if let Some(at) = progress.received.filter(|_| raft.leader == Some(server)) {
            self.timer.progressed(at, jitter);
        }
    }

    /// Returns whether a message from a member was received within the last two election timers. An open connection is
    /// no proof, because another server may use the address by now.
    pub fn is_alive(&self, server: ServerId, now: Instant) -> bool {
        self.was_seen_within(server, self.timer.timer() * 2, now)
    }

    fn was_seen_within(&self, server: ServerId, limit: Duration, now: Instant) -> bool {
        self.last_seen
            .last(server)
            .is_some_and(|at| now - at < limit)
    }
}
