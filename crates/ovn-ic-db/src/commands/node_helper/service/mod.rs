//! The steps that only the systemd service needs. They always run on the host, with the installed program.

pub mod access;
pub mod in_place;
pub mod lost_settings;
pub mod package;
pub mod sandbox;
pub mod selinux;
pub mod unit;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

const UNIT: &str = "ovn-ic-db.service";
const DROP_INS: &str = "/etc/systemd/system/ovn-ic-db.service.d";
/// The directories that the unit creates as root, and lets the server write to.
const DIRECTORIES: [&str; 3] = ["/etc/ovn", "/run/ovn", "/var/log/ovn"];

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

/// Lets systemd read the drop-ins again, if it runs.
fn reload_units() -> Result<()> {
    if !Path::new("/run/systemd/system").exists() {
        return Ok(());
    }
    run(Command::new("systemctl").arg("daemon-reload"))
}

/// Runs a command, and fails with its message.
fn run(command: &mut Command) -> Result<()> {
    let output = command.output();
    let output =
        output.with_context(|| format!("cannot run {}", command.get_program().display()))?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}
