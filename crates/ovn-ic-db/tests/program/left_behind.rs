//! Tests of hosts that return with old files.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Received;
use test_harness::cluster::Cluster;
use test_harness::cluster::status::announced;
use test_harness::fixtures::zones::{SOUTHBOUND, connect_from};
use test_harness::wait::eventually;
use test_harness::world::Side;

use crate::cluster_add::start as start_guarded;
use crate::cluster_commands::start_three;

pub fn serves(cluster: &Cluster, node: usize, side: Side) -> Result<bool> {
    Ok(announced(&cluster.node(node).socket(side), side)?.connected)
}

pub fn wait_until_zones_are_turned_away(cluster: &Cluster, node: usize) -> Result<()> {
    eventually(|| {
        for side in Side::BOTH {
            ensure!(!serves(cluster, node, side)?, "{node} serves {side:?}");
        }
        Ok(())
    })
}

#[test]
fn old_majority_stops_for_a_recovered_cluster_and_remembers_that() -> Result<()> {
    let mut cluster = start_three(None)?;
    (0..3).for_each(|node| cluster.node_mut(node).kill9());
    cluster.expect(0, "cluster recover --yes", 0, "")?;
    cluster.node_mut(0).launch()?;
    cluster.wait(0, "health", 0, "healthy")?;
    cluster.node(0).add_switch("green")?;
    for node in [1, 2] {
        cluster.node_mut(node).launch()?;
    }
    let has_both_marks = |cluster: &Cluster, node: usize| {
        let names = std::fs::read_dir(cluster.node(node).path("db"))?.flatten();
        let marks = names.filter(|it| it.file_name().to_string_lossy().contains(".replaced-"));
        ensure!(marks.count() == 2);
        Ok(())
    };
    for node in [1, 2] {
        cluster.wait(node, "health", 1, "has replaced cluster")?;
        eventually(|| has_both_marks(&cluster, node))?;
        cluster.wait(node, "status", 1, "This node is waiting for a decision.")?;
    }
    cluster.wait(0, "health", 0, "healthy")?;
    cluster.node_mut(0).wait_for_log("nb", "still runs on")?;

    (0..3).for_each(|node| cluster.node_mut(node).kill9());
    for node in [1, 2] {
        cluster.node_mut(node).launch()?;
    }
    for node in [1, 2] {
        cluster.wait(node, "health", 1, "has replaced cluster")?;
        wait_until_zones_are_turned_away(&cluster, node)?;
    }
    cluster.node_mut(0).launch()?;
    for node in [1, 2] {
        cluster.node_mut(node).stop()?;
        cluster.node_mut(node).lose_disk()?;
    }
    for node in [1, 2] {
        cluster.node_mut(node).launch()?;
    }
    cluster.wait(0, "cluster members", 0, "Quorum: 3 of 3")?;
    // The leader counts a member that has the entries, which applies them later.
    eventually(|| {
        ensure!(cluster.node(2).switches()?.contains("green"));
        Ok(())
    })
}

#[test]
fn guard_tells_unlisted_old_members_of_the_recovery_and_nothing_else() -> Result<()> {
    let (_keys, mut cluster) = start_guarded(&[0, 1, 2], None)?;
    cluster.wait_shown(0, "guard", "is enforcing")?;
    (0..3).for_each(|node| cluster.node_mut(node).kill9());
    // The second recovery knows no other member, but must not forget those of the first.
    for _ in 0..2 {
        cluster.node_mut(0).kill9();
        cluster.expect(0, "cluster recover --yes", 0, "")?;
        cluster.launch_with(0, "NODE_IPS=@0 LOCAL_IP=@0")?;
        cluster.wait(0, "health", 0, "healthy")?;
    }
    for node in [1, 2] {
        cluster.node_mut(node).launch()?;
    }
    for node in [1, 2] {
        cluster.wait(node, "health", 1, "has replaced cluster")?;
        wait_until_zones_are_turned_away(&cluster, node)?;
    }

    let port = cluster.node(0).port("sb")?;
    let server = SocketAddr::new(cluster.addressed("@0").parse()?, port);
    let ask = |host: &str, method: &str, params: &Value| {
        let mut client = connect_from(cluster.addressed(host).parse()?, server)?;
        let reply = client.call(method, params.clone())?;
        ensure!(client.receive_or_end()?.is_none(), "it stays connected");
        Ok(reply)
    };
    let query = |columns: &[&str]| json!(["_Server", {"op": "select", "table": "Database", "where": [["name", "==", SOUTHBOUND]], "columns": columns}]);
    let allowed = query(&["cid", "connected"]);
    eventually(|| {
        ensure!(ask("@1", "transact", &allowed)?[0]["rows"][0]["connected"] == true);
        Ok(())
    })?;
    let rows = json!([SOUTHBOUND, {"op": "select", "table": "IC_SB_Global", "where": []}]);
    for (host, method, params) in [
        ("@3", "transact", &allowed),
        ("@1", "transact", &query(&["cid", "schema"])),
        ("@1", "transact", &rows),
        ("@1", "echo", &allowed),
    ] {
        let mut client = connect_from(cluster.addressed(host).parse()?, server)?;
        let reply = client.call(method, params.clone());
        ensure!(reply.is_err(), "{host} {method} {params}: {reply:?}");
    }
    Ok(())
}

#[test]
fn removed_node_stays_out_until_it_is_added() -> Result<()> {
    let mut cluster = start_three(None)?;
    cluster.node_mut(2).kill9();
    cluster.wait(0, "cluster remove --if-exists @2", 0, "")?;
    for node in [0, 1] {
        cluster.node_mut(node).stop()?;
        cluster.launch_with(node, &format!("NODE_IPS=@0,@1 LOCAL_IP=@{node}"))?;
        cluster.wait(node, "health", 0, "healthy")?;
    }
    for _ in 0..2 {
        cluster.node_mut(2).kill9();
        cluster.node_mut(2).launch()?;
        cluster.wait(2, "health", 1, "no longer a member")?;
        let said = cluster.wait_shown(2, "doctor", "was removed from its cluster")?;
        ensure!(!said.contains("quorum"), "{said}");
    }
    cluster.wait(0, "cluster members", 0, "Quorum: 2 of 2")?;
    cluster.wait(0, "cluster add @2", 0, "")?;
    cluster.wait(2, "cluster members", 0, "Quorum: 3 of 3")?;
    Ok(())
}

#[test]
fn removed_node_stays_out_of_a_single_member_without_node_ips() -> Result<()> {
    let mut cluster = start_three(None)?;
    for node in [2, 1] {
        cluster.wait(0, &format!("cluster remove --force @{node}"), 0, "")?;
        cluster.node_mut(node).stop()?;
    }
    cluster.node_mut(0).stop()?;
    cluster.launch_with(0, "OVN_IC_DB_LISTEN=@0")?;
    cluster.wait(0, "health", 0, "healthy")?;
    cluster.node_mut(1).launch()?;
    cluster.wait(1, "health", 1, "no member lists it")?;
    cluster.wait(0, "cluster members", 0, "Quorum: 1 of 1")?;

    cluster.wait(0, "cluster add @1", 0, "")?;
    cluster.wait_for_members(&[0, 1])?;
    // Without its files, a removed node is a new one.
    cluster.node_mut(2).lose_disk()?;
    cluster.node_mut(2).launch()?;
    cluster.wait_for_members(&[0, 1, 2])
}

#[test]
fn leader_and_waiting_nodes_tell_that_most_files_are_lost() -> Result<()> {
    let mut cluster = start_three(None)?;
    for node in [1, 2] {
        cluster.node_mut(node).kill9();
    }
    for node in [1, 2] {
        cluster.node_mut(node).lose_disk()?;
    }
    // A leader that still takes the old servers for alive would replace them.
    cluster.wait(0, "cluster members", 1, "No quorum")?;
    wait_until_zones_are_turned_away(&cluster, 0)?;
    for node in [1, 2] {
        cluster.node_mut(node).launch()?;
    }
    let said = cluster.wait_shown(0, "doctor", "former server IDs of @1 and @2")?;
    ensure!(!said.contains("Start ovn-ic-db"), "{said}");
    // A report from before the start of node 2 still says that it cannot be reached.
    eventually(|| {
        let said = cluster.wait_shown(1, "doctor", "only a leader can add this node")?;
        ensure!(!said.contains("firewall"), "{said}");
        Ok(())
    })?;

    // Node 0 sends its snapshot only if it has remained the leader. The port of a node with that data is paused.
    let network = cluster.network();
    let port = SocketAddr::new(network.address(1), network.ports().southbound);
    let mut member = connect_from(network.address(0), port)?;
    member.call("list_dbs", json!([]))?;
    member.call("ovn_ic_db.report", json!([]))?;
    let select = json!({"op": "select", "table": "IC_SB_Global", "where": []});
    member.request("transact", json!([SOUTHBOUND, select]))?;
    if let Received::Message(reply) = member.receive_within(Duration::from_millis(200))? {
        ensure!(reply["result"].is_null(), "{reply}");
    }
    Ok(())
}
