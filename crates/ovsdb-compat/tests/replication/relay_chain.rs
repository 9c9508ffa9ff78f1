//! Relays whose source is `ovsdb-server` or another relay.

use serde_json::{Value, json};

use crate::SCHEMA;
use crate::client::{Client, dump, run, wait_for, wait_for_same, without_uuids};
use crate::local_server::LocalServer;
use crate::ovsdb_process::OvsdbProcess;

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
            let mut message = client.next().expect("a message");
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
    let first = OvsdbProcess::standalone(dir, "first", SCHEMA);
    let second = OvsdbProcess::standalone(dir, "second", SCHEMA);
    let ovsdb = OvsdbProcess::relay(dir, "ovsdb", &first.socket);
    let local = LocalServer::relay(dir, "local", &second.socket);
    wait_for_same(&first.socket, &ovsdb.socket);
    wait_for_same(&second.socket, &local.socket);
    let expected = run_transactions(&mut Client::connect(&ovsdb.socket));
    let actual = run_transactions(&mut Client::connect(&local.socket));
    assert_same_lines(&expected, &actual);
    wait_for_same(&second.socket, &local.socket);
    let row = |socket| Client::connect(socket).server_row();
    let (expected, actual) = (row(&ovsdb.socket), row(&local.socket));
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
    let file = dir.join("main.db").display().to_string();
    let schema = dir.join("schema");
    std::fs::write(&schema, SCHEMA).expect("written");
    let raft = format!("unix:{}", dir.join("main.raft").display());
    let schema = schema.display().to_string();
    run("ovsdb-tool", &["create-cluster", &file, &schema, &raft]).expect("a cluster");
    let main = OvsdbProcess::start(dir, "main", &[&file]);
    let first = LocalServer::relay(dir, "first", &main.socket);
    let second = OvsdbProcess::relay(dir, "second", &first.socket);
    let third = LocalServer::relay(dir, "third", &second.socket);
    let fourth = LocalServer::relay(dir, "fourth", &third.socket);
    wait_for("the first data", || dump(&fourth.socket).ok());
    let messages = run_transactions(&mut Client::connect(&fourth.socket));
    assert!(messages.contains("constraint violation"), "{messages}");
    let rows = wait_for_same(&main.socket, &fourth.socket);
    assert!(rows.contains("3.25"), "{rows}");
    // A client that changes from the first server to the last relay gets only the newer changes.
    let monitor = |id: &Value| json!(["D", "m", {"T": [{}]}, id]);
    let nil = json!("00000000-0000-0000-0000-000000000000");
    let mut client = Client::connect(&main.socket);
    let known = client.call("monitor_cond_since", monitor(&nil))["result"][1].clone();
    assert_ne!(known, nil);
    client.transact(&json!([{"op": "insert", "table": "T", "row": {"n": 99}}]));
    wait_for_same(&main.socket, &fourth.socket);
    let resumed = Client::connect(&fourth.socket).call("monitor_cond_since", monitor(&known));
    assert_eq!(resumed["result"][0], true, "{resumed}");
    let rows = resumed["result"][2]["T"].as_object().map(|rows| rows.len());
    assert_eq!(rows, Some(1), "{resumed}");
}
