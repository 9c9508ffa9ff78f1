//! Checks that memory, descriptors and files level off under a steady load.
//!
//! Zones replace routes and reconnect, tools call, and the metrics are scraped. The number of rows stays about the same.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::http;

use super::Trial;
use super::fleet::Fleet;
use crate::cluster::Cluster;
use crate::contender::{Programs, Role};
use crate::process_stat::{anonymous, descriptors};

const ZONES: usize = 100;
/// Number of routes that a zone replaces at once. The file must reach the size for a compaction in each third of an hour.
const ROUTES: usize = 12;
/// Time after which the next zone replaces its routes.
const ROUTE_INTERVAL: Duration = Duration::from_millis(200);
const TOOL_INTERVAL: Duration = Duration::from_millis(10);
/// Time between two scrapes of each node, and between two reconnections of zones.
const SCRAPE_INTERVAL: Duration = Duration::from_secs(1);
const SAMPLES: u32 = 120;
const DEADLINE: Duration = Duration::from_secs(60);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Resource {
    Memory,
    Descriptors,
    Files,
    File(String),
}

/// The samples of each node's resources. Sizes are in KiB.
type Samples = BTreeMap<(usize, Resource), Vec<u64>>;

/// Runs the load on a cluster of each size at the same time, and prints what the nodes have used.
pub fn run(programs: &Programs, dir: &Path, sizes: &[usize], time: Duration) -> Result<()> {
    let start = |nodes: &usize| Cluster::start_as_in_production(programs, dir, *nodes);
    let clusters = sizes.iter().map(start).collect::<Result<Vec<_>>>()?;
    let results = std::thread::scope(|scope| {
        let threads = clusters
            .into_iter()
            .map(|it| scope.spawn(move || load(it, time)));
        threads
            .collect::<Vec<_>>()
            .into_iter()
            .map(join)
            .collect::<Vec<_>>()
    });
    println!(
        "{}\nLowest and highest value in each third of {time:?}; sizes in KiB",
        programs.version(Role::OvnIcDb)?
    );
    let mut growing = Vec::new();
    for (nodes, samples) in sizes.iter().zip(results) {
        for ((node, resource), values) in samples? {
            let name = format!("node {} of {nodes}, {resource:?}", node + 1);
            let ranges = thirds(&values);
            if ranges != [(0, 0); 3] {
                println!(
                    "{name:<56}{}",
                    ranges
                        .map(|(low, high)| format!("{low:>8} to {high:<8}"))
                        .concat()
                );
            }
            if !levels_off(&resource, ranges) {
                growing.push(name);
            }
        }
    }
    ensure!(growing.is_empty(), "still growing: {}", growing.join("; "));
    Ok(())
}

fn join<T>(thread: std::thread::ScopedJoinHandle<'_, Result<T>>) -> Result<T> {
    thread.join().map_err(|_| anyhow!("a thread panicked"))?
}

fn load(cluster: Cluster, time: Duration) -> Result<Samples> {
    let mut trial = Trial::new(cluster, ZONES, DEADLINE, super::LOOPBACK)?;
    ensure!(
        trial.cold_start()?.is_finished(),
        "the zones never became current"
    );
    let Trial { cluster, fleet, .. } = &mut trial;
    let (cluster, is_over) = (&*cluster, &AtomicBool::new(false));
    let nodes = cluster.pids().len();
    std::thread::scope(|scope| {
        let tools = scope.spawn(move || {
            repeat(TOOL_INTERVAL, is_over, |turn| {
                call_tool(cluster, turn % nodes)
            })
        });
        let scrapes = scope.spawn(move || {
            repeat(SCRAPE_INTERVAL / nodes as u32, is_over, |turn| {
                let answer = http::get(cluster.http(turn % nodes), "/metrics")?;
                ensure!(answer.status == 200, "{}", answer.head);
                Ok(())
            })
        });
        let samples = run_zones(cluster, fleet, time);
        is_over.store(true, Ordering::Relaxed);
        let (calls, scrapes, ended) = (join(tools)?, join(scrapes)?, fleet.ended);
        println!("{nodes}-node run: {calls} tool calls, {scrapes} scrapes, {ended} reconnections");
        // The runs of other sizes may continue for long.
        samples.inspect_err(|error| eprintln!("{error:#}"))
    })
}

/// Repeats an action at a fixed rate, and returns how often it has succeeded. One in a thousand may fail, as an
/// election ends the sessions of tools.
fn repeat(
    interval: Duration,
    is_over: &AtomicBool,
    action: impl Fn(usize) -> Result<()>,
) -> Result<usize> {
    let (mut due, mut turns, mut failures) = (Instant::now(), 0, 0);
    while !is_over.load(Ordering::Relaxed) {
        if let Err(error) = action(turns) {
            eprintln!("{error:#}");
            failures += 1;
        }
        turns += 1;
        due += interval;
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
    }
    ensure!(
        failures <= turns / 1000,
        "{failures} of {turns} calls failed"
    );
    Ok(turns - failures)
}

/// Has a session like that of `ovn-ic-nbctl ts-list`.
fn call_tool(cluster: &Cluster, node: usize) -> Result<()> {
    const NAME: &str = "OVN_IC_Northbound";
    let mut client = Client::tcp(cluster.northbound(node))?;
    client.call("get_schema", json!(["_Server"]))?;
    let role = json!({"Database": [{"columns": ["name", "model", "connected", "leader", "schema", "cid", "index"]}]});
    client.call(
        "monitor_cond",
        json!(["_Server", ["monid", "_Server"], role]),
    )?;
    let tables =
        json!({"IC_NB_Global": [{"columns": []}], "Transit_Switch": [{"columns": ["name"]}]});
    let never = "00000000-0000-0000-0000-000000000000";
    client.call(
        "monitor_cond_since",
        json!([NAME, ["monid", NAME], tables, never]),
    )?;
    Ok(())
}

fn run_zones(cluster: &Cluster, fleet: &mut Fleet, time: Duration) -> Result<Samples> {
    let (begun, mut samples) = (Instant::now(), Samples::new());
    let (mut changes, mut reconnections) = (0, 0);
    for sample in 1..=SAMPLES {
        while begun.elapsed() < time * sample / SAMPLES {
            changes += 1;
            fleet.replace_routes(changes % ZONES, changes * ROUTES..(changes + 1) * ROUTES)?;
            if begun.elapsed() >= SCRAPE_INTERVAL * reconnections {
                reconnections += 1;
                fleet.reconnect(reconnections as usize % ZONES);
            }
            fleet.run_for(ROUTE_INTERVAL)?;
        }
        let ended = fleet.ended;
        fleet.advertise(sample as usize % ZONES)?;
        ensure!(
            fleet.run_until_current(Instant::now() + DEADLINE)?,
            "only {} zones are current after {DEADLINE:?} and {} further connections\n{}",
            fleet.current(),
            fleet.ended - ended,
            cluster.log_ends()
        );
        for (node, pid) in cluster.pids().into_iter().enumerate() {
            for (resource, value) in usage(pid, &cluster.member_dir(node))? {
                let values = samples.entry((node, resource));
                values.or_insert_with(|| vec![0; SAMPLES as usize])[sample as usize - 1] = value;
            }
        }
    }
    Ok(samples)
}

fn usage(pid: u32, dir: &Path) -> Result<Vec<(Resource, u64)>> {
    let mut usage = Vec::new();
    for file in std::fs::read_dir(dir)?.flatten() {
        let name = file.file_name().to_string_lossy().into_owned();
        // A compaction's temporary file may be gone by now.
        usage.push((
            Resource::File(name),
            file.metadata().map_or(0, |it| it.len() >> 10),
        ));
    }
    usage.push((Resource::Files, usage.len() as u64));
    usage.push((Resource::Memory, anonymous(pid)? >> 10));
    usage.push((Resource::Descriptors, descriptors(pid)?));
    Ok(usage)
}

fn thirds(values: &[u64]) -> [(u64, u64); 3] {
    [0, 1, 2].map(|third| {
        let part = &values[third * values.len() / 3..(third + 1) * values.len() / 3];
        part.iter().fold((u64::MAX, 0), |(low, high), it| {
            (low.min(*it), high.max(*it))
        })
    })
}

/// Returns whether the last third stays near the second one. The first is for caches and histories to fill. Compactions
/// make a sawtooth, so the low points count.
fn levels_off(resource: &Resource, [_, (before, _), (now, _)]: [(u64, u64); 3]) -> bool {
    let noise = match resource {
        // A member's low point depends on when it compacted, and on how full the allocator's pages stay afterwards.
        Resource::Memory => (before / 20).max(1024),
        Resource::File(_) => 1024,
        // Zones move between the nodes.
        Resource::Descriptors => ZONES as u64 / 2,
        Resource::Files => 2,
    };
    now <= before + noise
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leak_is_found_under_a_sawtooth() {
        let passes = |value: fn(u64) -> u64| {
            levels_off(
                &Resource::Memory,
                thirds(&(0..120).map(value).collect::<Vec<_>>()),
            )
        };
        assert!(passes(|at| at % 30 * 500));
        assert!(passes(|at| at.min(40) * 500));
        assert!(!passes(|at| at % 30 * 500 + at * 50));
        assert!(!passes(|at| 70_000 + at % 30 * 500 + at * 150));
    }
}
