//! The leader sends a handed-over `ovn-ic` on to its next address, and leaves other clients alone.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::{Options, run};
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
