//! Time from the start of the process to the first reply.

use anyhow::Result;

use super::Run;
use crate::figure::Measurement;
use crate::process_stat;

/// Measures a start from a file with a record for each row, and from a compacted file.
pub fn run(run: &mut Run<'_>) -> Result<()> {
    let rows = run.sizes.start_up;
    for (per_record, name) in [(1, "single records"), (rows, "rows, compacted")] {
        let (server, seconds) = run.start_timed(rows, per_record)?;
        let cpu = process_stat::cpu_time(server.pid())?.as_secs_f64();
        let measured = Measurement::new(seconds).server_time(cpu);
        run.cost(format!("start from {rows} {name}"), "s", measured);
    }
    Ok(())
}
