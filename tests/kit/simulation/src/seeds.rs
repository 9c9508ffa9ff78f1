//! Plays many scenarios in parallel, each in a process of its own.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Context;
use parking_lot::Mutex;

use crate::run::{Outcome, play};
use crate::scenario::Scenario;
use crate::shorten::{kind, shorten};

/// Maximum number of attempts to shorten a scenario. They take some tens of seconds.
const MAX_SHORTEN_ATTEMPTS: usize = 300;

/// A scenario that failed.
#[derive(Debug)]
pub struct Failure {
    /// Its seed.
    pub seed: u64,
    /// The scenario.
    pub scenario: Scenario,
    /// Its result.
    pub outcome: Outcome,
}

/// The results of many scenarios.
#[derive(Debug)]
pub struct SeedResults {
    /// The scenarios that failed, ordered by seed.
    pub failures: Vec<Failure>,
    /// The sum of their [`Outcome::tally`].
    pub tally: BTreeMap<String, u64>,
}

/// Plays the scenarios that `scenario_of` generates from these seeds, in several processes at once. Stops early after
/// `max_failures` failures.
///
/// # Errors
/// If a process cannot be started, or ends without an outcome.
pub fn play_seeds(
    program: &Path,
    scenario_of: impl Fn(u64) -> Scenario + Sync,
    seeds: std::ops::Range<u64>,
    processes: usize,
    max_failures: usize,
) -> anyhow::Result<SeedResults> {
    let next = AtomicU64::new(seeds.start);
    let failures = Mutex::new(Vec::new());
    let tally = Mutex::new(BTreeMap::new());
    let work = || -> anyhow::Result<()> {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end || failures.lock().len() >= max_failures {
                return Ok(());
            }
            let scenario = scenario_of(seed);
            let outcome = play(program, &scenario, false);
            let outcome = outcome.with_context(|| format!("seed {seed}"))?;
            for (event, count) in &outcome.tally {
                *tally.lock().entry(event.clone()).or_default() += count;
            }
            if !outcome.faults.is_empty() {
                failures.lock().push(Failure {
                    seed,
                    scenario,
                    outcome,
                });
            }
        }
    };
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..processes).map(|_| scope.spawn(work)).collect();
        let join = |worker: std::thread::ScopedJoinHandle<'_, _>| {
            worker
                .join()
                .unwrap_or_else(|_| anyhow::bail!("a worker panicked"))
        };
        workers.into_iter().try_for_each(join)
    })?;
    let mut failures = failures.into_inner();
    failures.sort_by_key(|failure| failure.seed);
    Ok(SeedResults {
        failures,
        tally: tally.into_inner(),
    })
}

/// Returns a failing scenario without the steps that the fault does not need.
fn shortest(program: &Path, failure: &Failure) -> Scenario {
    let Failure {
        scenario, outcome, ..
    } = failure;
    let Some(fault) = outcome.faults.first() else {
        return scenario.clone();
    };
    let wanted = kind(fault);
    shorten(scenario, MAX_SHORTEN_ATTEMPTS, |candidate| {
        let outcome = play(program, candidate, false);
        outcome.is_ok_and(|outcome| outcome.faults.iter().any(|fault| kind(fault) == wanted))
    })
}

/// Returns a readable description of a failure: its faults, and the shortest scenario that has the same fault.
pub fn describe(program: &Path, failure: &Failure) -> String {
    let short = shortest(program, failure);
    let end = play(program, &short, false).map_or_else(|error| error.to_string(), |o| o.trace);
    let data = serde_json::to_string(&short).unwrap_or_default();
    format!(
        "seed {}: {}\n\n{short}\nLast lines of its trace:\n{end}\n\
         To keep it as a test, save this in tests/quick/scenarios:\n{data}\n",
        failure.seed,
        failure.outcome.faults.join("; "),
    )
}
