//! Thousands of connections, and more than the open-file limit allows.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::ports::free_port;
use test_harness::programs::Program;
use test_harness::server::{Options, Server, Source};
use test_harness::wait::{eventually, wait_for};
use test_harness::witness::{SCHEMA, Witness};

use super::{MIB, allow_files, start};

/// Starts a server with a TCP port that has no inactivity probe, which would close the first connections while a slow
/// machine opens the last. Only a remote in the database has that setting.
fn start_with_tcp(file_limit: Option<u32>) -> Result<(Server, SocketAddr)> {
    let mut schema: Value = serde_json::from_str(SCHEMA)?;
    schema["tables"]["root"] = json!({"isRoot": true,
        "columns": {"remote": {"type": {"key": {"type": "uuid", "refTable": "remote"}}}}});
    schema["tables"]["remote"] =
        json!({"columns": {"target": {"type": "string"}, "inactivity_probe": {"type": "integer"}}});
    let options = Options {
        arguments: vec!["--remote=db:d,root,remote".into()],
        file_limit,
        ..Options::default()
    };
    let source = Source::SchemaText(schema.to_string());
    let server = Server::start(Program::OvnIcDb, &source, &options)?;
    let port = free_port()?;
    let row = json!({"target": format!("ptcp:{port}:127.0.0.1"), "inactivity_probe": 0});
    let inserts = [
        json!({"op": "insert", "table": "remote", "uuid-name": "r", "row": row}),
        json!({"op": "insert", "table": "root", "row": {"remote": ["named-uuid", "r"]}}),
    ];
    server.client()?.transact("d", &inserts)?;
    let address = (Ipv4Addr::LOCALHOST, port).into();
    eventually(|| Client::tcp(address)?.call("echo", json!([])))?;
    Ok((server, address))
}

#[test]
fn server_serves_two_thousand_connections() -> Result<()> {
    const COUNT: usize = 2000;
    allow_files(8192)?;
    let (server, address) = start_with_tcp(None)?;
    let mut witness = Witness::start(&server)?;
    // A reply shows that the server has accepted the connections of the witness.
    witness.check()?;
    let before = (server.open_files()?, server.resident_bytes()?);
    let mut clients = Vec::new();
    for index in 0..COUNT {
        let opened = if index % 2 == 0 {
            Client::unix(&server.socket())
        } else {
            Client::tcp(address)
        };
        clients.push(opened.with_context(|| format!("connection {index}"))?);
    }
    let mut ids = Vec::new();
    for client in &mut clients {
        ids.push(client.request("echo", json!(["here"]))?);
    }
    for (client, id) in clients.iter_mut().zip(&ids) {
        assert_eq!(client.reply(id)?["result"], json!(["here"]));
    }
    witness.check()?;
    let grown = server.resident_bytes()?.saturating_sub(before.1);
    println!("{} KiB a connection", grown / 1024 / COUNT as u64);
    assert!(grown < 64 * MIB, "memory grew by {} MiB", grown / MIB);
    drop(clients);
    wait_for("the end of the connections", || {
        Ok((server.open_files()? <= before.0).then_some(()))
    })?;
    witness.check()?;
    Ok(())
}

#[test]
fn connections_beyond_file_limit_wait() -> Result<()> {
    allow_files(8192)?;
    let server = start(&Options {
        file_limit: Some(80),
        ..Options::default()
    })?;
    let mut witness = Witness::start(&server)?;
    let mut clients = Vec::new();
    for _ in 0..200 {
        clients.push(server.client()?);
    }
    for _ in 0..10 {
        witness.check()?;
    }
    // A server that kept trying to accept the connections would never go this long without using a CPU.
    wait_for("an idle server", || {
        let before = server.processor_time()?;
        std::thread::sleep(Duration::from_millis(600));
        Ok((server.processor_time()? == before).then_some(()))
    })?;
    witness.check()?;
    // The waiting clients have left descriptors for the control socket and for a new file.
    server.control("ovsdb-server/compact", &[])?;
    // Waiting connections are accepted when others are closed.
    let mut last = clients.split_off(190);
    drop(clients);
    for client in &mut last {
        client.call("echo", json!([]))?;
    }
    witness.check()?;
    Ok(())
}

#[test]
fn flood_of_tcp_connections_leaves_room_for_local_clients() -> Result<()> {
    allow_files(8192)?;
    let (server, address) = start_with_tcp(Some(512))?;
    let flood: Vec<Client> = (0..600)
        .map(|_| Client::tcp(address))
        .collect::<Result<_, _>>()?;
    wait_for("the log line about the limit", || {
        Ok(server.said().contains("accept failed").then_some(()))
    })?;
    let open = server.open_files()?;
    ensure!(open < 450, "{open} of 512 descriptors are in use");
    Witness::start(&server)?.check()?;
    server.control("ovsdb-server/compact", &[])?;
    drop(flood);
    Client::tcp(address)?.call("echo", json!([]))?;
    Ok(())
}
