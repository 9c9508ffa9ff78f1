//! Remotes that are configured by commands and by the database itself.

use std::net::{Ipv4Addr, TcpListener};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::ports::free_port;
use test_harness::programs::Program;
use test_harness::server::Server;
use test_harness::wait::wait_for;

use crate::ovn::server_command::{reply, schema, start};

const BOTH: [Program; 2] = [Program::OvsdbServer, Program::OvnIcDb];

/// A schema of a database that configures the remotes of its server.
const MANAGED: &str = r#"{"name":"D","version":"1.0.0","tables":{
"Root":{"isRoot":true,"maxRows":1,"columns":{
"names":{"type":{"key":"string","min":0,"max":"unlimited"}},
"connections":{"type":{"key":{"type":"uuid","refTable":"Connection"},"min":0,"max":"unlimited"}}}},
"Connection":{"columns":{"target":{"type":"string"},
"max_backoff":{"type":{"key":"integer","min":0,"max":1}},
"inactivity_probe":{"type":{"key":"integer","min":0,"max":1}},
"read_only":{"type":"boolean"},
"is_connected":{"type":"boolean","ephemeral":true},
"status":{"type":{"key":"string","value":"string","min":0,"max":"unlimited"},"ephemeral":true}}},
"T":{"isRoot":true,"columns":{"n":{"type":"integer"}}}}}"#;

const MANAGED_REMOTES: [&str; 2] = ["--remote=db:D,Root,names", "--remote=db:D,Root,connections"];

fn command_replies(server: &Server) -> Vec<String> {
    let steps: [(&str, &[&str]); 12] = [
        ("ovsdb-server/list-remotes", &[]),
        ("ovsdb-server/add-remote", &["punix:more.sock"]),
        ("ovsdb-server/add-remote", &["punix:more.sock"]),
        ("ovsdb-server/list-remotes", &[]),
        ("ovsdb-server/add-remote", &["db:B,T,n"]),
        ("ovsdb-server/add-remote", &["db:B,T,none"]),
        ("ovsdb-server/add-remote", &["db:B,None,n"]),
        ("ovsdb-server/add-remote", &["db:None,T,n"]),
        ("ovsdb-server/add-remote", &["db:B"]),
        ("ovsdb-server/remove-remote", &["punix:none"]),
        ("ovsdb-server/remove-remote", &["db:B,T,n"]),
        ("ovsdb-server/list-remotes", &[]),
    ];
    let path = server.folder().display().to_string();
    let status = steps.map(|(command, arguments)| {
        let text = reply(server, command, arguments);
        format!("{command} {arguments:?}: {text}").replace(&path, "FOLDER")
    });
    status.to_vec()
}

#[test]
fn remote_commands_reply_as_ovsdb_server() -> Result<()> {
    let status = BOTH.map(|program| -> Result<_> {
        let folder = tempfile::tempdir()?;
        // The server creates relative sockets in this directory.
        let mut options = test_harness::server::Options::default();
        options
            .environment
            .push(("OVS_RUNDIR".into(), folder.path().into()));
        let source = test_harness::server::Source::SchemaText(schema("B"));
        let server = Server::start(program, &source, &options)?;
        let status = command_replies(&server);
        let socket = folder.path().join("more.sock");
        wait_for("the new socket", || {
            Ok(Client::unix(&socket).ok().map(|_| ()))
        })?;
        server.control("ovsdb-server/remove-remote", &["punix:more.sock"])?;
        wait_for("its end", || Ok((!socket.exists()).then_some(())))?;
        Ok(status)
    });
    let [ovsdb_server, ovn_ic_db] = status;
    assert_eq!(ovn_ic_db?, ovsdb_server?);
    Ok(())
}

fn insert(server: &Server, rows: &[Value]) -> Result<()> {
    let results = server.client()?.transact("D", rows)?;
    ensure!(results.len() == rows.len(), "{results:?}");
    Ok(())
}

/// Returns the columns that the server writes: `is_connected`, and the keys of `status`.
fn status(server: &Server) -> Result<(Value, Vec<String>)> {
    let select = json!({"op": "select", "table": "Connection", "where": [],
        "columns": ["is_connected", "status"]});
    let results = server.client()?.transact("D", &[select])?;
    let row = results[0]["rows"][0].clone();
    let pairs = row["status"][1].as_array().cloned().unwrap_or_default();
    let keys = pairs.iter().filter_map(|pair| pair[0].as_str());
    let mut keys: Vec<String> = keys.map(str::to_owned).collect();
    keys.sort();
    Ok((row["is_connected"].clone(), keys))
}

/// Lets a server listen on a read-only port from a row. Returns the state that the server writes to the row.
fn listen_on_configured_port(program: Program) -> Result<Vec<(Value, Vec<String>)>> {
    let server = start(program, MANAGED, &MANAGED_REMOTES)?;
    let (port, named) = (free_port()?, free_port()?);
    insert(
        &server,
        &[
            json!({"op": "insert", "table": "Root", "row": {"names": format!("ptcp:{named}:127.0.0.1"),
                "connections": ["set", [["named-uuid", "c"]]]}}),
            json!({"op": "insert", "table": "Connection", "uuid-name": "c",
                "row": {"target": format!("ptcp:{port}:127.0.0.1"), "read_only": true,
                    "inactivity_probe": 3_600_000}}),
        ],
    )?;
    let connect = |port: u16| {
        wait_for("the port that is named", || {
            Ok(Client::tcp((Ipv4Addr::LOCALHOST, port).into()).ok())
        })
    };
    let change = [json!({"op": "insert", "table": "T", "row": {"n": 1}})];
    connect(named)?.transact("D", &change)?;
    let mut first = connect(port)?;
    let refused = first.transact("D", &change)?;
    ensure!(refused[0]["error"] == "not allowed", "{refused:?}");
    first.call("list_dbs", json!([]))?;
    let mut states = vec![wait_for("a client in the row", || {
        let status = status(&server)?;
        Ok((status.0 == json!(true)).then_some(status))
    })?];
    let mut second = connect(port)?;
    second.call("list_dbs", json!([]))?;
    states.push(wait_for("two clients in the row", || {
        let status = status(&server)?;
        Ok(status
            .1
            .contains(&"n_connections".to_owned())
            .then_some(status))
    })?);
    // When the row is removed, the server closes the port and its sessions.
    let none =
        json!({"op": "update", "table": "Root", "where": [], "row": {"connections": ["set", []]}});
    insert(&server, &[none])?;
    while first.receive_or_end()?.is_some() {}
    wait_for("the end of listening", || {
        let refused = Client::tcp((Ipv4Addr::LOCALHOST, port).into());
        Ok(refused.is_err().then_some(()))
    })?;
    Ok(states)
}

#[test]
fn database_remotes_report_status() -> Result<()> {
    let ovsdb_server = listen_on_configured_port(Program::OvsdbServer).context("ovsdb-server")?;
    assert_eq!(
        listen_on_configured_port(Program::OvnIcDb).context("ovn-ic-db")?,
        ovsdb_server
    );
    Ok(())
}

/// Lets a server connect to a client that listens. Returns the keys of `status` in the row.
fn connect_to_client(program: Program) -> Result<Vec<String>> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let server = start(program, MANAGED, &[MANAGED_REMOTES[1]])?;
    let target = format!("tcp:127.0.0.1:{}", listener.local_addr()?.port());
    insert(
        &server,
        &[
            json!({"op": "insert", "table": "Root", "row": {"connections": ["set", [["named-uuid", "c"]]]}}),
            json!({"op": "insert", "table": "Connection", "uuid-name": "c",
                "row": {"target": target, "inactivity_probe": 0}}),
        ],
    )?;
    let (stream, _) = listener.accept()?;
    let mut client = Client::accepted(stream)?;
    let names = client.call("list_dbs", json!([]))?;
    ensure!(names.to_string().contains("\"D\""), "{names}");
    client.call("lock", json!(["l"]))?;
    let (_, keys) = wait_for("the connection in the row", || {
        let status = status(&server)?;
        let held = status.1.contains(&"locks_held".to_owned());
        Ok((held && status.0 == json!(true)).then_some(status))
    })?;
    // The server connects again.
    drop(client);
    let (stream, _) = listener.accept()?;
    Client::accepted(stream)?.call("list_dbs", json!([]))?;
    Ok(keys)
}

#[test]
fn server_connects_to_configured_client() -> Result<()> {
    let ovsdb_server = connect_to_client(Program::OvsdbServer).context("ovsdb-server")?;
    assert_eq!(
        connect_to_client(Program::OvnIcDb).context("ovn-ic-db")?,
        ovsdb_server
    );
    Ok(())
}
