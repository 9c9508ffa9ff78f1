//! Tests of the startup output on a terminal, without a terminal, and with `--quiet`.

use std::ffi::OsString;
use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::http::get;
use test_harness::node::Node;
use test_harness::programs::require;

/// A part of the start screen's last line.
const SCREEN_END: &str = "Ctrl-C stops it.";
/// A part of the first log line at level info.
const LOG_START: &str = "starts as process";

/// Returns a program whose output goes through a terminal.
fn on_terminal() -> Result<Node> {
    // The server ends with `script`, also if a test fails: SIGHUP would only reopen its logs.
    let line = r#"exec "$0" -qefc "exec setpriv --pdeathsig KILL ${*@Q}" /dev/null"#;
    let mut words = ["bash", "-c", line].map(OsString::from).to_vec();
    words.push(require("script", "bsdutils")?.into());
    Ok(Node::new()?.within(&words))
}

/// Starts the program, stops it by its control socket, and returns all its output.
fn output_of(program: &mut Node) -> Result<String> {
    program.start()?;
    program.control("nb", &["exit"])?;
    ensure!(program.end()?.success(), "{}", program.said());
    Ok(program.said())
}

fn check_log_file(program: &Node) -> Result<()> {
    let log = fs::read_to_string(program.path("log/ovsdb-server-ic-nb.log"))?;
    ensure!(log.contains(LOG_START), "{log}");
    Ok(())
}

#[test]
fn terminal_shows_one_screen_with_working_addresses() -> Result<()> {
    let mut program = on_terminal()?.set("OVN_IC_DB_HTTP", "127.0.0.1:0");
    program.start()?;
    let screen = program.wait("the start screen", |program| {
        Ok(Some(program.said()).filter(|text| text.contains(SCREEN_END)))
    })?;
    let rows = screen.lines().map(|line| line.len().div_ceil(80).max(1));
    ensure!(rows.sum::<usize>() < 24, "{screen}");
    ensure!(!screen.contains(LOG_START), "{screen}");
    let after = |label: &str| {
        let rest = screen.lines().find_map(|line| line.split_once(label));
        rest.map(|(_, rest)| rest.trim())
            .with_context(|| format!("no {label} in {screen}"))
    };
    for (option, database) in [
        ("--ic-nb-db=", "OVN_IC_Northbound"),
        ("--ic-sb-db=", "OVN_IC_Southbound"),
    ] {
        let address = after(option)?
            .strip_prefix("tcp:")
            .context("a TCP remote")?;
        let databases = Client::tcp(address.parse()?)?.call("list_dbs", json!([]))?;
        ensure!(databases[0] == database, "{databases}");
        let advised = option.replace("--", "--ovn-");
        let advised = format!("{advised}tcp:{address} ");
        program.cli().wait("status", 0, &advised)?;
    }
    ensure!(get(after("http://")?.parse()?, "/")?.status == 200);
    ensure!(program.path("run").as_os_str() == after("ovn-ic-db status --run-dir")?);
    program.control("nb", &["exit"])?;
    program.end()?;
    check_log_file(&program)
}

#[test]
fn log_is_printed_without_terminal_or_on_request() -> Result<()> {
    for mut program in [
        Node::new()?,
        on_terminal()?.set("OVN_IC_DB_LOG_LEVEL", "info"),
        on_terminal()?.set("OVN_IC_DB_LOG_FORMAT", "json"),
    ] {
        let output = output_of(&mut program)?;
        ensure!(output.contains(LOG_START), "{output}");
        ensure!(!output.contains(SCREEN_END), "{output}");
    }
    Ok(())
}

#[test]
fn quiet_prints_only_warnings() -> Result<()> {
    for program in [
        Node::new()?.set("OVN_IC_DB_QUIET", "true"),
        on_terminal()?.arguments(&["--quiet", "--nb-port=0", "--sb-port=0"]),
    ] {
        let mut program = program.set("OVN_IC_DB_MISSPELLED", "1");
        let output = output_of(&mut program)?;
        ensure!(output.lines().count() == 1, "{output}");
        ensure!(output.contains("OVN_IC_DB_MISSPELLED"), "{output}");
        check_log_file(&program)?;
    }
    Ok(())
}
