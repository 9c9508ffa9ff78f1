//! Every member names the node and the user of a change through a Unix socket.

use std::os::unix::fs::MetadataExt;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::cluster::{Options, run};

use super::{at_leader, roles, unix, zone};
use crate::ovn::cluster::enforcement::zones::{DATABASE, SIDE};

#[test]
fn local_change_has_its_node_and_user_at_every_member() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let [leader, follower, other] = roles(cluster)?;
        let uid = cluster.node(leader).socket(SIDE).metadata()?.uid();
        let check = |member: usize, name: &str, origin: usize| {
            let shown = cluster
                .node(member)
                .cli()
                .wait("events --format json", 0, name)?;
            let events: Vec<Value> = serde_json::from_str(&shown)?;
            let node = cluster.network().address(origin).to_string();
            let what = format!("{name} (on {node}, uid {uid})");
            let event = events.iter().find(|it| it["what"] == what).context(shown)?;
            ensure!(
                event["subject"] == "local socket" && event["node"] == node && event["uid"] == uid,
                "{event}"
            );
            Ok(())
        };
        // A member lists no change from before its first view.
        for member in 0..3 {
            cluster
                .node(member)
                .cli()
                .wait("cluster members", 0, "Quorum: 3 of 3 members.")?;
        }
        for (name, origin, mut client) in [
            ("direct", leader, unix(cluster, leader)?),
            (
                "handed-over",
                follower,
                at_leader(unix(cluster, follower)?)?,
            ),
            ("forwarded", other, unix(cluster, other)?),
        ] {
            client.transact(DATABASE, &[zone(name)])?;
            for member in 0..3 {
                check(
                    member,
                    &format!("inserted Availability_Zone {name}"),
                    origin,
                )?;
            }
        }
        unix(cluster, follower)?.call("ovn_ic_db.record", json!(["ran a command"]))?;
        check(follower, "ran a command", follower)
    })
}
