//! Tells a handed-over client to try its next address, when the [leader's rules](crate::hand_over::moves) say so.

use std::time::Instant;

use ovsdb_net::peer::client_host;

use super::Session;
use crate::hand_over::moves::{MovableSession, MoveDecision};

pub(super) enum MoveState {
    /// The requests so far are not those of a client that is moved.
    Unrecognized,
    Pending(MovableSession),
    /// The session has been told to move, or stays.
    Decided,
}

impl Session {
    /// Returns whether the session's requests so far allow a move. A move would pass the session's lock to the next
    /// client in the queue, which can be a standby that does not do the lock's work.
    fn is_movable(&self) -> bool {
        let behavior = self.registration.behavior();
        !behavior.has_requested_lock && self.service.is_movable(&behavior)
    }

    /// Schedules a move if the session's last request has shown that it qualifies.
    pub(super) fn schedule_move(&mut self) {
        if !matches!(self.move_state, MoveState::Unrecognized)
            || self.is_local
            || !self.is_movable()
        {
            return;
        }
        self.move_state = MoveState::Decided;
        let Some(member) = self.service.hand_over.lock().clone() else {
            return;
        };
        let host = client_host(&self.peer);
        let session = member.moves.lock().add_session(host, Instant::now());
        if self.link.is_some() {
            self.move_state = MoveState::Pending(session);
        }
    }

    /// Returns when to call [`Self::move_if_due`], or `None` if no move is pending or a request is unanswered. A client
    /// that left without its reply would repeat the transaction.
    pub(super) fn move_deadline(&self) -> Option<Instant> {
        let MoveState::Pending(session) = &self.move_state else {
            return None;
        };
        let is_answered = self.transactions.count() == 0
            && !self.backlog
            && self.input.unhandled_bytes().trim_ascii().is_empty();
        is_answered.then_some(session.due)
    }

    pub(super) fn move_if_due(&mut self) {
        if self.move_deadline().is_none_or(|it| Instant::now() < it) {
            return;
        }
        let member = self.service.hand_over.lock().clone();
        // The client may have requested a lock since the move was scheduled.
        let is_movable = self.is_movable();
        let decision = match (member, &mut self.move_state) {
            (Some(member), MoveState::Pending(session)) if is_movable => {
                member.decide_move(session)
            }
            _ => MoveDecision::Stay,
        };
        if decision != MoveDecision::Wait {
            self.move_state = MoveState::Decided;
        }
        // The client closes the session itself. If the server did, the client would pause for a second or more.
        if decision == MoveDecision::Move && self.deny_leadership() {
            self.registration
                .record(|it| it.moved_at = Some(Instant::now()));
            self.log_moved();
        }
    }
}
