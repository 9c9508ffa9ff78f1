//! Relays that are stopped, and the wait for their first data.

use serde_json::json;

use crate::SCHEMA;
use crate::client::{Client, dump, wait_for};
use crate::local_server::LocalServer;
use crate::ovsdb_process::OvsdbProcess;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_relay_ends_its_sessions_and_frees_its_data() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let main = OvsdbProcess::standalone(dir, "main", SCHEMA);
    let mut local = LocalServer::relay(dir, "local", &main.socket);
    wait_for("the first data", || dump(&local.socket).ok());
    let relay = local.relay.take().expect("a relay");
    let mut client = Client::connect(&local.socket);
    client.call("monitor_cond", json!(["D", "m", {"T": [{}]}]));
    // This transaction gets no reply from the source.
    main.freeze();
    let id = client.send_transact(&json!([{"op": "insert", "table": "T", "row": {"n": 1}}]));
    wait_for("the write is pending", || {
        (relay.status().pending_requests == 1).then_some(())
    });
    let database = std::sync::Arc::downgrade(&relay.database().expect("the first data"));
    relay.stop().await;
    assert_eq!(client.reply(id)["error"], "canceled");
    local.service.remove("D");
    assert_eq!(client.next(), None);
    drop(relay);
    wait_for("the data is freed", || {
        database.upgrade().is_none().then_some(())
    });
    let mut client = Client::connect(&local.socket);
    let names = client.call("list_dbs", json!([]))["result"].clone();
    assert_eq!(names, json!(["_Server"]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settle_returns_when_source_is_unavailable() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let timeout = std::time::Duration::from_secs(60);
    let server = LocalServer::relay(dir, "unconnected", &dir.join("missing.sock"));
    let relay = server.relay.as_ref().expect("a relay");
    relay.settle(timeout).await;
    assert!(!relay.status().has_data);
    // A relay whose source is a relay without data gets the data as soon as its source has it.
    let main = dir.join("main.sock");
    let first = LocalServer::relay(dir, "first", &main);
    let second = LocalServer::relay(dir, "second", &first.socket);
    let relay = second.relay.as_ref().expect("a relay");
    relay.settle(timeout).await;
    assert!(!relay.status().has_data);
    let _main = OvsdbProcess::standalone(dir, "main", SCHEMA);
    wait_for("the first data", || dump(&second.socket).ok());
    let third = LocalServer::relay(dir, "third", &second.socket);
    let relay = third.relay.as_ref().expect("a relay");
    relay.settle(timeout).await;
    assert!(relay.status().has_data);
}
