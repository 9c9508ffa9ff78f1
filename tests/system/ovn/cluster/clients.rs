//! Clients that close their connection, come early, or use row versions at a follower.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::{Cluster, Options, run};
use test_harness::wait::{Wait, eventually};
use test_harness::world::interconnect::Side;

const SIDE: Side = Side::Southbound;
const ZONES: &str = "Availability_Zone";

fn insert(name: &str) -> Value {
    json!({"op": "insert", "table": ZONES, "row": {"name": name}})
}

fn connect(cluster: &Cluster, number: usize) -> Result<Client> {
    Ok(Client::unix(&cluster.node(number).socket(SIDE))?)
}

fn select(client: &mut Client, column: &str) -> Result<Value> {
    let select = json!({"op": "select", "table": ZONES, "where": [], "columns": [column]});
    Ok(client.transact(SIDE.database(), &[select])?[0]["rows"].take())
}

/// Inserts a zone with a client that closes its sending side before it reads the reply. Returns that client.
///
/// A member that has stalled for a second rightly drops such a request, so another client repeats it.
pub fn insert_half_closed(name: &str, connect: impl Fn() -> Result<Client>) -> Result<Client> {
    let delete = json!({"op": "delete", "table": ZONES, "where": [["name", "==", name]]});
    let attempt = || -> Result<Client> {
        let mut client = connect()?;
        let id = client.request("transact", json!([SIDE.database(), delete, insert(name)]))?;
        client.finish_sending()?;
        let reply = client.reply(&id)?;
        ensure!(reply["result"][1]["uuid"].is_array(), "{reply}");
        Ok(client)
    };
    eventually(attempt)
}

#[test]
fn closed_clients_write_is_executed_only_without_an_interruption() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let database = SIDE.database();
        let leader = cluster.wait_for_leader(SIDE, |_| true)?;
        let mut early = connect(cluster, leader)?;
        early.call("echo", json!([]))?;
        cluster.node_mut(leader).freeze()?;
        let late = connect(cluster, leader)?;
        for (mut client, name) in [(early, "early"), (late, "late")] {
            client.request("transact", json!([database, insert(name)]))?;
            // The session does not read beyond a request that waits for the write.
            let read = json!({"op": "select", "table": ZONES, "where": []});
            client.request("transact", json!([database, read]))?;
        }
        let next = cluster.wait_for_leader(SIDE, |number| number != leader)?;

        let delete = [json!({"op": "delete", "table": ZONES, "where": [false]})];
        connect(cluster, next)?.transact(database, &delete)?;
        insert_half_closed("half-closed", || connect(cluster, next))?;

        cluster.node_mut(leader).thaw()?;
        cluster.wait_until_whole()?;
        // This follows all that the former leader has forwarded.
        let mut client = connect(cluster, leader)?;
        client.transact(database, &delete)?;
        let names = select(&mut client, "name")?;
        ensure!(names == json!([{"name": "half-closed"}]), "{names}");
        Ok(())
    })
}

#[test]
fn row_version_that_was_read_at_a_follower_holds_there() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let database = SIDE.database();
        let leader = cluster.wait_for_leader(SIDE, |_| true)?;
        let mut client = connect(cluster, (leader + 1) % 3)?;
        client.transact(database, &[insert("a")])?;
        let rows = select(&mut client, "_version")?;
        let rename = |name: &str| {
            let condition = json!([["_version", "==", rows[0]["_version"]]]);
            json!({"op": "update", "table": ZONES, "where": condition, "row": {"name": name}})
        };
        let wait = json!({"op": "wait", "table": ZONES, "where": [], "columns": ["_version"],
            "until": "==", "rows": rows});
        let results = client.transact(database, &[wait, rename("b")])?;
        ensure!(results == [json!({}), json!({"count": 1})], "{results:?}");
        let results = client.transact(database, &[rename("c")])?;
        ensure!(results == [json!({"count": 0})], "{results:?}");
        cluster.wait_until_even()?;
        let names = select(&mut connect(cluster, leader)?, "name")?;
        ensure!(names == json!([{"name": "b"}]), "{names}");
        Ok(())
    })
}

#[test]
fn first_client_of_a_member_that_starts_finds_its_rows() -> Result<()> {
    run(&Options::steady(), |cluster| {
        connect(cluster, 0)?.transact(SIDE.database(), &[insert("a")])?;
        // A member that stops has written its commit index.
        cluster.node_mut(0).stop()?;
        // The member first asks the others, and so starts slowly.
        (1..3).try_for_each(|number| cluster.node_mut(number).freeze())?;
        let socket = cluster.node(0).socket(SIDE);
        let first = std::thread::spawn(move || {
            // The client must come as soon as the socket exists.
            let wait = Wait::new("the socket").every(Duration::from_micros(200));
            let mut client = wait.until(|| Ok(Client::unix(&socket).ok()))?;
            Ok::<_, anyhow::Error>([select(&mut client, "name")?, select(&mut client, "name")?])
        });
        cluster.start(0)?;
        for names in first.join().expect("no panic")? {
            ensure!(names == json!([{"name": "a"}]), "{names}");
        }
        (1..3).try_for_each(|number| cluster.node_mut(number).thaw())?;
        cluster.wait_until_whole()
    })
}

#[test]
fn index_arrives_with_the_data_and_later_without_data() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let database = SIDE.database();
        let leader = cluster.wait_for_leader(SIDE, |_| true)?;
        let index_in = |update: &Value| {
            let rows = update["params"][1]["Database"].as_object()?;
            rows.values().find_map(|row| row["new"]["index"].as_u64())
        };
        let (mut writer, mut idle) = (connect(cluster, leader)?, connect(cluster, leader)?);
        for client in [&mut writer, &mut idle] {
            client.call(
                "monitor",
                json!(["_Server", 1, {"Database": {"columns": ["index"]}}]),
            )?;
        }
        writer.call(
            "monitor",
            json!([database, 2, {ZONES: {"columns": ["name"]}}]),
        )?;
        let mut last = None;
        for number in 0..20 {
            writer.transact(database, &[insert(&number.to_string())])?;
            let updates = writer.notifications();
            let index = updates.iter().filter_map(index_in).next_back();
            ensure!(index > last, "after {last:?}: {updates:?}");
            last = index;
        }
        while index_in(&idle.receive()?) < last {}
        Ok(())
    })
}
