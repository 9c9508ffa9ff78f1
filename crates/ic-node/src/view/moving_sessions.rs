//! Keeps a zone connected in the view while the leader sends it to another member.

use std::time::{Duration, Instant};

use ic_observer::MIN_QUIET_SESSION;
use ovsdb_server::hand_over::MOVE_TIME;
use ovsdb_server::service::ClientSession;

/// Age at which a successor replaces the moved session. The observer reads its clock a moment before the ages, so
/// without the margin, there could be a view in which neither session counts.
const SUCCESSOR_AGE: Duration = MIN_QUIET_SESSION.saturating_add(Duration::from_millis(500));
/// Maximum time for which a session counts after its move.
pub(super) const MAX_COUNTED_TIME: Duration = MOVE_TIME.saturating_add(SUCCESSOR_AGE);

/// Returns the sessions among `ended` whose clients were just told to move, and have no session in `open` that the
/// observer counts yet.
pub(super) fn under_way(
    open: &[ClientSession],
    ended: impl Iterator<Item = ClientSession>,
    now: Instant,
) -> Vec<ClientSession> {
    let moved = ended.filter_map(|it| Some((now - it.behavior.moved_at?, it)));
    let mut moved: Vec<_> = moved.filter(|(ago, _)| *ago < MAX_COUNTED_TIME).collect();
    // The latest move has the fewest possible successors, so it chooses first, and takes the youngest.
    moved.sort_by_key(|(ago, _)| *ago);
    let mut new: Vec<_> = open
        .iter()
        .filter(|it| it.age < MAX_COUNTED_TIME && !it.behavior.has_requested_lock)
        .collect();
    new.sort_by_key(|it| it.age);
    moved.retain(|(ago, old)| {
        let successor = new
            .iter()
            .position(|it| it.age <= *ago && it.host == old.host);
        let is_needed = match successor {
            Some(successor) => new.remove(successor).age < SUCCESSOR_AGE,
            None => *ago < MOVE_TIME,
        };
        // A session that is just ending is in both lists.
        is_needed && open.iter().all(|it| it.id != old.id)
    });
    moved.into_iter().map(|(_, session)| session).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ovsdb_server::report::behavior::Behavior;

    use super::*;

    #[test]
    fn moved_session_counts_until_its_successor_counts_or_is_overdue() {
        let now = Instant::now() + Duration::from_secs(60);
        let session = |id, host: &str, age, moved: Option<u64>| ClientSession {
            id,
            host: host.to_owned(),
            uses_tls: false,
            age: Duration::from_millis(age),
            behavior: Arc::new(Behavior {
                moved_at: moved.map(|ago| now - Duration::from_millis(ago)),
                ..Behavior::default()
            }),
        };
        let ended = [
            (1, Some(2900)),
            (2, Some(2600)),
            (3, Some(4000)),
            (4, None),
            (9, Some(5500)),
        ];
        let ended = ended.map(|(id, moved)| session(id, "nat", 10_000, moved));
        for (open, expected) in [
            (&[][..], &[2, 1][..]),
            (&[(5, "other", 2550), (6, "nat", 4500)], &[2, 1]),
            (&[(5, "nat", 50), (6, "nat", 2000)], &[2, 1]),
            (&[(5, "nat", 2800)], &[2]),
            (&[(5, "nat", 2550)], &[1]),
            (&[(5, "nat", 2800), (6, "nat", 2550)], &[]),
            (
                &[
                    (5, "nat", 1500),
                    (6, "nat", 1500),
                    (7, "nat", 1500),
                    (8, "nat", 1500),
                ],
                &[2, 1, 3],
            ),
            (&[(2, "nat", 10_000)], &[1]),
        ] {
            let open = open
                .iter()
                .map(|&(id, host, age)| session(id, host, age, None));
            let open: Vec<_> = open.collect();
            let found = under_way(&open, ended.iter().cloned(), now);
            let found: Vec<_> = found.iter().map(|it| it.id).collect();
            assert_eq!(found, expected, "{open:?}");
        }
    }
}
