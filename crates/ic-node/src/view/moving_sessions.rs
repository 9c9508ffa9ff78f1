//! Keeps a zone connected in the view while the leader sends it to another member.

use std::time::Instant;

use ovsdb_server::hand_over::MOVE_TIME;
use ovsdb_server::service::ClientSession;

/// Returns the sessions among `ended` whose clients were just told to move, and have no new session in `open` yet.
pub(super) fn under_way(
    open: &[ClientSession],
    ended: impl Iterator<Item = ClientSession>,
    now: Instant,
) -> Vec<ClientSession> {
    let moved = ended.filter_map(|it| Some((now - it.behavior.moved_at?, it)));
    let mut moved: Vec<_> = moved.filter(|(ago, _)| *ago < MOVE_TIME).collect();
    // The latest move has the fewest possible successors, so it chooses first.
    moved.sort_by_key(|(ago, _)| *ago);
    let mut new: Vec<_> = open.iter().filter(|it| it.age < MOVE_TIME).collect();
    moved.retain(|(ago, old)| {
        let successor = new.iter().position(|it| {
            it.age <= *ago
                && it.host == old.host
                && it.behavior.has_requested_lock == old.behavior.has_requested_lock
        });
        // A session that is just ending is in both lists.
        successor.map(|it| new.swap_remove(it)).is_none() && open.iter().all(|it| it.id != old.id)
    });
    moved.into_iter().map(|(_, session)| session).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use ovsdb_server::report::behavior::Behavior;

    use super::*;

    #[test]
    fn moved_session_counts_until_it_has_a_successor_or_is_overdue() {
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
        let ended = [(1, Some(500)), (2, Some(100)), (3, Some(3000)), (4, None)];
        let ended = ended.map(|(id, moved)| session(id, "nat", 10_000, moved));
        for (open, expected) in [
            (&[][..], &[2, 1][..]),
            (&[(5, "other", 50), (6, "nat", 600)], &[2, 1]),
            (&[(5, "nat", 400)], &[2]),
            (&[(5, "nat", 50)], &[1]),
            (&[(5, "nat", 50), (6, "nat", 400)], &[]),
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
