//! Decides which member serves a session that needs the leader.

use std::time::Duration;

use ovsdb::Uuid;
use ovsdb_raft::replica::Leadership;
use tokio::time::Instant;

use crate::service::LEADER_TIMEOUT;

/// Time to wait for the leader to confirm a session before serving it locally. The client sends a probe after 5 s.
pub(super) const MAX_OPENING_TIME: Duration = Duration::from_secs(4);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    /// This member serves the session. If it does not lead, the client learns that, and tries another one.
    Here,
    Leader(Uuid),
    /// Wait for a leadership change, for at most [`LEADER_TIMEOUT`].
    Wait,
}

/// A session's last failure to reach a leader.
#[derive(Debug, Clone, Copy)]
pub(super) struct Failure {
    pub(super) leader: Uuid,
    /// Whether an earlier session also failed at this leader, and then waited for an election that did not happen.
    pub(super) is_repeated: bool,
}

/// Returns the leader that a member follows, or `None` if it leads, has lost its leader or is cut off. The leader must
/// not answer for a member that would tell its own clients to leave.
pub(super) fn followed_leader(leadership: &Leadership) -> Option<Uuid> {
    let follows = leadership.connected && !leadership.is_leader_gone;
    leadership.leader.filter(|_| follows)
}

/// Measures how long a session has waited.
///
/// The clock restarts when the member loses its leader. The time until then went into connecting to that leader, and
/// would leave none for the election. It restarts only once, so a session waits at most twice [`MAX_OPENING_TIME`],
/// which is less than the 10 s after which a client gives up.
#[derive(Debug)]
pub(super) struct WaitClock {
    start: Instant,
    leader: Option<Uuid>,
    was_restarted: bool,
}

impl WaitClock {
    pub(super) fn new(now: Instant) -> WaitClock {
        WaitClock {
            start: now,
            leader: None,
            was_restarted: false,
        }
    }

    /// Records the leader that the member follows now, if any. Returns the time from which the wait counts.
    pub(super) fn update(&mut self, leader: Option<Uuid>, now: Instant) -> Instant {
        let before = std::mem::replace(&mut self.leader, leader);
        if before.is_some() && before != leader && !self.was_restarted {
            (self.start, self.was_restarted) = (now, true);
        }
        self.start
    }
}

/// Routes a session that has already waited for `waited`.
pub(super) fn route(
    leadership: &Leadership,
    takes_sessions: impl FnOnce(Uuid) -> bool,
    failure: Option<Failure>,
    waited: Duration,
) -> Route {
    let failed = failure.map(|it| it.leader);
    let is_repeated = failure.is_some_and(|it| it.is_repeated);
    match followed_leader(leadership) {
        _ if leadership.leading.is_some() => Route::Here,
        Some(leader) if !takes_sessions(leader) => Route::Here,
        Some(leader) if failed != Some(leader) && waited < MAX_OPENING_TIME => {
            Route::Leader(leader)
        }
        Some(leader) if failed == Some(leader) && is_repeated => Route::Here,
        // A failed hand-over often means that the leader has just exited. A client that is turned away now would back
        // off for a second or more.
        _ if waited < LEADER_TIMEOUT => Route::Wait,
        _ => Route::Here,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: Uuid = Uuid::from_u128(1);

    /// Routes a session after `waited` milliseconds, for a member in the state that the words in `state` describe.
    fn decide(state: &str, waited: u64) -> Route {
        let is = |word| state.split(' ').any(|it| it == word);
        let leadership = Leadership {
            leading: is("leads").then_some(2),
            leader: is("follows").then_some(LEADER),
            is_leader_gone: is("gone"),
            term: 2,
            connected: !is("cut-off"),
        };
        let failed = is("failed").then_some(LEADER);
        let failed = failed.or(is("other-failed").then_some(Uuid::max()));
        let failed = failed.map(|leader| Failure {
            leader,
            is_repeated: is("again"),
        });
        let waited = Duration::from_millis(waited);
        route(&leadership, |_| !is("old-leader"), failed, waited)
    }

    #[test]
    fn wait_restarts_once_when_the_leader_is_lost() {
        let (old, new, arrival) = (Some(LEADER), Some(Uuid::max()), Instant::now());
        // The leader in each second, and the seconds that count as waited then.
        for (leaders, expected) in [
            ([old, old, old, old], [0, 1, 2, 3]),
            ([old, old, None, new], [0, 1, 0, 1]),
            ([old, old, new, new], [0, 1, 0, 1]),
            ([old, None, new, None], [0, 0, 1, 2]),
            ([None, None, new, None], [0, 1, 2, 0]),
        ] {
            let (mut clock, mut now) = (WaitClock::new(arrival), arrival);
            let waited = leaders.map(|leader| {
                let waited = now - clock.update(leader, now);
                now += Duration::from_secs(1);
                waited.as_secs()
            });
            assert_eq!(waited, expected, "{leaders:?}");
        }
    }

    #[test]
    fn only_a_connected_follower_hands_over() {
        for (state, waited, expected) in [
            ("leads", 0, Route::Here),
            ("leads cut-off", 0, Route::Here),
            ("follows", 0, Route::Leader(LEADER)),
            ("follows old-leader", 0, Route::Here),
            ("candidate", 999, Route::Wait),
            ("candidate", 1000, Route::Here),
            ("follows gone", 0, Route::Wait),
            ("follows cut-off", 0, Route::Wait),
            ("follows cut-off", 1000, Route::Here),
            ("follows failed", 0, Route::Wait),
            ("follows failed", 1000, Route::Here),
            ("follows failed again", 0, Route::Here),
            ("follows gone failed again", 0, Route::Wait),
            ("follows other-failed again", 0, Route::Leader(LEADER)),
            ("follows other-failed", 3999, Route::Leader(LEADER)),
            ("follows other-failed", 4000, Route::Here),
        ] {
            assert_eq!(decide(state, waited), expected, "{state} after {waited} ms");
        }
    }
}
