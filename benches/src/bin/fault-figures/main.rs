//! Measures how cluster faults affect clients, with `ovsdb-server` and with ovn-ic-db, and prints the tables.
//!
//! `cargo run -p ovn-ic-db-bench --bin fault-figures -- [ROUNDS] [reference] [slow-disks|sites|far-links]`
//!
//! With `reference`, `ovsdb-server` is measured twice, which shows the measurement error. With the name of a table, only
//! that one is measured. `OVSDB_SERVER_BIN` selects an `ovsdb-server` other than Debian's. The run fails if one of
//! ovn-ic-db's medians exceeds its limit.

mod command_figures;
mod figures;
mod rounds;
mod site_commands;
mod site_figures;
mod sites;
mod slow_disks;
mod slow_figures;

use anyhow::{Context, Result, bail};
use test_harness::cluster::Kind;

use crate::command_figures::{CommandFigures, commands_table};
use crate::figures::{Figures, beyond_limits, table};
use crate::rounds::{measure, measure_far, measure_large};
use crate::site_commands::measure_commands;
use crate::site_figures::{SiteFigures, sites_table};
use crate::sites::measure_sites;
use crate::slow_disks::measure_slow_disks;
use crate::slow_figures::{SlowFigures, slow_table};

const USAGE: &str = "[ROUNDS] [reference] [slow-disks|sites|far-links]";

/// Plays some faults once, and adds their figures.
type Case = fn(Kind, &mut Figures) -> Result<()>;

fn main() -> Result<()> {
    test_harness::programs::use_default_workers();
    let (mut rounds, mut only) = (10, None);
    let mut second = (Kind::OvnIcDb, "ovn-ic-db");
    for argument in std::env::args().skip(1) {
        if argument == "reference" {
            second = (Kind::OvsdbServer, "ovsdb-server again");
        } else if let Ok(number) = argument.parse() {
            rounds = number;
        } else if only.replace(argument).is_some() {
            bail!("more than one table; usage: {USAGE}");
        }
    }
    let beyond = match only.as_deref() {
        None => [
            compare_slow_disks(rounds, second)?,
            compare_sites(rounds, second)?,
            compare_faults(rounds, second, &[measure, measure_far, measure_large])?,
        ]
        .concat(),
        Some("slow-disks") => compare_slow_disks(rounds, second)?,
        Some("sites") => compare_sites(rounds, second)?,
        Some("far-links") => compare_faults(rounds, second, &[measure_far])?,
        Some(name) => bail!("no table is named {name}; usage: {USAGE}"),
    };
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

/// Does the same for members at different sites. Their times have no limits.
fn compare_sites(rounds: u32, second: (Kind, &str)) -> Result<Vec<String>> {
    let mut figures = <[SiteFigures; 3]>::default();
    for round in 1..=rounds {
        eprintln!("sites: round {round} of {rounds}");
        measure_sites(second.0, &mut figures)?;
    }
    println!("{}", sites_table(&figures, second.1));
    let has_failed = figures[1..].iter().any(|it| it.failures > 0);
    let failure = has_failed.then(|| "a cluster at different sites has failed".to_owned());
    Ok(failure
        .into_iter()
        .chain(compare_commands(rounds, second))
        .collect())
}

/// Prints the table of an operator's commands, and returns the failures of the second kind.
fn compare_commands(rounds: u32, second: (Kind, &str)) -> Vec<String> {
    let (mut figures, mut failures) = (<[CommandFigures; 2]>::default(), Vec::new());
    // The counts hardly vary, and each round has to register its zones.
    let rounds = rounds.min(3);
    for round in 1..=rounds {
        eprintln!("commands between sites: round {round} of {rounds}");
        if let Err(error) = measure_commands(Kind::OvsdbServer, &mut figures[0]) {
            eprintln!("ovsdb-server: {error:#}");
        }
        if let Err(error) = measure_commands(second.0, &mut figures[1]) {
            eprintln!("{}: {error:#}", second.1);
            failures.push("a command between sites has failed".to_owned());
        }
    }
    println!("{}", commands_table(&figures, second.1));
    failures
}

/// Does the same for the other faults.
fn compare_faults(
    rounds: u32,
    second: (Kind, &'static str),
    cases: &[Case],
) -> Result<Vec<String>> {
    let (mut reference, mut other) = (Figures::default(), Figures::default());
    let mut outcome = Ok(());
    for round in 1..=rounds {
        eprintln!("round {round} of {rounds}");
        // Debian's `ovsdb-server` 3.1 sometimes crashes after it was frozen. Its measurements until then count.
        // On far links it may not finish in time.
        for case in cases {
            if let Err(error) = case(Kind::OvsdbServer, &mut reference) {
                eprintln!("ovsdb-server: {:#}", error.root_cause());
            }
        }
        outcome = cases
            .iter()
            .try_for_each(|case| case(second.0, &mut other))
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
