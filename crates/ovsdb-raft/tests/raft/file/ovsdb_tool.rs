//! Lets `ovsdb-tool` check the files that the tests write.
//!
//! `cargo test` must not depend on that program, so the checks do nothing unless `TEST_WITH_OVSDB_TOOL` is set.
//! `make test` sets it.

use std::path::Path;
use std::process::{Command, Output};

/// Runs a command on a file. Returns `None` if the checks are turned off.
fn run(command: &str, file: &Path) -> Option<Output> {
    std::env::var_os("TEST_WITH_OVSDB_TOOL")?;
    let output = Command::new("ovsdb-tool").arg(command).arg(file).output();
    Some(output.expect("ovsdb-tool is missing: apt-get install openvswitch-common"))
}

#[track_caller]
pub fn check_cluster(file: &Path) {
    check_cluster_except(file, &[]);
}

/// Checks that `check-cluster` accepts a file, or fails with one of the `harmless` texts.
#[track_caller]
pub fn check_cluster_except(file: &Path, harmless: &[&str]) {
    if let Some(output) = run("check-cluster", file) {
        let why = String::from_utf8_lossy(&output.stderr);
        let is_harmless = harmless.iter().any(|words| why.contains(*words));
        assert!(output.status.success() || is_harmless, "{output:?}");
    }
}

/// Checks that a command succeeds, and that its output contains `expected`.
#[track_caller]
pub fn check_output(command: &str, file: &Path, expected: &str) {
    if let Some(output) = run(command, file) {
        let is_found = String::from_utf8_lossy(&output.stdout).contains(expected);
        assert!(output.status.success() && is_found, "{output:?}");
    }
}
