//! The optimization levels of the release profile.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Context, Result, ensure};

const MANIFEST: &str = include_str!("../../Cargo.toml");

/// Returns the levels of the crates that do not have the profile's own level "s".
fn levels() -> BTreeMap<&'static str, &'static str> {
    let lines = MANIFEST
        .lines()
        .skip_while(|line| *line != "[profile.release.package]");
    let section = lines.skip(1).take_while(|line| !line.starts_with('['));
    section
        .filter_map(|line| line.split_once(".opt-level = "))
        .collect()
}

/// At level "s" the compiler reuses the generic functions of dependencies. If these are not optimized, the crate
/// becomes several times as slow, and no other test notices.
#[test]
fn crates_optimized_for_size_have_no_unoptimized_dependency() -> Result<()> {
    let levels = levels();
    let unoptimized: Vec<_> = levels.keys().filter(|name| levels[*name] == "0").collect();
    ensure!(!unoptimized.is_empty(), "no levels found in Cargo.toml");
    let output = Command::new(env!("CARGO"))
        .args([
            "tree",
            "--frozen",
            "--package",
            "ovn-ic-db",
            "--prefix",
            "none",
        ])
        .args(["--edges", "normal,no-proc-macro"])
        .args(unoptimized.iter().map(|name| format!("--invert={name}")))
        .output()
        .context("cannot run cargo")?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let dependents = String::from_utf8(output.stdout)?;
    for name in dependents
        .lines()
        .filter_map(|line| line.split_whitespace().next())
    {
        ensure!(
            levels.contains_key(name),
            "{name} depends on an unoptimized crate"
        );
    }
    Ok(())
}
