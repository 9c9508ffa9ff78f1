//! Relays whose source is not available yet, or was lost.

use ovsdb_fixtures::replication::client::{Client, has_row, wait_for_data, wait_for_same};
use ovsdb_fixtures::replication::local_server::LocalServer;
use ovsdb_fixtures::replication::{SCHEMA, create};
use rustix::process::Signal;
use serde_json::json;
use test_harness::wait::wait_until;

use super::{ovsdb_relay, ovsdb_standalone};
use crate::ovn::files::{ovsdb_server, ovsdb_tool};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn database_without_data_is_reported_as_unavailable() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let source = dir.join("main.sock");
    let ovsdb = ovsdb_relay(&source);
    let local = LocalServer::relay(dir, "local", &source);
    let mut clients = [&ovsdb.socket(), &local.socket].map(|socket| Client::connect(socket));
    let rows = clients.each_mut().map(Client::server_row);
    assert_eq!(rows[0], rows[1]);
    assert_eq!(rows[1]["connected"], false);
    let replies = clients.each_mut().map(|client| {
        let select = json!(["D", {"op": "select", "table": "T", "where": []}]);
        [
            client.call("list_dbs", json!([]))["result"].clone(),
            client.call("get_schema", json!(["D"]))["error"].clone(),
            client.call("transact", select)["error"].clone(),
            client.call("get_schema", json!(["E"]))["error"].clone(),
        ]
    });
    assert_eq!(replies[0], replies[1]);
    // When the database becomes available, clients without `set_db_change_aware` are disconnected.
    let file = create(dir, "main", SCHEMA);
    let remote = format!("--remote=punix:{}", source.display());
    let main = ovsdb_server(&file, &[&remote]).expect("started");
    for client in &mut clients {
        assert_eq!(client.receive(), None);
    }
    wait_for_same(&main.socket(), &local.socket);
    let row = Client::connect(&local.socket).server_row();
    assert_eq!(row["connected"], true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relay_without_source_executes_reads_and_queues_writes() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let mut main = ovsdb_standalone(SCHEMA);
    let ovsdb = ovsdb_relay(&main.socket());
    let local = LocalServer::relay(dir, "local", &main.socket());
    wait_for_data(&ovsdb.socket());
    wait_for_data(&local.socket);
    let insert = |n: i64| json!([{"op": "insert", "table": "T", "row": {"n": n}}]);
    let mut clients = [&ovsdb.socket(), &local.socket].map(|socket| Client::connect(socket));
    let results = clients[1].transact(&insert(1));
    assert!(results[0]["uuid"].is_array(), "{results}");
    wait_for_same(&ovsdb.socket(), &local.socket);
    // The results of transactions that are in flight when the source is lost are unknown.
    main.signal(Signal::STOP).expect("stopped");
    let in_flight = clients
        .each_mut()
        .map(|client| client.send_transact(&insert(2)));
    wait_until("the write is pending", || {
        let relay = local.relay.as_ref().expect("a relay");
        relay.status().pending_requests == 1
    });
    // The ovsdb-server relay forwards its transaction within two passes of its main loop.
    for _ in 0..3 {
        clients[0].call("echo", json!([]));
    }
    main.kill9();
    for (client, id) in clients.iter_mut().zip(in_flight) {
        let reply = client.reply(id);
        assert_eq!(reply["error"], "canceled", "{reply}");
    }
    let select = json!([{"op": "select", "table": "T", "where": [], "columns": ["n"]}]);
    let bad = json!([{"op": "insert", "table": "T", "row": {"n": "x"}}]);
    let held = json!([{"op": "wait", "table": "T", "where": [], "columns": ["n"],
        "until": "==", "rows": [{"n": 1}], "timeout": 0}]);
    for operations in [select, bad, held] {
        let [ovsdb, local] = clients
            .each_mut()
            .map(|client| client.transact(&operations));
        assert_eq!(ovsdb, local, "{operations}");
    }
    let rows = clients.each_mut().map(Client::server_row);
    assert_eq!(rows[1]["connected"], true);
    assert_eq!(rows[0]["connected"], true);
    // New writes wait until the source returns.
    let numbers = [5, 6];
    let ids: Vec<_> = clients
        .iter_mut()
        .zip(numbers)
        .map(|(client, n)| client.send_transact(&insert(n)))
        .collect();
    main.start_again().expect("started");
    for (client, id) in clients.iter_mut().zip(ids) {
        let reply = client.reply(id);
        assert!(reply["result"][0]["uuid"].is_array(), "{reply}");
    }
    let rows = wait_for_same(&main.socket(), &local.socket);
    assert!(has_row(&rows, 5) && has_row(&rows, 6), "{rows}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn monitors_get_only_differences_after_reconnect() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let mut main = ovsdb_standalone(SCHEMA);
    let local = LocalServer::relay(dir, "local", &main.socket());
    wait_for_data(&local.socket);
    let mut client = Client::connect(&local.socket);
    for n in [1, 2] {
        client.transact(&json!([{"op": "insert", "table": "T", "row": {"n": n}}]));
    }
    let monitor = json!(["D", "m", {"T": [{"columns": ["n"]}]}]);
    client.call("monitor", monitor);
    main.kill9();
    let file = main.database().display().to_string();
    let change = r#"["D",{"op":"delete","table":"T","where":[["n","==",1]]}]"#;
    ovsdb_tool(&["transact", &file, change]);
    main.start_again().expect("started");
    let update = client.receive().expect("an update");
    let rows = update["params"][1]["T"].as_object().expect("rows");
    let rows: Vec<_> = rows.values().collect();
    assert_eq!(rows, [&json!({"old": {"n": 1}})]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queued_write_of_disconnected_client_is_not_forwarded() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let mut main = ovsdb_standalone(SCHEMA);
    let local = LocalServer::relay(dir, "local", &main.socket());
    wait_for_data(&local.socket);
    let relay = local.relay.as_ref().expect("a relay");
    main.kill9();
    wait_until("the source is lost", || !relay.status().syncing);
    let mut client = Client::connect(&local.socket);
    client.send_transact(&json!([{"op": "insert", "table": "T", "row": {"n": 1}}]));
    wait_until("the write is pending", || {
        relay.status().pending_requests == 1
    });
    drop(client);
    wait_until("the write is dropped", || {
        relay.status().pending_requests == 0
    });
    main.start_again().expect("started");
    wait_until("the source is connected", || relay.status().syncing);
    let rows = wait_for_same(&main.socket(), &local.socket);
    assert!(!has_row(&rows, 1), "{rows}");
}
