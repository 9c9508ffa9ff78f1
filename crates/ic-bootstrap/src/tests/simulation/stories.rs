//! Random sequences of starts, faults, lost disks and replaced nodes. At the end of each, one cluster serves clients on
//! all nodes that do not wait for an administrator, and no acknowledged write is lost.
//!
//! `FOUNDING_SEED` is the first seed, and `FOUNDING_STORIES` the number of seeds.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::world::{Disk, Process, Step, Time, World};
use crate::conflict::ConflictAction;
use crate::{Decision, WaitReason};

/// When the last fault ends and all nodes are started and connected, in milliseconds.
const FAULTS_END: Time = 180_000;
/// Maximum time from `FAULTS_END` until the cluster serves clients.
const RECOVERY_TIMEOUT: Time = 300_000;
/// Time between two checks of the recovery.
const CHECK_INTERVAL: Time = 15_000;

/// The faults of a story.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Restarts, disconnected nodes and lost disks. Every cluster keeps a majority of its disks.
    Recoverable,
    /// Most nodes are installed again, and the others return with their old files.
    Reinstalled,
    /// A node is replaced by one at another address. `NODE_IPS` differs between the nodes meanwhile.
    Replaced,
    /// Some nodes run a version that reports no connected members.
    Mixed,
    /// Any faults. Only the loss of acknowledged writes is a failure.
    Disaster,
}

/// Plays the story of a seed. With `old`, all nodes run the old version.
fn play(seed: u64, old: bool) -> Result<(), String> {
    let (kind, mut world) = create_story(seed);
    if old {
        world.nodes.iter_mut().for_each(|node| node.old = true);
    }
    world.run_until(FAULTS_END);
    let mut result = Ok(());
    for tick in 1..=RECOVERY_TIMEOUT / CHECK_INTERVAL {
        world.run_until(FAULTS_END + tick * CHECK_INTERVAL);
        let before = std::mem::replace(&mut result, check_end(&world, kind));
        // The check has to succeed twice in a row.
        if before.is_ok() && result.is_ok() && tick > 1 {
            break;
        }
    }
    result.map_err(|why| format!("{kind:?}: {why}\n{}", world.trace.join("\n")))
}

fn create_story(seed: u64) -> (Kind, World) {
    let mut random = World::new(&[None], seed);
    let kind = match random.draw(10) {
        0..4 => Kind::Recoverable,
        4..7 => Kind::Reinstalled,
        7 => Kind::Replaced,
        8 => Kind::Mixed,
        _ => Kind::Disaster,
    };
    let count = match kind {
        Kind::Recoverable | Kind::Disaster => [1, 2, 3, 3, 5][random.draw(5) as usize],
        Kind::Replaced => 4,
        Kind::Reinstalled | Kind::Mixed => [3, 3, 5][random.draw(3) as usize],
    };
    let leader = random.draw(count as u64) as usize;
    let of = |node: usize, kind: u64| match kind {
        0 => None,
        1 => Some(leader),
        _ => Some(leader).filter(|leader| *leader != node),
    };
    let variables = random.draw(3);
    let leaders: Vec<_> = (0..count).map(|node| of(node, variables)).collect();
    let mut world = World::new(&leaders, seed.wrapping_add(1));
    world.losses = [0, 2, 10][random.draw(3) as usize];
    world.keeps_majorities = kind != Kind::Disaster;
    match kind {
        Kind::Recoverable => {
            start_nodes(&mut world, &mut random);
            plan_faults(&mut world, &mut random, 0, 6);
        }
        Kind::Reinstalled => reinstall(&mut world, &mut random),
        Kind::Replaced => replace(&mut world, &mut random),
        Kind::Mixed => {
            start_nodes(&mut world, &mut random);
            for node in 0..count {
                world.nodes[node].old = random.draw(2) == 0;
            }
            plan_faults(&mut world, &mut random, 60_000, 5);
        }
        Kind::Disaster => {
            start_nodes(&mut world, &mut random);
            plan_faults(&mut world, &mut random, 0, 12);
            for _ in 0..random.draw(4) {
                let (node, leader) = (random.draw(count as u64), random.draw(count as u64));
                let leader = Some(leader as usize);
                let step = Step::Configure(node as usize, (0..count).collect(), leader);
                world.plan(random.draw(FAULTS_END), step);
            }
        }
    }
    world.plan(FAULTS_END, Step::Partition(BTreeSet::new()));
    for node in 0..count {
        // A replaced node stays offline.
        if world.nodes[node].returns {
            world.plan(FAULTS_END, Step::Start(node));
        }
    }
    (kind, world)
}

/// Starts all nodes, immediately or up to a minute apart.
fn start_nodes(world: &mut World, random: &mut World) {
    let max_start = [100, 5_000, 60_000][random.draw(3) as usize];
    for node in 0..world.nodes.len() {
        world.plan(random.draw(max_start), Step::Start(node));
    }
}

/// Plans up to `max` faults from a time on, and writes at any time.
fn plan_faults(world: &mut World, random: &mut World, from: Time, max: u64) {
    let count = world.nodes.len() as u64;
    for _ in 0..=random.draw(max) {
        let at = from + random.draw(FAULTS_END - from - 1_000);
        let node = random.draw(count) as usize;
        let max_duration = [500, 10_000, 60_000][random.draw(3) as usize];
        let until = at + random.draw(max_duration) + 1;
        match random.draw(4) {
            0 => {
                world.plan(at, Step::Stop(node));
                world.plan(until, Step::Start(node));
            }
            1 => {
                world.plan(at, Step::Wipe(node));
                world.plan(until, Step::Start(node));
            }
            2 => {
                // A host without a network, sometimes with an empty disk.
                let pairs = pairs(count as usize, |a, b| a == node || b == node);
                if random.draw(2) == 0 {
                    world.plan(at, Step::Wipe(node));
                    world.plan(at + 1_000, Step::Start(node));
                }
                world.plan(at, Step::Partition(pairs));
                world.plan(until, Step::Partition(BTreeSet::new()));
            }
            _ => {
                let sides: Vec<bool> = (0..count).map(|_| random.draw(2) == 0).collect();
                let pairs = pairs(count as usize, |a, b| sides[a] != sides[b]);
                world.plan(at, Step::Partition(pairs));
                world.plan(until, Step::Partition(BTreeSet::new()));
            }
        }
    }
    for _ in 0..random.draw(4) {
        let node = random.draw(count) as usize;
        world.plan(random.draw(FAULTS_END), Step::Write(node));
    }
}

fn pairs(count: usize, is_partitioned: impl Fn(usize, usize) -> bool) -> BTreeSet<(usize, usize)> {
    let all = (0..count).flat_map(|b| (0..b).map(move |a| (a, b)));
    all.filter(|(a, b)| is_partitioned(*a, *b)).collect()
}

fn reinstall(world: &mut World, random: &mut World) {
    let count = world.nodes.len();
    start_nodes(world, random);
    for _ in 0..random.draw(3) {
        let at = 60_000 + random.draw(29_000);
        world.plan(at, Step::Write(random.draw(count as u64) as usize));
    }
    let first = random.draw(count as u64) as usize;
    let reinstalled = count / 2 + 1 + random.draw((count - count / 2) as u64) as usize;
    let all: Vec<usize> = (0..count).collect();
    // The nodes that are installed again can run the old version, which discards its file for any cluster.
    let old = random.draw(3) == 0;
    let order: Vec<usize> = (0..count).map(|step| (first + step) % count).collect();
    for (index, node) in order.into_iter().enumerate() {
        world.plan(90_000, Step::Stop(node));
        if index < reinstalled {
            world.nodes[node].old = old;
            world.plan(90_001, Step::Reinstall(node));
            world.plan(90_001, Step::Configure(node, all.clone(), Some(first)));
            world.plan(90_100 + random.draw(5_000), Step::Start(node));
        } else {
            // By then the new cluster exists, or is adding its members.
            world.plan(105_000 + random.draw(50_000), Step::Start(node));
        }
    }
    for _ in 0..random.draw(3) {
        let at = 100_000 + random.draw(70_000);
        world.plan(at, Step::Write(random.draw(count as u64) as usize));
    }
    // A disconnected node cannot query the others when it starts. It connects later to nodes that may discard their
    // files for its cluster.
    if !old && random.draw(2) == 0 {
        let node = random.draw(count as u64) as usize;
        let pairs = pairs(count, |a, b| a == node || b == node);
        world.plan(130_000, Step::Partition(pairs));
        world.plan(
            130_000 + random.draw(40_000),
            Step::Partition(BTreeSet::new()),
        );
    }
}

/// Replaces node 2 by node 3.
fn replace(world: &mut World, random: &mut World) {
    let (before, after) = (vec![0, 1, 2], vec![0, 1, 3]);
    for node in 0..3 {
        world.plan(0, Step::Configure(node, before.clone(), None));
        world.plan(random.draw(5_000) + 1, Step::Start(node));
    }
    world.plan(0, Step::Configure(3, after.clone(), None));
    world.plan(60_000, Step::Stop(2));
    world.plan(60_000 + random.draw(20_000), Step::Kick(2));
    world.plan(55_000 + random.draw(30_000), Step::Start(3));
    // Sometimes it is started again with its old settings.
    world.nodes[2].returns = random.draw(3) == 0;
    for node in 0..2 {
        let at = 80_000 + random.draw(60_000);
        world.plan(at, Step::Configure(node, after.clone(), None));
        world.plan(at, Step::Stop(node));
        world.plan(at + 1 + random.draw(10_000), Step::Start(node));
    }
    if random.draw(2) == 0 {
        let node = [0, 1, 3][random.draw(3) as usize];
        let at = 90_000 + random.draw(60_000);
        world.plan(at, Step::Wipe(node));
        world.plan(at + random.draw(20_000) + 1, Step::Start(node));
    }
    for _ in 0..random.draw(3) {
        world.plan(
            random.draw(FAULTS_END),
            Step::Write(random.draw(2) as usize),
        );
    }
}

/// Checks the end of a story.
fn check_end(world: &World, kind: Kind) -> Result<(), String> {
    if let Some(violation) = world.violations.first() {
        return Err(violation.clone());
    }
    if kind == Kind::Disaster {
        return Ok(());
    }
    let mut clusters: BTreeMap<Uuid, bool> = BTreeMap::new();
    let mut serving: BTreeSet<Uuid> = BTreeSet::new();
    let mut unhealthy = Vec::new();
    for (number, node) in world.nodes.iter().enumerate() {
        match (&node.process, &node.disk) {
            (Process::None, _) => {}
            (Process::Member(member), Disk::Member(server)) => {
                let has_data = !server.log.is_empty();
                *clusters.entry(server.cluster).or_default() |= has_data;
                let waits =
                    matches!(member.action(), ConflictAction::AskAdministrator(_)) && has_data;
                if member.serves() {
                    serving.insert(server.cluster);
                } else if !waits {
                    unhealthy.push(format!("{number}: {:?}", member.action()));
                }
            }
            (Process::Bootstrap(bootstrap), _) => {
                let decision = bootstrap.decision();
                if !matches!(decision, Decision::Wait(WaitReason::Several(_))) {
                    unhealthy.push(format!("{number}: {decision}"));
                }
            }
            (Process::Member(_), _) => unhealthy.push(format!("{number} has no file")),
        }
    }
    // If two clusters have data and neither has a majority, an administrator decides.
    let with_data = clusters.values().filter(|has_data| **has_data).count();
    match (serving.len(), unhealthy.is_empty()) {
        (1, true) => Ok(()),
        (2.., true) if with_data > 1 => Ok(()),
        _ => Err(format!("served by {serving:?}; {unhealthy:?}")),
    }
}

fn variable(name: &str, default: u64) -> u64 {
    let value = std::env::var(name).ok();
    value.map_or(default, |value| value.parse().expect(name))
}

/// Plays stories in parallel on all processors. Returns the seeds that fail, with their traces.
fn play_all(first: u64, count: u64, old: bool) -> Vec<(u64, String)> {
    let workers = std::thread::available_parallelism().map_or(1, |count| count.get() as u64);
    let mut failed = std::thread::scope(|scope| {
        let worker = |number: u64| {
            let seeds = (first..first + count)
                .skip(number as usize)
                .step_by(workers as usize);
            scope.spawn(move || {
                let played = seeds.filter_map(|seed| Some((seed, play(seed, old).err()?)));
                played.collect::<Vec<_>>()
            })
        };
        let running: Vec<_> = (0..workers).map(worker).collect();
        let ended = running
            .into_iter()
            .flat_map(|worker| worker.join().expect("a worker"));
        ended.collect::<Vec<_>>()
    });
    failed.sort();
    failed
}

#[test]
fn every_story_ends_with_one_cluster_that_serves() {
    let (first, count) = (
        variable("FOUNDING_SEED", 1),
        variable("FOUNDING_STORIES", 2_000),
    );
    println!(
        "bootstrap: stories of the seeds {first} to {}",
        first + count - 1
    );
    let failed = play_all(first, count, false);
    if let Some((seed, story)) = failed.first() {
        let seeds: Vec<u64> = failed.iter().map(|(seed, _)| *seed).take(20).collect();
        panic!(
            "{} of {count} stories fail, of the seeds {seeds:?}; FOUNDING_SEED={seed} FOUNDING_STORIES=1:\n{story}",
            failed.len()
        );
    }
}

/// Verifies that the stories detect faults: with the old version, nodes discard files of the cluster that has the
/// majority.
#[test]
fn old_version_fails_in_many_stories() {
    let failed = play_all(1, 200, true);
    println!(
        "bootstrap: the old version fails in {} of 200 stories",
        failed.len()
    );
    assert!(failed.len() > 20, "{}", failed.len());
}
