//! Relays whose source does not read, is unavailable, or rejects a request.

use std::io::Write;
use std::os::unix::net::UnixListener;

use ovsdb_compat::replication::relay::Relay;
use ovsdb_fixtures::replication::client::{Client, wait_for_data};
use ovsdb_fixtures::replication::local_server::LocalServer;
use ovsdb_fixtures::replication::{SCHEMA, create};
use ovsdb_testkit::environment::short_temp_dir;
use ovsdb_testkit::wait::DEADLINE;
use serde_json::{Value, json};

/// Number of bytes that the source sends at most. It causes more requests than a relay queues.
const MAX_SENT: usize = 256 << 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn source_that_does_not_read_is_disconnected() {
    let dir = tempfile::tempdir_in(short_temp_dir()).expect("temporary directory");
    let dir = dir.path();
    let socket = dir.join("source.sock");
    let listener = UnixListener::bind(&socket).expect("a socket");
    let _relay = LocalServer::relay(dir, "local", &socket);
    let send = move || {
        let (mut relay, _) = listener.accept().expect("a relay");
        relay.set_write_timeout(Some(DEADLINE)).expect("a timeout");
        // Each of these notifications makes the relay send its requests again.
        let canceled = r#"{"method":"monitor_canceled","params":[["monid","_Server"]],"id":null}"#
            .repeat(1024);
        let mut sent = 0;
        while sent < MAX_SENT {
            if let Err(error) = relay.write_all(canceled.as_bytes()) {
                return Some(error.kind());
            }
            sent += canceled.len();
        }
        None
    };
    let error = tokio::task::spawn_blocking(send).await.expect("a source");
    let closed = [
        std::io::ErrorKind::BrokenPipe,
        std::io::ErrorKind::ConnectionReset,
    ];
    assert!(
        error.is_some_and(|kind| closed.contains(&kind)),
        "{error:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settle_returns_when_source_is_unavailable() {
    let dir = tempfile::tempdir_in(short_temp_dir()).expect("temporary directory");
    let dir = dir.path();
    let server = LocalServer::relay(dir, "unconnected", &dir.join("missing.sock"));
    let relay = server.relay.as_ref().expect("a relay");
    settle(relay).await;
    assert!(!relay.status().has_data);
    // A relay whose source is a relay without data gets the data as soon as its source has it.
    let main = dir.join("main.sock");
    let first = LocalServer::relay(dir, "first", &main);
    let second = LocalServer::relay(dir, "second", &first.socket);
    let relay = second.relay.as_ref().expect("a relay");
    settle(relay).await;
    assert!(!relay.status().has_data);
    let _main = LocalServer::standalone(dir, "main", &create(dir, "main", SCHEMA));
    wait_for_data(&second.socket);
    let third = LocalServer::relay(dir, "third", &second.socket);
    let relay = third.relay.as_ref().expect("a relay");
    settle(relay).await;
    assert!(relay.status().has_data);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_gets_error_of_forwarded_conversion() {
    let dir = tempfile::tempdir_in(short_temp_dir()).expect("temporary directory");
    let dir = dir.path();
    let file = create(dir, "main", SCHEMA);
    let main = LocalServer::standalone(dir, "main", &file);
    let local = LocalServer::relay(dir, "local", &main.socket);
    wait_for_data(&local.socket);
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

/// Waits until a relay has its data or knows that it gets none. The relay's own timeout is too long to end the wait.
async fn settle(relay: &Relay) {
    let settled = tokio::time::timeout(DEADLINE, relay.settle(2 * DEADLINE));
    settled.await.expect("settled");
}
