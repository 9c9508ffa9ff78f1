//! Tests of clusters whose nodes have different settings.

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::cluster::{Cluster, Kind, Options, Variables, Wiring};
use test_harness::keys::{create_pki, tls_variables};
use test_harness::node::Node;
use test_harness::wait::{eventually, wait_for};
use test_harness::world::Side;

const ALL: [usize; 3] = [0, 1, 2];

fn start(variables: Vec<(String, String)>, settings: &str) -> Result<Cluster> {
    let mut cluster = Cluster::new(&Options {
        election_timer: Some(3_000),
        variables: Variables::new(move |_, _| variables.clone()),
        ..Options::three(Kind::OvnIcDb, Wiring::Loopback)
    })?;
    for node in ALL {
        cluster.launch_with(
            node,
            &format!("NODE_IPS=@0,@1,@2 LOCAL_IP=@{node} {settings}"),
        )?;
    }
    cluster.wait_for_members(&ALL)?;
    Ok(cluster)
}

fn restart(cluster: &mut Cluster, node: usize, name: &str, value: &str) -> Result<()> {
    let program = cluster.node_mut(node);
    if program.runs() {
        program.stop()?;
    }
    program.set_variable(name, value);
    program.launch()?;
    cluster.wait_for_members(&ALL)
}

fn wait_for_switches(cluster: &Cluster, names: &str) -> Result<()> {
    wait_for(names, || {
        Ok((cluster.node(2).switches()? == names).then_some(()))
    })
}

#[test]
fn new_cluster_gets_five_seconds_and_existing_one_keeps_its_timer() -> Result<()> {
    let expect_timer = |node: &mut Node, timer: u32| {
        node.start()?;
        node.cli().wait("health", 0, "leader")?;
        let status = node.control("sb", &["cluster/status", "OVN_IC_Southbound"])?;
        let line = format!("Election timer: {timer}\n");
        ensure!(status.contains(&line), "{status}");
        node.stop()
    };
    expect_timer(&mut Node::new()?.single_member()?, 5000)?;
    // A file with this timer names none, like those of versions before 0.4.0.
    let name = "OVN_IC_DB_ELECTION_TIMER";
    let mut node = Node::new()?.single_member()?.set(name, "1000");
    expect_timer(&mut node, 1000)?;
    expect_timer(&mut node.unset(name), 1000)
}

#[test]
fn switches_stay_until_no_member_wants_them() -> Result<()> {
    let mut cluster = start(Vec::new(), "TS_NUM=3 OVN_LEADER_PROBE_INTERVAL=1")?;
    wait_for_switches(&cluster, "ts ts1 ts2")?;
    restart(&mut cluster, 2, "TS_NUM", "1")?;
    cluster.wait(2, "cluster transfer-leader @2", 0, "@2")?;
    cluster
        .node_mut(2)
        .wait_for_log("nb", "keeping transit switches")?;
    cluster.wait_shown(0, "doctor", "TS_NUM is 1 on @2, 3 on")?;
    assert_eq!(cluster.node(2).switches()?, "ts ts1 ts2");
    for node in [0, 1] {
        restart(&mut cluster, node, "TS_NUM", "2")?;
    }
    wait_for_switches(&cluster, "ts ts1")
}

#[test]
fn absent_member_blocks_a_deletion_until_it_is_removed() -> Result<()> {
    let mut cluster = start(Vec::new(), "TS_NUM=2 OVN_LEADER_PROBE_INTERVAL=1")?;
    wait_for_switches(&cluster, "ts ts1")?;
    // What a member has announced before it went down does not count.
    restart(&mut cluster, 2, "TS_NUM", "1")?;
    restart(&mut cluster, 0, "TS_NUM", "1")?;
    cluster.wait(0, "cluster transfer-leader @0", 0, "@0")?;
    cluster.node_mut(2).stop()?;
    cluster.node_mut(1).stop()?;
    cluster.node_mut(1).set_variable("TS_NUM", "1");
    cluster.node_mut(1).launch()?;
    cluster.wait_shown(1, "doctor", "@2 is not connected")?;
    assert_eq!(cluster.node(0).switches()?, "ts ts1");
    cluster.wait(0, "cluster remove @2", 0, "")?;
    cluster.node_mut(0).wait("the deletion", |node| {
        Ok(node.switches().ok().filter(|it| it == "ts").map(drop))
    })
}

#[test]
fn standalone_server_at_the_address_of_a_member_is_named() -> Result<()> {
    let mut cluster = start(Vec::new(), "")?;
    let address = cluster.addressed("@2");
    let stray = cluster.node_mut(2);
    stray.stop()?;
    stray.lose_disk()?;
    for (name, value) in [
        ("NODE_IPS", ""),
        ("LOCAL_IP", ""),
        ("OVN_IC_DB_LISTEN", &address),
    ] {
        stray.set_variable(name, value);
    }
    stray.start()?;
    // A member may have yet to repeat a connection that was refused while the cluster started.
    eventually(|| {
        let said = cluster.wait_shown(0, "doctor", "Node @2 runs a standalone server")?;
        ensure!(!said.contains("firewall"), "{said}");
        Ok(())
    })?;
    // The only server that still accepts writes must not speak for the cluster.
    cluster.node_mut(1).stop()?;
    cluster
        .wait(0, "cluster members", 1, "standalone server")
        .map(drop)
}

/// Waits until each member serves a leader-only client, which takes the hand-over at followers.
fn wait_for_hand_over(cluster: &Cluster) -> Result<()> {
    let tables = json!({"Database": [{"columns": ["leader"]}]});
    ALL.into_iter().try_for_each(|node| {
        eventually(|| {
            let mut client = cluster.node(node).client("sb")?;
            client.call("get_schema", json!(["_Server"]))?;
            let rows = client.call("monitor", json!(["_Server", ["monid", "_Server"], tables]))?;
            ensure!(!rows.to_string().contains("false"), "node {node}: {rows}");
            Ok(())
        })
    })
}

#[test]
fn members_change_to_tls_one_at_a_time_under_the_guard() -> Result<()> {
    const SETTING: &str = "OVN_IC_DB_RAFT_TLS";
    let keys = tempfile::tempdir()?;
    create_pki(keys.path())?;
    let mut cluster = start(tls_variables(keys.path()), "OVN_IC_DB_RAFT_TLS=false")?;
    cluster.node(0).add_switch("before")?;
    cluster.wait(0, "guard enforce", 0, "")?;

    // Removed while it runs.
    cluster.wait(0, "cluster remove @0", 0, "")?;
    restart(&mut cluster, 0, SETTING, "true")?;
    cluster.wait_shown(1, "doctor", "transport is ssl on @0,")?;
    for leader in [1, 0] {
        cluster.wait(0, &format!("cluster transfer-leader @{leader}"), 0, "")?;
        wait_for_hand_over(&cluster)?;
    }

    // Replaced, by a leader whose snapshot has its own former address.
    cluster.node_mut(1).stop()?;
    cluster.node_mut(1).lose_disk()?;
    restart(&mut cluster, 1, SETTING, "true")?;

    // Removed while it is stopped.
    cluster.node_mut(2).stop()?;
    cluster.wait(0, "cluster remove @2", 0, "")?;
    restart(&mut cluster, 2, SETTING, "true")?;

    for side in Side::BOTH {
        let servers = cluster.status(2, side)?.servers;
        let all_use_tls = servers.iter().all(|(_, at)| at.starts_with("ssl:"));
        ensure!(all_use_tls && servers.len() == 3, "{servers:?}");
    }
    wait_for_hand_over(&cluster)?;
    wait_for_switches(&cluster, "before")
}
