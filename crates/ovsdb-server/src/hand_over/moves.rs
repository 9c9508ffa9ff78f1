//! Decides when the leader tells a handed-over client to try its next address.
//!
//! A client that stays at a follower suffers that follower's faults as well as the leader's. The leader cannot know
//! whether the client has other addresses, so it lets it try as often as there are followers. A client does not
//! identify itself either, so its number of moves passes to its next session through its host's address.
//!
//! | A session | Decision |
//! |---|---|
//! | has moved as often as there are followers | stays for good |
//! | is younger than [`MIN_AGE`] | waits |
//! | could go to a silent member, which would cost it 10 s | waits |
//! | would pass its number to another client of its host, or get that client's | waits |
//! | otherwise | moves when it is its turn |

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Age at which a session is moved. A new client first has the time to download the rows and write its own.
const MIN_AGE: Duration = Duration::from_secs(10);
/// Time after a move in which new sessions from the same host inherit its number.
const INHERIT_TIME: Duration = Duration::from_secs(10);
/// The same while a moved client has not returned. If its next address hangs, it returns only after its own probe, and
/// would otherwise start from 0 and be sent there without end.
const LATE_INHERIT_TIME: Duration = Duration::from_secs(60);
/// Time within which a moved client usually has its next session. An address that drops packets costs it a second.
pub const MOVE_TIME: Duration = Duration::from_secs(3);
/// Time between two moves. With [`LATE_INHERIT_TIME`], it also bounds the number of hosts that are remembered.
const MOVE_INTERVAL: Duration = Duration::from_millis(10);
/// Time after which a session that has to wait asks again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The recent moves of one database's clients.
#[derive(Debug, Default)]
pub(crate) struct Moves {
    hosts: HashMap<String, LastMove>,
    /// The earliest time that no session has been given for its move. `None` before the first.
    next_turn: Option<Instant>,
}

#[derive(Debug)]
struct LastMove {
    time: Instant,
    /// The number of moves that new sessions inherit.
    moves: usize,
    /// Number of the host's moved clients that have not returned.
    awaited: usize,
}

/// A session that may be moved.
#[derive(Debug)]
pub(crate) struct MovableSession {
    host: String,
    moves: usize,
    /// When to call [`Moves::decide`].
    pub(crate) due: Instant,
    /// Whether `due` is the time that was reserved for its move.
    has_turn: bool,
}

/// The leader's view of the other members.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OtherMembers {
    pub(crate) count: usize,
    pub(crate) is_any_silent: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MoveDecision {
    Move,
    /// Ask again at [`MovableSession::due`].
    Wait,
    Stay,
}

impl LastMove {
    fn is_inherited(&self, now: Instant) -> bool {
        let limit = match self.awaited {
            0 => INHERIT_TIME,
            _ => LATE_INHERIT_TIME,
        };
        now < self.time + limit
    }

    /// Returns whether a move that leaves the number `moves` would give some client too high a number. Many zones behind
    /// NAT would then stop at a follower.
    fn conflicts_with(&self, moves: usize, now: Instant) -> bool {
        let is_under_way = self.awaited > 0 && now < self.time + MOVE_TIME;
        self.moves > moves && self.is_inherited(now) || self.moves < moves && is_under_way
    }
}

impl Moves {
    /// Records a new session of the kind that is moved, even if it is not handed over.
    pub(crate) fn add_session(&mut self, host: String, now: Instant) -> MovableSession {
        let last = self.hosts.get_mut(&host).filter(|it| it.is_inherited(now));
        let moves = last.map_or(0, |last| {
            last.awaited = last.awaited.saturating_sub(1);
            last.moves
        });
        MovableSession {
            host,
            moves,
            due: now + MIN_AGE,
            has_turn: false,
        }
    }

    /// Decides about a session that is due and has no unanswered request.
    pub(crate) fn decide(
        &mut self,
        session: &mut MovableSession,
        others: OtherMembers,
        now: Instant,
    ) -> MoveDecision {
        if session.moves >= others.count {
            return MoveDecision::Stay;
        }
        let moves = session.moves + 1;
        let last = self.hosts.get(&session.host);
        if others.is_any_silent || last.is_some_and(|it| it.conflicts_with(moves, now)) {
            (session.due, session.has_turn) = (now + RETRY_INTERVAL, false);
            return MoveDecision::Wait;
        }
        if !session.has_turn {
            let turn = self.next_turn.map_or(now, |it| it.max(now));
            self.next_turn = Some(turn + MOVE_INTERVAL);
            if turn > now {
                (session.due, session.has_turn) = (turn, true);
                return MoveDecision::Wait;
            }
        }
        self.hosts.retain(|_, it| it.is_inherited(now));
        let last = LastMove {
            time: now,
            moves,
            awaited: self.hosts.get(&session.host).map_or(0, |it| it.awaited) + 1,
        };
        self.hosts.insert(session.host.clone(), last);
        MoveDecision::Move
    }
}

#[cfg(test)]
mod tests;
