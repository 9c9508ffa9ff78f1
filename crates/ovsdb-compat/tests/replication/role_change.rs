//! Databases that change between active and backup.

use serde_json::{Value, json};

use crate::SCHEMA;
use crate::client::{Client, dump, wait_for, wait_for_same};
use crate::local_server::LocalServer;
use crate::ovsdb_process::{OvsdbProcess, create};

fn insert(n: i64) -> Value {
    json!([{"op": "insert", "table": "T", "row": {"n": n}}])
}

fn write(socket: &std::path::Path, n: i64) {
    let results = Client::connect(socket).transact(&insert(n));
    assert!(results[0]["uuid"].is_array(), "{results}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn active_and_backup_swap_roles_with_ovsdb_server() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let local = LocalServer::standalone(dir, "local", &create(dir, "local", SCHEMA));
    let ovsdb_file = create(dir, "ovsdb", SCHEMA);
    let source = format!("--sync-from=unix:{}", local.socket.display());
    let ovsdb = OvsdbProcess::start(dir, "ovsdb", &[&source, &ovsdb_file]);
    let standby = local.standby();
    assert_eq!(standby.sync_status(), "state: active\n");
    // ovsdb-server is the backup.
    write(&local.socket, 1);
    wait_for_same(&local.socket, &ovsdb.socket);
    wait_for("replication", || {
        let status = ovsdb.command(&["ovsdb-server/sync-status"]).ok()?;
        status.contains("replicating").then_some(())
    });
    // ovsdb-server becomes active, and the local server becomes its backup.
    let command = "ovsdb-server/disconnect-active-ovsdb-server";
    ovsdb.command(&[command]).expect("active");
    assert_eq!(
        standby.connect(),
        "Unable to connect: active server is not specified.\n"
    );
    standby.set_active_server(&format!("unix:{}", ovsdb.socket.display()));
    assert_eq!(standby.connect(), "");
    write(&ovsdb.socket, 2);
    let rows = wait_for_same(&local.socket, &ovsdb.socket);
    assert!(rows.contains('2'), "{rows}");
    wait_for("replication", || {
        standby.sync_status().contains("replicating").then_some(())
    });
    // Both return to their first roles.
    standby.disconnect();
    assert_eq!(standby.sync_status(), "database: D\nstate: active\n\n");
    let command = "ovsdb-server/connect-active-ovsdb-server";
    ovsdb.command(&[command]).expect("backup");
    write(&local.socket, 3);
    let rows = wait_for_same(&local.socket, &ovsdb.socket);
    assert!(rows.contains('3'), "{rows}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn promoted_backup_stops_replicating() {
    let dir = tempfile::tempdir().expect("temporary directory");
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
    assert!(rows.contains('3') && !rows.contains(" 2 "), "{rows}");
    // A change of the excluded tables restarts the replication.
    local
        .standby()
        .set_active_server(&format!("unix:{}", main.socket.display()));
    local.standby().connect();
    wait_for_same(&main.socket, &local.socket);
    local.standby().set_excluded_tables("D:T");
    assert_eq!(local.standby().excluded_tables().as_deref(), Some("D:T"));
    wait_for("the replication restarts", || {
        let status = local.standby().sync_status();
        status.ends_with("exclude: D:T\n").then_some(())
    });
    write(&main.socket, 4);
    let results = Client::connect(&main.socket)
        .transact(&json!([{"op": "insert", "table": "U", "row": {"name": "x"}}]));
    assert!(results[0]["uuid"].is_array(), "{results}");
    let select = json!([{"op": "select", "table": "U", "where": [], "columns": ["name"]},
        {"op": "select", "table": "T", "where": [["n", "==", 4]], "columns": ["n"]}]);
    wait_for("the table that is not excluded", || {
        let rows = Client::connect(&local.socket).transact(&select);
        (rows == json!([{"rows": [{"name": "x"}]}, {"rows": []}])).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_does_not_replicate_itself() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let local = LocalServer::standalone(dir, "local", &create(dir, "local", SCHEMA));
    write(&local.socket, 1);
    let before = dump(&local.socket).expect("rows");
    let standby = local.standby();
    standby.set_active_server(&format!("unix:{}", local.socket.display()));
    standby.connect();
    wait_for("the database is active again", || {
        (standby.sync_status() == "database: D\nstate: active\n\n").then_some(())
    });
    assert_eq!(dump(&local.socket).expect("rows"), before);
    write(&local.socket, 2);
}
