//! A member's file is replaced by a joining one with the same server ID, as Kube-OVN does to repair it.

use anyhow::Result;
use serde_json::json;
use test_harness::cluster::{Kind, run};
use test_harness::node::record;
use test_harness::programs::tool;
use test_harness::text::utf8;

use super::enforcement::zones::{DATABASE, SIDE};
use super::hand_over::{led_by, roles, unix, zone_names};

#[test]
fn member_without_its_log_gets_the_data_and_votes_again() -> Result<()> {
    for kind in [Kind::OvnIcDb, Kind::OvsdbServer] {
        run(&led_by(kind), |cluster| {
            let [leader, repaired, _] = roles(cluster)?;
            let rows = [json!({"name": "az1"})];
            cluster.insert_unique(SIDE, "Availability_Zone", &rows)?;
            cluster.wait_until_even()?;
            let before = cluster.status(repaired, SIDE)?;
            cluster.node_mut(repaired).kill9();
            let file = cluster.node(repaired).file(SIDE);
            let own = tool("ovsdb-tool", ["db-local-address", utf8(&file)?])?;
            let addresses = before.servers.iter().map(|(_, address)| address);
            let others: Vec<_> = addresses.filter(|it| *it != own.trim()).collect();
            let header = json!({"name": DATABASE, "server_id": before.server_id,
                "local_address": own.trim(), "remote_addresses": others});
            std::fs::write(&file, record("CLUSTER", &header.to_string()))?;

            cluster.start(repaired)?;
            cluster.wait_until_whole()?;
            cluster.wait_until_even()?;
            assert_eq!(zone_names(&mut unix(cluster, repaired)?)?, json!(rows));
            assert_eq!(cluster.status(repaired, SIDE)?.server_id, before.server_id);
            cluster.node_mut(leader).kill9();
            cluster
                .wait_for_leader(SIDE, |next| next != leader)
                .map(drop)
        })?;
    }
    Ok(())
}
