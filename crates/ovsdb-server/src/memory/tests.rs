use tracing::Span;

use super::*;
use crate::outbox::Outbox;

const MIB: usize = 1 << 20;

fn memory(limit: usize) -> Arc<ClientMemory> {
    ClientMemory::new(MemoryConfig {
        limit: Some(limit),
        cgroup: None,
    })
}

fn session(memory: &Arc<ClientMemory>) -> Arc<Account> {
    memory.session_account("client", &Span::none(), || {})
}

fn holding(account: &Arc<Account>, bytes: usize) -> Reservation {
    let mut reservation = account.reservation();
    reservation.try_resize(bytes).expect("within the limits");
    reservation
}

#[test]
fn default_grows_with_the_databases_and_shrinks_under_a_cgroup() {
    let total = |databases: usize, cgroup: Option<usize>| {
        let config = MemoryConfig {
            limit: None,
            cgroup: cgroup.map(|cgroup| cgroup * MIB),
        };
        config.total(databases * MIB) / MIB
    };
    assert_eq!(
        [total(0, None), total(100, None), total(500, None)],
        [640, 640, 2000]
    );
    assert_eq!(
        [
            total(10, Some(1024)),
            total(0, Some(512)),
            total(16, Some(128)),
            total(0, Some(64))
        ],
        [640, 288, 48, 16]
    );
    assert_eq!(total(500, Some(1024)), 297);
    assert_eq!(Limit::Message.part_of(640 * MIB), 256 * MIB);
}

#[test]
fn greediest_is_refused_or_evicted() {
    let memory = memory(100 * MIB);
    let (large, small) = (session(&memory), session(&memory));
    let (mut of_large, mut of_small) = (holding(&large, 70 * MIB), holding(&small, 29 * MIB));
    assert!(of_large.try_resize(72 * MIB).is_err());
    assert_eq!((memory.used(), large.eviction()), (99 * MIB, None));
    assert!(of_small.try_resize(31 * MIB).is_ok());
    assert!(large.eviction().is_some() && small.eviction().is_none());
    // Until the evicted session has ended, the excess is bounded, and ordinary requests still succeed.
    assert!(of_small.try_resize(40 * MIB).is_err());
    let _request = holding(&session(&memory), 1000);
    drop(of_large);
    assert!(of_small.try_resize(40 * MIB).is_ok());
    assert!(of_small.try_resize(95 * MIB).is_err());
}

#[test]
fn shared_bytes_count_once_and_weigh_in_parts() {
    let memory = memory(100 * MIB);
    let shared = SharedReservation::new(holding(&memory.shared_account(&Span::none()), 80 * MIB));
    let zones: Vec<_> = (0..1000).map(|_| session(&memory)).collect();
    let shares: Vec<_> = zones.iter().map(|zone| shared.share(zone)).collect();
    let greedy = session(&memory);
    let of_greedy = holding(&greedy, 19 * MIB);
    drop(holding(&session(&memory), 2 * MIB));
    assert!(greedy.eviction().is_some() && zones.iter().all(|zone| zone.eviction().is_none()));
    drop((shared, of_greedy));
    assert_eq!(memory.used(), 80 * MIB);
    drop(shares);
    assert_eq!(memory.used(), 0);
}

#[test]
fn many_small_sessions_give_way_to_a_new_one() {
    let memory = memory(16 * MIB);
    let idle = session(&memory);
    let _of_idle = holding(&idle, 8 << 10);
    let mut flood = Vec::new();
    for _ in 0..1000 {
        let mut reservation = session(&memory).reservation();
        reservation.resize(32 << 10);
        flood.push(reservation);
        flood.retain(|reservation| reservation.account().eviction().is_none());
    }
    assert!(memory.used() <= 16 * MIB && idle.eviction().is_none());
    let _request = holding(&session(&memory), 8 << 10);
}

#[tokio::test]
async fn reply_waits_for_earlier_replies_but_not_for_a_greedy_client() {
    let memory = memory(100 * MIB);
    let waits = async || {
        let turn = memory.wait_for_turn(MIB);
        tokio::time::timeout(std::time::Duration::ZERO, turn)
            .await
            .is_err()
    };
    let replies = holding(&memory.shared_account(&Span::none()), 80 * MIB);
    assert!(waits().await);
    drop(replies);
    let _greedy = holding(&session(&memory), 80 * MIB);
    assert!(!waits().await);
}

#[test]
fn sessions_queue_one_copy_of_a_new_zones_update() {
    const UPDATE: usize = 4 << 10;
    const ZONES: usize = 100;
    let memory = memory(512 * MIB);
    let shared = memory.shared_account(&Span::none());
    let mut outboxes: Vec<_> = (0..ZONES)
        .map(|_| Outbox::of_session(&session(&memory)))
        .collect();
    for _ in 0..ZONES {
        let update = SharedBuffer::new(vec![b' '; UPDATE], &shared);
        for outbox in &mut outboxes {
            outbox.share_counted(&update);
        }
    }
    assert!(outboxes.iter().all(|it| it.len() == ZONES * UPDATE));
    assert!((ZONES * UPDATE..2 * ZONES * UPDATE).contains(&memory.used()));
    drop(outboxes);
    assert_eq!(memory.used(), 0);
}
