//! What this member reports to its clients about the leader and the quorum.

use std::time::{Duration, Instant};

use super::election_timer::quorum_timeout;
use super::{MemberCore, RaftState};
use crate::entry::{Index, ServerId, Term};
use crate::replica::Leadership;

/// A member that is leaving repeats its request at least once within this time.
const LEAVE_REQUEST_TIME: Duration = Duration::from_secs(2);

/// A member's progress toward the commit index that it learned when it connected to a quorum.
///
/// Until the member has caught up, its clients must use other members: after a restart or a partition its data can be
/// arbitrarily stale, and stays so for minutes on a slow link. A member that falls behind later remains connected.
/// Otherwise every large transaction would disconnect its clients.
///
/// The commit index is not synced by itself, so after a power cut even the leader's can be lower than what clients have
/// seen. Catching up therefore includes an entry of the leader's term, which follows all that earlier leaders committed.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum CatchUp {
    /// No leader has sent its commit index since the member was last without a quorum.
    #[default]
    Unknown,
    /// The member has yet to apply the entry with this index, and an entry of this term.
    Until(Index, Term),
    Done,
}

/// The leadership status that was last reported to clients, and the inputs for the next report.
#[derive(Debug, Default)]
pub(in crate::node) struct LeadershipState {
    reported: Leadership,
    has_quorum: bool,
    catch_up: CatchUp,
    /// Whether the member is reported to clients as disconnected, because another cluster has the majority.
    pub(in crate::node) is_suspended: bool,
    /// Whether the leadership is being transferred. Proposals are rejected meanwhile.
    pub(in crate::node) is_transferring: bool,
    /// Whether a request from the leader is blocked on this member's stalled disk.
    pub(in crate::node) is_disk_hanging: bool,
    /// Whether the leader has reported that it has lost its quorum.
    leader_lost_quorum: bool,
    /// The last known leader. `None` if there was none since startup.
    last_leader: Option<ServerId>,
    /// Time since which this server accepts proposals as the leader, or `None` if it does not.
    leading_since: Option<Instant>,
}

/// The result of [`MemberCore::update_leadership`].
#[derive(Debug)]
pub(in crate::node) struct LeadershipUpdate {
    /// The previous report, if there is a new one.
    pub previous: Option<Leadership>,
    /// Whether this server has just won an election.
    pub has_won: bool,
    /// Whether the leader differs from the last known one.
    pub has_new_leader: bool,
    /// Whether this server is a leader without a quorum, which its heartbeats report.
    pub is_isolated_leader: bool,
}

impl MemberCore {
    /// Recomputes the report for clients after Raft's state or this member's state has changed, or time has passed.
    pub fn update_leadership(&mut self, raft: &RaftState, now: Instant) -> LeadershipUpdate {
        self.note_added_members(raft, now);
        let mut has_won = false;
        if let Some(election) = &mut self.election
            && raft.is_leader
            && election.won.is_none()
        {
            election.won = Some(now);
            has_won = true;
        }
        let has_quorum = if raft.is_leader {
            // The followers of a new leader may not have replied yet.
            self.has_replies_of_quorum(raft, now)
                || self.became_leader_within(quorum_timeout(self.timer.timer()), now)
        } else {
            // A follower with a stalled disk still receives heartbeats, but cannot apply new data.
            self.timer.has_recent_quorum(now)
                && !self.leadership.leader_lost_quorum
                && !self.leadership.is_disk_hanging
        };
        if raft.is_leader && has_quorum {
            self.timer.quorum_confirmed(now);
            self.leadership.leader_lost_quorum = false;
        } else if raft.is_leader {
            self.timer.quorum_lost();
        }
        let state = &mut self.leadership;
        state.has_quorum = has_quorum;
        state.catch_up = match state.catch_up {
            _ if !has_quorum => CatchUp::Unknown,
            _ if raft.is_leader && raft.applied_term == raft.term => CatchUp::Done,
            CatchUp::Until(index, term)
                if raft.applied_index >= index && raft.applied_term >= term.max(raft.term) =>
            {
                CatchUp::Done
            }
            unchanged => unchanged,
        };
        if state.catch_up == CatchUp::Done {
            self.has_lost_log = false;
        }
        let has_new_leader = raft
            .leader
            .is_some_and(|leader| state.last_leader.replace(leader) != Some(leader));
        // A new leader first applies the entries of earlier terms, up to one of its own.
        let is_ready = raft.applied_term == raft.term && !state.is_transferring;
        let leader = raft.leader.filter(|leader| *leader != self.own_id);
        let leadership = Leadership {
            leading: (raft.is_leader && is_ready).then_some(raft.term),
            leader,
            is_leader_gone: leader.is_some() && has_quorum && self.timer.is_leader_gone(),
            term: raft.term,
            // Clients of a server that is leaving or suspended should use another server.
            connected: state.catch_up == CatchUp::Done
                && !self.removal.is_leaving
                && !state.is_suspended,
        };
        state.leading_since = leadership
            .leading
            .map(|_| state.leading_since.unwrap_or(now));
        debug_assert!(
            has_quorum || !leadership.connected,
            "clients are served only with a quorum"
        );
        LeadershipUpdate {
            previous: (state.reported != leadership)
                .then(|| std::mem::replace(&mut state.reported, leadership)),
            has_won,
            has_new_leader,
            is_isolated_leader: raft.is_leader && !has_quorum,
        }
    }

    /// Handles a member's reply to an append request in this leader's term. A late reply counts too.
    pub fn on_append_reply(&mut self, from: ServerId, now: Instant) {
        self.last_replies.heard(from, now);
    }

    /// Counts a newly added server as having just replied, since it has acknowledged its snapshot. A cluster's second
    /// member is needed for the quorum at once, but with a slow disk it acknowledges the entry that adds it much later.
    pub(super) fn note_added_members(&mut self, raft: &RaftState, now: Instant) {
        if raft.is_leader {
            for server in raft.members.keys() {
                self.last_replies.add_member(*server, now);
            }
        }
    }

    /// Returns whether this leader has recently received replies from a quorum.
    pub(super) fn has_replies_of_quorum(&self, raft: &RaftState, now: Instant) -> bool {
        let own = usize::from(raft.members.contains_key(&self.own_id));
        raft.members.len() <= 1 || own + self.followers(raft, now) > raft.members.len() / 2
    }

    /// Returns whether this leader, whose disk has stalled, should hand leadership to another member.
    ///
    /// The other members must form a quorum on their own, because this server cannot save a vote. A newly elected
    /// leader stays for a while. Otherwise, if only compactions stall, and do so on all members, each new leader would
    /// pass leadership on at once.
    pub fn may_step_aside(&self, raft: &RaftState, now: Instant) -> bool {
        let won = self.election.as_ref().and_then(|election| election.won);
        raft.is_leader
            && self.followers(raft, now) > raft.members.len() / 2
            && won.is_none_or(|won| now - won >= ovsdb_file::STALL_TIME)
    }

    /// Returns whether this leader has accepted removal requests for long enough that every leaving member has sent
    /// one. A leader accepts them only after its first entry is committed, which takes a long time with slow disks.
    pub fn has_had_time_to_remove(&self, now: Instant) -> bool {
        let limit = self.timer.timer().max(LEAVE_REQUEST_TIME);
        self.leadership
            .leading_since
            .is_some_and(|since| now - since >= limit)
    }

    /// Returns the number of other members that have recently replied to this leader.
    pub(super) fn followers(&self, raft: &RaftState, now: Instant) -> usize {
        let limit = quorum_timeout(self.timer.timer());
        let has_replied = |server: &&ServerId| {
            let last = self.last_replies.last(**server);
            **server != self.own_id && last.is_some_and(|at| now - at < limit)
        };
        raft.members.keys().filter(has_replied).count()
    }
}

impl LeadershipState {
    /// Reports that the server is disconnected, because its file cannot be used.
    pub(in crate::node) fn disconnect(&mut self) -> &Leadership {
        self.reported.leading = None;
        self.reported.leader = None;
        self.reported.is_leader_gone = false;
        self.reported.connected = false;
        (self.has_quorum, self.catch_up) = (false, CatchUp::Unknown);
        &self.reported
    }

    /// Records what a leader reports with an append request: whether it has lost its quorum, its commit index and its
    /// term. Returns whether that may change the report to clients.
    pub(in crate::node) fn leader_reports(
        &mut self,
        quorum_lost: bool,
        committed: Index,
        term: Term,
    ) -> bool {
        let is_first = match self.catch_up {
            CatchUp::Unknown => true,
            CatchUp::Until(_, known) => known < term,
            CatchUp::Done => false,
        };
        if is_first {
            self.catch_up = CatchUp::Until(committed, term);
        }
        std::mem::replace(&mut self.leader_lost_quorum, quorum_lost) != quorum_lost || is_first
    }

    /// Returns whether this member is connected to a quorum, but still lacks entries that were committed before it
    /// connected.
    pub(in crate::node) fn is_catching_up(&self) -> bool {
        self.has_quorum && self.catch_up != CatchUp::Done
    }

    /// Returns the last report.
    pub(in crate::node) fn reported(&self) -> &Leadership {
        &self.reported
    }

    /// Returns whether this member is connected to a quorum, even if it is leaving or suspended.
    pub(in crate::node) fn has_quorum(&self) -> bool {
        self.has_quorum
    }
}
