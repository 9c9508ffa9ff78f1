//! The command line of the simulator.

use std::io::{Read as _, Write as _};
use std::num::NonZero;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Parser, Subcommand};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

use crate::mixtures::{MIXTURES, Mixture};
use crate::run::{play, play_here};
use crate::seeds::{describe, play_seeds};

/// Simulate clusters with random faults.
#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Play the scenario from standard input (JSON), and print its outcome as JSON.
    Play {
        /// Print the whole trace, not only its last lines.
        #[arg(long)]
        whole_trace: bool,
    },
    /// Play the scenarios of many seeds, and shorten the first one that fails.
    Seeds {
        /// Number of seeds for each mixture.
        #[arg(long, default_value_t = 300)]
        count: u64,
        /// First seed.
        #[arg(long, default_value_t = 0)]
        from: u64,
        /// Play only this mixture.
        #[arg(long)]
        mixture: Option<String>,
        /// Play all seeds, and only list those that fail.
        #[arg(long)]
        tally: bool,
    },
    /// Play the scenario of one seed, and write its trace to a file.
    Seed {
        /// The seed.
        seed: u64,
        /// Mixture that generates the scenario.
        #[arg(long)]
        mixture: String,
        /// File for the trace.
        #[arg(long)]
        trace: PathBuf,
    },
}

/// Runs the program `simulate`.
pub fn main() -> ExitCode {
    match run(Arguments::parse().command) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("simulate: {error:#}");
            ExitCode::from(2)
        }
    }
}

/// Returns whether no scenario has a fault.
fn run(command: Command) -> anyhow::Result<bool> {
    match command {
        Command::Play { whole_trace } => play_input(whole_trace),
        Command::Seeds {
            count,
            from,
            mixture,
            tally,
        } => {
            let mixtures: Vec<&Mixture> = match &mixture {
                Some(name) => vec![find(name)?],
                None => MIXTURES.iter().collect(),
            };
            play_many(&mixtures, from..from + count, tally)
        }
        Command::Seed {
            seed,
            mixture,
            trace,
        } => {
            let scenario = find(&mixture)?.scenario(seed);
            let outcome = play(&std::env::current_exe()?, &scenario, true)?;
            std::fs::write(&trace, &outcome.trace)?;
            let (faults, trace) = (outcome.faults.join("\n"), trace.display());
            let mut stdout = std::io::stdout();
            writeln!(stdout, "{scenario}\nhash {:016x}", outcome.hash)?;
            writeln!(stdout, "Trace: {trace}\n{faults}")?;
            Ok(outcome.faults.is_empty())
        }
    }
}

fn find(name: &str) -> anyhow::Result<&'static Mixture> {
    Mixture::find(name).with_context(|| {
        let names: Vec<&str> = MIXTURES.iter().map(|mixture| mixture.name).collect();
        format!("unknown mixture {name}: use one of {}", names.join(", "))
    })
}

fn play_many(
    mixtures: &[&Mixture],
    seeds: std::ops::Range<u64>,
    tally: bool,
) -> anyhow::Result<bool> {
    let program = std::env::current_exe()?;
    let processes = std::thread::available_parallelism().map_or(1, NonZero::get);
    let max_failures = if tally { usize::MAX } else { 1 };
    let mut stdout = std::io::stdout();
    let mut all_succeeded = true;
    for mixture in mixtures {
        let scenario_of = |seed| mixture.scenario(seed);
        let results = play_seeds(
            &program,
            scenario_of,
            seeds.clone(),
            processes,
            max_failures,
        )?;
        let failures = results.failures;
        all_succeeded &= failures.is_empty();
        if tally {
            let (failed, count) = (failures.len(), seeds.end - seeds.start);
            writeln!(stdout, "{}: {failed} of {count} seeds fail", mixture.name)?;
            for failure in &failures {
                let faults = failure.outcome.faults.join("; ");
                writeln!(stdout, "  {}: {faults}", failure.seed)?;
            }
        } else if let Some(failure) = failures.first() {
            let (name, seed) = (mixture.name, failure.seed);
            write!(stdout, "{name}, {}", describe(&program, failure))?;
            writeln!(
                stdout,
                "To repeat it with the whole trace: make simulate MIX={name} SEED={seed}"
            )?;
            return Ok(false);
        } else {
            let (first, last) = (seeds.start, seeds.end.saturating_sub(1));
            writeln!(stdout, "{}: seeds {first} to {last}", mixture.name)?;
        }
        for (event, count) in results.tally {
            writeln!(stdout, "{count:>8} {event}")?;
        }
    }
    Ok(all_succeeded)
}

/// Plays a scenario for [`play`], which started this process.
fn play_input(whole_trace: bool) -> anyhow::Result<bool> {
    if let Ok(filter) = std::env::var("RUST_LOG") {
        let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
        let filter: Targets = filter.parse()?;
        tracing_subscriber::registry()
            .with(lines.without_time())
            .with(filter)
            .init();
    }
    let mut text = String::new();
    std::io::stdin().read_to_string(&mut text)?;
    let outcome = play_here(serde_json::from_str(&text)?, whole_trace);
    let mut stdout = std::io::stdout().lock();
    stdout.write_all(&serde_json::to_vec(&outcome)?)?;
    stdout.flush()?;
    // Exits without waiting for the members' remaining tasks.
    std::process::exit(0);
}
