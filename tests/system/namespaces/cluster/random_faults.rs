//! Random faults while clients write and monitor, in episodes of at most a minute, each on a new cluster.
//! `CLUSTER_SOAK_SECONDS` sets the total time, and `CLUSTER_SEED` the first seed.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use test_harness::cluster::storm::rage;
use test_harness::cluster::{Kind, Options, Plan, Wiring, Workload, run};
use test_harness::environment::seed;

/// Default total time in seconds, enough for some faults of most kinds.
const DEFAULT_SECONDS: u64 = 15;

const MAX_EPISODE: Duration = Duration::from_secs(60);

fn number(variable: &str, default: u64) -> Result<u64> {
    match std::env::var(variable) {
        Ok(text) => text.parse().with_context(|| format!("{variable}={text}")),
        Err(_) => Ok(default),
    }
}

#[test]
fn random_faults_lose_no_data() -> Result<()> {
    let span = Duration::from_secs(number("CLUSTER_SOAK_SECONDS", DEFAULT_SECONDS)?);
    let mut seed = number("CLUSTER_SEED", seed()?)?;
    let started = Instant::now();
    while let Some(left) = span.checked_sub(started.elapsed()) {
        println!("seed {seed}");
        let options = Options::three(Kind::under_test()?, Wiring::Namespaces);
        run(&options, |cluster| {
            let workload = Workload::start(cluster, &Plan::default())?;
            workload.wait_until_all_write(cluster, &[])?;
            let faults = rage(cluster, &workload, seed, left.min(MAX_EPISODE))?;
            let report = workload.finish(cluster);
            let report = report.with_context(|| format!("seed {seed}: {faults:#?}"))?;
            println!("{} faults; {report}", faults.len());
            Ok(())
        })?;
        seed += 1;
    }
    Ok(())
}
