//! Counts the instructions of each step of a commit with callgrind, and reports how they have changed.
//!
//! Unlike timings, the counts do not depend on the machine's load. `UPDATE_EXPECT=1` records the current counts.

mod workload;

use std::path::Path;
use std::process::Command;
use std::{env, fs};

use anyhow::{Context, Result, ensure};

/// The steps. Each is a function of the workload that is never inlined.
const STEPS: [&str; 4] = ["parse", "execute", "encode", "append"];

fn main() -> Result<()> {
    if let Some(directory) = env::args_os().nth(1) {
        return workload::run(Path::new(&directory));
    }
    ensure!(!cfg!(debug_assertions), "build with --release");
    let path = format!("{}/{}.txt", env!("CARGO_MANIFEST_DIR"), env::consts::ARCH);
    if env::var_os("UPDATE_EXPECT").is_some() || !Path::new(&path).exists() {
        let lines = STEPS.map(|step| Ok(format!("{step} {}\n", count(step)?)));
        fs::write(&path, lines.into_iter().collect::<Result<String>>()?)?;
        println!("nothing compared: the counts are now recorded in {path}");
        return Ok(());
    }
    let recorded = fs::read_to_string(&path)?;
    for step in STEPS {
        let (before, now) = (number_after(&recorded, step)?, count(step)?);
        let growth = (now as f64 / before as f64 - 1.0) * 100.0;
        println!("{step:8} {now:6} instructions per transaction ({growth:+.1} %)");
    }
    Ok(())
}

/// Runs the workload, and returns the instructions of a step per transaction.
fn count(step: &str) -> Result<u64> {
    let directory = tempfile::tempdir()?;
    let profile = directory.path().join("profile");
    let status = Command::new("valgrind")
        .args(["--quiet", "--tool=callgrind"])
        .arg(format!("--callgrind-out-file={}", profile.display()))
        .arg(format!("--toggle-collect=*::workload::{step}"))
        .arg(env::current_exe()?)
        .arg(directory.path())
        .status()
        .context("cannot run valgrind: install Debian's package valgrind")?;
    ensure!(status.success(), "the workload failed ({status})");
    let total = number_after(&fs::read_to_string(profile)?, "totals:")?;
    ensure!(
        total > 0,
        "{step} was never called: it is renamed or inlined"
    );
    Ok(total / workload::TRANSACTIONS)
}

fn number_after(text: &str, name: &str) -> Result<u64> {
    let number = text.lines().find_map(|line| line.strip_prefix(name));
    Ok(number
        .with_context(|| format!("no line with {name}"))?
        .trim()
        .parse()?)
}
