//! The steps that only the systemd service needs. They always run on the host, with the installed program.

pub mod access;
pub mod package;
pub mod selinux;
pub mod unit;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const UNIT: &str = "ovn-ic-db.service";

/// Returns the trimmed output of a program, or `None` if it is missing or fails.
fn output_of(program: &str, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program).args(arguments).output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    output.status.success().then(|| text.trim().to_owned())
}

/// Returns the paths in a directory, or none if it cannot be read.
fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|it| it.path()).collect()
}
