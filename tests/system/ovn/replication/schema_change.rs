//! Relays whose source is converted to another schema.

use std::path::Path;

use ovsdb_fixtures::replication::client::{Client, wait_for_data, wait_for_same};
use ovsdb_fixtures::replication::local_server::LocalServer;
use ovsdb_fixtures::replication::{SCHEMA, create, newer_schema};
use serde_json::{Value, json};

use super::{ovsdb_relay, ovsdb_standalone};

/// Returns whether the database has the schema of [`newer_schema`].
fn is_converted(socket: &Path) -> bool {
    Client::connect(socket).call("get_schema", json!(["D"]))["result"]["version"] == "2.0.0"
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_of_relays_get_new_schema_of_source() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let file = create(dir, "main", SCHEMA);
    let main = LocalServer::standalone(dir, "main", &file);
    let ovsdb = ovsdb_relay(&main.socket);
    let local = LocalServer::relay(dir, "local", &main.socket);
    convert(&main.socket, &[&ovsdb.socket(), &local.socket]);
}

/// Does not include an `ovsdb-server` relay. That requests the data with the old schema, which a standalone
/// `ovsdb-server` leaves in `_Server`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_of_relay_get_new_schema_of_ovsdb_server() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let main = ovsdb_standalone(SCHEMA);
    let local = LocalServer::relay(dir, "local", &main.socket());
    convert(&main.socket(), &[&local.socket]);
}

/// Converts the database of `main`, and checks what clients of the relays receive.
fn convert(main: &Path, relays: &[&Path]) {
    for socket in relays {
        wait_for_data(socket);
    }
    Client::connect(main).transact(&json!([{"op": "insert", "table": "T", "row": {"n": 1}}]));
    for socket in relays {
        wait_for_same(main, socket);
    }
    let mut unaware: Vec<_> = relays
        .iter()
        .map(|socket| Client::connect(socket))
        .collect();
    let mut aware: Vec<_> = relays
        .iter()
        .map(|socket| Client::connect(socket))
        .collect();
    for client in unaware.iter_mut().chain(&mut aware) {
        client.call("monitor_cond", json!(["D", "m", {"T": [{}]}]));
    }
    for client in &mut aware {
        client.call("set_db_change_aware", json!([true]));
    }
    let schema: Value = serde_json::from_str(&newer_schema()).expect("JSON");
    let reply = Client::connect(main).call("convert", json!(["D", schema]));
    assert_eq!(reply["error"], Value::Null, "{reply}");
    for client in &mut unaware {
        while client.receive().is_some() {}
    }
    for client in &mut aware {
        let message = client.receive().expect("a message");
        assert_eq!(message["method"], "monitor_canceled", "{message}");
        let again = client.call(
            "monitor_cond",
            json!(["D", "m", {"U": [{"columns": ["more"]}]}]),
        );
        assert!(again["result"].is_object(), "{again}");
    }
    for socket in relays {
        wait_for_same(main, socket);
        assert!(is_converted(socket));
        let row = Client::connect(socket).server_row();
        assert!(
            row["schema"]
                .as_str()
                .is_some_and(|schema| schema.contains("2.0.0"))
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relay_forwards_conversion() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let main = ovsdb_standalone(SCHEMA);
    let first = LocalServer::relay(dir, "first", &main.socket());
    let second = LocalServer::relay(dir, "second", &first.socket);
    wait_for_data(&second.socket);
    let mut client = Client::connect(&second.socket);
    client.call("set_db_change_aware", json!([true]));
    let schema: Value = serde_json::from_str(&newer_schema()).expect("JSON");
    let reply = client.call("convert", json!(["D", schema]));
    assert_eq!(reply["error"], Value::Null, "{reply}");
    assert!(is_converted(&main.socket()) && is_converted(&second.socket));
    let results = client.transact(&json!([
        {"op": "insert", "table": "T", "row": {"n": 1}},
        {"op": "insert", "table": "U", "row": {"more": 7}}]));
    assert!(results[1]["uuid"].is_array(), "{results}");
    wait_for_same(&main.socket(), &second.socket);
}
