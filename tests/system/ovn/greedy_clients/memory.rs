//! The memory limit covers every way in which clients can make a server hold or produce data. Other clients are still
//! served.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::stranger::memory;
use test_harness::programs::Program;
use test_harness::server::{Options, Server, Source};
use test_harness::wait::{DEADLINE, wait_for};
use test_harness::witness::Witness;

use super::MIB;

/// The witness uses `t`. `u` has [`ROWS`] rows, which are about 0.4 MB as JSON.
const SCHEMA: &str = r#"{"name":"d","version":"1.0.0","tables":{
 "t":{"isRoot":true,"columns":{"i":{"type":"integer"},"s":{"type":"string"}}},
 "u":{"isRoot":true,"columns":{"i":{"type":"integer"},"s":{"type":"string"},
  "set":{"type":{"key":"integer","min":0,"max":"unlimited"}}}}}}"#;
const ROWS: usize = 500;
/// Growth of the resident memory that a limit of 16 MiB allows, with the history and with what is freed but resident.
/// Each test asks for more than twice as much.
const MAX_GROWTH: u64 = 96 * MIB;

/// Starts a server with a limit, and with the rows of `u`.
pub fn start(limit: &str) -> Result<Server> {
    let options = Options {
        environment: vec![("OVN_IC_DB_CLIENT_MEMORY".into(), limit.into())],
        ..Options::default()
    };
    let server = Server::start(
        Program::OvnIcDb,
        &Source::SchemaText(SCHEMA.into()),
        &options,
    )?;
    let insert = |i| json!({"op": "insert", "table": "u", "row": {"i": i, "s": "x".repeat(700)}});
    server
        .client()?
        .transact("d", &(0..ROWS).map(insert).collect::<Vec<_>>())?;
    Ok(server)
}

/// Runs greedy clients, which stay connected as long as the result lives, and checks the server beside them.
fn beside_witness<T>(greedy: impl FnOnce(&Server) -> Result<T>) -> Result<()> {
    let server = start("16MiB")?;
    let mut witness = Witness::start(&server)?;
    let before = server.resident_bytes()?;
    let _clients = greedy(&server)?;
    witness.check()?;
    let (peak, _) = memory(server.pid().context("the server has exited")?)?;
    let grown = peak.saturating_sub(before);
    ensure!(grown < MAX_GROWTH, "memory grew by {} MiB", grown / MIB);
    Ok(())
}

fn wait_for_log(server: &Server, text: &str) -> Result<()> {
    let is_logged = || Ok(server.said().contains(text).then_some(()));
    wait_for(text, is_logged)
}

fn select() -> Value {
    json!({"op": "select", "table": "u", "where": []})
}

fn set_text(condition: Value, text: String) -> Value {
    json!({"op": "update", "table": "u", "where": condition, "row": {"s": text}})
}

fn request(id: usize, method: &str, params: Value) -> Vec<u8> {
    json!({"id": id, "method": method, "params": params})
        .to_string()
        .into()
}

/// Opens connections that each send one text and read nothing. The server may close them at any time.
fn crowd(server: &Server, count: usize, text: impl Fn(usize) -> Vec<u8>) -> Result<Vec<Client>> {
    let connect = |number| {
        let mut client = server.client()?;
        let _ = client.send_bytes(&text(number));
        Ok(client)
    };
    (0..count).map(connect).collect()
}

#[test]
fn transaction_that_would_produce_too_much_fails_and_changes_nothing() -> Result<()> {
    let numbers: Vec<usize> = (0..20_000).collect();
    let grow = json!({"op": "mutate", "table": "u", "where": [], "mutations": [["set", "insert", ["set", numbers]]]});
    let cases = [
        vec![select(); 600],
        [vec![set_text(json!([]), "y".into())], vec![select(); 3000]].concat(),
        vec![set_text(json!([]), "y".repeat(500_000))],
        // Each of these characters takes six bytes in the record.
        vec![set_text(json!([]), "\u{1}".repeat(10_000))],
        vec![grow],
    ];
    beside_witness(|server| {
        let mut client = server.client()?;
        let before = client.transact("d", &[select()])?;
        for (number, operations) in cases.iter().enumerate() {
            let results = client.transact("d", operations)?;
            ensure!(
                results[0]["error"] == "resources exhausted",
                "case {number}"
            );
            ensure!(results.len() == operations.len(), "case {number}");
        }
        ensure!(client.transact("d", &[select()])? == before);
        wait_for_log(
            server,
            "request refused (memory limit of 8 MiB for the results of one request",
        )
    })
}

#[test]
fn conversion_that_adds_too_many_columns_is_refused() -> Result<()> {
    let mut schema: Value = serde_json::from_str(SCHEMA)?;
    for number in 0..10_000 {
        schema["tables"]["u"]["columns"][format!("c{number}")] = json!({"type": "integer"});
    }
    beside_witness(|server| {
        let refusal = server.client()?.call("convert", json!(["d", schema])).err();
        let refusal = refusal.context("converted")?.to_string();
        ensure!(refusal.contains("resources exhausted"), "{refusal}");
        Ok(())
    })
}

#[test]
fn what_a_session_keeps_is_limited_in_bytes() -> Result<()> {
    let text = "x".repeat(1 << 20);
    let wait =
        json!({"op": "wait", "table": "u", "where": [], "columns": [], "until": "==", "rows": []});
    let kinds: [&dyn Fn(usize) -> Vec<u8>; 4] = [
        &|n| {
            request(
                n,
                "transact",
                json!(["d", wait, {"op": "comment", "comment": text}]),
            )
        },
        &|n| request(n, "lock", json!([format!("l{n}{text}")])),
        &|n| {
            request(
                n,
                "monitor_cond",
                json!(["d", n, {"u": [{"where": [["s", "==", format!("{n}{text}")]]}]}]),
            )
        },
        &|n| request(n, "monitor", json!(["d", format!("{n}{text}"), {}])),
    ];
    for kind in kinds {
        beside_witness(|server| {
            let mut client = server.client()?;
            // The client stops when it is disconnected.
            let _ = (0..30).try_for_each(|number| client.send_bytes(&kind(number)));
            wait_for_log(server, "memory limit of 15 MiB for one session")?;
            Ok(client)
        })?;
    }
    Ok(())
}

#[test]
fn client_whose_monitors_multiply_an_update_is_disconnected() -> Result<()> {
    beside_witness(|server| {
        let mut client = server.client()?;
        for n in 0..600 {
            let table = json!({"where": [["i", "!=", ROWS + n]], "select": {"initial": false}});
            client.call("monitor_cond", json!(["d", n, {"u": [table]}]))?;
        }
        server
            .client()?
            .transact("d", &[set_text(json!([]), "y".repeat(700))])?;
        // Any request has the session fetch all its updates.
        let _ = client.request("echo", json!([]));
        wait_for_log(server, "connection dropped (memory limit")?;
        Ok(client)
    })
}

#[test]
fn incomplete_messages_of_many_clients_share_the_limit() -> Result<()> {
    let text = [b"[\"".as_slice(), &[b'x'; 2 << 20]].concat();
    beside_witness(|server| crowd(server, 100, |_| text.clone()))
}

#[test]
fn clients_that_do_not_read_give_way_to_one_that_does() -> Result<()> {
    beside_witness(|server| {
        let selects = |_| request(0, "transact", json!(["d", select(), select(), select()]));
        let clients = crowd(server, 200, selects)?;
        wait_for_log(server, "memory limit of 16 MiB for all sessions")?;
        let mut reader = server.client()?;
        wait_for("a reply as long as the unread ones", || {
            let results = reader.transact("d", &[select(), select(), select()]);
            if results.is_err() {
                reader = server.client()?;
            }
            Ok(results.ok().filter(|results| results[2]["rows"].is_array()))
        })?;
        Ok(clients)
    })
}

/// Their buffers grow at the same time, and each step leaves a copy and freed memory behind.
#[test]
fn concurrent_large_replies_keep_resident_memory_near_the_limit() -> Result<()> {
    const LIMIT: u64 = 128 * MIB;
    let server = start(&LIMIT.to_string())?;
    // With this many rows, each transaction has a thread of its own.
    let params = [vec![json!("d")], vec![select(); 30]].concat();
    let selects = request(0, "transact", params.into());
    let before = server.resident_bytes()?;
    let mut clients = crowd(&server, 30, |_| selects.clone())?;
    wait_for_log(&server, "memory limit of 128 MiB for all sessions")?;
    Witness::start(&server)?.check()?;
    for client in &mut clients {
        // The reply, a refusal or the end of the connection shows that the server has done its work.
        let _ = client.receive();
    }
    let (peak, _) = memory(server.pid().context("the server has exited")?)?;
    let grown = peak.saturating_sub(before);
    ensure!(grown < LIMIT / 4 * 5, "memory grew by {} MiB", grown / MIB);
    wait_for("freed memory", || {
        Ok((server.resident_bytes()? < before + LIMIT / 8).then_some(()))
    })
}

/// Replaces a value of 2 MiB.
fn replace_large_value(server: &Server, number: usize) -> Result<Vec<Value>> {
    let text = format!("{number}{}", "y".repeat(2 << 20));
    let update = set_text(json!([["i", "==", 0]]), text);
    server.client()?.transact("d", &[update])
}

#[test]
fn history_keeps_a_limited_size_of_replaced_values() -> Result<()> {
    beside_witness(|server| {
        for number in 0..100 {
            ensure!(replace_large_value(server, number)? == [json!({"count": 1})]);
        }
        Ok(())
    })
}

#[test]
fn old_versions_of_clients_that_do_not_read_count() -> Result<()> {
    beside_witness(|server| {
        let mut clients = Vec::new();
        for number in 0..100 {
            let monitor = request(0, "monitor", json!(["d", 0, {"t": {"columns": ["i"]}}]));
            let echo = request(1, "echo", json!(["x".repeat(600_000)]));
            clients.extend(crowd(server, 1, |_| [&monitor[..], &echo].concat())?);
            // The writer is the greediest until the others have held their memory for some seconds.
            let _ = replace_large_value(server, number);
        }
        wait_for_log(server, "memory limit of 16 MiB for all sessions")?;
        Ok(clients)
    })
}

#[test]
fn sent_bytes_are_freed_while_a_client_keeps_a_backlog() -> Result<()> {
    const REPLIES: usize = 4000;
    beside_witness(|server| {
        let mut reader = UnixStream::connect(server.socket())?;
        reader.set_read_timeout(Some(DEADLINE))?;
        let mut writer = reader.try_clone()?;
        let select = json!({"op": "select", "table": "u", "where": [["i", "<", 15]]});
        let requests = request(0, "transact", json!(["d", select])).repeat(REPLIES);
        let writing = std::thread::spawn(move || {
            writer.write_all(&requests)?;
            writer.shutdown(std::net::Shutdown::Write)
        });
        let before = server.resident_bytes()?;
        let mut peak = before;
        let (mut received, mut buffer) = (0, [0; 16 << 10]);
        while let count @ 1.. = reader.read(&mut buffer)? {
            received += count;
            std::thread::sleep(Duration::from_millis(1));
            peak = peak.max(server.resident_bytes()?);
        }
        writing.join().expect("no panic")?;
        ensure!(received > REPLIES * 15 * 700, "only {received} bytes");
        ensure!(
            peak - before < 12 * MIB,
            "memory grew by {} MiB",
            (peak - before) / MIB
        );
        Ok(())
    })
}
