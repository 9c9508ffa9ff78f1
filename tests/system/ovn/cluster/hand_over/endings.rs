//! How sessions that were handed over end, and what slow ends cost.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::client::{Client, Received};
use test_harness::cluster::Variables;
use test_harness::cluster::far_sites::FAR;
use test_harness::cluster::harness::TIMEOUT;
use test_harness::cluster::{Kind, Options, Wiring, run};
use test_harness::wait::wait_for;

use super::{address, at_leader, monitor_server, open, roles, three, unix, zone, zone_names};
use crate::ovn::cluster::clients::wait_until_stopped;
use crate::ovn::cluster::enforcement::zones::{DATABASE, SIDE, commit};

fn wait_until_closed(client: &mut Client) -> Result<()> {
    while client.receive_or_end()?.is_some() {}
    Ok(())
}

fn with_quick_probes() -> Options {
    let variables =
        Variables::new(|_, _| vec![("OVN_IC_DB_PROBE_INTERVAL".to_owned(), "1".to_owned())]);
    Options {
        variables,
        ..three()
    }
}

/// Waits until a client owns a lock.
fn acquire(client: &mut Client, lock: &str) -> Result<()> {
    client.deadline = TIMEOUT;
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
    run(&three(), |cluster| {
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
fn removed_member_keeps_no_session() -> Result<()> {
    run(&three(), |cluster| {
        let [leader, follower, _] = roles(cluster)?;
        let id = monitor_server(&mut unix(cluster, follower)?, json!("own"))?["sid"][1].take();
        let mut client = at_leader(unix(cluster, follower)?)?;
        acquire(&mut client, "held")?;
        let kick = [DATABASE, id.as_str().unwrap_or_default()];
        cluster.node(leader).appctl(SIDE, "cluster/kick", &kick)?;
        wait_until_closed(&mut client)?;
        acquire(&mut unix(cluster, leader)?, "held")?;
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
    run(&three(), |cluster| {
        let [leader, follower, _] = roles(cluster)?;
        let mut socket = TcpStream::connect(address(cluster, follower))?;
        let _client = at_leader(Client::accepted(socket.try_clone()?)?)?;
        // A client that closes only its sending side gets its replies.
        let mut finished = at_leader(unix(cluster, follower)?)?;
        let id = finished.request("transact", json!([DATABASE, zone("a")]))?;
        finished.finish_sending()?;
        ensure!(finished.reply(&id)?["result"][0]["uuid"].is_array());
        wait_until_closed(&mut finished)?;

        // The leader leaves this request unread, so its kernel resets the follower's connection.
        cluster.node_mut(leader).freeze()?;
        wait_until_stopped(&cluster.node(leader).pids())?;
        socket.write_all(br#"{"id":1,"method":"echo","params":[]}"#)?;
        cluster.node_mut(leader).kill9();
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.read_to_end(&mut Vec::new())?;
        cluster.wait_for_leader(SIDE, |next| next != leader)?;
        let mut again = at_leader(unix(cluster, follower)?)?;
        assert_eq!(zone_names(&mut again)?, json!([{"name": "a"}]));
        Ok(())
    })
}

#[test]
fn leader_probes_the_client_through_the_follower() -> Result<()> {
    run(&with_quick_probes(), |cluster| {
        let [_, follower, _] = roles(cluster)?;
        let mut client = at_leader(Client::tcp(address(cluster, follower))?)?;
        // Probes that are answered keep the session, and others end it.
        while client.receive_within(Duration::from_secs(3))? != Received::Nothing {
            client.call("echo", json!([]))?;
        }
        client.answer_echo = false;
        while client.receive()?["method"] != "echo" {}
        wait_until_closed(&mut client)
    })
}

#[test]
fn client_that_does_not_read_slows_the_leader() -> Result<()> {
    run(&three(), |cluster| {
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

#[test]
fn write_that_a_paused_or_cut_off_follower_holds_does_not_return() -> Result<()> {
    run(
        &Options::three(Kind::OvnIcDb, Wiring::Namespaces),
        |cluster| {
            let [leader, follower, _] = roles(cluster)?;
            let mut client = at_leader(unix(cluster, follower)?)?;
            cluster.node_mut(follower).freeze()?;
            wait_until_stopped(&cluster.node(follower).pids())?;
            client.request("transact", json!([DATABASE, zone("paused")]))?;
            drop(client);
            // Only a pause of a second counts as one.
            std::thread::sleep(Duration::from_millis(1500));
            cluster.node_mut(follower).thaw()?;
            cluster.wait_until_whole()?;

            let mut client = at_leader(unix(cluster, follower)?)?;
            assert_eq!(client.call("lock", json!(["held"]))?["locked"], true);
            cluster.network().links()?.isolate(follower)?;
            client.request("transact", json!([DATABASE, zone("cut off")]))?;
            wait_until_closed(&mut client)?;
            wait_for("the follower to say that it is cut off", || {
                let row = open(&mut unix(cluster, follower)?)?;
                ensure!(row["leader"] == false, "{row}");
                Ok((row["connected"] == false).then_some(()))
            })?;
            cluster.network().links()?.mend_all()?;
            // The leader's session ends when it has handled all that it will ever get.
            let mut client = unix(cluster, leader)?;
            acquire(&mut client, "held")?;
            commit(&mut client, &[zone("last")])?;
            assert_eq!(zone_names(&mut client)?, json!([{"name": "last"}]));
            Ok(())
        },
    )
}

#[test]
fn large_reply_crosses_a_far_link_once_and_causes_no_election() -> Result<()> {
    const SIZE: u64 = 1_500_000;
    run(
        &Options::three(Kind::OvnIcDb, Wiring::Namespaces),
        |cluster| {
            let [leader, far, _] = roles(cluster)?;
            commit(
                &mut unix(cluster, leader)?,
                &[zone(&"x".repeat(SIZE as usize))],
            )?;
            cluster.wait_until_even()?;
            let links = cluster.network().links()?;
            links.start_slow_links()?;
            links.slow_down_at(far, FAR)?;
            let (term, before) = (
                cluster.status(leader, SIDE)?.term,
                links.received_bytes(far)?,
            );
            let mut client = at_leader(unix(cluster, far)?)?;
            client.deadline = TIMEOUT;
            ensure!(
                zone_names(&mut client)?[0]["name"].as_str().map(str::len) == Some(SIZE as usize)
            );
            let received = links.received_bytes(far)? - before;
            ensure!((SIZE..SIZE * 3 / 2).contains(&received), "{received} bytes");
            assert_eq!(cluster.status(far, SIDE)?.term, term);
            Ok(())
        },
    )
}
