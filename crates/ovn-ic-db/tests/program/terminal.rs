//! Tests of colours and progress bars, which are only shown on terminals.

use std::os::unix::net::UnixListener;
use std::path::Path;

use anyhow::{Result, ensure};
use ovsdb_testkit::environment::short_temp_dir;
use test_harness::cli::Cli;
use test_harness::node::Node;
use test_harness::wait::wait_for;

/// The beginning of escape sequences for colours.
const ESCAPE: &str = "\u{1b}[";

/// Runs a command on a terminal. Returns its output.
pub fn on_terminal(line: &str) -> Result<String> {
    let cli = Cli::new().set("TERM", "xterm").set("LINE", line);
    Ok(cli.shell(r#"script -qec "$LINE" /dev/null"#)?.1)
}

#[test]
fn colours_are_only_used_on_terminals() -> Result<()> {
    let program = Node::started()?;
    let line = format!(
        "ovn-ic-db status --all --timeout=120 --run-dir {}",
        program.path("run").display()
    );
    let shown = on_terminal(&line)?;
    ensure!(shown.contains("OVN_IC_Northbound"), "{shown}");
    ensure!(shown.contains(&format!("{ESCAPE}32mstandalone")), "{shown}");
    let plain = on_terminal(&format!("NO_COLOR=1 {line}"))?;
    let (_, piped) = Cli::new().shell(&line)?;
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
    let line = format!("ovn-ic-db compact --only nb --timeout 2 --run-dir {directory}");
    Ok((silent, line))
}

#[test]
fn progress_is_only_shown_on_terminals() -> Result<()> {
    let directory = tempfile::tempdir_in(short_temp_dir())?;
    let (_silent, line) = waiting(directory.path())?;
    let moving = "compacting OVN_IC_Northbound";
    // A command that stalls until its timeout has no time to show progress.
    let shown = wait_for(moving, || {
        Ok(Some(on_terminal(&line)?).filter(|shown| shown.contains(moving)))
    })?;
    ensure!(!shown.contains(" B"), "nothing is counted: {shown:?}");
    let (_, piped) = Cli::new().shell(&line)?;
    for (text, what) in [(&shown, "terminal"), (&piped, "pipe")] {
        ensure!(text.contains("no answer within 2 s"), "{what}: {text}");
    }
    ensure!(!piped.contains(moving), "{piped}");
    Ok(())
}
