//! Tests of a standalone server at the address of a member.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::cluster::Cluster;
use test_harness::fixtures::zones::connect_from;
use test_harness::world::Side;

use crate::cluster_commands::start_three;
use crate::left_behind::{serves, wait_until_zones_are_turned_away};
use crate::new_cluster::{restart_in_cluster, start_standalone};

const BLANK: usize = 2;

fn start_blank(cluster: &mut Cluster) -> Result<()> {
    cluster.node_mut(BLANK).kill9();
    cluster.node_mut(BLANK).lose_disk()?;
    start_standalone(cluster, BLANK)
}

/// Calls from the address of node 0, without stating that it has a quorum.
fn call_without_quorum(cluster: &Cluster) -> Result<()> {
    let [member, blank] = [0, BLANK].map(|node| cluster.network().address(node));
    let server = SocketAddr::new(blank, cluster.node(BLANK).port("sb")?);
    connect_from(member, server)?.call("ovn_ic_db.expected", json!([]))?;
    Ok(())
}

fn check_serves(cluster: &Cluster) -> Result<()> {
    for side in Side::BOTH {
        ensure!(serves(cluster, BLANK, side)?, "{side:?} is not served");
    }
    Ok(())
}

#[test]
fn only_a_member_with_a_quorum_fences_a_blank_host() -> Result<()> {
    let mut cluster = start_three(None)?;
    (0..3).for_each(|node| cluster.node_mut(node).kill9());
    start_blank(&mut cluster)?;
    cluster.node_mut(0).start()?;
    call_without_quorum(&cluster)?;
    // A member shows this only after it has decided whether to call.
    cluster.wait(0, "cluster members", 1, "standalone server")?;
    check_serves(&cluster)?;

    cluster.node_mut(1).launch()?;
    wait_until_zones_are_turned_away(&cluster, BLANK)?;
    cluster.wait(BLANK, "health", 1, "expects a member here")?;
    cluster.wait_shown(BLANK, "doctor", "Restart it with the cluster's settings")?;
    restart_in_cluster(&mut cluster, BLANK)?;
    cluster.wait_for_members(&[0, 1, 2])
}

#[test]
fn fence_lasts_until_a_restart_outside_the_cluster() -> Result<()> {
    let mut cluster = start_three(None)?;
    start_blank(&mut cluster)?;
    cluster.wait_shown(BLANK, "doctor", "remove it from that cluster")?;
    cluster.wait(0, "cluster remove --if-exists @2", 0, "")?;
    for node in [0, 1] {
        cluster.node_mut(node).stop()?;
        cluster.launch_with(node, &format!("NODE_IPS=@0,@1 LOCAL_IP=@{node}"))?;
    }
    cluster.wait_for_members(&[0, 1])?;
    ensure!(!serves(&cluster, BLANK, Side::Northbound)?);
    cluster.node_mut(BLANK).stop()?;
    cluster.node_mut(BLANK).start()?;
    cluster.wait(BLANK, "health", 0, "healthy")?;
    call_without_quorum(&cluster)?;
    check_serves(&cluster)
}
