//! Databases that change between active and backup.

use ovsdb_fixtures::replication::client::{has_row, wait_for_same, write};
use ovsdb_fixtures::replication::local_server::LocalServer;
use ovsdb_fixtures::replication::{SCHEMA, create};
use test_harness::wait::wait_until;

use crate::ovn::files::ovsdb_server;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn active_and_backup_swap_roles_with_ovsdb_server() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let dir = dir.path();
    let local = LocalServer::standalone(dir, "local", &create(dir, "local", SCHEMA));
    let ovsdb_file = create(dir, "ovsdb", SCHEMA);
    let source = format!("--sync-from=unix:{}", local.socket.display());
    let ovsdb = ovsdb_server(&ovsdb_file, &[&source]).expect("started");
    let standby = local.standby();
    assert_eq!(standby.sync_status(), "state: active\n");
    // ovsdb-server is the backup.
    write(&local.socket, 1);
    wait_for_same(&local.socket, &ovsdb.socket());
    wait_until("replication", || {
        let status = ovsdb.control("ovsdb-server/sync-status", &[]);
        status.is_ok_and(|status| status.contains("replicating"))
    });
    // ovsdb-server becomes active, and the local server becomes its backup.
    let command = "ovsdb-server/disconnect-active-ovsdb-server";
    ovsdb.control(command, &[]).expect("active");
    assert_eq!(
        standby.connect(),
        "Unable to connect: active server is not specified.\n"
    );
    standby.set_active_server(&format!("unix:{}", ovsdb.socket().display()));
    assert_eq!(standby.connect(), "");
    write(&ovsdb.socket(), 2);
    let rows = wait_for_same(&local.socket, &ovsdb.socket());
    assert!(has_row(&rows, 2), "{rows}");
    wait_until("replication", || {
        standby.sync_status().contains("replicating")
    });
    // Both return to their first roles.
    standby.disconnect();
    assert_eq!(standby.sync_status(), "database: D\nstate: active\n\n");
    let command = "ovsdb-server/connect-active-ovsdb-server";
    ovsdb.control(command, &[]).expect("backup");
    write(&local.socket, 3);
    let rows = wait_for_same(&local.socket, &ovsdb.socket());
    assert!(has_row(&rows, 3), "{rows}");
}
