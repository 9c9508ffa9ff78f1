//! Tests of `ovn-ic-db ovsdb-server` with clustered files, in clusters with the original `ovsdb-server`.

use std::fs;
use std::os::unix::net::UnixListener;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::cli::Cli;
use test_harness::programs::{Program, tool};
use test_harness::server::{Members, Options, Server, create_database, join_cluster};
use test_harness::text::utf8;
use test_harness::wait::{DEADLINE, eventually, wait_for};

const SCHEMA: &str = r#"{"name":"Things","version":"1.0.0","tables":{"Thing":{"isRoot":true,
    "columns":{"name":{"type":"string"}},"indexes":[["name"]]}}}"#;

/// Returns the options under which a relative Raft address is in the directory of the members.
fn options(members: &Members) -> Options {
    Options {
        environment: vec![("OVS_RUNDIR".into(), members.path("").into())],
        ..Options::default()
    }
}

/// Starts the next member at `unix:INDEX.raft`.
fn add_member(members: &mut Members, program: Program) -> Result<usize> {
    let (address, options) = (format!("unix:{}.raft", members.len()), options(members));
    members.add(program, &address, &options)
}

/// Stops a server by the command `exit`.
fn stop(server: &mut Server) -> Result<()> {
    server.control("exit", &[])?;
    ensure!(
        wait_for("the exit", || server.ended())?.success(),
        "{}",
        server.said()
    );
    server.kill9();
    Ok(())
}

/// Checks that ovn-ic-db does not start with a file, and gives this reason.
fn refuses(members: &Members, file: &str, reason: &str) -> Result<()> {
    let cli = Cli::new()
        .at(&members.path(""))
        .set("OVS_RUNDIR", members.path(""));
    cli.expect(&format!("ovsdb-server --no-chdir {file}"), 1, reason)
        .map(drop)
}

/// Waits with `ovsdb-client` until the database has a state on a server.
fn wait(server: &Server, state: &str) -> Result<()> {
    let socket = format!("unix:{}", server.socket().display());
    let limit = format!("--timeout={}", DEADLINE.as_secs());
    tool("ovsdb-client", [&*limit, "wait", &socket, "Things", state]).map(drop)
}

/// Writes a row. An election can interrupt the transaction, so it is one that can be repeated.
fn add(server: &Server, name: &str) -> Result<()> {
    let operations = [
        json!({"op": "delete", "table": "Thing", "where": [["name", "==", name]]}),
        json!({"op": "insert", "table": "Thing", "row": {"name": name}}),
    ];
    eventually(|| {
        let results = server.client()?.transact("Things", &operations)?;
        ensure!(
            results.len() == 2 && results[1]["uuid"].is_array(),
            "{results:?}"
        );
        Ok(())
    })
}

/// Waits until a server has exactly these rows.
fn has(server: &Server, names: &[&str]) -> Result<()> {
    eventually(|| {
        let select = json!({"op": "select", "table": "Thing", "where": []});
        let results = server.client()?.transact("Things", &[select])?;
        let rows = results[0]["rows"].as_array().context("rows")?;
        let mut found: Vec<_> = rows.iter().filter_map(|row| row["name"].as_str()).collect();
        found.sort_unstable();
        ensure!(found == names, "{found:?}");
        Ok(())
    })
}

#[test]
fn mixed_cluster_works_over_unix_sockets() -> Result<()> {
    let mut members = Members::new(SCHEMA)?;
    // `ovsdb-server` creates the cluster. The stale socket must be replaced.
    drop(UnixListener::bind(members.path("1.raft"))?);
    for program in [Program::OvsdbServer, Program::OvnIcDb, Program::OvnIcDb] {
        let number = add_member(&mut members, program)?;
        wait(&members[number], "connected")?;
    }
    for (number, server) in members.iter().enumerate() {
        add(server, &number.to_string())?;
    }
    for (number, server) in members.iter().enumerate() {
        has(server, &["0", "1", "2"])?;
        let status = server.control("cluster/status", &["Things"])?;
        for of in 0..3 {
            ensure!(status.contains(&format!(" at unix:{of}.raft)")), "{status}");
        }
        ensure!(
            status.contains(&format!("Address: unix:{number}.raft")),
            "{status}"
        );
    }
    members[0].kill9();
    add(&members[3 - members.leader()?], "3")?;
    members[0].start_as(Program::OvnIcDb)?;
    wait(&members[0], "connected")?;
    has(&members[0], &["0", "1", "2", "3"])?;
    for number in 0..3 {
        stop(&mut members[number])?;
        ensure!(!members.path(&format!("{number}.raft")).exists());
        let address = tool(
            "ovsdb-tool",
            ["db-local-address", utf8(members[number].database())?],
        )?;
        ensure!(address == format!("unix:{number}.raft\n"), "{address}");
    }
    let files = members.iter().map(Server::database);
    tool(
        "ovsdb-tool",
        [Path::new("check-cluster")].into_iter().chain(files),
    )
    .map(drop)
}

#[test]
fn cluster_survives_two_crashes_and_a_leaving_member() -> Result<()> {
    let mut members = Members::new(SCHEMA)?;
    for program in [Program::OvnIcDb; 4]
        .into_iter()
        .chain([Program::OvsdbServer])
    {
        let number = add_member(&mut members, program)?;
        wait(&members[number], "connected")?;
    }
    members.wait_until_whole()?;
    add(&members[2], "a")?;
    members[..2].iter_mut().for_each(Server::kill9);
    members.leader()?;
    add(&members[3], "b")?;
    for server in &mut members[..2] {
        server.start_again()?;
        wait(server, "connected")?;
        has(server, &["a", "b"])?;
    }
    let leader = members.leader()?;
    let leaves = if leader < 4 { leader } else { 0 };
    members[leaves].control("cluster/leave", &["Things"])?;
    wait(&members[leaves], "removed")?;
    let names = members[leaves].client()?.call("list_dbs", json!([]))?;
    ensure!(names == json!(["_Server"]), "{names}");
    stop(&mut members[leaves])?;
    refuses(&members, &format!("{leaves}.db"), "has left the cluster")?;
    // A new server can join at the same address.
    let mut others: Vec<_> = (0..5)
        .map(|number| members.address(number).to_owned())
        .collect();
    let (address, options) = (others.remove(leaves), options(&members));
    let new = members.add_through(Program::OvnIcDb, &address, &others, &options)?;
    wait(&members[new], "connected")?;
    has(&members[new], &["a", "b"])
}

#[test]
fn standalone_clustered_and_joining_databases_are_served_together() -> Result<()> {
    let mut members = Members::new(SCHEMA)?;
    let [schema, alone, waiting] =
        ["Alone", "alone.db", "waiting.db"].map(|name| members.path(name));
    fs::write(&schema, SCHEMA.replace("Things", "Alone"))?;
    create_database(&alone, &schema)?;
    join_cluster(
        &waiting,
        "Waiting",
        "unix:w.raft",
        &["unix:none.raft".to_owned()],
    )?;
    let options = Options {
        arguments: vec![alone.into(), waiting.into()],
        ..options(&members)
    };
    members.add(Program::OvnIcDb, "unix:0.raft", &options)?;
    wait(&members[0], "connected")?;
    add(&members[0], "a")?;
    let mut client = members[0].client()?;
    let names = client.call("list_dbs", json!([]))?;
    ensure!(
        names == json!(["Alone", "Things", "Waiting", "_Server"]),
        "{names}"
    );
    let insert = json!({"op": "insert", "table": "Thing", "row": {"name": "b"}});
    let results = client.transact("Alone", &[insert])?;
    ensure!(results[0].get("uuid").is_some(), "{results:?}");
    let asked = client.call("get_schema", json!(["Waiting"]));
    let refused = asked.expect_err("it has no contents").to_string();
    ensure!(
        refused.contains("has not completed joining its cluster"),
        "{refused}"
    );
    let status = members[0].control("cluster/status", &["Waiting"])?;
    ensure!(status.contains("Status: joining cluster"), "{status}");
    let select = json!({"op": "select", "table": "Database", "where": [["name", "==", "Waiting"]],
        "columns": ["connected", "leader", "model", "schema"]});
    let rows = client.transact("_Server", &[select])?[0]["rows"].clone();
    let expected =
        json!([{"connected": false, "leader": false, "model": "clustered", "schema": ["set", []]}]);
    ensure!(rows == expected, "{rows}");
    // A second server cannot use the address while the first one is running.
    fs::copy(members.path("0.db"), members.path("copy.db"))?;
    refuses(&members, "copy.db", "in use by a live server")?;
    stop(&mut members[0])?;
    ensure!(!members.path("0.raft").exists() && !members.path("w.raft").exists());
    Ok(())
}

#[test]
fn wait_for_connected_ends_when_server_has_joined() -> Result<()> {
    let mut members = Members::new(SCHEMA)?;
    add_member(&mut members, Program::OvnIcDb)?;
    members[0].kill9();
    add_member(&mut members, Program::OvnIcDb)?;
    let mut client = members[1].client()?;
    let until = |connected: bool| -> Value {
        json!(["_Server", {"op": "wait", "table": "Database", "where": [["name", "==", "Things"]],
            "columns": ["connected"], "until": "==", "rows": [{"connected": connected}]}])
    };
    // Clients that are not aware of database changes are disconnected when a database connects.
    client.call("set_db_change_aware", json!([true]))?;
    client.call("transact", until(false))?;
    let waits = client.request("transact", until(true))?;
    members[0].start_again()?;
    client.reply(&waits)?;
    Ok(())
}
