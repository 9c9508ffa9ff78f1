use uuid::Uuid;

use super::*;

fn node(last: u8) -> Host {
    Host::V4([10, 0, 0, last].into())
}

fn nodes(last: &[u8]) -> BTreeSet<Host> {
    last.iter().copied().map(node).collect()
}

fn own(connected: &[u8], data: ClusterData) -> ClusterSummary {
    ClusterSummary {
        id: Uuid::from_u128(1),
        members: nodes(&[1, 2, 3]),
        connected: nodes(connected),
        data,
    }
}

const OTHER: Uuid = Uuid::from_u128(2);

/// Returns the detector of node 1 of three, and a function that converts seconds to times.
fn new_detector() -> (ConflictDetector, impl Fn(u64) -> Instant) {
    let start = Instant::now();
    let detector = ConflictDetector::new(node(1), Some(nodes(&[1, 2, 3])));
    (detector, move |second| start + Duration::from_secs(second))
}

#[test]
fn cluster_with_the_majority_stays() {
    let (mut detector, at) = new_detector();
    let own = own(&[1, 2], ClusterData::GeneratedSwitches);
    for second in 0..100 {
        detector.reported(node(3), OTHER, Some(nodes(&[2, 3])), None, at(second));
        assert_eq!(detector.decide(&own, at(second)), ConflictAction::Keep);
    }
    assert_eq!(detector.nodes_to_ask(&own, at(200)), [node(3)]);
}

#[test]
fn minority_is_discarded_after_confirmation() {
    let (mut detector, at) = new_detector();
    let own = own(&[], ClusterData::GeneratedSwitches);
    detector.reported(node(2), OTHER, Some(nodes(&[2, 3])), None, at(0));
    assert_eq!(detector.decide(&own, at(0)), ConflictAction::Suspend(OTHER));
    // A second statement has to confirm it.
    assert_eq!(detector.decide(&own, at(6)), ConflictAction::Suspend(OTHER));
    detector.reported(node(2), OTHER, Some(nodes(&[2, 3])), None, at(7));
    assert_eq!(detector.decide(&own, at(7)), ConflictAction::Discard(OTHER));
    // Without new statements, clients are rejected for a while, and the file stays.
    for second in [13, 20, 66] {
        assert_eq!(
            detector.decide(&own, at(second)),
            ConflictAction::Suspend(OTHER)
        );
    }
    assert_eq!(detector.decide(&own, at(67)), ConflictAction::Keep);
}

#[test]
fn minority_with_data_waits_for_an_administrator() {
    let (mut detector, at) = new_detector();
    let own = own(&[1], ClusterData::Other);
    for second in 0..20 {
        detector.reported(node(2), OTHER, Some(nodes(&[2, 3])), None, at(second));
        let expected = match second {
            0..5 => ConflictAction::Suspend(OTHER),
            _ => ConflictAction::AskAdministrator(OTHER),
        };
        assert_eq!(detector.decide(&own, at(second)), expected);
    }
}

#[test]
fn majority_is_counted_among_the_listed_nodes() {
    let (mut detector, at) = new_detector();
    let own = own(&[], ClusterData::GeneratedSwitches);
    // A large cluster of other nodes has at most one of the listed nodes.
    detector.reported(node(2), OTHER, Some(nodes(&[2, 7, 8, 9])), None, at(0));
    assert_eq!(
        detector.decide(&own, at(0)),
        ConflictAction::NoMajority(OTHER)
    );
    // Statements of nodes that are not listed do not count.
    let (mut detector, at) = new_detector();
    detector.reported(node(9), OTHER, Some(nodes(&[2, 3])), None, at(0));
    assert_eq!(detector.decide(&own, at(0)), ConflictAction::Keep);
}

#[test]
fn nodes_without_reports_are_asked() {
    let (mut detector, at) = new_detector();
    let own = own(&[], ClusterData::GeneratedSwitches);
    detector.reported(node(2), OTHER, None, None, at(0));
    assert_eq!(
        detector.decide(&own, at(0)),
        ConflictAction::NoMajority(OTHER)
    );
    assert_eq!(detector.nodes_to_ask(&own, at(0)), [node(2), node(3)]);
    detector.replied(node(2), OTHER, true, at(1));
    detector.replied(node(3), OTHER, false, at(1));
    assert_eq!(
        detector.decide(&own, at(1)),
        ConflictAction::NoMajority(OTHER)
    );
    detector.replied(node(3), OTHER, true, at(2));
    // Its next message does not replace its reply.
    detector.reported(node(2), OTHER, None, None, at(2));
    assert_eq!(detector.decide(&own, at(2)), ConflictAction::Suspend(OTHER));
}

#[test]
fn file_is_never_discarded_without_node_ips() {
    let start = Instant::now();
    let mut detector = ConflictDetector::new(node(1), None);
    let own = own(&[], ClusterData::GeneratedSwitches);
    let mut action = ConflictAction::Keep;
    for second in 0..10 {
        let now = start + Duration::from_secs(second);
        detector.reported(node(2), OTHER, Some(nodes(&[2, 3])), None, now);
        action = detector.decide(&own, now);
    }
    assert_eq!(action, ConflictAction::AskAdministrator(OTHER));
}

/// Returns the IDs of a cluster and of the one that `cluster recover` has made of it.
fn old_and_new() -> (Uuid, Uuid) {
    let old = Uuid::new_v4();
    (old, crate::lineage::successor(old, Uuid::new_v4()))
}

#[test]
fn recovered_cluster_never_gives_way_to_the_old_one() {
    let (old, id) = old_and_new();
    for data in [ClusterData::GeneratedSwitches, ClusterData::Other] {
        let (mut detector, at) = new_detector();
        let own = ClusterSummary {
            id,
            members: nodes(&[1]),
            ..own(&[1], data)
        };
        for second in 0..100 {
            detector.reported(node(2), old, Some(nodes(&[2, 3])), None, at(second));
            let action = detector.decide(&own, at(second));
            assert_eq!(action, ConflictAction::Outlive(old));
            assert!(!action.rejects_clients());
        }
        assert_eq!(detector.decide(&own, at(120)), ConflictAction::Keep);
    }
}

#[test]
fn replaced_cluster_stops_even_with_the_majority() {
    let (id, new) = old_and_new();
    let (mut detector, at) = new_detector();
    let own = ClusterSummary {
        id,
        ..own(&[1, 2], ClusterData::GeneratedSwitches)
    };
    assert_eq!(detector.decide(&own, at(0)), ConflictAction::Keep);
    detector.replied(node(3), new, true, at(1));
    let action = detector.decide(&own, at(1));
    assert_eq!(action, ConflictAction::Replaced(Some(new)));
    assert!(action.rejects_clients());
    let later = detector.decide(&own, at(1_000));
    assert_eq!(later, ConflictAction::Replaced(None));
}

/// Returns a cluster with these members, of which nodes 1 and 2 are connected.
fn serving(id: Uuid, members: &[u8]) -> ClusterSummary {
    ClusterSummary {
        id,
        members: nodes(members),
        ..own(&[1, 2], ClusterData::Other)
    }
}

#[test]
fn removed_node_replaces_no_cluster_even_when_it_joins_again() {
    let (id, new) = old_and_new();
    let (mut detector, at) = new_detector();
    detector.replied(node(3), new, true, at(0));
    let action = detector.decide(&serving(id, &[1, 2]), at(0));
    assert_eq!(action, ConflictAction::Keep);
    // This reply was under way while the node joined.
    detector.replied(node(3), new, true, at(1));
    let whole = serving(id, &[1, 2, 3]);
    for second in 1..30 {
        assert_eq!(detector.decide(&whole, at(second)), ConflictAction::Keep);
    }
    detector.replied(node(3), new, true, at(30));
    let action = detector.decide(&whole, at(30));
    assert_eq!(action, ConflictAction::Replaced(Some(new)));
}

#[test]
fn recovered_node_gives_way_only_if_it_was_removed() {
    let (old, id) = old_and_new();
    let own = ClusterSummary {
        connected: nodes(&[1]),
        ..serving(id, &[1])
    };
    for (members, expected) in [
        (nodes(&[1, 2, 3]), ConflictAction::Outlive(old)),
        (nodes(&[2, 3]), ConflictAction::Suspend(old)),
    ] {
        let (mut detector, at) = new_detector();
        detector.reported(node(2), old, Some(nodes(&[2, 3])), Some(members), at(0));
        assert_eq!(detector.decide(&own, at(0)), expected);
    }
}

#[test]
fn outdated_member_learns_that_the_recovered_node_was_removed() {
    let (id, new) = old_and_new();
    let (outdated, current) = (serving(id, &[1, 2, 3]), serving(id, &[1, 2]));
    let (mut detector, at) = new_detector();
    detector.set_replaced();
    assert!(!detector.was_replaced_by_removed_nodes(&current));
    detector.replied(node(3), new, true, at(0));
    detector.decide(&outdated, at(0));
    assert!(!detector.was_replaced_by_removed_nodes(&outdated));
    assert!(detector.was_replaced_by_removed_nodes(&current));
}

#[test]
fn undone_replacement_returns_only_with_new_evidence() {
    let (id, new) = old_and_new();
    let (mut detector, at) = new_detector();
    let own = serving(id, &[1, 2, 3]);
    let decide = |detector: &mut ConflictDetector, reported, now| {
        detector.reported(node(3), new, Some(nodes(&[3])), None, at(reported));
        detector.decide(&own, at(now))
    };
    let replaced = ConflictAction::Replaced(Some(new));
    assert_eq!(decide(&mut detector, 0, 0), replaced);
    detector.undo_replacement(at(1));
    assert_eq!(decide(&mut detector, 0, 2), ConflictAction::Keep);
    assert_eq!(decide(&mut detector, 3, 3), replaced);
}
