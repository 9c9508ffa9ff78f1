//! Measures how much a compaction delays a client that writes at the same time.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};

use super::{Run, Updates};
use crate::figure::Measurement;
use crate::reply::Expect;

/// Measures the duration of a compaction that an operator has requested, and the slowest update during it.
pub fn run(run: &mut Run<'_>) -> Result<()> {
    let rows = run.sizes.start_up;
    let (server, mut swarm) = run.start(rows)?;
    let writer = swarm.add()?;
    let mut updates = Updates::of_row(0, false);
    let (begun, mut slowest) = (Instant::now(), Duration::ZERO);
    std::thread::scope(|scope| {
        let compaction = scope.spawn(|| server.compact());
        while slowest.is_zero() || !compaction.is_finished() {
            let (mut request, sent) = (Vec::new(), Instant::now());
            updates.push(0, &mut request);
            swarm.call(writer, &request, Expect::OneRowChanged)?;
            slowest = slowest.max(sent.elapsed());
        }
        compaction
            .join()
            .map_err(|_| anyhow!("compaction thread panicked"))?
    })?;
    for (what, time) in [("", begun.elapsed()), (": slowest write", slowest)] {
        let milliseconds = Measurement::new(time.as_secs_f64() * 1e3);
        run.cost(
            format!("compaction of {rows} rows{what}"),
            "ms",
            milliseconds,
        );
    }
    Ok(())
}
