//! Relays that are stopped.

use ovsdb_fixtures::replication::SCHEMA;
use ovsdb_fixtures::replication::client::{Client, wait_for_data};
use ovsdb_fixtures::replication::local_server::LocalServer;
use rustix::process::Signal;
use serde_json::json;
use test_harness::wait::wait_until;

use super::ovsdb_standalone;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_relay_ends_its_sessions_and_frees_its_data() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let main = ovsdb_standalone(SCHEMA);
    let mut local = LocalServer::relay(dir, "local", &main.socket());
    wait_for_data(&local.socket);
    let relay = local.relay.take().expect("a relay");
    let mut client = Client::connect(&local.socket);
    client.call("monitor_cond", json!(["D", "m", {"T": [{}]}]));
    // This transaction gets no reply from the source.
    main.signal(Signal::STOP).expect("stopped");
    let id = client.send_transact(&json!([{"op": "insert", "table": "T", "row": {"n": 1}}]));
    wait_until("the write is pending", || {
        relay.status().pending_requests == 1
    });
    let database = std::sync::Arc::downgrade(&relay.database().expect("the first data"));
    relay.stop().await;
    assert_eq!(client.reply(id)["error"], "canceled");
    local.service.remove("D");
    assert_eq!(client.receive(), None);
    drop(relay);
    wait_until("the data is freed", || database.upgrade().is_none());
    let mut client = Client::connect(&local.socket);
    let names = client.call("list_dbs", json!([]))["result"].clone();
    assert_eq!(names, json!(["_Server"]));
}
