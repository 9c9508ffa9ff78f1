//! Plays a fixed set of stories, and the stories of former faults.

use std::path::Path;

use ovsdb_simulation::mixtures::{MIXTURES, Mixture};
use ovsdb_simulation::run::play;
use ovsdb_simulation::seeds::{describe, play_seeds};
use ovsdb_simulation::story::Story;

const PROGRAM: &str = env!("CARGO_BIN_EXE_simulate");

/// Number of seeds for each mixture, 342 in total. `make simulate` plays others.
const SEEDS: u64 = 38;
/// The duration of the stories, in milliseconds. Later steps are removed, unless fewer than [`MIN_STEPS`] would remain.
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
    check_seeds("partitions");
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
fn cluster_recovers_from_schema_conversions() {
    check_seeds("conversions");
}

#[test]
fn new_cluster_recovers_from_faults() {
    check_seeds("bootstrap");
}

#[test]
fn cluster_with_ovsdb_server_recovers() {
    check_seeds("legacy");
}

#[test]
fn cluster_with_slow_links_keeps_its_leader_and_repeats_nothing() {
    check_seeds("far");
}

fn story(mixture: &Mixture, seed: u64) -> Story {
    let mut story = mixture.story(seed);
    let early = story.steps.partition_point(|step| step.at < LENGTH);
    story.steps.truncate(early.max(MIN_STEPS));
    story
}

fn check_seeds(name: &str) {
    let program = Path::new(PROGRAM);
    let mixture = Mixture::find(name).unwrap();
    let story_of = |seed| story(mixture, seed);
    let failures = play_seeds(program, story_of, 0..SEEDS, 1, 1).unwrap();
    if let Some(failure) = failures.first() {
        panic!("{name}, {}", describe(program, failure));
    }
}

#[test]
fn same_seed_has_same_trace() {
    for mixture in MIXTURES {
        let story = story(mixture, 1);
        let hashes: Vec<u64> = (0..2)
            .map(|_| play(Path::new(PROGRAM), &story, false).unwrap().hash)
            .collect();
        assert!(
            hashes.iter().all(|hash| *hash == hashes[0]),
            "{}",
            mixture.name
        );
    }
}

/// Each file is named after the fault that its story caused.
#[test]
fn former_faults_do_not_recur() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stories");
    for file in std::fs::read_dir(directory).unwrap() {
        let path = file.unwrap().path();
        let story: Story = serde_json::from_str(&std::fs::read_to_string(&path).unwrap()).unwrap();
        let outcome = play(Path::new(PROGRAM), &story, false).unwrap();
        let (faults, trace) = (&outcome.faults, &outcome.trace);
        assert!(faults.is_empty(), "{}: {faults:?}\n{trace}", path.display());
    }
}
