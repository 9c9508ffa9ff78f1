//! Tests how handed-over sessions end, and the effect of a slow peer at either end.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::{Cluster, Options, Variables, run};
use test_harness::wait::{DEADLINE, wait_for};

use super::{address, at_leader, monitor_server, roles, unix, zone, zone_names};
use crate::ovn::cluster::clients::insert_half_closed;
use crate::ovn::cluster::enforcement::wait_until_closed;
use crate::ovn::cluster::enforcement::zones::{DATABASE, SIDE, commit};

/// Returns options with probes that come soon, but leave a stalled client the time to answer.
fn with_quick_probes() -> Options {
    let variables =
        Variables::new(|_, _| vec![("OVN_IC_DB_PROBE_INTERVAL".to_owned(), "5".to_owned())]);
    Options {
        variables,
        ..Options::steady()
    }
}

/// Waits until a client owns a lock.
pub fn acquire(client: &mut Client, lock: &str) -> Result<()> {
    if client.call("lock", json!([lock]))?["locked"] == false {
        while client.receive()?["method"] != "locked" {}
    }
    Ok(())
}

/// Sends requests whose replies are more than the kernel's buffers hold, and returns their IDs.
fn ask_for_much(client: &mut Client) -> Result<Vec<Value>> {
    let row = json!({"external_ids": ["map", [["large", "x".repeat(1 << 20)]]]});
    commit(
        client,
        &[json!({"op": "insert", "table": "IC_SB_Global", "row": row})],
    )?;
    let select = json!([DATABASE, {"op": "select", "table": "IC_SB_Global", "where": []}]);
    let ids = (0..48).map(|_| Ok(client.request("transact", select.clone())?));
    ids.collect()
}

#[test]
fn lock_of_a_client_behind_a_follower_that_hangs_is_released() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let [_, follower, other] = roles(cluster)?;
        let mut before = at_leader(unix(cluster, follower)?)?;
        acquire(&mut before, "held")?;
        let mut bystander = at_leader(unix(cluster, other)?)?;
        cluster.node_mut(follower).freeze()?;
        acquire(&mut bystander, "held")?;
        cluster.node_mut(follower).thaw()?;
        wait_until_closed(&mut before)
    })
}

#[test]
fn removed_member_keeps_no_session_and_offers_no_database() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let [leader, follower, _] = roles(cluster)?;
        let id = monitor_server(&mut unix(cluster, follower)?, json!("own"))?["sid"][1].take();
        let mut client = at_leader(unix(cluster, follower)?)?;
        acquire(&mut client, "held")?;
        let mut own = unix(cluster, follower)?;
        zone_names(&mut own)?;
        let kick = ["cluster/kick", DATABASE, id.as_str().unwrap_or_default()];
        cluster.node(leader).control(SIDE, &kick)?;
        wait_until_closed(&mut client)?;
        acquire(&mut unix(cluster, leader)?, "held")?;
        wait_until_closed(&mut own)?;
        let mut later = unix(cluster, follower)?;
        wait_for("the database to be withdrawn", || {
            Ok((later.call("list_dbs", json!([]))? == json!(["_Server"])).then_some(()))
        })?;
        let id = later.request("get_schema", json!([DATABASE]))?;
        assert_eq!(later.reply(&id)?["error"]["error"], "unknown database");
        cluster.node_mut(follower).kill9();
        Ok(())
    })
}

#[test]
fn follower_drops_a_client_that_has_stopped_reading() -> Result<()> {
    run(&with_quick_probes(), |cluster| {
        let [_, follower, _] = roles(cluster)?;
        let mut client = at_leader(Client::tcp(address(cluster, follower))?)?;
        ask_for_much(&mut client)?;
        // Nothing is read here, so only a write shows that the follower has closed the connection.
        wait_for("the follower to close the connection", || {
            Ok(client.request("echo", json!([])).err().map(drop))
        })
    })
}

#[test]
fn dead_leaders_sessions_end_without_a_reset_and_the_next_try_is_served() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let [leader, follower, _] = roles(cluster)?;
        let mut socket = TcpStream::connect(address(cluster, follower))?;
        let _client = at_leader(Client::accepted(socket.try_clone()?)?)?;
        // A client that closes only its sending side gets its replies.
        let mut finished = insert_half_closed("a", || at_leader(unix(cluster, follower)?))?;
        wait_until_closed(&mut finished)?;

        // The leader leaves this request unread, so its kernel resets the follower's connection.
        cluster.node_mut(leader).freeze()?;
        socket.write_all(br#"{"id":1,"method":"echo","params":[]}"#)?;
        cluster.node_mut(leader).kill9();
        socket.set_read_timeout(Some(DEADLINE))?;
        socket.read_to_end(&mut Vec::new())?;
        cluster.wait_until_whole()?;
        let mut again = at_leader(unix(cluster, follower)?)?;
        assert_eq!(zone_names(&mut again)?, json!([{"name": "a"}]));
        Ok(())
    })
}

/// Returns whether a client at a follower is told that it is disconnected, before a fault ends its session.
fn is_notified(
    cluster: &mut Cluster,
    fault: impl FnOnce(&mut Cluster, [usize; 3]) -> Result<()>,
) -> Result<bool> {
    let roles = roles(cluster)?;
    let mut client = Client::tcp(address(cluster, roles[1]))?;
    client.call("get_schema", json!(["_Server"]))?;
    let tables = json!({"Database": [{"columns": ["model", "leader", "connected"]}]});
    let rows = client.call(
        "monitor_cond",
        json!(["_Server", ["monid", "_Server"], tables]),
    )?;
    fault(cluster, roles)?;
    let mut is_notified = false;
    while let Some(message) = client.receive_or_end()? {
        for (uuid, update) in message["params"][1]["Database"]
            .as_object()
            .into_iter()
            .flatten()
        {
            assert_eq!(rows["Database"][uuid]["initial"]["model"], "clustered");
            is_notified |= update["modify"]["connected"] == false;
        }
    }
    Ok(is_notified)
}

#[test]
fn client_is_told_to_reconnect_at_once_unless_the_leader_has_dropped_it() -> Result<()> {
    run(&Options::steady(), |cluster| {
        ensure!(!is_notified(cluster, |cluster, [leader, ..]| {
            cluster
                .node(leader)
                .control(SIDE, &["ovsdb-server/reconnect"])
                .map(drop)
        })?);
        ensure!(is_notified(cluster, |cluster, [_, follower, _]| {
            cluster.node_mut(follower).stop()?;
            cluster.start(follower)?;
            cluster.wait_until_whole()
        })?);
        ensure!(is_notified(cluster, |cluster, [leader, ..]| cluster
            .node_mut(leader)
            .freeze())?);
        Ok(())
    })
}

#[test]
fn leader_probes_the_client_through_the_follower() -> Result<()> {
    run(&with_quick_probes(), |cluster| {
        let [_, follower, _] = roles(cluster)?;
        let mut client = at_leader(Client::tcp(address(cluster, follower))?)?;
        // A probe that is answered keeps the session until the next one, which ends it.
        client.answer_echo = false;
        let next_probe = |client: &mut Client| loop {
            let message = client.receive()?;
            if message["method"] == "echo" {
                return anyhow::Ok(message);
            }
        };
        let probe = next_probe(&mut client)?;
        client.send(&json!({"id": probe["id"], "result": probe["params"], "error": null}))?;
        next_probe(&mut client)?;
        wait_until_closed(&mut client)
    })
}

#[test]
fn client_that_does_not_read_slows_the_leader() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let [leader, follower, _] = roles(cluster)?;
        let mut client = at_leader(unix(cluster, follower)?)?;
        let ids = ask_for_much(&mut client)?;
        let write = client.request("transact", json!([DATABASE, zone("last")]))?;
        std::thread::sleep(Duration::from_secs(2));
        assert_eq!(zone_names(&mut unix(cluster, leader)?)?, json!([]));
        for id in ids {
            ensure!(client.reply(&id)?["result"][0]["rows"][0].is_object());
        }
        ensure!(client.reply(&write)?["result"][0]["uuid"].is_array());
        Ok(())
    })
}
