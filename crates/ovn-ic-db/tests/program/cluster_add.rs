//! Tests of `cluster add` and of who may join, mostly with TLS between the members and the guard enforcing.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_harness::cluster;
use test_harness::cluster::{Cluster, Kind, Variables, Wiring};
use test_harness::keys::{create_pki, tls_variables};
use test_harness::text::check_width;
use test_harness::wait::eventually;
use test_harness::world::Side;

use crate::cluster_commands::LONG_TIMER;

/// Starts the nodes of a list, and makes the guard enforce. Also returns the directory of their keys.
pub fn start(numbers: &[usize], election_timer: Option<u32>) -> Result<(TempDir, Cluster)> {
    let keys = tempfile::tempdir()?;
    create_pki(keys.path())?;
    let tls = tls_variables(keys.path());
    let mut nodes = Cluster::new(&cluster::Options {
        spare: 7,
        election_timer,
        variables: Variables::new(move |_, _| tls.clone()),
        ..cluster::Options::three(Kind::OvnIcDb, Wiring::Loopback)
    })?;
    let list = numbers
        .iter()
        .map(|it| format!("@{it}"))
        .collect::<Vec<_>>()
        .join(",");
    for number in numbers {
        nodes.launch_with(*number, &format!("NODE_IPS={list} LOCAL_IP=@{number}"))?;
    }
    nodes.wait_for_members(numbers)?;
    nodes.wait(numbers[0], "guard enforce", 0, "")?;
    Ok((keys, nodes))
}

#[test]
fn all_hosts_but_one_change_without_its_restart() -> Result<()> {
    let (_keys, mut nodes) = start(&[3, 4], LONG_TIMER)?;
    nodes.wait(3, "cluster transfer-leader @4", 0, "@4")?;
    nodes.launch_with(1, "NODE_IPS=@3,@4,@1 LOCAL_IP=@1")?;
    nodes.wait_shown(3, "doctor", "ovn-ic-db cluster add @1")?;
    // At a follower, and a second time.
    let expected =
        nodes.addressed("@1 may join. Start it with:\n    NODE_IPS=@3,@4,@1 LOCAL_IP=@1\n");
    ensure!(nodes.expect(3, "cluster add @1", 0, "")? == expected);
    nodes.wait_for_members(&[1, 3, 4])?;
    nodes.expect(3, "cluster add @1", 0, "@1 is a member already")?;

    // The permission outlasts the leader that has stored it.
    let settings = nodes.expect(1, "cluster add @2", 0, "NODE_IPS=@1,@3,@4,@2 LOCAL_IP=@2")?;
    nodes.expect(
        4,
        "cluster remove --force @4",
        0,
        "@4 is not a member any more",
    )?;
    nodes.node_mut(4).stop()?;
    nodes.launch_with(2, &settings)?;
    nodes.wait_for_members(&[3, 1, 2])?;

    // No other node of its list is left.
    nodes.node_mut(3).stop()?;
    nodes.node_mut(3).launch()?;
    nodes.wait_for_members(&[3, 1, 2])?;
    nodes.wait_shown(3, "doctor", "NODE_IPS=@1,@2,@3")?;
    // Commands turn to the real members, which take an event from another host unless the guard is enforcing.
    nodes.wait(3, "guard off", 0, "")?;
    eventually(|| {
        // The command does not wait long for its event to be recorded, and records only a change.
        let remove = nodes.addressed("cluster remove @9");
        nodes.node(3).container_cli().run(&remove)?;
        nodes.expect(3, "cluster add @9", 0, "@9 may join")?;
        nodes.expect(2, "events --format json", 0, "allowed node @9 to join")
    })?;
    let (_, status) = nodes.node(3).container_cli().run("status --all")?;
    ensure!(!status.contains("not in NODE_IPS"), "{status}");
    Ok(())
}

#[test]
fn wiped_node_finds_a_leader_that_is_not_in_its_list() -> Result<()> {
    let (_keys, mut nodes) = start(&[1, 2], Some(3_000))?;
    let settings = nodes.wait(1, "cluster add @3", 0, "@3 may join")?;
    nodes.launch_with(3, &settings)?;
    nodes.wait_for_members(&[1, 2, 3])?;
    nodes.wait(1, "cluster transfer-leader @3", 0, "@3")?;
    nodes.node_mut(2).kill9();
    nodes.node_mut(2).lose_disk()?;
    nodes.node_mut(2).launch()?;
    nodes.wait_for_members(&[2, 1, 3])
}

#[test]
fn cluster_is_shown_in_80_columns_and_reported_without_a_quorum() -> Result<()> {
    let (_keys, mut nodes) = start(&[1, 2, 3], Some(5_000))?;
    nodes.wait(2, "cluster status", 0, "Quorum: ")?;
    let all = nodes.wait(1, "status --all", 0, "@3:")?;
    check_width(&all)?;
    // A dead node's report has the findings of the others.
    nodes.node_mut(3).stop()?;
    nodes.wait(3, "report", 0, "Quorum: ")?;
    nodes.node_mut(2).stop()?;
    nodes.wait(1, "report", 0, "No quorum: 1 of 3 members")?;
    check_width(&nodes.wait(1, "status --all", 1, "@3:")?)
}

#[test]
fn permission_is_taken_back_by_remove_and_not_by_restore() -> Result<()> {
    let (_keys, mut nodes) = start(&[1], LONG_TIMER)?;
    for wrong in ["@300", "@2:6647", "@0/24", "@2,@3", "10.1", "a..b"] {
        nodes.expect(1, &format!("cluster add {wrong}"), 2, "must be")?;
    }
    nodes.expect(1, "cluster add 0.0.0.0", 1, "was not added")?;
    nodes.expect(1, "cluster add localhost", 0, "LOCAL_IP=localhost")?;
    nodes.expect(1, "cluster remove LocalHost", 0, "taken back")?;

    nodes.expect(1, "cluster add '\"@2\"\r'", 0, "@2 may join")?;
    nodes.expect(1, "backup saved", 0, "")?;
    nodes.expect(1, "cluster add @3", 0, "@2 was added too")?;
    nodes.expect(1, "cluster remove @2", 0, "taken back")?;
    nodes.expect(1, "restore --with-rules saved", 0, "")?;
    nodes.node_mut(1).stop()?;
    nodes.node_mut(1).start()?;
    nodes.wait(1, "health", 0, "")?;
    nodes.expect(1, "cluster remove @2", 1, "@2 is not a member")?;
    let said: Value =
        serde_json::from_str(&nodes.expect(1, "cluster add @4 --format json", 0, "")?)?;
    let expected = json!({"added": "@4", "is_member": false, "node_ips": ["@1", "@3", "@4"], "not_joined": ["@3"],
        "databases": ["OVN_IC_Northbound", "OVN_IC_Southbound"]});
    ensure!(
        said == serde_json::from_str::<Value>(&nodes.addressed(&expected.to_string()))?,
        "{said}"
    );

    nodes.launch_with(2, "NODE_IPS=@1,@2 LOCAL_IP=@2")?;
    nodes.launch_with(3, "NODE_IPS=@1,@3 LOCAL_IP=@3")?;
    nodes.wait_shown(1, "doctor", "ovn-ic-db cluster add @2")?;
    nodes.wait_for_members(&[1, 3])
}

#[test]
fn permission_that_survives_recover_is_shown_until_it_is_revoked() -> Result<()> {
    let (_keys, mut nodes) = start(&[1], LONG_TIMER)?;
    nodes.wait(1, "cluster add @2", 0, "@2 may join")?;
    nodes.node_mut(1).stop()?;
    nodes.expect(
        1,
        "cluster recover --yes",
        0,
        "still allowed to join, by `cluster add`: @2",
    )?;
    nodes.node_mut(1).start()?;
    for command in ["cluster members", "doctor"] {
        nodes.wait_shown(1, command, "Allowed to join, but not a member: @2.")?;
    }
    nodes.wait(1, "health", 0, "")?;
    nodes.expect(1, "cluster remove @2", 0, "taken back")?;
    eventually(|| {
        let said = nodes.expect(1, "cluster members", 0, "Quorum: ")?;
        ensure!(!said.contains("Allowed"), "{said}");
        Ok(())
    })
}

#[test]
fn node_that_waits_to_join_says_for_whom_and_why() -> Result<()> {
    let mut nodes = Cluster::new(&cluster::Options::three(Kind::OvnIcDb, Wiring::Loopback))?;
    let second = "NODE_IPS=@1,@2 LOCAL_IP=@2";
    nodes.launch_with(2, second)?;
    let waits = "This node is waiting to join its cluster: waiting for @1 (the first of NODE_IPS)";
    nodes.wait(2, "status", 1, waits)?;
    let port = nodes.raft_port(Side::Northbound);
    nodes.wait(
        2,
        "health",
        1,
        &format!("no connection to port {port} of @1"),
    )?;
    nodes.node_mut(2).kill9();
    nodes.launch_with(1, "NODE_IPS=@1 LOCAL_IP=@1")?;
    nodes.wait(1, "guard enforce", 0, "")?;
    nodes.launch_with(2, second)?;
    nodes.wait(
        2,
        "status",
        1,
        "closed at once by @1, as by an enforcing guard",
    )?;
    nodes.wait(2, "doctor", 1, "run ovn-ic-db cluster add @2 on a member")?;
    nodes.wait(1, "cluster add @2", 0, "")?;
    nodes.wait(2, "health", 0, "").map(drop)
}

#[test]
fn unlisted_node_waits_for_cluster_add_without_the_guard() -> Result<()> {
    let (_keys, mut nodes) = start(&[1], LONG_TIMER)?;
    nodes.expect(1, "guard operator --from @2", 0, "")?;
    nodes.expect(1, "guard off", 0, "")?;
    // These settings would let it create a cluster if it knew of none.
    nodes.launch_with(2, "NODE_IPS=@2,@1 LOCAL_IP=@2 LEADER_IP=@2")?;
    let reason = "no member lists @2 in NODE_IPS";
    for db in ["nb", "sb"] {
        let line = nodes.addressed(reason);
        nodes.node_mut(2).wait_for_log(db, &line)?;
        ensure!(!nodes.node(2).database(db)?.exists());
    }
    let refusal = nodes.addressed("host @2 may not join");
    nodes.node_mut(1).wait_for_log("nb", &refusal)?;
    nodes.wait(2, "health", 1, reason)?;
    nodes.wait_shown(2, "doctor", "run ovn-ic-db cluster add @2 on a member")?;
    nodes.wait(1, "cluster members", 0, "Quorum: 1 of 1")?;
    nodes.wait(1, "cluster add @2", 0, "")?;
    nodes.wait_for_members(&[1, 2])
}

#[test]
fn node_that_only_a_follower_lists_joins() -> Result<()> {
    let (_keys, mut nodes) = start(&[1], LONG_TIMER)?;
    nodes.expect(1, "guard report", 0, "")?;
    nodes.expect(1, "cluster add @2", 0, "")?;
    for number in [2, 3] {
        nodes.launch_with(number, &format!("NODE_IPS=@1,@2,@3 LOCAL_IP=@{number}"))?;
    }
    nodes.wait_for_members(&[1, 2, 3])
}
