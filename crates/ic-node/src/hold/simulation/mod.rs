//! Plays the node's and the observer's halves of the hold together, without sockets or real time.
//!
//! A seed selects the zones and a series of [`steps`]. The [`checks`] run after each. `docs/dev/hold.md` describes the
//! model.

mod checks;
mod controllers;
mod data;
mod files;
mod node;
mod steps;
mod world;
mod zones;

use std::collections::BTreeMap;
use std::ops::Range;

use self::checks::Violation;
use self::steps::Step;
use self::world::World;

/// Number of random steps after the set-up.
const STEPS: usize = 12;
/// Number of seeds without and with `TEST_ALL_SEEDS`.
const QUICK_SEEDS: u64 = 30;
const ALL_SEEDS: u64 = 150;

fn play(world: &mut World) -> Result<(), Violation> {
    for (step, seconds) in world.set_up() {
        world.take(step, seconds)?;
    }
    for _ in 0..STEPS {
        let (step, seconds) = world.choose();
        world.take(step, seconds)?;
    }
    // The commands must also work while zones are away, a stray one is there, or a node is down.
    if world.finding().is_some() && world.stopped_cluster.is_none() && world.rng.bool() {
        follow_advice(world)?;
    }
    world.take(Step::Mend, 45)?;
    follow_advice(world)
}

fn follow_advice(world: &mut World) -> Result<(), Violation> {
    // A hold that has only just begun has no finding yet.
    if world.finding().is_none() && world.instances.iter().any(|it| it.held.is_some()) {
        world.take(Step::Wait, 30)?;
    }
    // A switch that is added can reveal further missing ones.
    for _ in 0..3 {
        if world.finding().is_some() {
            world.take(Step::FollowAdvice, 45)?;
        }
    }
    // A zone learns of the end at its next attempt.
    if world.instances.iter().any(|it| it.held.is_some()) {
        world.take(Step::Wait, 15)?;
    }
    if world.waiting_controller().is_some() {
        world.take(Step::Wait, 35)?;
    }
    world.check_that_nobody_is_held()
}

/// Plays the seeds. Panics with the failed ones by rule, and with the trace of the first for each rule.
fn play_all(seeds: impl IntoIterator<Item = u64>) {
    let mut failed: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for seed in seeds {
        let mut world = World::new(seed);
        if let Err(violation) = play(&mut world) {
            let others = failed.entry(violation.rule).or_default();
            if others.is_empty() {
                println!("seed {seed}:\n{}", world.trace.join("\n"));
                println!("{}: {}\n", violation.rule, violation.details);
            }
            others.push(seed);
        }
    }
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
}

fn selected_seeds() -> Range<u64> {
    let number = |name| Some(std::env::var(name).ok()?.parse::<u64>().expect(name));
    let count = if std::env::var_os("TEST_ALL_SEEDS").is_some() {
        ALL_SEEDS
    } else {
        QUICK_SEEDS
    };
    let first = number("HOLD_SEED").unwrap_or(0);
    first..first + number("HOLD_SEEDS").unwrap_or(count)
}

#[test]
fn random_steps_break_no_rule() {
    play_all(selected_seeds());
}

#[test]
fn rare_seeds_break_no_rule() {
    play_all([
        // A commit follows a migration before the hold has seen the database.
        1_074, // A stop follows a deletion before the next pass.
        1_531, // The session of a served host counts for a stray zone that has left.
        1_848, 3_232, // A zone connects between the last save and a crash.
        2_046,
        // More commits than the server remembers follow a migration, before the zones are back.
        2_423, 3_913,
        // A zone that was away writes the rows of a deleted switch, which had none left.
        2_603,
        // A deletion follows the conversion to a cluster before the hold has seen the database.
        8_925,
    ]);
}
