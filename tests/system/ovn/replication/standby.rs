//! Backups of an active `ovsdb-server`.

use ovsdb_fixtures::replication::client::{Client, dump, wait_for_same};
use ovsdb_fixtures::replication::local_server::LocalServer;
use ovsdb_fixtures::replication::{SCHEMA, create, newer_schema};
use serde_json::{Value, json};
use test_harness::wait::wait_until;

use super::ovsdb_standalone;
use crate::ovn::files::{ovsdb_server, ovsdb_tool};

fn insert(n: i64) -> Value {
    json!([{"op": "insert", "table": "T", "row": {"n": n}},
        {"op": "insert", "table": "U", "row": {"name": n.to_string()}}])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_has_same_rows_as_active_server() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let mut main = ovsdb_standalone(SCHEMA);
    let mut client = Client::connect(&main.socket());
    client.transact(&insert(1));
    // The backup's own rows are deleted.
    let file = create(dir, "local", SCHEMA);
    let own = r#"["D",{"op":"insert","table":"T","row":{"n":77}}]"#;
    ovsdb_tool(&["transact", &file, own]);
    let local = LocalServer::backup(dir, "local", &file, &main.socket(), "");
    wait_for_same(&main.socket(), &local.socket);
    for n in 2..40 {
        client.transact(&insert(n));
    }
    client.transact(
        &json!([{"op": "delete", "table": "U", "where": [["name", "==", "3"]]},
        {"op": "update", "table": "T", "where": [["n", "==", 4]], "row": {"set": "x"}}]),
    );
    let rows = wait_for_same(&main.socket(), &local.socket);
    let status = local.standby().sync_status();
    let source = main.socket().display().to_string();
    let expected = format!("database: D\nstate: backup\nreplicating: unix:{source}\n\n");
    assert_eq!(status, expected);
    // Clients cannot write to the backup.
    let mut reader = Client::connect(&local.socket);
    let results = reader.transact(&insert(100));
    let why = "insert operation not allowed when database server is in read only mode";
    assert_eq!(
        results,
        json!([{"error": "not allowed", "details": why}, null])
    );
    let schema: Value = serde_json::from_str(&newer_schema()).expect("JSON");
    let error = reader.call("convert", json!(["D", schema]))["error"].clone();
    let why = "conversion is not allowed for read-only database D";
    assert_eq!(error, json!({"error": "not allowed", "details": why}));
    // The active server is restarted with other data.
    main.kill9();
    let change = r#"["D",{"op":"delete","table":"U","where":[]}]"#;
    let main_file = main.database().display().to_string();
    ovsdb_tool(&["transact", &main_file, change]);
    assert_eq!(dump(&local.socket).expect("rows"), rows);
    main.start_again().expect("started");
    let rows = wait_for_same(&main.socket(), &local.socket);
    // The data is in the backup's file.
    local.close().await;
    let again = ovsdb_server(&file, &[]).expect("started");
    assert_eq!(dump(&again.socket()).expect("rows"), rows);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn excluded_tables_are_not_changed() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let main = ovsdb_standalone(SCHEMA);
    Client::connect(&main.socket()).transact(&insert(1));
    let own = r#"["D",{"op":"insert","table":"U","row":{"name":"own"}}]"#;
    let ovsdb_file = create(dir, "ovsdb", SCHEMA);
    let local_file = create(dir, "local", SCHEMA);
    for file in [&ovsdb_file, &local_file] {
        ovsdb_tool(&["transact", file, own]);
    }
    let source = format!("--sync-from=unix:{}", main.socket().display());
    let exclude = "--sync-exclude-tables=D:U,other:T";
    let ovsdb = ovsdb_server(&ovsdb_file, &[&source, exclude]).expect("started");
    let local = LocalServer::backup(dir, "local", &local_file, &main.socket(), "D:U,other:T");
    let sockets = [&ovsdb.socket(), &local.socket];
    let select = json!([{"op": "select", "table": "T", "where": [], "columns": ["n"]},
        {"op": "select", "table": "U", "where": [], "columns": ["name"]}]);
    let expected = json!([{"rows": [{"n": 1}]}, {"rows": [{"name": "own"}]}]);
    for socket in sockets {
        wait_until("the data", || {
            let rows = Client::connect(socket).transact(&select);
            rows == expected
        });
    }
    // The status changes after the data.
    wait_until("the excluded table in the status", || {
        local.standby().sync_status().ends_with("\nexclude: D:U\n")
    });
    // References to rows that are not replicated are dropped, as in ovsdb-server.
    Client::connect(&main.socket()).transact(&json!([
        {"op": "insert", "table": "U", "uuid-name": "u", "row": {"name": "x"}},
        {"op": "insert", "table": "T", "row": {"n": 2, "weak": ["named-uuid", "u"]}}]));
    let select =
        json!([{"op": "select", "table": "T", "where": [["n", "==", 2]], "columns": ["weak"]}]);
    for socket in sockets {
        wait_until("the row without the reference", || {
            let rows = Client::connect(socket).transact(&select);
            rows == json!([{"rows": [{"weak": ["set", []]}]}])
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn active_schema_may_have_fewer_columns_but_not_more() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let small = ovsdb_standalone(SCHEMA);
    let large = ovsdb_standalone(&newer_schema());
    for socket in [&small.socket(), &large.socket()] {
        Client::connect(socket).transact(&insert(1));
    }
    let file = create(dir, "local", &newer_schema());
    let local = LocalServer::backup(dir, "local", &file, &small.socket(), "");
    let select = json!([{"op": "select", "table": "U", "where": [], "columns": ["name", "more"]}]);
    wait_until("the data", || {
        let rows = Client::connect(&local.socket).transact(&select);
        rows == json!([{"rows": [{"name": "1", "more": 0}]}])
    });
    // Without a column of the active server's schema, the database becomes active, as in ovsdb-server.
    let file = create(dir, "other", SCHEMA);
    let other = LocalServer::backup(dir, "other", &file, &large.socket(), "");
    let active = "database: D\nstate: active\n\n";
    wait_until("the database is active", || {
        other.standby().sync_status() == active
    });
    let results = Client::connect(&other.socket).transact(&insert(5));
    assert!(results[0]["uuid"].is_array(), "{results}");
}
