//! Property tests: nodes that start and stop in any order create one cluster, and never two if they can discover each
//! other.

use proptest::prelude::*;

use super::model::{Disk, Model, Step, Time};

/// The first cluster.
const FIRST: usize = 0;

/// Generates consistent settings: no node has a `LEADER_IP`, all nodes have the same one, or all but the node that it
/// names, as with Kube-OVN's own scripts.
fn consistent_leaders() -> impl Strategy<Value = Vec<Option<usize>>> {
    (
        prop_oneof![Just(3_usize), Just(5)],
        0..3,
        any::<prop::sample::Index>(),
    )
        .prop_map(|(count, kind, leader)| {
            let leader = leader.index(count);
            let of = |node| match kind {
                0 => None,
                1 => Some(leader),
                _ => Some(leader).filter(|leader| *leader != node),
            };
            (0..count).map(of).collect()
        })
}

/// Generates any `LEADER_IP` for each node.
fn any_leaders() -> impl Strategy<Value = Vec<Option<usize>>> {
    prop_oneof![Just(3_usize), Just(5)]
        .prop_flat_map(|count| prop::collection::vec(prop::option::of(0..count), count))
}

/// Returns whether the settings allow any node to create a cluster.
fn any_may_create(leaders: &[Option<usize>]) -> bool {
    let named = |node: usize| leaders.contains(&Some(node));
    let may = |(node, leader): (usize, &Option<usize>)| match leader {
        Some(leader) => *leader == node,
        None => node == 0 || named(node),
    };
    leaders.iter().enumerate().any(may)
}

/// The start time of each node, and its interruptions: the node, the time after its start, and the duration.
type Schedule = (Vec<Time>, Vec<(prop::sample::Index, Time, Time)>);

fn schedules(max_start: Time, max_pause: Time) -> impl Strategy<Value = Schedule> {
    (
        prop::collection::vec(0..max_start, 5),
        prop::collection::vec(
            (any::<prop::sample::Index>(), 0..15_000_u64, 1..max_pause),
            0..4,
        ),
    )
}

fn apply(model: &mut Model, (starts, pauses): &Schedule) {
    let count = model.nodes.len();
    for (node, start) in starts.iter().enumerate().take(count) {
        model.plan(*start, Step::Start(node));
    }
    for (node, at, pause) in pauses {
        let node = node.index(count);
        // A node is stopped after its first start.
        let at = at + starts[node];
        model.plan(at, Step::Stop(node));
        model.plan(at + pause, Step::Start(node));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    /// Nodes start together or minutes apart, and restart for any time. One node creates the cluster, and all join.
    #[test]
    fn consistent_settings_create_one_cluster(
        leaders in consistent_leaders(),
        max_start in prop_oneof![Just(1_u64), Just(2_000), Just(600_000)],
        seed: u64,
        schedule in schedules(1_000, 20_000),
    ) {
        let mut model = Model::new(&leaders, seed);
        let (starts, pauses) = schedule;
        let starts = starts.into_iter().map(|start| start * max_start / 1_000).collect();
        apply(&mut model, &(starts, pauses));
        model.run_until(900_000);
        prop_assert_eq!(model.quorums.len(), 1);
        let all = vec![Some(FIRST); leaders.len()];
        prop_assert_eq!(model.members(), all);
    }

    /// With any `LEADER_IP` on each node, at most one creates a cluster, if stopped nodes return soon.
    #[test]
    fn any_settings_create_at_most_one_cluster(
        leaders in any_leaders(),
        seed: u64,
        schedule in schedules(5_000, 500),
    ) {
        let mut model = Model::new(&leaders, seed);
        apply(&mut model, &schedule);
        model.run_until(120_000);
        let expected = usize::from(any_may_create(&leaders));
        prop_assert_eq!(model.quorums.len(), expected);
        if expected == 1 {
            prop_assert_eq!(model.members(), vec![Some(FIRST); leaders.len()]);
        }
    }

    /// While one member runs, no node that lost its disk creates a cluster. If the member has a quorum, all join.
    #[test]
    fn running_member_prevents_second_cluster(
        leaders in any_leaders(),
        survivor in any::<prop::sample::Index>(),
        without_majority: bool,
        seed: u64,
        schedule in schedules(5_000, 20_000),
    ) {
        let mut model = Model::new(&leaders, seed);
        let survivor = survivor.index(leaders.len());
        let cluster = model.create_member_file(survivor, !without_majority);
        let (starts, mut pauses) = schedule;
        model.plan(0, Step::Start(survivor));
        pauses.retain(|(node, ..)| node.index(leaders.len()) != survivor);
        apply(&mut model, &(starts, pauses));
        model.run_until(120_000);
        prop_assert_eq!(model.quorums.len(), 1);
        for (node, member) in model.members().into_iter().enumerate() {
            prop_assert_eq!(member, Some(cluster).filter(|_| node == survivor || !without_majority));
        }
    }

    /// The cluster is lost while nodes are joining it. The nodes create a new one.
    #[test]
    fn joining_nodes_without_a_cluster_create_one(
        leaders in consistent_leaders(),
        joining in prop::collection::vec(any::<bool>(), 5),
        seed: u64,
        schedule in schedules(5_000, 20_000),
    ) {
        let mut model = Model::new(&leaders, seed);
        for (node, joining) in model.nodes.iter_mut().zip(joining) {
            if joining {
                node.disk = Disk::Joining;
            }
        }
        apply(&mut model, &schedule);
        model.run_until(300_000);
        prop_assert_eq!(model.quorums.len(), 1);
        prop_assert_eq!(model.members(), vec![Some(FIRST); leaders.len()]);
    }

    /// Two nodes never both create a cluster if they are connected to each other, or to a third one that runs.
    #[test]
    fn connected_nodes_never_both_create_a_cluster(
        leaders in any_leaders(),
        partitioned in prop::collection::btree_set((0..5_usize, 0..5_usize), 0..6),
        seed: u64,
        starts in prop::collection::vec(0..5_000_u64, 5),
    ) {
        let mut model = Model::new(&leaders, seed);
        model.partitioned = partitioned.into_iter().filter(|(a, b)| a < b).collect();
        apply(&mut model, &(starts.clone(), Vec::new()));
        model.run_until(120_000);
        // A node that has just started has not reported yet.
        let runs = |node: usize, at: Time| starts[node] + 1_000 < at;
        for (index, (a, at)) in model.creators.iter().enumerate() {
            for (b, before) in &model.creators[..index] {
                prop_assert!(!model.are_connected(*a, *b), "{a} and {b}");
                let both_reach = |c: &usize| {
                    model.are_connected(*a, *c) && model.are_connected(*c, *b)
                };
                let between = (0..leaders.len())
                    .filter(both_reach)
                    .find(|c| c != a && c != b && runs(*c, *at.min(before)));
                prop_assert_eq!(between, None, "{} and {}", a, b);
            }
        }
    }
}
