use std::collections::BTreeMap;

use super::*;

#[derive(Clone)]
struct Client {
    host: String,
    /// The addresses that it tries in turn: `f` is a follower, `L` the leader, and `h` a member that hangs for it.
    addresses: &'static str,
    start: u64,
}

fn client(host: &str, addresses: &'static str, start: u64) -> Client {
    Client {
        host: host.to_owned(),
        addresses,
        start,
    }
}

/// Runs clients until all have come to rest. Returns the times of each one's moves in milliseconds.
fn play(clients: &[Client], followers: usize, silent_until: u64) -> Vec<Vec<u64>> {
    let (mut moves, zero) = (Moves::default(), Instant::now());
    let mut moved = vec![Vec::new(); clients.len()];
    let addresses = clients.iter().map(|it| it.addresses.chars().cycle());
    let mut addresses: Vec<_> = addresses.collect();
    let starts = clients.iter().map(|it| it.start).zip(0..);
    let mut queue: BTreeMap<(u64, usize), Option<MovableSession>> =
        starts.map(|key| (key, None)).collect();
    while let Some(((time, number), session)) = queue.pop_first() {
        assert!(time < 600_000, "client {number} does not come to rest");
        let now = zero + Duration::from_millis(time);
        let others = OtherMembers {
            count: followers,
            is_any_silent: time < silent_until,
        };
        let wait = |it: MovableSession| ((it.due - zero).as_millis() as u64, Some(it));
        let (next, session) = match session {
            Some(mut session) => match moves.decide(&mut session, others, now) {
                MoveDecision::Move => {
                    moved[number].push(time);
                    (time + 100, None)
                }
                MoveDecision::Wait => wait(session),
                MoveDecision::Stay => continue,
            },
            None => match addresses[number].next() {
                Some('h') => (time + 11_000, None),
                address => {
                    let session = moves.add_session(clients[number].host.clone(), now);
                    if address == Some('L') {
                        continue;
                    }
                    wait(session)
                }
            },
        };
        queue.insert((next, number), session);
    }
    moved
}

#[test]
fn client_moves_until_it_reaches_the_leader_or_has_tried_each_follower() {
    for (addresses, followers, expected) in [
        ("Lff", 2, &[][..]),
        ("fLf", 2, &[10_000]),
        ("ffL", 2, &[10_000, 20_100]),
        ("f", 2, &[10_000, 20_100]),
        ("f", 1, &[10_000]),
        ("ffffL", 4, &[10_000, 20_100, 30_200, 40_300]),
        ("fh", 2, &[10_000, 31_100]),
    ] {
        let moved = play(&[client("a", addresses, 0)], followers, 0);
        assert_eq!(moved, [expected], "{addresses}");
    }
}

#[test]
fn no_client_moves_while_a_member_is_silent() {
    assert_eq!(play(&[client("a", "fL", 0)], 2, 44_500), [[45_000]]);
}

#[test]
fn number_passes_only_to_the_same_host_for_ten_seconds() {
    for (host, start, expected) in [("a", 30_000, 0), ("a", 30_200, 2), ("b", 30_000, 2)] {
        let moved = play(&[client("a", "f", 0), client(host, "f", start)], 2, 0);
        assert_eq!(moved[1].len(), expected, "{host} at {start}");
    }
}

#[test]
fn moves_of_many_clients_are_spread_and_all_reach_the_leader() {
    for hosts in [1, 3, 2000] {
        let clients = (0..2000).map(|it| client(&(it % hosts).to_string(), "ffL", it * 4));
        let moved = play(&clients.collect::<Vec<_>>(), 2, 0);
        assert!(moved.iter().all(|it| it.len() == 2), "{hosts} hosts");
        let mut times = moved.concat();
        times.sort_unstable();
        assert!(times.windows(2).all(|it| it[1] - it[0] >= 10));
    }
}
