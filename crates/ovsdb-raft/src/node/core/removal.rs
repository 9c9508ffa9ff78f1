//! When a removed server is notified, and when it accepts the notification.
//!
//! A running server learns of its removal from its log, or from the `remove_server_reply` that the leader sends when
//! the removal is committed. A server that was down gets neither, and no member has a reason to contact it. It
//! campaigns after it restarts, and the members answer with a [`RemovalNotice`].

use std::time::Instant;

use super::{MemberCore, RaftState};
use crate::entry::{Index, ServerId, Servers, Term};

/// What a server knows about its own removal.
#[derive(Debug, Default)]
pub(in crate::node) struct RemovalState {
    /// Whether this server has asked to leave its cluster.
    pub is_leaving: bool,
    /// Whether this server is no longer a member.
    pub has_left: bool,
    /// Whether this server was removed while its process was down.
    pub was_removed_offline: bool,
    /// Whether the applied membership has included this server at any time since the file was opened.
    pub was_member: bool,
    /// Whether the entry that adds this server was lost with the leader that wrote it.
    pub(super) is_join_entry_lost: bool,
    /// Time at which the leader reported that it has removed this server. `None` if it has not.
    reported_at: Option<Instant>,
}

/// A notification that the receiver is not a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::node) struct RemovalNotice {
    pub term: Term,
    /// The sender's last applied index.
    pub index: Index,
    /// Whether the receiver's whole log is committed, including the entry that added the receiver.
    pub all_committed: bool,
}

/// The action to take on a [`RemovalNotice`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::node) enum NoticeAction {
    Ignore,
    /// This server was never added.
    JoinAgain,
    /// This server was expecting its removal.
    Leave,
    /// The operator has to know that this server was removed while it was down.
    Report {
        is_new: bool,
    },
}

impl MemberCore {
    /// Returns the notice for a candidate, or `None` if the candidate may be a member. Followers send it too, because
    /// the candidate may not know a leader that was added later. `shared_index` is the index of the candidate's last
    /// entry, if this server's log has that entry.
    pub fn notice_for(
        &self,
        raft: &RaftState,
        candidate: ServerId,
        shared_index: Option<Index>,
        now: Instant,
    ) -> Option<RemovalNotice> {
        // Before an entry of the current term is applied, the list of members may be out of date.
        let is_up_to_date = self.has_leader(raft, now) && raft.applied_term == raft.stored_term;
        let is_known =
            raft.members.contains_key(&candidate) || raft.applied_members.contains_key(&candidate);
        (is_up_to_date && !is_known).then_some(RemovalNotice {
            term: raft.stored_term,
            index: raft.applied_index,
            all_committed: shared_index.is_some_and(|index| index <= raft.applied_index),
        })
    }

    /// Handles a notice. It counts only if this server has lost its quorum, and has no entry that is newer than the
    /// notice. If a leader had added this server since, it would have sent such an entry.
    ///
    /// This server's own term proves nothing. A removed server raises it with each election that it starts without
    /// pre-votes, and the cluster never follows, so every later notice would look outdated.
    pub fn on_removal_notice(&mut self, raft: &RaftState, notice: RemovalNotice) -> NoticeAction {
        let is_outdated = notice.term < raft.last_term || notice.index < raft.applied_index;
        let has_quorum = self.leadership.reported().connected || self.leadership.is_catching_up();
        if raft.is_leader || has_quorum || is_outdated {
            return NoticeAction::Ignore;
        }
        // Only a committed entry proves that this server was added.
        let members = if notice.all_committed {
            &raft.members
        } else {
            &raft.applied_members
        };
        let removal = &mut self.removal;
        if !members.contains_key(&self.own_id) && !removal.is_leaving {
            removal.is_join_entry_lost = true;
            NoticeAction::JoinAgain
        } else if removal.is_leaving || removal.reported_at.is_some() {
            removal.has_left = true;
            NoticeAction::Leave
        } else {
            let is_new = !std::mem::replace(&mut removal.was_removed_offline, true);
            NoticeAction::Report { is_new }
        }
    }

    /// Handles a `remove_server_reply` that reports the removal of this server.
    pub fn on_removal_reply(&mut self, raft: &RaftState, from: ServerId, now: Instant) {
        if self.removal.is_leaving {
            self.removal.has_left = true;
        } else if raft.leader == Some(from) && self.has_leader(raft, now) {
            self.removal.reported_at = Some(now);
        }
    }

    /// Returns whether this server was removed, according to its log or to the leader.
    pub fn check_removal(&mut self, raft: &RaftState, now: Instant) -> bool {
        let is_member = raft.applied_members.contains_key(&self.own_id);
        self.removal.was_member |= is_member;
        // Any server can forge a reply in the leader's name, but the real leader's heartbeats then continue and cancel
        // the report. Heartbeats that were already in flight at the time of the reply do not count.
        let (last_heard, timer) = (self.timer.last_heard(), self.timer.timer());
        self.removal
            .reported_at
            .take_if(|at| last_heard > *at + timer / 4);
        let removal = &self.removal;
        removal.has_left
            || removal.was_member && !is_member
            || removal.reported_at.is_some() && !self.has_leader(raft, now)
    }

    /// Returns whether this server is one of the members in its log, and the entry that added it was not lost.
    pub fn is_in_configuration(&self, members: &Servers) -> bool {
        members.contains_key(&self.own_id) && !self.removal.is_join_entry_lost
    }
}
