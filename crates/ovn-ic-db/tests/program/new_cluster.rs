//! Tests of the reasons why a node waits before it creates or joins a cluster, and of the way out of each.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::cluster::{self, Cluster, Kind, Wiring};
use test_harness::wait::eventually;
use test_harness::world::Side;

const WAITS_FOR_SERVER: &str = "was seen on @2; restart it with NODE_IPS and LOCAL_IP to keep its data, or else \
                                stop it and then restart this node";

fn hosts() -> Result<Cluster> {
    Cluster::new(&cluster::Options {
        spare: 2,
        ..cluster::Options::three(Kind::OvnIcDb, Wiring::Loopback)
    })
}

pub fn start_standalone(cluster: &mut Cluster, node: usize) -> Result<()> {
    cluster.launch_with(node, &format!("OVN_IC_DB_LISTEN=@{node} TS_NUM=1"))?;
    cluster.node_mut(node).wait_for_databases()
}

/// Starts a node as one of the first three.
pub fn restart_in_cluster(cluster: &mut Cluster, node: usize) -> Result<()> {
    cluster.node_mut(node).kill9();
    cluster.launch_with(node, &format!("NODE_IPS=@0,@1,@2 LOCAL_IP=@{node}"))
}

/// Starts a standalone server with a generated switch and these rows. Names that begin with `az` are zones.
fn start_with(cluster: &mut Cluster, node: usize, names: &[&str]) -> Result<()> {
    start_standalone(cluster, node)?;
    names.iter().try_for_each(|name| {
        if name.starts_with("az") {
            cluster
                .node(node)
                .insert("sb", "Availability_Zone", &json!({"name": name}))
        } else {
            cluster.node(node).add_switch(name)
        }
    })
}

fn wait_for_rows(cluster: &Cluster, node: usize, switches: &str, zones: &str) -> Result<()> {
    cluster.wait(node, "health", 0, "healthy")?;
    eventually(|| {
        let found = [cluster.node(node).switches()?, cluster.node(node).zones()?];
        ensure!(found == [switches, zones], "{found:?}");
        Ok(())
    })
}

fn wait_until_both_databases_wait(cluster: &Cluster, node: usize, reason: &str) -> Result<()> {
    eventually(|| {
        for side in Side::BOTH {
            let troubles = cluster.troubles(node, side)?.join("\n");
            ensure!(troubles.contains(&cluster.addressed(reason)), "{troubles}");
        }
        Ok(())
    })
}

#[test]
fn node_waits_for_a_server_that_outranks_it_and_gets_its_data() -> Result<()> {
    let mut cluster = hosts()?;
    start_with(&mut cluster, 0, &["test"])?;
    start_with(&mut cluster, 2, &["blue", "az1"])?;
    restart_in_cluster(&mut cluster, 0)?;
    restart_in_cluster(&mut cluster, 1)?;
    wait_until_both_databases_wait(&cluster, 0, WAITS_FOR_SERVER)?;
    restart_in_cluster(&mut cluster, 2)?;
    wait_for_rows(&cluster, 0, "blue ts", "az1")
}

#[test]
fn wait_for_a_stopped_server_ends_with_a_restart() -> Result<()> {
    let mut cluster = hosts()?;
    start_with(&mut cluster, 0, &[])?;
    start_with(&mut cluster, 2, &["az1"])?;
    restart_in_cluster(&mut cluster, 0)?;
    wait_until_both_databases_wait(&cluster, 0, WAITS_FOR_SERVER)?;
    cluster.node_mut(2).stop()?;
    cluster.wait_shown(0, "doctor", "stop it, and then restart @0")?;
    restart_in_cluster(&mut cluster, 0)?;
    wait_for_rows(&cluster, 0, "ts", "")
}

#[test]
fn selected_node_with_zones_outranks_first_tries() -> Result<()> {
    let mut cluster = hosts()?;
    start_with(&mut cluster, 0, &["az1"])?;
    start_with(&mut cluster, 1, &["test"])?;
    // This one keeps running, and would outrank node 0 if its generated switch counted as data.
    start_with(&mut cluster, 2, &["az9"])?;
    restart_in_cluster(&mut cluster, 1)?;
    wait_until_both_databases_wait(&cluster, 1, "waiting for @0 (the first of NODE_IPS)")?;
    restart_in_cluster(&mut cluster, 0)?;
    wait_for_rows(&cluster, 1, "ts", "az1")
}

#[test]
fn no_cluster_is_created_until_an_unusable_file_is_moved_away() -> Result<()> {
    let mut cluster = hosts()?;
    let file = cluster.node(1).database("nb")?;
    fs::write(&file, "")?;
    for node in [1, 2] {
        restart_in_cluster(&mut cluster, node)?;
        wait_until_both_databases_wait(&cluster, node, "waiting for")?;
    }
    restart_in_cluster(&mut cluster, 0)?;
    cluster.wait(0, "health", 1, "move the file away and restart that node")?;
    // Node 1 only lacks the other file, which is no evidence of a cluster.
    cluster.wait_for_leader(Side::Southbound, |_| true)?;
    fs::rename(&file, file.with_extension("old"))?;
    restart_in_cluster(&mut cluster, 1)?;
    cluster.wait_for_members(&[0, 1, 2])
}

#[test]
fn leader_ip_selects_one_of_several_clusters() -> Result<()> {
    let mut cluster = hosts()?;
    // Without a leader, neither cluster adds the new node before it has heard of the other one.
    for (first, second, switch) in [(0, 3, "red"), (1, 4, "blue")] {
        start_with(&mut cluster, first, &[switch, "az1"])?;
        cluster.node_mut(first).kill9();
        for node in [first, second] {
            cluster.launch_with(
                node,
                &format!("NODE_IPS=@{first},@{second} LOCAL_IP=@{node}"),
            )?;
        }
        cluster.wait_for_members(&[first, second])?;
        cluster.node_mut(second).kill9();
        cluster.node_mut(first).kill9();
        cluster.node_mut(first).launch()?;
    }
    restart_in_cluster(&mut cluster, 2)?;
    wait_until_both_databases_wait(&cluster, 2, "set LEADER_IP")?;
    cluster.node_mut(2).kill9();
    cluster.launch_with(2, "NODE_IPS=@0,@1,@2 LOCAL_IP=@2 LEADER_IP=@1")?;
    wait_until_both_databases_wait(&cluster, 2, "of @1, no leader: waiting for a quorum")?;
    cluster.node_mut(4).launch()?;
    cluster.wait(1, "cluster add @2", 0, "@2 may join")?;
    wait_for_rows(&cluster, 2, "blue ts", "az1")
}

#[test]
fn only_member_elects_itself_although_a_former_member_runs() -> Result<()> {
    let mut cluster = hosts()?;
    for node in [0, 1] {
        cluster.launch_with(node, &format!("NODE_IPS=@0,@1 LOCAL_IP=@{node}"))?;
    }
    cluster.wait_for_members(&[0, 1])?;
    let file = cluster.node(1).file("nb");
    let of_member = fs::read(&file)?;
    cluster.wait(0, "cluster remove --force @1", 0, "")?;
    (0..2).for_each(|node| cluster.node_mut(node).kill9());
    fs::write(&file, of_member)?;
    cluster.node_mut(1).start()?;
    cluster.node_mut(0).launch()?;
    cluster.wait(0, "health", 0, "healthy").map(drop)
}
