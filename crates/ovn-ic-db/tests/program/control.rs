//! Tests of the control sockets.

use anyhow::Result;
use rustix::process::Signal;
use serde_json::json;
use test_harness::node::Node;
use test_harness::wait::wait_for;

#[test]
fn each_control_socket_serves_one_database() -> Result<()> {
    let program = Node::started()?;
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
        assert_eq!(control(&["ovsdb-server/sync-status"])?, "state: active\n");
        let listed = control(&["list-commands"])?;
        for command in ["exit", "memory/show", "ovsdb-server/compact", "vlog/set"] {
            assert!(listed.contains(&format!("  {command} ")), "{listed}");
        }
        let mut client = program.client(db)?;
        client.call("list_dbs", json!([]))?;
        // The connection that checked whether the server is running may not be closed yet.
        wait_for("one session", || {
            Ok(control(&["memory/show"])?
                .contains("sessions:1")
                .then_some(()))
        })?;
        // The client is disconnected.
        control(&["ovsdb-server/reconnect"])?;
        assert_eq!(client.receive_or_end()?, None);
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
    let mut program = Node::started()?;
    program.add_switch("kept")?;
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
    program.add_switch("later")?;
    program.signal(Signal::KILL)?;
    program.end()?;
    program.start()?;
    let shown = program.switches()?;
    assert!(shown.contains("kept") && shown.contains("later"), "{shown}");
    Ok(())
}
