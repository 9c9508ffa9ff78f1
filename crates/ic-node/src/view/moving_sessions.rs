//! Counts a client exactly once while the leader sends it to another member.
//!
//! Without its old session, the zone would look disconnected for a moment. With both sessions, the second one would be
//! counted for a zone that is really gone. Other members count from a report that is older than their clock, so the new
//! session must replace the old one in the same list, and count at once.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use ic_observer::MIN_QUIET_SESSION;
use ovsdb_server::hand_over::MOVE_TIME;
use ovsdb_server::service::ClientSession;

/// Age at which a session counts without a write. The margin is for clocks that are read at different moments.
const COUNTED_AGE: Duration = MIN_QUIET_SESSION.saturating_add(Duration::from_millis(500));
/// Time for which a move keeps its successor. Until then, a later move from the same host could take that successor
/// while it still waits for its own.
pub(super) const MATCH_TIME: Duration = MOVE_TIME.saturating_mul(2);

/// Returns the open sessions, with one for each client that was just told to move: its new session, or else its old one.
pub(super) fn count_moves_once(
    mut open: Vec<ClientSession>,
    ended: impl Iterator<Item = ClientSession>,
    now: Instant,
) -> Vec<ClientSession> {
    let moved_ago = |session: &ClientSession| {
        let ago = now.saturating_duration_since(session.behavior.moved_at?);
        (ago < MATCH_TIME).then_some(ago)
    };
    // The end of the old session passes through a follower, so it can arrive after the new session has begun. A session
    // that is just ending is in both lists.
    let mut moved: Vec<_> = open
        .extract_if(.., |session| moved_ago(session).is_some())
        .collect();
    let still_open: HashSet<_> = moved.iter().map(|session| session.id).collect();
    moved.extend(
        ended.filter(|session| moved_ago(session).is_some() && !still_open.contains(&session.id)),
    );
    // The earliest move takes the earliest successor, so that later sessions change no match.
    moved.sort_by_key(|session| session.behavior.moved_at);
    let mut candidates = new_sessions(&mut open);
    let mut waiting = Vec::new();
    for old in moved {
        let ago = moved_ago(&old).unwrap_or_default();
        let successor = candidates.get_mut(&origin(&old)).and_then(|sessions| {
            let place = sessions.iter().position(|new| new.age <= ago)?;
            Some(sessions.remove(place))
        });
        match successor {
            // Nothing has identified the old session, so nothing changes for the count.
            Some(new) if old.behavior.comment.is_empty() => new.age = old.age.max(COUNTED_AGE),
            // A zone whose known session ends is only counted with sessions that began at about that time.
            Some(new) => new.age = new.age.max(COUNTED_AGE),
            None if ago < MOVE_TIME || still_open.contains(&old.id) => waiting.push(old),
            None => {}
        }
    }
    open.extend(waiting);
    open
}

/// What the sessions of one client have in common: the host, and the name in the certificate.
type Origin = (String, Option<String>);

fn origin(session: &ClientSession) -> Origin {
    (session.host.clone(), session.behavior.certificate.clone())
}

/// Returns the sessions that may follow a move, the oldest first. A session that asks for a lock is never moved.
fn new_sessions(open: &mut [ClientSession]) -> HashMap<Origin, Vec<&mut ClientSession>> {
    let mut new: HashMap<Origin, Vec<&mut ClientSession>> = HashMap::new();
    for session in open {
        if session.age < MATCH_TIME && !session.behavior.has_requested_lock {
            new.entry(origin(session)).or_default().push(session);
        }
    }
    for sessions in new.values_mut() {
        sessions.sort_by_key(|session| std::cmp::Reverse(session.age));
    }
    new
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ovsdb_server::report::behavior::Behavior;

    use super::*;

    fn session(id: u64, host: &str, age: u64, behavior: Behavior) -> ClientSession {
        ClientSession {
            id,
            host: host.to_owned(),
            uses_tls: false,
            age: Duration::from_millis(age),
            behavior: Arc::new(behavior),
        }
    }

    fn moved(at: Instant) -> Behavior {
        Behavior {
            moved_at: Some(at),
            ..Behavior::default()
        }
    }

    /// Three clients behind NAT move at 0, 10 and 1,500 ms, in each order of their old sessions' ends and new starts.
    #[test]
    fn moving_clients_count_once_at_every_moment() {
        let start = Instant::now();
        let at = |time| start + Duration::from_millis(time);
        for (end, begin) in [(0, 0), (5, 200), (900, 20), (10, 2900), (4000, 1000)] {
            // The observer keeps the start that a session has when it is first listed.
            let mut first_ages = HashMap::new();
            for now in (0..12_000).step_by(10) {
                let (mut open, mut ended) = (Vec::new(), Vec::new());
                for (id, time) in [(1, 0), (2, 10), (3, 1500)] {
                    let behavior = if now < time {
                        Behavior::default()
                    } else {
                        moved(at(time))
                    };
                    let old = session(id, "nat", 10_000, behavior);
                    if now <= time + end {
                        open.push(old.clone());
                    }
                    if now >= time + end {
                        ended.push(old);
                    }
                    if let Some(age) = now.checked_sub(time + begin) {
                        open.push(session(id + 10, "nat", age, Behavior::default()));
                    }
                }
                let found = count_moves_once(open, ended.into_iter(), at(now));
                let are_counted = found.iter().all(|session| {
                    *first_ages.entry(session.id).or_insert(session.age) >= MIN_QUIET_SESSION
                });
                assert!(
                    found.len() == 3 && are_counted,
                    "{end} {begin} {now}: {found:?}"
                );
            }
        }
    }

    #[test]
    fn only_a_new_session_of_the_same_client_replaces_the_moved_one() {
        let start = Instant::now();
        let found = |old: Behavior, new: ClientSession, now| {
            let ended = [session(1, "nat", 10_000, old)].into_iter();
            let found = count_moves_once(vec![new], ended, start + Duration::from_millis(now));
            Vec::from_iter(found.iter().map(|it| (it.id, it.age.as_millis())))
        };
        let new = |host, age| session(2, host, age, Behavior::default());
        assert_eq!(found(moved(start), new("nat", 50), 100), [(2, 10_000)]);
        let writer = Behavior {
            comment: "ovn-ic\nAZ az1".to_owned(),
            ..moved(start)
        };
        assert_eq!(found(writer, new("nat", 50), 100), [(2, 2500)]);

        let both = [(2, 50), (1, 10_000)];
        assert_eq!(found(moved(start), new("other", 50), 100), both);
        assert_eq!(
            found(moved(start), new("nat", 50), 40),
            both,
            "an earlier session"
        );
        let with_lock = Behavior {
            has_requested_lock: true,
            ..Behavior::default()
        };
        let of_other_zone = Behavior {
            certificate: Some("az2".to_owned()),
            ..Behavior::default()
        };
        for behavior in [with_lock, of_other_zone] {
            assert_eq!(
                found(moved(start), session(2, "nat", 50, behavior), 100),
                both
            );
        }

        assert_eq!(
            found(moved(start), new("other", 50), 3000),
            [(2, 50)],
            "no return"
        );
        assert_eq!(
            found(Behavior::default(), new("nat", 50), 100),
            [(2, 50)],
            "no move"
        );
    }
}
