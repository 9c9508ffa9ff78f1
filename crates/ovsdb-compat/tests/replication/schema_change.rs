//! Relays whose source is converted to another schema.

use std::path::Path;

use serde_json::{Value, json};

use crate::client::{Client, dump, run, wait_for, wait_for_same};
use crate::local_server::LocalServer;
use crate::ovsdb_process::{OvsdbProcess, create};
use crate::{SCHEMA, newer_schema};

/// Returns whether the database has the schema of [`newer_schema`].
fn is_converted(socket: &Path) -> bool {
    let version = run(
        "ovsdb-client",
        &[
            "get-schema-version",
            &format!("unix:{}", socket.display()),
            "D",
        ],
    );
    version.is_ok_and(|version| version.trim() == "2.0.0")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_of_relays_get_new_schema_of_source() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let file = create(dir, "main", SCHEMA);
    let main = LocalServer::standalone(dir, "main", &file);
    let ovsdb = OvsdbProcess::relay(dir, "ovsdb", &main.socket);
    let local = LocalServer::relay(dir, "local", &main.socket);
    convert(&main.socket, &[&ovsdb.socket, &local.socket]);
}

/// Does not include an `ovsdb-server` relay. That requests the data with the old schema, which a standalone
/// `ovsdb-server` leaves in `_Server`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_of_relay_get_new_schema_of_ovsdb_server() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let main = OvsdbProcess::standalone(dir, "main", SCHEMA);
    let local = LocalServer::relay(dir, "local", &main.socket);
    convert(&main.socket, &[&local.socket]);
}

/// Converts the database of `main`, and checks what clients of the relays receive.
fn convert(main: &Path, relays: &[&Path]) {
    for socket in relays {
        wait_for("the first data", || dump(socket).ok());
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
        while client.next().is_some() {}
    }
    for client in &mut aware {
        let message = client.next().expect("a message");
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
    let main = OvsdbProcess::standalone(dir, "main", SCHEMA);
    let first = LocalServer::relay(dir, "first", &main.socket);
    let second = LocalServer::relay(dir, "second", &first.socket);
    wait_for("the first data", || dump(&second.socket).ok());
    let mut client = Client::connect(&second.socket);
    client.call("set_db_change_aware", json!([true]));
    let schema: Value = serde_json::from_str(&newer_schema()).expect("JSON");
    let reply = client.call("convert", json!(["D", schema]));
    assert_eq!(reply["error"], Value::Null, "{reply}");
    assert!(is_converted(&main.socket) && is_converted(&second.socket));
    let results = client.transact(&json!([
        {"op": "insert", "table": "T", "row": {"n": 1}},
        {"op": "insert", "table": "U", "row": {"more": 7}}]));
    assert!(results[1]["uuid"].is_array(), "{results}");
    wait_for_same(&main.socket, &second.socket);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_gets_error_of_forwarded_conversion() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let file = create(dir, "main", SCHEMA);
    let main = LocalServer::standalone(dir, "main", &file);
    let local = LocalServer::relay(dir, "local", &main.socket);
    wait_for("the first data", || dump(&local.socket).ok());
    let mut client = Client::connect(&local.socket);
    client.transact(&json!([{"op": "insert", "table": "T", "row": {"n": 1}}]));
    let narrow = r#""n":{"type":{"key":{"type":"integer","minInteger":5}}}"#;
    let narrow = SCHEMA.replace(r#""n":{"type":"integer"}"#, narrow);
    let narrow: Value = serde_json::from_str(&narrow).expect("JSON");
    let direct = Client::connect(&main.socket).call("convert", json!(["D", narrow]));
    let forwarded = client.call("convert", json!(["D", narrow]));
    assert_eq!(direct["error"], forwarded["error"]);
    assert_eq!(direct["error"]["error"], "constraint violation");
}
