//! The leader sends a handed-over `ovn-ic` on to its next address, and leaves other clients alone.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::{Options, run};
use test_harness::fixtures::zones::zone_state;
use test_harness::ovn_ic::monitor;
use test_harness::wait::wait_for;

use super::{roles, unix, zone};
use crate::ovn::cluster::enforcement::zones::{DATABASE, SIDE, commit, connect, host};

fn as_command(mut client: Client) -> Result<Client> {
    client.call("get_schema", json!(["_Server"]))?;
    let tables = json!({"Database": [{"columns": ["leader"]}]});
    client.call(
        "monitor_cond",
        json!(["_Server", ["monid", "_Server"], tables]),
    )?;
    Ok(client)
}

fn as_ovn_ic(client: Client) -> Result<Client> {
    let mut client = as_command(client)?;
    monitor(&mut client, SIDE)?;
    Ok(client)
}

/// Returns whether the client was told to move since the last call. Fails if its session is closed.
fn was_moved(client: &mut Client) -> Result<bool> {
    client.call("echo", json!([]))?;
    let updates = client.notifications();
    let rows = updates
        .iter()
        .filter_map(|it| it["params"][1]["Database"].as_object());
    let rows: Vec<&Value> = rows.flat_map(|it| it.values()).collect();
    ensure!(
        rows.is_empty() || rows == [&json!({"modify": {"leader": false}})],
        "{updates:?}"
    );
    Ok(!rows.is_empty())
}

/// Checks the moves at a leader of this version, whatever the followers run.
pub fn only_an_answered_ovn_ic_at_a_follower_moves(options: &Options) -> Result<()> {
    run(options, |cluster| {
        let [leader, follower, _] = roles(cluster)?;
        let mut waiting = as_command(connect(cluster, host(1), follower)?)?;
        let wait = json!({"op": "wait", "table": "Availability_Zone", "where": [],
            "columns": ["name"], "until": "!=", "rows": []});
        let request = waiting.request("transact", json!([DATABASE, wait]))?;
        monitor(&mut waiting, SIDE)?;
        // One client gets the lock before it is recognized as an `ovn-ic`, and one queues for it afterwards.
        let mut owner = as_command(connect(cluster, host(5), follower)?)?;
        owner.call("lock", json!(["ovn_ic_sb"]))?;
        monitor(&mut owner, SIDE)?;
        let mut standby = as_ovn_ic(connect(cluster, host(6), follower)?)?;
        standby.call("lock", json!(["ovn_ic_sb"]))?;
        // These sessions are older than the one that moves, so they would have had their turns before it.
        let mut others = [
            waiting,
            owner,
            standby,
            as_command(connect(cluster, host(2), follower)?)?,
            as_ovn_ic(connect(cluster, host(3), leader)?)?,
            as_ovn_ic(unix(cluster, follower)?)?,
        ];
        let mut moved = as_ovn_ic(connect(cluster, host(4), follower)?)?;
        wait_for("the move", || {
            let has_moved = was_moved(&mut moved)?;
            for (number, client) in others.iter_mut().enumerate() {
                ensure!(!was_moved(client)?, "client {number} was moved");
            }
            Ok(has_moved.then_some(()))
        })?;

        commit(&mut moved, &[zone("az1")])?;
        let [waiting, ..] = &mut others;
        waiting.reply(&request)?;
        wait_for("the move after the reply", || {
            Ok(was_moved(waiting)?.then_some(()))
        })?;
        ensure!(!was_moved(&mut moved)?, "a session was moved twice");
        Ok(())
    })
}

#[test]
fn only_an_ovn_ic_at_a_follower_moves_and_only_after_its_replies() -> Result<()> {
    only_an_answered_ovn_ic_at_a_follower_moves(&Options::steady())
}

/// az1 has its own address, and az3 and az4 share one. az2 is dead, and any spare session would be counted for it.
#[test]
fn moved_sessions_are_never_counted_for_a_dead_zone() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let [leader, follower, other] = roles(cluster)?;
        commit(&mut unix(cluster, leader)?, &[zone("az2")])?;
        let mut zones = Vec::new();
        for (name, address) in [("az1", host(1)), ("az3", host(3)), ("az4", host(3))] {
            let mut client = as_ovn_ic(connect(cluster, address, follower)?)?;
            let comment = json!({"op": "comment", "comment": format!("ovn-ic\nAZ {name}")});
            commit(&mut client, &[zone(name), comment])?;
            zones.push((address, client));
        }
        let mut viewers = Vec::new();
        for member in [leader, follower, other] {
            viewers.push(unix(cluster, member)?);
        }
        // Returns the time of the oldest view.
        let mut check_views = || -> Result<u64> {
            let mut oldest = u64::MAX;
            for viewer in &mut viewers {
                let view = viewer.call("ovn_ic_db.interconnection", json!([]))?;
                let state = zone_state(&view, "az2").map(|(state, _)| state);
                ensure!(state.as_deref() != Some("connected"), "{view}");
                oldest = oldest.min(view["time"].as_u64().context("the time")?);
            }
            Ok(oldest)
        };
        let mut moves = 0;
        let last_move = wait_for("the moves", || {
            for (address, client) in &mut zones {
                if was_moved(client)? {
                    // The old session ends only after the new one has begun, as it can seem to the leader.
                    *client = as_ovn_ic(connect(cluster, *address, leader)?)?;
                    moves += 1;
                }
            }
            let time = check_views()?;
            Ok((moves == zones.len()).then_some(time))
        })?;
        wait_for("views in which the moves are over", || {
            for (_, client) in &mut zones {
                ensure!(!was_moved(client)?, "a session at the leader was moved");
            }
            Ok((check_views()? > last_move + 7000).then_some(()))
        })
    })
}
