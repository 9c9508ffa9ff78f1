//! Measures how long faults of a cluster delay its clients, with Debian's `ovsdb-server` and with ovn-ic-db in turn,
//! and prints the table.
//!
//! `cargo run -p ovn-ic-db-bench --bin fault-figures -- [ROUNDS] [reference]`
//!
//! With `reference`, `ovsdb-server` is measured twice, which shows the error of the method. Fails if a median of
//! ovn-ic-db exceeds its limit.

mod figures;
mod rounds;

use anyhow::{Context, Result, bail};
use test_harness::cluster::Kind;

use crate::figures::{Figures, beyond_limits, table};
use crate::rounds::{measure, measure_far, measure_large};

fn main() -> Result<()> {
    let mut rounds = 10;
    let mut second = (Kind::OvnIcDb, "ovn-ic-db");
    for argument in std::env::args().skip(1) {
        match &argument[..] {
            "reference" => second = (Kind::OvsdbServer, "ovsdb-server again"),
            number => rounds = number.parse().context("[ROUNDS] [reference]")?,
        }
    }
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
    let beyond = beyond_limits(&other);
    if second.0 == Kind::OvnIcDb && !beyond.is_empty() {
        bail!("over the limit:\n{}", beyond.join("\n"));
    }
    Ok(())
}
