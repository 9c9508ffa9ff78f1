//! Injects random, overlapping faults. After every few faults, all of them are repaired and the cluster must recover.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use fastrand::Rng;
use serde_json::json;

use super::harness::Cluster;
use super::workload::Workload;
use crate::client::Client;
use crate::world::interconnect::Side;

/// Number of faults between two recoveries.
const FAULTS_PER_ROUND: usize = 6;

/// Maximum time between two faults, in milliseconds.
const MAX_PAUSE_MS: u64 = 1500;

/// One fault or repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Kill(usize),
    KillAll,
    Stop(usize),
    Freeze(usize),
    Isolate(usize),
    Cut(usize, usize),
    Flap(usize, usize),
    Compact(usize),
    /// Starts or continues a node that was killed, stopped or frozen.
    Revive(usize),
    Mend,
}

/// Causes random faults for some time, and returns what was done. The same seed gives the same choices, but at other
/// moments.
///
/// # Errors
/// If the cluster does not recover. The error lists the faults.
pub fn rage(
    cluster: &mut Cluster,
    workload: &Workload,
    seed: u64,
    span: Duration,
) -> Result<Vec<String>> {
    let mut random = Rng::with_seed(seed);
    let (begun, mut done) = (Instant::now(), Vec::new());
    while begun.elapsed() < span {
        for _ in 0..FAULTS_PER_ROUND {
            let step = choose(cluster, &mut random);
            done.push(format!("{:?} {step:?}", workload.now()));
            apply(cluster, step).with_context(|| format!("{done:#?}"))?;
            std::thread::sleep(Duration::from_millis(random.u64(0..MAX_PAUSE_MS)));
        }
        done.push(format!("{:?} recover", workload.now()));
        recover(cluster, workload).with_context(|| format!("seed {seed}: {done:#?}"))?;
    }
    Ok(done)
}

/// Repairs all faults, and waits until the cluster is complete and all clients write.
fn recover(cluster: &mut Cluster, workload: &Workload) -> Result<()> {
    apply(cluster, Step::Mend)?;
    for node in 0..cluster.size() {
        apply(cluster, Step::Revive(node))?;
    }
    cluster.wait_until_whole()?;
    workload.wait_until_all_write(cluster, &[])
}

fn choose(cluster: &Cluster, random: &mut Rng) -> Step {
    let size = cluster.size();
    let node = random.usize(0..size);
    let other = (node + random.usize(1..size)) % size;
    if !cluster.node(node).works() {
        return Step::Revive(node);
    }
    match random.usize(0..14) {
        0..3 => Step::Kill(node),
        3 => Step::KillAll,
        4 => Step::Stop(node),
        5..7 => Step::Freeze(node),
        7..9 => Step::Isolate(node),
        9..11 => Step::Cut(node, other),
        11 => Step::Flap(node, other),
        12 => Step::Compact(node),
        _ => Step::Mend,
    }
}

fn apply(cluster: &mut Cluster, step: Step) -> Result<()> {
    match step {
        Step::Kill(node) => {
            cluster.node_mut(node).kill9();
            Ok(())
        }
        Step::KillAll => (0..cluster.size()).try_for_each(|node| {
            cluster.node_mut(node).kill9();
            Ok(())
        }),
        Step::Stop(node) => {
            // A process that has only just started cannot stop gracefully yet.
            cluster.node_mut(node).wait_for_databases()?;
            cluster.node_mut(node).stop()
        }
        Step::Freeze(node) => cluster.node_mut(node).freeze(),
        Step::Isolate(node) => cluster.network().links()?.isolate(node),
        Step::Cut(from, to) => cluster.network().links()?.cut(from, to),
        Step::Flap(one, other) => {
            let links = cluster.network().links()?;
            for _ in 0..5 {
                links.cut(one, other)?;
                links.cut(other, one)?;
                std::thread::sleep(Duration::from_millis(60));
                links.mend(one, other)?;
                links.mend(other, one)?;
                std::thread::sleep(Duration::from_millis(60));
            }
            Ok(())
        }
        Step::Compact(node) => {
            for side in Side::BOTH {
                let socket = cluster.node(node).control_socket(side);
                // The command may fail (nothing to compact, no leader), and the member may be killed before its reply.
                // So the reply is not read.
                if let Ok(mut client) = Client::unix(&socket) {
                    client.request("ovsdb-server/compact", json!([]))?;
                }
            }
            Ok(())
        }
        Step::Revive(node) => {
            let there = cluster.node(node);
            match (there.runs(), there.works()) {
                (false, _) => cluster.start(node),
                (true, false) => cluster.node_mut(node).thaw(),
                (true, true) => Ok(()),
            }
        }
        Step::Mend => cluster.network().links()?.mend_all(),
    }
}
