//! Relays whose source is `ovsdb-server` or another relay.

use std::path::Path;

use ovsdb_fixtures::replication::SCHEMA;
use ovsdb_fixtures::replication::client::{Client, wait_for_data, wait_for_same};
use ovsdb_fixtures::replication::local_server::LocalServer;
use serde_json::{Value, json};
use test_harness::programs::{Program, tool};
use test_harness::server::{Members, Options};

use super::{ovsdb_relay, ovsdb_standalone};

/// Returns transactions that succeed and others that fail.
fn transactions() -> Vec<Value> {
    let insert = |n: i64| json!({"op": "insert", "table": "T", "row": {"n": n}});
    vec![
        json!([insert(1), {"op": "insert", "table": "U", "uuid-name": "u", "row": {"name": "x"}},
            {"op": "mutate", "table": "T", "where": [],
             "mutations": [["weak", "insert", ["named-uuid", "u"]]]}]),
        json!([insert(1)]),
        json!([{"op": "select", "table": "T", "where": [], "columns": ["n", "weak"]}]),
        json!([{"op": "update", "table": "T", "where": [["n", "==", 1]],
            "row": {"set": ["set", ["a", "b"]], "map": ["map", [["pi", 3.25], ["e", -1e300]]]}}]),
        json!([{"op": "mutate", "table": "T", "where": [],
            "mutations": [["set", "insert", "c"], ["map", "delete", ["set", ["e"]]]]}]),
        json!([insert(2), {"op": "abort"}]),
        json!([{"op": "insert", "table": "T", "row": {"n": "two"}}]),
        json!([{"op": "wait", "table": "T", "where": [], "columns": ["n"], "until": "==",
            "rows": [{"n": 1}], "timeout": 0}, insert(3)]),
        json!([{"op": "wait", "table": "T", "where": [], "columns": ["n"], "until": "!=",
            "rows": [{"n": 1}, {"n": 3}], "timeout": 0}, insert(4)]),
        json!([{"op": "assert", "lock": "l"}, insert(5)]),
        json!([{"op": "comment", "comment": "hello"}]),
        json!([{"op": "commit", "durable": true}]),
        json!([{"op": "delete", "table": "U", "where": []}]),
        json!([{"op": "delete", "table": "T", "where": [["n", "==", 77]]}]),
        json!([{"op": "what"}]),
        json!([{"op": "select", "table": "T", "where": [["n", "==", 1]]}]),
    ]
}

/// Executes the transactions while the client monitors the tables. Returns all replies and updates.
fn run_transactions(client: &mut Client) -> String {
    let monitor = json!(["D", "m", {"T": [{"columns": ["n", "set", "map", "weak"]}], "U": [{"columns": ["name"]}]},
        "00000000-0000-0000-0000-000000000000"]);
    let first = client.call("monitor_cond_since", monitor);
    let mut messages = format!("{}\n", first["result"][2]);
    for transaction in transactions() {
        let id = client.send_transact(&transaction);
        loop {
            let mut message = client.receive().expect("a message");
            if let Some(results) = message["result"].as_array_mut() {
                // These texts have two rows in random order, or depend on the elapsed time.
                let varies =
                    |error: &Value| error == "constraint violation" || error == "timed out";
                for error in results.iter_mut().filter(|result| varies(&result["error"])) {
                    error["details"] = Value::Null;
                }
            }
            if message["method"] == "update3" {
                // Transaction IDs differ, as a standalone server has none.
                message["params"][1] = Value::Null;
            }
            let done = message["id"] == id;
            messages.push_str(&format!("{message}\n"));
            if done {
                break;
            }
        }
    }
    without_uuids(&messages)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relay_sends_same_messages_as_ovsdb_server() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let first = ovsdb_standalone(SCHEMA);
    let second = ovsdb_standalone(SCHEMA);
    let ovsdb = ovsdb_relay(&first.socket());
    let local = LocalServer::relay(dir, "local", &second.socket());
    wait_for_same(&first.socket(), &ovsdb.socket());
    wait_for_same(&second.socket(), &local.socket);
    let expected = run_transactions(&mut Client::connect(&ovsdb.socket()));
    let actual = run_transactions(&mut Client::connect(&local.socket));
    assert_same_lines(&expected, &actual);
    wait_for_same(&second.socket(), &local.socket);
    let row = |socket: &Path| Client::connect(socket).server_row();
    let (expected, actual) = (row(&ovsdb.socket()), row(&local.socket));
    assert_eq!(expected["model"], "relay");
    let columns = ["model", "connected", "leader", "cid", "sid", "index"];
    for column in columns {
        assert_eq!(expected[column], actual[column], "{column}");
    }
}

fn assert_same_lines(expected: &str, actual: &str) {
    let difference = expected.lines().zip(actual.lines()).find(|(a, b)| a != b);
    if let Some((expected, actual)) = difference {
        panic!("expected:\n{expected}\nactual:\n{actual}");
    }
    assert_eq!(expected.lines().count(), actual.lines().count());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relays_of_both_programs_form_a_chain() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let members = Members::start(SCHEMA, &[Program::OvsdbServer], &Options::default());
    let members = members.expect("a cluster");
    let main = &members[0];
    let first = LocalServer::relay(dir, "first", &main.socket());
    let second = ovsdb_relay(&first.socket);
    let third = LocalServer::relay(dir, "third", &second.socket());
    let fourth = LocalServer::relay(dir, "fourth", &third.socket);
    wait_for_data(&fourth.socket);
    let messages = run_transactions(&mut Client::connect(&fourth.socket));
    assert!(messages.contains("constraint violation"), "{messages}");
    let rows = wait_for_same(&main.socket(), &fourth.socket);
    assert!(rows.contains("3.25"), "{rows}");
    let printed = [&main.socket(), &fourth.socket].map(|socket| {
        let remote = format!("unix:{}", socket.display());
        tool("ovsdb-client", ["dump", &remote, "D"]).expect("rows")
    });
    assert_eq!(printed[0], printed[1]);
    // A client that changes from the first server to the last relay gets only the newer changes.
    let monitor = |id: &Value| json!(["D", "m", {"T": [{}]}, id]);
    let nil = json!("00000000-0000-0000-0000-000000000000");
    let mut client = Client::connect(&main.socket());
    let known = client.call("monitor_cond_since", monitor(&nil))["result"][1].clone();
    assert_ne!(known, nil);
    client.transact(&json!([{"op": "insert", "table": "T", "row": {"n": 99}}]));
    wait_for_same(&main.socket(), &fourth.socket);
    let resumed = Client::connect(&fourth.socket).call("monitor_cond_since", monitor(&known));
    assert_eq!(resumed["result"][0], true, "{resumed}");
    let rows = resumed["result"][2]["T"].as_object().map(|rows| rows.len());
    assert_eq!(rows, Some(1), "{resumed}");
}

/// Replaces each UUID by its number in the order of first occurrence.
fn without_uuids(text: &str) -> String {
    let mut known: Vec<&str> = Vec::new();
    let mut out = String::new();
    let mut rest = text;
    while let Some(start) = (0..rest.len()).find(|start| is_uuid(rest, *start)) {
        let uuid = &rest[start..start + 36];
        let number = known.iter().position(|other| *other == uuid);
        let number = number.unwrap_or_else(|| {
            known.push(uuid);
            known.len() - 1
        });
        out.push_str(&rest[..start]);
        out.push_str(&format!("<{number}>"));
        rest = &rest[start + 36..];
    }
    out + rest
}

fn is_uuid(text: &str, start: usize) -> bool {
    let Some(bytes) = text.as_bytes().get(start..start + 36) else {
        return false;
    };
    bytes.iter().enumerate().all(|(at, byte)| match at {
        8 | 13 | 18 | 23 => *byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    })
}
