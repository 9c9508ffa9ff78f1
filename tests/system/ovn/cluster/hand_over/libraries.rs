//! Clients of libovsdb and of the Python library that know only a follower's address.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::{Options, run};
use test_harness::wait::eventually;

use super::{monitor_server, roles, unix};
use crate::ovn::cluster::enforcement::zones::DATABASE;

/// Opens a session as a leader-only client of libovsdb does, and returns the database's row in `_Server`.
fn open_as_libovsdb(mut client: Client, databases: &[&str]) -> Result<Value> {
    client.call("list_dbs", json!([null]))?;
    for database in databases {
        client.call("get_schema", json!([database]))?;
    }
    let columns = ["name", "model", "leader", "sid"];
    let select = json!({"op": "select", "table": "Database", "where": [], "columns": columns});
    let results = client.transact("_Server", &[select])?;
    let mut rows = results[0]["rows"].as_array().into_iter().flatten();
    rows.find(|row| row["name"] == DATABASE)
        .cloned()
        .context("no row for the database")
}

/// Does the same as a client of the Python library, whose ID has this number.
fn open_as_python(client: &mut Client, number: u32) -> Result<Value> {
    let id = format!("00000000-0000-0000-0000-{number:012}");
    client.call("get_schema", json!(["_Server", id]))?;
    monitor_server(client, json!(id))
}

#[test]
fn leader_only_clients_are_handed_over_and_watchers_are_not() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let follower = || {
            let [_, member, _] = roles(cluster)?;
            let row = monitor_server(&mut unix(cluster, member)?, json!("own"))?;
            anyhow::Ok((member, row["sid"].clone()))
        };
        let is_handed_over = |open: &dyn Fn(Client) -> Result<Value>| {
            let (member, own) = follower()?;
            let row = open(unix(cluster, member)?)?;
            ensure!(row["leader"] == true && row["sid"] != own, "{row}");
            Ok(())
        };
        eventually(|| is_handed_over(&|it| open_as_libovsdb(it, &[DATABASE, "_Server"])))?;
        eventually(|| is_handed_over(&|mut it| open_as_python(&mut it, 1)))?;

        let (member, own) = follower()?;
        for _ in 0..3 {
            assert_eq!(
                open_as_libovsdb(unix(cluster, member)?, &["_Server"])?["sid"],
                own
            );
            let mut watcher = unix(cluster, member)?;
            assert_eq!(open_as_python(&mut watcher, 2)?["sid"], own);
            assert_eq!(monitor_server(&mut watcher, json!("rows"))?["sid"], own);
        }
        Ok(())
    })
}
