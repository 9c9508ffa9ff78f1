//! Tests of the control sockets, compared with those of `ovsdb-server`.

use std::path::Path;

use anyhow::Result;
use rustix::process::Signal;
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::programs::Program;
use test_harness::server::{Options, Server, Source};

use test_harness::node::{Node, OLD_SCHEMAS};

/// Runs a command. Returns the members `result` and `error` of the reply, one of which is null.
pub fn ask(socket: &Path, command: &str, arguments: &[&str]) -> Result<[Value; 2]> {
    let mut client = Client::unix(socket)?;
    client.send(&json!({"id": 0, "method": command, "params": arguments}))?;
    let answer = client.receive()?;
    // `ovsdb-server` omits a result that is null.
    Ok(["result", "error"].map(|member| answer[member].clone()))
}

#[test]
fn commands_match_ovsdb_server() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    let schema = Source::Schema(format!("{OLD_SCHEMAS}/ovn-ic-nb.ovsschema").into());
    let debian_server = Server::start(Program::OvsdbServer, &schema, &Options::default())?;
    for (command, arguments) in [
        ("ovsdb-server/list-dbs", &[][..]),
        ("ovsdb-server/compact", &[]),
        ("ovsdb-server/compact", &["OVN_IC_Northbound"]),
        ("ovsdb-server/compact", &["none"]),
        ("ovsdb-server/compact", &["_Server"]),
        ("ovsdb-server/compact", &["a", "b"]),
        ("ovsdb-server/get-db-storage-status", &["OVN_IC_Northbound"]),
        ("ovsdb-server/get-db-storage-status", &["_Server"]),
        ("ovsdb-server/get-db-storage-status", &["none"]),
        ("ovsdb-server/get-db-storage-status", &[]),
        ("ovsdb-server/reconnect", &[]),
        ("vlog/set", &["console:off"]),
        ("vlog/set", &["nothing"]),
        ("vlog/set", &["file:console"]),
        ("vlog/reopen", &[]),
        ("vlog/close", &[]),
        ("cluster/status", &["OVN_IC_Northbound"]),
        ("cluster/failure-test", &["clear"]),
        ("exit", &["now"]),
        ("bogus", &[]),
    ] {
        let found = ask(&program.control_socket("nb"), command, arguments)?;
        let expected = ask(&debian_server.control_socket(), command, arguments)?;
        assert_eq!(found, expected, "{command} {arguments:?}");
    }
    Ok(())
}

#[test]
fn each_control_socket_serves_one_database() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    for (db, name, other) in [
        ("nb", "OVN_IC_Northbound", "OVN_IC_Southbound"),
        ("sb", "OVN_IC_Southbound", "OVN_IC_Northbound"),
    ] {
        let control = |arguments: &[&str]| program.control(db, arguments);
        assert!(control(&["version"])?.starts_with("ovn-ic-db "));
        assert_eq!(
            control(&["ovsdb-server/list-dbs"])?,
            format!("{name}\n_Server\n")
        );
        let remotes = control(&["ovsdb-server/list-remotes"])?;
        let socket = format!("punix:{}\n", program.socket(db).display());
        assert!(
            remotes.contains("\nptcp:") && remotes.ends_with(&socket),
            "{remotes}"
        );
        assert!(control(&["ovsdb-server/compact", other]).is_err());
        let listed = control(&["list-commands"])?;
        for command in ["exit", "memory/show", "ovsdb-server/compact", "vlog/set"] {
            assert!(listed.contains(&format!("  {command} ")), "{listed}");
        }
        let mut client = program.client(db)?;
        client.call("list_dbs", json!([]))?;
        let memory = control(&["memory/show"])?;
        assert!(memory.contains("sessions:1"), "{memory}");
        // The client is disconnected.
        control(&["ovsdb-server/reconnect"])?;
        assert!(client.call("list_dbs", json!([])).is_err());
        // Each database has its own log levels for files.
        control(&["vlog/set", "ovsdb_server:file:dbg"])?;
        let levels = control(&["vlog/list"])?;
        let line = levels.lines().find(|line| line.starts_with("ovsdb_server"));
        assert_eq!(
            line.map(|line| line.split_whitespace().collect()),
            Some(vec!["ovsdb_server", "INFO", "OFF", "DBG"])
        );
    }
    Ok(())
}

#[test]
fn compaction_keeps_the_rows() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    program.ctl("nb", &["ts-add", "kept"])?;
    for number in 0..50 {
        program.client("nb")?.call(
            "transact",
            json!(["OVN_IC_Northbound", {"op": "update", "table": "Transit_Switch", "where": [],
                "row": {"other_config": ["map", [["n", number.to_string()]]]}}]),
        )?;
    }
    let file = program.database("nb")?;
    let before = std::fs::metadata(&file)?.len();
    program.control("nb", &["ovsdb-server/compact"])?;
    let after = std::fs::metadata(&file)?.len();
    assert!(after < before, "{before} {after}");
    program.ctl("nb", &["ts-add", "later"])?;
    program.signal(Signal::KILL)?;
    program.end()?;
    program.start()?;
    let shown = program.ctl("nb", &["show"])?;
    assert!(shown.contains("kept") && shown.contains("later"), "{shown}");
    Ok(())
}
