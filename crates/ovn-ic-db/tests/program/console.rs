//! Tests that a console or a log file that blocks does not block the server.

use std::fs;
use std::io::{BufRead, BufReader, pipe};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::json;
use test_harness::node::Node;
use test_harness::programs::tool;

/// Number of requests. Each logs more than a kilobyte, which in total exceeds the capacity of the pipe and the queue.
const REQUESTS: usize = 8000;

#[test]
fn blocked_console_does_not_block_clients() -> Result<()> {
    let (reader, writer) = pipe()?;
    let mut program = Node::new()?;
    program.launch_to(Stdio::null(), writer)?;
    program.wait_for_databases()?;
    program.control("nb", &["vlog/set", "jsonrpc:console:dbg"])?;
    let mut client = program.client("nb")?;
    let text = "x".repeat(1000);
    for number in 0..REQUESTS {
        let answer = client.call("echo", json!([number, text]))?;
        ensure!(answer[0] == number, "{answer}");
    }
    ensure!(program.add_switch("one").is_ok());
    ensure!(program.control("sb", &["version"])?.contains("ovn-ic-db"));

    // The log files are complete, and the console reports how many lines it has lost.
    program.control("nb", &["vlog/set", "jsonrpc:console:info"])?;
    let dropped_text = " lines for the console were dropped: the reader was too slow";
    // The backlog is read before the exit, which does not wait long for the console.
    let mut lines = BufReader::new(reader).lines().map_while(Result::ok);
    let backlog = std::thread::spawn(move || {
        lines
            .any(|line| line.contains(dropped_text))
            .then_some(lines)
    });
    program.wait_for_log("nb", dropped_text)?;
    program.wait("the count on the console", |_| {
        Ok(backlog.is_finished().then_some(()))
    })?;
    let rest = backlog.join().expect("no panic").context("no count")?;
    program.stop()?;
    let lines = Vec::from_iter(rest);
    ensure!(lines.iter().any(|line| line.contains("SIGTERM: stopping")));
    ensure!(
        lines.last().is_some_and(|line| line.contains("stopped")),
        "{:?}",
        lines.last()
    );
    Ok(())
}

#[test]
fn blocked_console_does_not_block_shutdown() -> Result<()> {
    let (_reader, writer) = pipe()?;
    let mut program = Node::new()?;
    program.launch_to(Stdio::null(), writer)?;
    program.wait_for_databases()?;
    program.control("nb", &["vlog/set", "jsonrpc:console:dbg"])?;
    let mut client = program.client("nb")?;
    for number in 0..200 {
        client.call("echo", json!([number, "x".repeat(1000)]))?;
    }
    // Nothing ever reads the pipe, so a server that waited for it would not exit.
    program.stop()
}

/// Opening a FIFO that nothing reads blocks, as opening a file on a disk that hangs does.
#[test]
fn log_file_that_blocks_when_opened_delays_neither_clients_nor_shutdown() -> Result<()> {
    let mut program = Node::started()?;
    let log = program.path("log/ovsdb-server-ic-nb.log");
    fs::remove_file(&log)?;
    tool("mkfifo", [&log])?;
    program.signal(Signal::HUP)?;
    let refused = program.control("nb", &["vlog/reopen"]);
    let error = format!("{:#}", refused.expect_err("the file cannot be opened"));
    ensure!(error.contains("its disk does not respond"), "{error}");
    program.add_switch("one")?;
    program.signal(Signal::HUP)?;
    program.stop()
}
