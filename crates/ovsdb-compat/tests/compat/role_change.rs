//! Databases that change between active and backup.

use ovsdb_fixtures::replication::client::{Client, dump, has_row, wait_for_same, write};
use ovsdb_fixtures::replication::local_server::LocalServer;
use ovsdb_fixtures::replication::{SCHEMA, create};
use ovsdb_testkit::environment::short_temp_dir;
use ovsdb_testkit::wait::wait_until;
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn promoted_backup_stops_replicating() {
    let dir = tempfile::tempdir_in(short_temp_dir()).expect("temporary directory");
    let dir = dir.path();
    let main = LocalServer::standalone(dir, "main", &create(dir, "main", SCHEMA));
    let file = create(dir, "local", SCHEMA);
    let local = LocalServer::backup(dir, "local", &file, &main.socket, "");
    write(&main.socket, 1);
    wait_for_same(&main.socket, &local.socket);
    local.standby().disconnect();
    write(&main.socket, 2);
    write(&local.socket, 3);
    let rows = dump(&local.socket).expect("rows");
    assert!(has_row(&rows, 3) && !has_row(&rows, 2), "{rows}");
    // A change of the excluded tables restarts the replication.
    local
        .standby()
        .set_active_server(&format!("unix:{}", main.socket.display()));
    local.standby().connect();
    wait_for_same(&main.socket, &local.socket);
    local.standby().set_excluded_tables("D:T");
    assert_eq!(local.standby().excluded_tables().as_deref(), Some("D:T"));
    wait_until("the replication restarts", || {
        let status = local.standby().sync_status();
        status.ends_with("exclude: D:T\n")
    });
    write(&main.socket, 4);
    let results = Client::connect(&main.socket)
        .transact(&json!([{"op": "insert", "table": "U", "row": {"name": "x"}}]));
    assert!(results[0]["uuid"].is_array(), "{results}");
    let select = json!([{"op": "select", "table": "U", "where": [], "columns": ["name"]},
        {"op": "select", "table": "T", "where": [["n", "==", 4]], "columns": ["n"]}]);
    wait_until("the table that is not excluded", || {
        let rows = Client::connect(&local.socket).transact(&select);
        rows == json!([{"rows": [{"name": "x"}]}, {"rows": []}])
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_follows_a_new_source_when_it_is_told_to_connect() {
    let dir = tempfile::tempdir_in(short_temp_dir()).expect("temporary directory");
    let dir = dir.path();
    let [old, new] =
        ["old", "new"].map(|name| LocalServer::standalone(dir, name, &create(dir, name, SCHEMA)));
    let file = create(dir, "local", SCHEMA);
    let local = LocalServer::backup(dir, "local", &file, &old.socket, "");
    let source = format!("unix:{}", new.socket.display());
    local.standby().set_active_server(&source);
    write(&old.socket, 1);
    write(&new.socket, 2);
    wait_for_same(&old.socket, &local.socket);

    local.standby().connect();
    wait_for_same(&new.socket, &local.socket);
    let replicating = format!("replicating: {source}");
    let is_replicating = || local.standby().sync_status().contains(&replicating);
    wait_until("the status names the new source", is_replicating);
    local.standby().connect();
    assert!(is_replicating(), "the same source is no reason to restart");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_does_not_replicate_itself() {
    let dir = tempfile::tempdir_in(short_temp_dir()).expect("temporary directory");
    let dir = dir.path();
    let local = LocalServer::standalone(dir, "local", &create(dir, "local", SCHEMA));
    write(&local.socket, 1);
    let before = dump(&local.socket).expect("rows");
    let standby = local.standby();
    standby.set_active_server(&format!("unix:{}", local.socket.display()));
    standby.connect();
    wait_until("the database is active again", || {
        standby.sync_status() == "database: D\nstate: active\n\n"
    });
    assert_eq!(dump(&local.socket).expect("rows"), before);
    write(&local.socket, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_that_stops_or_is_closed_stays_read_only() {
    let dir = tempfile::tempdir_in(short_temp_dir()).expect("temporary directory");
    let dir = dir.path();
    let source = dir.join("main.sock");
    for (name, is_writable) in [("stopped", false), ("closed", false), ("standalone", true)] {
        let local = LocalServer::backup(dir, name, &create(dir, name, SCHEMA), &source, "");
        match name {
            "stopped" => local.standby().stop(),
            "closed" => local.standby().remove("D"),
            _ => local.standby().set("D", None).expect("no role"),
        }
        let insert = json!([{"op": "insert", "table": "T", "row": {}}]);
        let results = Client::connect(&local.socket).transact(&insert);
        assert_eq!(
            results[0]["uuid"].is_array(),
            is_writable,
            "{name}: {results}"
        );
    }
}
