use bytes::Bytes;

use super::super::super::protocol::ForwardedTransaction;
use super::*;

fn id(n: u128) -> Uuid {
    Uuid::from_u128(n)
}

fn result(number: u64) -> ForwardResult {
    ForwardResult {
        number,
        index: 9,
        verdict: ForwardOutcome::NotExecuted,
    }
}

fn request(incarnation: u128, term: u64, first_unanswered: u64, numbers: &[u64]) -> ForwardRequest {
    let transaction = |number: &u64| ForwardedTransaction {
        number: *number,
        id: id(100 + u128::from(*number)),
        elapsed: 0,
        permissions: Default::default(),
        text: Bytes::from_static(b"[\"D\"]"),
    };
    ForwardRequest {
        incarnation: id(incarnation),
        term,
        first_unanswered,
        all: numbers.iter().map(transaction).collect(),
    }
}

/// Returns the numbers in the next reply.
fn next_results(requests: &mut FollowerRequests) -> Vec<u64> {
    let reply = requests.next_reply();
    let all = reply.map_or_else(Vec::new, |(_, reply)| reply.all);
    all.iter().map(|result| result.number).collect()
}

#[test]
fn repeated_number_is_not_executed_again() {
    let mut requests = FollowerRequests::default();
    let (a, incarnation) = (id(1), id(11));
    let new = requests.receive(a, &request(11, 1, 5, &[5, 6]));
    assert_eq!(new, [5, 6].into());
    assert!(requests.add_result(a, incarnation, 1, result(5)));
    assert_eq!(next_results(&mut requests), [5]);
    // After a lost connection: 5 has its result, 6 is in progress, 4 was answered before.
    let new = requests.receive(a, &request(11, 1, 5, &[4, 5, 6, 7]));
    assert_eq!(new, [7].into());
    assert_eq!(next_results(&mut requests), [5]);
    // The follower has received the result of 5.
    assert!(requests.receive(a, &request(11, 1, 6, &[6])).is_empty());
    assert!(!requests.add_result(a, incarnation, 1, result(5)));
    assert!(requests.add_result(a, incarnation, 1, result(6)));
    assert_eq!(next_results(&mut requests), [6]);
    assert!(requests.next_reply().is_none());
}

#[test]
fn new_incarnation_or_term_resets_numbers() {
    let mut requests = FollowerRequests::default();
    let a = id(1);
    requests.receive(a, &request(11, 1, 1, &[1]));
    let new = requests.receive(a, &request(12, 1, 1, &[1]));
    assert_eq!(new, [1].into());
    let new = requests.receive(a, &request(12, 2, 1, &[1]));
    assert_eq!(new, [1].into());
    assert!(!requests.add_result(a, id(12), 1, result(1)));
    assert!(requests.add_result(a, id(12), 2, result(1)));
}

#[test]
fn late_request_of_ended_process_repeats_nothing() {
    let mut requests = FollowerRequests::default();
    let a = id(1);
    assert_eq!(requests.receive(a, &request(12, 1, 1, &[1])), [1].into());
    assert_eq!(requests.receive(a, &request(11, 1, 1, &[1])), [1].into());
    let new = requests.receive(a, &request(12, 1, 1, &[1, 2]));
    assert_eq!(new, [2].into());
    // The number of incarnations is limited, and the active one stays.
    for other in 100..200 {
        requests.receive(a, &request(other, 1, 1, &[1]));
        let new = requests.receive(a, &request(12, 1, 1, &[1, 2]));
        assert!(new.is_empty(), "{other}");
    }
    assert_eq!(requests.followers.len(), MAX_INCARNATIONS);
}

/// Returns whether the next reply asks the follower to repeat its transactions.
fn asks_to_repeat(requests: &mut FollowerRequests) -> bool {
    let reply = requests.next_reply();
    reply.is_some_and(|(_, reply)| reply.all.is_empty())
}

#[test]
fn numbers_are_accepted_only_in_sequence() {
    let mut requests = FollowerRequests::default();
    let mut receive = |first_unanswered, numbers: &[u64]| {
        let new = requests.receive(id(1), &request(11, 3, first_unanswered, numbers));
        (Vec::from_iter(new), asks_to_repeat(&mut requests))
    };
    // Requests 2 to 4 were dropped because the queue was full, and 3 is dropped a second time.
    assert_eq!(receive(1, &[1, 5]), (vec![1], true));
    assert_eq!(receive(1, &[1, 2]), (vec![2], false));
    assert_eq!(receive(1, &[4, 5]), (vec![], true));
    assert_eq!(receive(1, &[3, 4, 5]), (vec![3, 4, 5], false));
    // The follower has withdrawn 6. The leader can be sure of that once the earlier results are acknowledged.
    assert_eq!(receive(5, &[7]), (vec![], true));
    assert_eq!(receive(7, &[7]), (vec![7], false));
}

#[test]
fn rejection_asks_for_a_repetition_in_its_term_only() {
    let mut requests = FollowerRequests::default();
    requests.reject(id(1), &request(11, 3, 1, &[1]));
    let (to, reply) = requests.next_reply().expect("a rejection");
    assert!(requests.pause(to, &reply) && requests.next_reply().is_none());
    requests.resume();
    assert!(asks_to_repeat(&mut requests));
    requests.reject(id(1), &request(11, 2, 1, &[1]));
    assert!(requests.next_reply().is_none());
}

#[test]
fn lost_connection_asks_for_a_repetition() {
    let mut requests = FollowerRequests::default();
    requests.receive(id(1), &request(11, 1, 1, &[1]));
    requests.add_result(id(1), id(11), 1, result(1));
    assert_eq!(next_results(&mut requests), [1]);
    requests.disconnected(id(2));
    assert!(requests.next_reply().is_none());
    requests.disconnected(id(1));
    assert!(asks_to_repeat(&mut requests));
    assert!(requests.receive(id(1), &request(11, 1, 1, &[1])).is_empty());
    assert_eq!(next_results(&mut requests), [1]);
}

#[test]
fn results_of_an_idle_follower_are_freed_but_not_executed_again() {
    let mut requests = FollowerRequests::default();
    let results = Bytes::from(vec![b' '; MAX_IDLE_BYTES]);
    let large = ForwardResult {
        verdict: ForwardOutcome::Results(results.clone()),
        ..result(1)
    };
    requests.receive(id(1), &request(11, 1, 1, &[1]));
    requests.add_result(id(1), id(11), 1, large);
    assert_eq!(next_results(&mut requests), [1]);
    (0..MAX_IDLE_TICKS).for_each(|_| requests.tick(1));
    assert!(!results.is_unique());
    requests.tick(1);
    assert!(results.is_unique());
    assert!(requests.receive(id(1), &request(11, 1, 1, &[1])).is_empty());
    let (_, reply) = requests.next_reply().expect("a reply");
    let dropped = ForwardOutcome::Results(DROPPED_RESULTS.into());
    assert_eq!(reply.all[0].verdict, dropped);
    assert_eq!(
        requests.receive(id(1), &request(11, 1, 2, &[2])),
        [2].into()
    );
    requests.tick(2);
    assert!(requests.followers.is_empty());
}

#[test]
fn unreceived_results_limit_new_transactions() {
    let mut requests = FollowerRequests::default();
    let (a, incarnation) = (id(1), id(11));
    let results = Bytes::from(vec![b' '; MAX_REMEMBERED_BYTES / 4]);
    let large = |number| ForwardResult {
        number,
        index: 9,
        verdict: ForwardOutcome::Results(results.clone()),
    };
    for number in 1..=4 {
        let new = requests.receive(a, &request(11, 1, 1, &[number]));
        assert_eq!(new, [number].into());
        assert!(requests.add_result(a, incarnation, 1, large(number)));
    }
    assert!(requests.receive(a, &request(11, 1, 1, &[5])).is_empty());
    assert!(requests.followers[&(a, incarnation)].must_repeat);
    // The follower has received two of the results.
    let new = requests.receive(a, &request(11, 1, 3, &[5, 6]));
    assert_eq!(new, [5, 6].into());
    let numbers: Vec<u64> = (3..MAX_REMEMBERED as u64 + 10).collect();
    let new = requests.receive(a, &request(11, 1, 3, &numbers));
    assert_eq!(new.last(), Some(&(MAX_REMEMBERED as u64 + 2)));
    assert!(requests.followers[&(a, incarnation)].must_repeat);
}

#[test]
fn reply_that_finds_the_send_queue_full_is_sent_after_a_pause() {
    let mut requests = FollowerRequests::default();
    requests.receive(id(1), &request(7, 1, 1, &[1, 2]));
    requests.add_result(id(1), id(7), 1, result(1));
    let (to, reply) = requests.next_reply().expect("a reply");
    assert!(requests.pause(to, &reply));
    requests.add_result(id(1), id(7), 1, result(2));
    assert!(next_results(&mut requests).is_empty());
    requests.resume();
    assert_eq!(next_results(&mut requests), [1, 2]);
}
