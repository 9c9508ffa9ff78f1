//! Measures how cluster faults affect clients, with `ovsdb-server` and with ovn-ic-db, and prints the tables.
//!
//! `cargo run -p ovn-ic-db-bench --bin fault-figures -- [ROUNDS] [reference] [slow-disks]`
//!
//! With `reference`, `ovsdb-server` is measured twice, which shows the measurement error. With `slow-disks`, only the
//! slow-disk table is measured. `OVSDB_SERVER_BIN` selects an `ovsdb-server` other than Debian's. The run fails if one
//! of ovn-ic-db's medians exceeds its limit.

mod figures;
mod rounds;
mod slow_disks;
mod slow_figures;

use anyhow::{Context, Result, bail};
use test_harness::cluster::Kind;

use crate::figures::{Figures, beyond_limits, table};
use crate::rounds::{measure, measure_far, measure_large};
use crate::slow_disks::measure_slow_disks;
use crate::slow_figures::{SlowFigures, slow_table};

fn main() -> Result<()> {
    test_harness::programs::use_default_workers();
    let (mut rounds, mut only_slow_disks) = (10, false);
    let mut second = (Kind::OvnIcDb, "ovn-ic-db");
    for argument in std::env::args().skip(1) {
        match &argument[..] {
            "reference" => second = (Kind::OvsdbServer, "ovsdb-server again"),
            "slow-disks" => only_slow_disks = true,
            number => {
                rounds = number
                    .parse()
                    .context("[ROUNDS] [reference] [slow-disks]")?
            }
        }
    }
    let mut beyond = compare_slow_disks(rounds, second)?;
    if !only_slow_disks {
        beyond.extend(compare_faults(rounds, second)?);
    }
    if second.0 == Kind::OvnIcDb && !beyond.is_empty() {
        bail!("over the limit:\n{}", beyond.join("\n"));
    }
    Ok(())
}

/// Prints the table of slow disks, and returns the figures of the second kind that exceed their limits.
fn compare_slow_disks(rounds: u32, second: (Kind, &str)) -> Result<Vec<String>> {
    let mut figures = <[SlowFigures; 2]>::default();
    for round in 1..=rounds {
        eprintln!("slow disks: round {round} of {rounds}");
        measure_slow_disks([Kind::OvsdbServer, second.0], &mut figures)?;
    }
    println!("{}", slow_table(&figures, second.1));
    Ok(figures[1].beyond_limits())
}

/// Does the same for the other faults.
fn compare_faults(rounds: u32, second: (Kind, &'static str)) -> Result<Vec<String>> {
    let (mut reference, mut other) = (Figures::default(), Figures::default());
    let mut outcome = Ok(());
    for round in 1..=rounds {
        eprintln!("round {round} of {rounds}");
        // Debian's `ovsdb-server` 3.1 sometimes crashes after it was frozen. Its measurements until then count.
        // On far links it may not finish in time.
        for measure in [measure, measure_far, measure_large] {
            if let Err(error) = measure(Kind::OvsdbServer, &mut reference) {
                eprintln!("ovsdb-server: {:#}", error.root_cause());
            }
        }
        outcome = measure(second.0, &mut other)
            .and_then(|()| measure_far(second.0, &mut other))
            .and_then(|()| measure_large(second.0, &mut other))
            .context(second.1);
        if outcome.is_err() && second.0 == Kind::OvnIcDb {
            break;
        }
    }
    // After a failure, the measurements made until then are printed too.
    println!("{}", table(&reference, &other, second.1));
    outcome?;
    Ok(beyond_limits(&other))
}
