//! Plays a fixed set of scenarios, and the scenarios that exposed earlier bugs.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use ovsdb_simulation::legacy::PreVotes;
use ovsdb_simulation::mixtures::{MIXTURES, Mixture};
use ovsdb_simulation::run::play;
use ovsdb_simulation::scenario::{Action, LastingPartition, Scenario, Step};
use ovsdb_simulation::seeds::{describe, play_seeds};

const PROGRAM: &str = env!("CARGO_BIN_EXE_simulate");

/// Number of seeds for most mixtures. `make simulate` plays others.
const SEEDS: u64 = 30;
/// Number of seeds that each test plays without `TEST_ALL_SEEDS`.
const FEW_SEEDS: u64 = 2;
/// The duration of the scenarios, in milliseconds. Later steps are removed, unless fewer than [`MIN_STEPS`] would
/// remain.
const LENGTH: u64 = 6_000;
const MIN_STEPS: usize = 60;

#[test]
fn cluster_recovers_from_elections() {
    check_seeds("elections");
}

#[test]
fn cluster_recovers_from_disk_faults() {
    check_seeds("disks");
}

#[test]
fn cluster_recovers_from_partitions() {
    check_range("partitions", 0..20);
}

#[test]
fn connected_majority_accepts_writes_while_a_partition_lasts() {
    let tally = check_range("lasting-partitions", 0..3);
    check_coverage(
        &tally,
        &[
            "partitions in which the leader has a quorum",
            "partitions in which the leader has to step down",
        ],
    );
}

#[test]
fn cluster_recovers_from_membership_changes() {
    check_seeds("members");
}

#[test]
fn cluster_recovers_from_replaced_connections() {
    check_seeds("connections");
}

#[test]
fn transactions_of_closed_connections_do_not_return() {
    let tally = check_range("clients", 0..16);
    check_coverage(
        &tally,
        &[
            "transactions that a tool gave up",
            "connections closed at a paused member",
            "sessions handed over",
        ],
    );
}

#[test]
fn handed_over_transactions_do_not_return_after_an_outage() {
    let tally = check_range("hand-over", 0..12);
    check_coverage(
        &tally,
        &[
            "handed-over writes that arrive after an outage",
            "openings with a role request",
            "openings that leave all requests for later",
            "openings of a follower of 0.12.0",
            "openings at a leader of 0.12.0",
        ],
    );
}

#[test]
fn cluster_recovers_without_new_writes() {
    let tally = check_range("quiet", 0..24);
    check_coverage(&tally, &["leaders replaced while their disk hangs"]);
}

#[test]
fn leader_with_full_queue_keeps_the_order_of_sessions() {
    check_range("floods", 0..12);
}

#[test]
fn cluster_recovers_from_schema_conversions() {
    check_seeds("conversions");
}

#[test]
fn guard_keeps_changing_rules_under_faults() {
    let tally = check_range("guard", 0..20);
    check_coverage(
        &tally,
        &[
            "transactions that the guard has refused",
            "transactions that the guard has allowed",
            "monitors of zones that have resumed",
        ],
    );
}

#[test]
fn new_cluster_recovers_from_faults() {
    check_seeds("bootstrap");
}

#[test]
fn second_cluster_gives_way_or_waits_for_an_administrator() {
    let tally = check_range("two-clusters", 46..64);
    check_coverage(
        &tally,
        &[
            "files renamed to .gave-way",
            "files renamed to .gave-way by an administrator",
            "crashes during or after a rename",
            "recovered clusters",
            "removed nodes that stay out",
            "old copies that are put back",
            "scenarios that end as one cluster",
            "scenarios that end as one cluster after cluster/join-other",
        ],
    );
}

#[test]
fn no_minority_stops_a_majority_that_serves() {
    let tally = check_range("minority", 0..4);
    check_coverage(
        &tally,
        &[
            "majorities that must keep serving",
            "recoveries on removed nodes",
            "saved files that are put back",
            "standalone files",
        ],
    );
}

#[test]
fn cluster_with_ovsdb_server_recovers() {
    check_seeds("legacy");
}

/// The remaining two members need each other's votes, and the `ovsdb-server` ignores a vote request after a pre-vote.
#[test]
fn member_and_ovsdb_server_elect_a_leader_while_the_third_stays_down() {
    check_election_with(PreVotes::Confused, &[], 0..24);
}

#[test]
fn member_with_the_longer_log_is_elected_by_an_ovsdb_server_without_pre_votes() {
    let action = Action::Block {
        from: 0,
        to: 2,
        time: 25_000,
    };
    check_election_with(PreVotes::None, &[Step { at: 500, action }], 0..4);
}

/// Kills the leader after the steps `before`. The other member and an `ovsdb-server` must then accept writes.
fn check_election_with(pre_votes: PreVotes, before: &[Step], seeds: Range<u64>) {
    let step = |at, action| Step { at, action };
    let crash = Action::Crash {
        member: 0,
        power: false,
        after: 0,
        down: 25_000,
    };
    let after = [step(1_000, crash), step(15_000, Action::Read { member: 1 })];
    let scenario_of = |seed| Scenario {
        members: 2,
        legacy: vec![pre_votes],
        election_timer: 1000,
        // No disk is slow, but a scenario with these times is checked for its progress.
        slow_syncs: vec![0],
        steps: [before, &after].concat(),
        ..Mixture::find("floods").unwrap().scenario(seed)
    };
    check_scenarios(scenario_of, seeds);
}

/// The member loses all its links, and later only that to the leader.
#[test]
fn returning_member_does_not_depose_an_ovsdb_server() {
    let cut_off_from = |peers: &[usize]| Action::LastingPartition {
        number: 0,
        partition: LastingPartition {
            majority: vec![0, 2],
            blocked: peers.iter().flat_map(|it| [(1, *it), (*it, 1)]).collect(),
            has_write: false,
        },
    };
    let actions = [
        Action::Transfer { member: 0 },
        cut_off_from(&[0, 2]),
        cut_off_from(&[0]),
    ];
    let steps = actions.map(|action| Step { at: 2_000, action });
    let scenario_of = |seed| Scenario {
        members: 1,
        legacy: vec![PreVotes::Correct; 2],
        steps: steps.to_vec(),
        ..Mixture::find("floods").unwrap().scenario(seed)
    };
    let tally = check_scenarios(scenario_of, 0..3);
    assert_eq!(
        tally["partitions in which the leader has a quorum"],
        2 * selected(0..3).end
    );
}

#[test]
fn cluster_with_slow_links_keeps_its_leader_and_repeats_nothing() {
    check_seeds("far");
}

#[test]
fn cluster_with_slow_disks_keeps_its_leader_and_commits() {
    let tally = check_range("slow", 0..16);
    check_coverage(&tally, &["writes while disks are slow"]);
}

fn scenario(mixture: &Mixture, seed: u64) -> Scenario {
    let mut scenario = mixture.scenario(seed);
    let early = scenario.steps.partition_point(|step| step.at < LENGTH);
    scenario.steps.truncate(early.max(MIN_STEPS));
    scenario
}

/// Returns whether all seeds are played, as in `make test`. A plain `cargo test` is meant to be short.
fn plays_all_seeds() -> bool {
    std::env::var_os("TEST_ALL_SEEDS").is_some()
}

fn selected(seeds: Range<u64>) -> Range<u64> {
    if plays_all_seeds() {
        seeds
    } else {
        seeds.start..seeds.end.min(seeds.start + FEW_SEEDS)
    }
}

/// Checks that the scenarios have caused these events. A few seeds need not cause them all.
fn check_coverage(tally: &BTreeMap<String, u64>, events: &[&str]) {
    if plays_all_seeds() {
        for event in events {
            assert!(tally.contains_key(*event), "no {event}: {tally:?}");
        }
    }
}

fn check_seeds(name: &str) {
    check_range(name, 0..SEEDS);
}

/// Returns the tally of the scenarios.
fn check_range(name: &str, seeds: Range<u64>) -> BTreeMap<String, u64> {
    let mixture = Mixture::find(name).unwrap();
    check_scenarios(|seed| scenario(mixture, seed), seeds)
}

fn check_scenarios(
    scenario_of: impl Fn(u64) -> Scenario + Sync,
    seeds: Range<u64>,
) -> BTreeMap<String, u64> {
    let program = Path::new(PROGRAM);
    let results = play_seeds(program, scenario_of, selected(seeds), 1, 1).unwrap();
    if let Some(failure) = results.failures.first() {
        panic!("{}", describe(program, failure));
    }
    results.tally
}

#[test]
fn same_seed_has_same_trace() {
    let step = if plays_all_seeds() { 1 } else { 6 };
    for mixture in MIXTURES.iter().step_by(step) {
        let scenario = scenario(mixture, 1);
        let hashes: Vec<u64> = (0..2)
            .map(|_| play(Path::new(PROGRAM), &scenario, false).unwrap().hash)
            .collect();
        assert!(
            hashes.iter().all(|hash| *hash == hashes[0]),
            "{}",
            mixture.name
        );
    }
}

/// Each file is named after the fault that its scenario caused.
#[test]
fn former_faults_do_not_recur() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
    for file in std::fs::read_dir(directory).unwrap() {
        let path = file.unwrap().path();
        let scenario: Scenario =
            serde_json::from_str(&std::fs::read_to_string(&path).unwrap()).unwrap();
        let outcome = play(Path::new(PROGRAM), &scenario, false).unwrap();
        let (faults, trace) = (&outcome.faults, &outcome.trace);
        assert!(faults.is_empty(), "{}: {faults:?}\n{trace}", path.display());
    }
}
