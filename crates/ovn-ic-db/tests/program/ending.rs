//! Tests of the server's shutdown.

use std::fs;

use anyhow::{Result, ensure};
use rustix::process::Signal;
use serde_json::json;
use test_harness::cli::says;
use test_harness::node::Node;
use test_harness::text::utf8;
use test_harness::wait::wait_for;

/// Checks that all runtime files are removed, and that the databases are valid.
fn has_gone(program: &Node) -> Result<()> {
    ensure!(
        program.run_files()?.is_empty(),
        "{:?}",
        program.run_files()?
    );
    for db in ["nb", "sb"] {
        let file = program.database(db)?;
        says(&["check", utf8(&file)?])?;
        assert!(!file.with_extension("db.tmp").exists());
    }
    Ok(())
}

#[test]
fn signals_stop_the_server_cleanly() -> Result<()> {
    for signal in [Signal::TERM, Signal::INT] {
        let mut program = Node::started()?;
        // Neither an idle client nor a blocked transaction delays the shutdown.
        let mut idle = program.client("nb")?;
        idle.call("list_dbs", json!([]))?;
        let mut waiting = program.client("sb")?;
        waiting.request(
            "transact",
            json!(["OVN_IC_Southbound", {"op": "wait", "table": "Availability_Zone", "where": [],
                "columns": ["name"], "until": "==", "rows": [{"name": "never"}]}]),
        )?;
        program.signal(signal)?;
        let status = program.end()?;
        assert!(status.success(), "{status}: {}", program.said());
        has_gone(&program)?;
    }
    Ok(())
}

/// Stops a server that loads a large file. Returns `None` if the file was loaded first.
fn stop_while_loading(by_signal: bool) -> Result<Option<()>> {
    let mut program = Node::new()?;
    program.large_file(50_000)?;
    let before = fs::read(program.database("nb")?)?;
    program.launch()?;
    let loaded = program.wait("the control socket", |program| {
        Ok(program.control("nb", &["ovsdb-server/list-dbs"]).ok())
    })?;
    if by_signal {
        program.signal(Signal::TERM)?;
    } else {
        program.control("nb", &["exit"])?;
    }
    let status = program.end()?;
    assert!(status.success(), "{status}: {}", program.said());
    assert!(program.run_files()?.is_empty());
    assert!(
        fs::read(program.database("nb")?)? == before,
        "the file is touched"
    );
    Ok((loaded == "_Server\n" && !program.said().contains(" rows, on")).then_some(()))
}

/// A test that stalls comes too late, and tries again. A server that always finishes loading fails each attempt.
#[test]
fn server_can_be_stopped_while_loading() -> Result<()> {
    for by_signal in [true, false] {
        wait_for("an exit before the file is loaded", || {
            stop_while_loading(by_signal)
        })?;
    }
    Ok(())
}

#[test]
fn exit_command_stops_the_server() -> Result<()> {
    for db in ["nb", "sb"] {
        let mut program = Node::started()?;
        assert_eq!(program.control(db, &["exit"])?, "", "the answer comes");
        let status = program.end()?;
        assert!(status.success(), "{status}: {}", program.said());
        has_gone(&program)?;
    }
    Ok(())
}

#[test]
fn acknowledged_writes_survive_a_restart() -> Result<()> {
    for durable in ["always", "asked"] {
        let mut program = Node::new()?.set("OVN_IC_DB_DURABLE", durable);
        program.start()?;
        let mut client = program.client("nb")?;
        for number in 0..50 {
            let insert = json!({"op": "insert", "table": "Transit_Switch",
                "row": {"name": format!("s{number}")}});
            client.transact("OVN_IC_Northbound", &[insert])?;
        }
        program.stop()?;
        program.start()?;
        let names = program.switches()?;
        assert_eq!(names.split_whitespace().count(), 50, "{durable}");
    }
    Ok(())
}

#[test]
fn sighup_reopens_log_files() -> Result<()> {
    let mut program = Node::started()?;
    let log = program.path("log/ovsdb-server-ic-sb.log");
    fs::rename(&log, program.path("log/old"))?;
    program.signal(Signal::HUP)?;
    program.wait("the new log file", |_| {
        let text = fs::read_to_string(&log).unwrap_or_default();
        Ok(text.contains("opened log file").then_some(()))
    })?;
    program.stop()?;
    assert!(fs::read_to_string(&log)?.contains("|stopped"));
    assert!(!fs::read_to_string(program.path("log/old"))?.contains("|stopped"));
    Ok(())
}
