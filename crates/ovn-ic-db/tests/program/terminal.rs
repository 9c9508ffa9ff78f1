//! Tests of colours, progress bars and notices, which are only shown on terminals.

use std::os::unix::net::UnixListener;
use std::path::Path;

use anyhow::{Result, ensure};
use ovsdb_testkit::environment::short_temp_dir;
use test_harness::cli::Cli;
use test_harness::node::Node;
use test_harness::packets::in_parallel;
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

/// Waits until a command on a terminal says what it waits for, and checks that it does not say so in a script.
fn check_announced(cli: &Cli, line: &str, words: &[&str]) -> Result<()> {
    let line = format!("ovn-ic-db {line} --timeout=4");
    // A command that stalls until its timeout has no time to say anything.
    wait_for(&line, || {
        let (_, shown) = cli.shell(&format!("script -qec \"{line}\" /dev/null"))?;
        let notice = shown
            .split("ovn-ic-db: ")
            .find(|it| it.starts_with("waiting for"));
        Ok(notice
            .filter(|notice| words.iter().all(|it| notice.contains(it)))
            .map(drop))
    })?;
    let (status, piped) = cli.shell(&line)?;
    ensure!(
        status == 1 && !piped.contains("ovn-ic-db: waiting"),
        "{piped}"
    );
    Ok(())
}

#[test]
fn long_wait_is_only_explained_on_terminals() -> Result<()> {
    let program = Node::started()?;
    for line in ["backup saved", "guard zone az1 --from ::1", "guard enforce"] {
        program.cli().expect(line, 0, "")?;
    }
    let _silent = ["ovn_ic_nb_db.ctl", "silent"].map(|it| UnixListener::bind(program.path(it)));
    let refused = [
        "a leader of OVN_IC_",
        "tcp:127.0.0.1:",
        "If the guard is enforcing",
    ];
    let cases: [(&str, &[&str]); 6] = [
        ("backup other $TCP", &refused),
        ("restore saved $TCP", &refused),
        ("guard off $TCP", &refused),
        (
            "guard off --nb unix:silent --sb unix:silent",
            &["silent: no answer yet"],
        ),
        ("cluster keep-this", &["not waiting for a decision"]),
        (
            "cluster join-other --only nb --run-dir .",
            &["an answer from", "ovn_ic_nb_db.ctl"],
        ),
    ];
    let cli = program.cli_with_ports()?;
    in_parallel(&cases, |(line, words)| check_announced(&cli, line, words)).map(drop)
}
