//! Tests of hosts that have left their cluster, while settings still put them into it.

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::cluster::Cluster;
use test_harness::wait::eventually;

use crate::cluster_commands::start_three;
use crate::new_cluster::start_standalone;

fn wipe(cluster: &mut Cluster, node: usize) -> Result<()> {
    cluster.node_mut(node).kill9();
    cluster.node_mut(node).lose_disk()
}

#[test]
fn host_of_another_cluster_is_neither_a_member_nor_changed() -> Result<()> {
    let mut cluster = start_three(Some(1_000))?;
    wipe(&mut cluster, 2)?;
    cluster.launch_with(2, "NODE_IPS=@2 LOCAL_IP=@2")?;
    cluster.wait(2, "health", 0, "healthy")?;
    let shown = cluster.wait(0, "cluster members", 0, "in another cluster")?;
    // If the host has led, the others may still be electing.
    ensure!(shown.contains(": 2 of 3"), "{shown}");
    cluster.wait(0, "cluster members", 0, "Quorum: 2 of 3")?;
    cluster.wait_shown(0, "doctor --json", "other-cluster-@2")?;

    // A stopped node cannot tell which of the two clusters is its own.
    cluster.node_mut(0).stop()?;
    cluster.wait(
        0,
        "guard zone az1 --from ::1 --dry-run",
        1,
        "serve different data",
    )?;
    cluster.node_mut(0).launch()?;
    cluster.wait(0, "cluster remove --if-exists @2", 0, "")?;
    cluster.wait(0, "cluster members", 0, "Quorum: 2 of 2")?;
    cluster.wait(2, "cluster members", 0, "Quorum: 1 of 1")?;
    Ok(())
}

#[test]
fn commands_read_where_they_write_and_name_another_node() -> Result<()> {
    let mut cluster = start_three(None)?;
    wipe(&mut cluster, 2)?;
    cluster.wait(2, "guard zone east --from ::1", 0, "using the server on")?;
    cluster.wait(2, "guard", 0, "using the server on")?;
    // After an election, the other member may be the first to serve.
    eventually(|| {
        let said = cluster.expect(1, "guard reader --from ::2", 0, "")?;
        ensure!(!said.contains("using the server"), "{said}");
        Ok(())
    })?;

    // The server gets data of its own before the members can turn clients away from it.
    (0..2).try_for_each(|node| cluster.node_mut(node).freeze())?;
    start_standalone(&mut cluster, 2)?;
    cluster.node(2).add_switch("lab")?;
    cluster
        .node(2)
        .insert("sb", "Availability_Zone", &json!({"name": "west"}))?;
    (0..2).try_for_each(|node| cluster.node_mut(node).thaw())?;
    cluster.wait(0, "cluster members", 0, "standalone server")?;
    let shell = cluster.node(2).container_cli();
    let shell = shell.set("NODE_IPS", cluster.addressed("@0,@1,@2"));
    shell.wait_shown("status", "This node runs a standalone server")?;
    shell.expect("guard zone west --from ::1", 0, "west")?;
    for line in ["guard", "guard export", "zone list"] {
        let said = shell.wait(line, 0, "west")?;
        ensure!(!said.contains("east"), "{line}: {said}");
    }
    Ok(())
}

#[test]
fn removed_node_and_members_say_that_the_guard_keeps_it_out() -> Result<()> {
    let mut cluster = start_three(Some(1_000))?;
    cluster.wait(0, "guard enforce", 0, "")?;
    cluster.node_mut(2).kill9();
    cluster.wait(0, "cluster remove --if-exists @2", 0, "")?;
    for node in [0, 1] {
        cluster.node_mut(node).stop()?;
        cluster.launch_with(node, &format!("NODE_IPS=@0,@1 LOCAL_IP=@{node}"))?;
    }
    cluster.wait_for_members(&[0, 1])?;
    cluster.node_mut(2).launch()?;
    let said = cluster.wait_shown(2, "doctor --json", "as an enforcing guard does")?;
    ensure!(!said.contains("TLS settings"), "{said}");
    let said = cluster.wait_shown(0, "doctor --json", "If it was removed from the cluster")?;
    ensure!(!said.contains("refused-host"), "{said}");
    Ok(())
}
