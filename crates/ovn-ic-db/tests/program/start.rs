//! Tests of the program's start.

use std::fs;
use std::net::Ipv4Addr;

use anyhow::Result;
use serde_json::json;
use test_harness::client::Client;
use test_harness::node::Node;
use test_harness::wait::wait_for;

#[test]
fn first_start_creates_both_databases() -> Result<()> {
    let mut program = Node::started()?;
    for (db, name) in [("nb", "OVN_IC_Northbound"), ("sb", "OVN_IC_Southbound")] {
        let port = program.port(db)?;
        for mut client in [
            Client::tcp((Ipv4Addr::LOCALHOST, port).into())?,
            program.client(db)?,
        ] {
            assert_eq!(
                client.call("list_dbs", json!([]))?,
                json!([name, "_Server"])
            );
        }
        let pid = fs::read_to_string(program.path(&format!("run/ovn_ic_{db}_db.pid")))?;
        assert_eq!(pid.trim().parse().ok(), program.pid());
        let log = program.wait_for_log(db, " rows, on")?;
        let file = program.database(db)?;
        let line = log
            .lines()
            .find(|line| line.contains(name))
            .unwrap_or_default();
        for part in [
            ", schema ",
            if db == "nb" { " 1 rows" } else { " 0 rows" },
            &file.display().to_string(),
            &format!("ptcp:{port}:"),
        ] {
            assert!(line.contains(part), "{part}: {log}");
        }
        // Each log file has only the lines of its own database.
        assert_eq!(log.matches(": new database").count(), 1, "{log}");
    }
    assert_eq!(program.switches()?, "");
    assert_eq!(program.zones()?, "");
    program.add_switch("mine")?;
    program.insert("sb", "Availability_Zone", &json!({"name": "zone"}))?;
    program.stop()?;
    program.start()?;
    assert_eq!(program.switches()?, "mine");
    assert_eq!(program.zones()?, "zone");
    Ok(())
}

#[test]
fn only_configured_addresses_accept_clients() -> Result<()> {
    let mut program = Node::new()?.on_addresses("127.0.0.2,127.0.0.3")?;
    program.start()?;
    let remotes = program.control("nb", &["ovsdb-server/list-remotes"])?;
    let port = program.port("nb")?;
    for (last, listens) in [(1, false), (2, true), (3, true)] {
        let address = Ipv4Addr::new(127, 0, 0, last);
        let connected = Client::tcp((address, port).into());
        assert_eq!(connected.is_ok(), listens, "{address}: {remotes}");
    }
    // The remotes are two addresses, the Unix socket, and the one that the database configures.
    assert_eq!(remotes.lines().count(), 2 + 2, "{remotes}");
    Ok(())
}

#[test]
fn databases_have_separate_locks() -> Result<()> {
    let program = Node::started()?;
    let mut clients = [program.client("nb")?, program.client("sb")?];
    for client in &mut clients {
        let locked = client.call("lock", json!(["ovn_ic"]))?;
        assert_eq!(locked, json!({"locked": true}));
    }
    Ok(())
}

#[test]
fn sockets_are_open_before_databases_are_loaded() -> Result<()> {
    const ROWS: usize = 50_000;
    // A test that stalls comes too late, and tries again. A server that loads first fails each attempt.
    let (mut program, mut names) = wait_for("a reply before any database is loaded", || {
        let mut program = Node::new()?;
        program.large_file(ROWS)?;
        program.launch()?;
        let loaded = program.wait("the control socket", |program| {
            Ok(program.control("sb", &["ovsdb-server/list-dbs"]).ok())
        })?;
        let names = program.run_files()?;
        Ok((loaded == "_Server\n").then_some((program, names)))
    })?;
    names.retain(|name| !name.ends_with(".tmp"));
    let mut expected = Vec::new();
    for db in ["nb", "sb"] {
        expected.extend(["ctl", "pid", "sock"].map(|end| format!("ovn_ic_{db}_db.{end}")));
    }
    assert_eq!(names, expected);
    // A client that connects while the file is loaded has to wait.
    let mut client = Client::tcp((Ipv4Addr::LOCALHOST, program.port("nb")?).into())?;
    let select = json!(["OVN_IC_Northbound", {"op": "select", "table": "Transit_Switch",
        "where": [["name", "==", "s1"]], "columns": ["name"]}]);
    let reply = client.call("transact", select)?;
    assert_eq!(reply[0]["rows"], json!([{"name": "s1"}]));
    program.wait_for_output(&format!("{ROWS} rows"))?;
    Ok(())
}
