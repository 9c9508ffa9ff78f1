//! Tests of colours and progress bars, which are only shown on terminals.

use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use test_harness::programs::require;

use test_harness::node::Node;

const OURS: &str = env!("CARGO_BIN_EXE_ovn-ic-db");
/// The beginning of escape sequences for colours.
const ESCAPE: &str = "\u{1b}[";

/// Runs a command on a terminal. Returns its output.
pub fn on_terminal(line: &str) -> Result<String> {
    let script = require("script", "bsdutils")?;
    let output = Command::new(script)
        .args(["-qec", line, "/dev/null"])
        .env("TERM", "xterm")
        .env_remove("NO_COLOR")
        .env("SHELL", "/bin/sh")
        .stdin(Stdio::null())
        .output()?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Runs a command without a terminal. Returns its standard output and standard error.
fn in_pipe(line: &str) -> Result<String> {
    let output = Command::new("sh").args(["-c", line]).output()?;
    let said = [output.stdout, output.stderr].concat();
    Ok(String::from_utf8_lossy(&said).into_owned())
}

#[test]
fn colours_are_only_used_on_terminals() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    let line = format!(
        "{OURS} status --all --run-dir {}",
        program.path("run").display()
    );
    let shown = on_terminal(&line)?;
    ensure!(shown.contains("OVN_IC_Northbound"), "{shown}");
    ensure!(shown.contains(&format!("{ESCAPE}32mstandalone")), "{shown}");
    let plain = on_terminal(&format!("NO_COLOR=1 {line}"))?;
    let piped = in_pipe(&line)?;
    for text in [plain, piped] {
        ensure!(text.contains("standalone"), "{text}");
        ensure!(!text.contains(ESCAPE), "{text:?}");
    }
    Ok(())
}

/// Returns a command line that waits for a reply until its timeout, and the socket of the silent server.
fn waiting(directory: &Path) -> Result<(UnixListener, String)> {
    let silent = UnixListener::bind(directory.join("ovn_ic_nb_db.ctl"))?;
    let directory = directory.display();
    let line = format!("{OURS} compact --only nb --timeout 2 --run-dir {directory}");
    Ok((silent, line))
}

#[test]
fn progress_is_only_shown_on_terminals() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let (_silent, line) = waiting(directory.path())?;
    let moving = "compacting OVN_IC_Northbound";
    let shown = on_terminal(&line)?;
    ensure!(shown.contains(moving), "{shown:?}");
    ensure!(!shown.contains(" B"), "nothing is counted: {shown:?}");
    let piped = in_pipe(&line)?;
    for (text, what) in [(&shown, "terminal"), (&piped, "pipe")] {
        ensure!(text.contains("no answer within 2 s"), "{what}: {text}");
    }
    ensure!(!piped.contains(moving), "{piped}");
    Ok(())
}
