//! Members are added and removed while clients write and monitor.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::cluster::{
    Cluster, Kind, Options, Plan, Variables, Workload, run, under_workload,
};
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;

fn with_workload(
    spare: usize,
    test: impl FnOnce(&mut Cluster, &Workload) -> Result<()>,
) -> Result<()> {
    let options = Options {
        spare,
        kinds: vec![Kind::under_test()?; 3],
        ..Options::steady()
    };
    under_workload(&options, &Plan::default(), test)
}

/// Lets a running node leave both clusters, then stops it and deletes its files.
fn leave(cluster: &mut Cluster, node: usize, left: usize) -> Result<()> {
    for side in Side::BOTH {
        let command = cluster.node(node);
        command.control(side, &["cluster/leave", side.database()])?;
    }
    let others: Vec<usize> = cluster.working();
    let others = others.into_iter().filter(|other| *other != node);
    for other in others {
        cluster.wait_for_servers_at(other, left)?;
    }
    cluster.node_mut(node).kill9();
    cluster.node_mut(node).lose_disk()
}

/// Removes a stopped node from both clusters.
fn kick(cluster: &mut Cluster, ids: &[String; 2], left: usize) -> Result<()> {
    for (side, id) in Side::BOTH.into_iter().zip(ids) {
        let leader = cluster.wait_for_leader(side, |_| true)?;
        let leader = cluster.node(leader);
        leader.control(side, &["cluster/kick", side.database(), id])?;
    }
    cluster.wait_for_servers(left)
}

/// Returns the server IDs of a running node in both databases.
fn ids(cluster: &Cluster, node: usize) -> Result<[String; 2]> {
    let [northbound, southbound] = Side::BOTH.map(|side| cluster.status(node, side));
    Ok([northbound?.server_id, southbound?.server_id])
}

/// Returns the current terms of both clusters.
fn terms(cluster: &Cluster) -> Result<[u64; 2]> {
    let [northbound, southbound] = Side::BOTH.map(|side| {
        let leader = cluster.wait_for_leader(side, |_| true)?;
        anyhow::Ok(cluster.status(leader, side)?.term)
    });
    Ok([northbound?, southbound?])
}

fn join(cluster: &mut Cluster, node: usize, size: usize) -> Result<()> {
    cluster.start_as(node, Kind::under_test()?)?;
    cluster.wait_until_whole()?;
    cluster.wait_for_servers(size)
}

#[test]
fn members_change_while_clients_write() -> Result<()> {
    with_workload(1, |cluster, workload| {
        let fourth = cluster.add_node()?;
        // A node can join once any member has it in `NODE_IPS`.
        cluster.node_mut(1).stop()?;
        join(cluster, 1, 3)?;
        join(cluster, fourth, 4)?;
        if Kind::under_test()? == Kind::OvnIcDb {
            // `NODE_IPS` of the other nodes has three addresses.
            wait_for("a warning of one member too many", || {
                let issues = cluster.troubles(0, Side::Northbound)?.join("\n");
                Ok(issues
                    .contains("1 of 4 members not in NODE_IPS")
                    .then_some(()))
            })?;
        }
        let first = cluster.wait_for_leader(Side::Southbound, |_| true)?;
        leave(cluster, first, 3)?;
        workload.wait_until_all_write(cluster, &[])?;
        let victim = (0..3).find(|node| *node != first).context("a victim")?;
        let kicked = ids(cluster, victim)?;
        cluster.node_mut(victim).kill9();
        workload.wait_until_all_write(cluster, &[])?;
        kick(cluster, &kicked, 2)?;
        workload.wait_until_all_write(cluster, &[])?;
        // Both come back as new servers.
        cluster.node_mut(victim).lose_disk()?;
        join(cluster, victim, 3)?;
        ensure!(
            ids(cluster, victim)? != kicked,
            "the kicked server ID is used again"
        );
        join(cluster, first, 4)
    })
}

#[test]
fn cluster_shrinks_to_one_member_and_grows_again() -> Result<()> {
    with_workload(0, |cluster, workload| {
        leave(cluster, 2, 2)?;
        workload.wait_until_all_write(cluster, &[])?;
        leave(cluster, 0, 1)?;
        workload.wait_until_all_write(cluster, &[])?;
        join(cluster, 0, 2)?;
        workload.wait_until_all_write(cluster, &[])?;
        join(cluster, 2, 3)
    })
}

/// A leader that runs ovn-ic-db or `ovsdb-server` notifies the follower at once. The follower does not rejoin by
/// itself.
#[test]
fn kicked_running_node_stays_removed() -> Result<()> {
    for other in [Kind::OvnIcDb, Kind::OvsdbServer] {
        let options = Options {
            kinds: vec![other, Kind::OvnIcDb, other],
            ..Options::steady()
        };
        run(&options, |cluster| {
            let side = Side::Southbound;
            let leader = cluster.wait_for_leader(side, |_| true)?;
            let victim = if leader == 1 { 2 } else { 1 };
            let id = cluster.status(victim, side)?.server_id;
            let kick = ["cluster/kick", "OVN_IC_Southbound", &id];
            cluster.node(leader).control(side, &kick)?;
            let victim = cluster.node(victim);
            // A kicked `ovsdb-server` closes the database.
            let has_left = || match victim.control(side, &["cluster/status", side.database()]) {
                Ok(text) => text.contains("Status: left cluster"),
                Err(error) => format!("{error:#}").contains("unknown cluster"),
            };
            let left = || Ok(has_left().then_some(()));
            wait_for("the kicked server to have left", left)?;
            std::thread::sleep(Duration::from_secs(2));
            ensure!(has_left(), "the kicked server has rejoined");
            let members = cluster.status(leader, side)?.servers.len();
            ensure!(members == 2, "{members} members");
            Ok(())
        })?;
    }
    Ok(())
}

/// Its file still lists it as a member. The leader reports that it was removed.
#[test]
fn node_kicked_while_down_rejoins_as_new_server() -> Result<()> {
    let options = Options::steady();
    under_workload(&options, &Plan::default(), |cluster, workload| {
        let leader = cluster.wait_for_leader(Side::Southbound, |_| true)?;
        let victim = (leader + 1) % 3;
        let kicked = ids(cluster, victim)?;
        cluster.node_mut(victim).kill9();
        workload.wait_until_all_write(cluster, &[])?;
        kick(cluster, &kicked, 2)?;
        let before = terms(cluster)?;
        cluster.start(victim)?;
        cluster.wait_for_servers(3)?;
        cluster.wait_until_whole()?;
        let [nb, sb] = ids(cluster, victim)?;
        ensure!(
            nb != kicked[0] && sb != kicked[1],
            "the kicked server ID is used again"
        );
        ensure!(terms(cluster)? == before, "unexpected election");
        for side in Side::BOTH {
            let file = cluster.node(victim).file(side);
            let name = file.file_name().context("a name")?.to_string_lossy();
            let folder = std::fs::read_dir(file.parent().context("a folder")?)?;
            let kept = format!("{name}.left-");
            let mut names = folder.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
            ensure!(names.any(|name| name.starts_with(&kept)), "no {kept}*");
        }
        Ok(())
    })
}

/// Without the variables, the node may not join as a new server. It disconnects its clients and reports the reason.
#[test]
fn kicked_node_without_variables_stays_removed() -> Result<()> {
    let without_variables = Arc::new(AtomicBool::new(false));
    let variables = Variables::new({
        let without_variables = Arc::clone(&without_variables);
        move |node, site| {
            if !without_variables.load(Ordering::Relaxed) {
                return Vec::new();
            }
            let unset = ["LOCAL_IP", "NODE_IPS", "LEADER_IP", "ENABLE_BIND_LOCAL_IP"];
            let unset = unset.map(|name| (name.to_owned(), String::new()));
            let address = site.addresses[node.number()].to_string();
            let listen = ("OVN_IC_DB_LISTEN".to_owned(), address);
            unset.into_iter().chain([listen]).collect()
        }
    });
    let options = Options {
        variables,
        ..Options::steady()
    };
    run(&options, |cluster| {
        let leader = cluster.wait_for_leader(Side::Southbound, |_| true)?;
        let victim = (leader + 1) % 3;
        let kicked = ids(cluster, victim)?;
        cluster.node_mut(victim).kill9();
        kick(cluster, &kicked, 2)?;
        let before = terms(cluster)?;
        without_variables.store(true, Ordering::Relaxed);
        cluster.start(victim)?;
        for side in Side::BOTH {
            wait_for("the report that it was removed", || {
                // The control socket may not exist yet.
                let issues = cluster.troubles(victim, side).unwrap_or_default();
                let removed = issues.iter().any(|issue| issue.contains("was removed"));
                Ok(removed.then_some(()))
            })?;
            let status = cluster.status(victim, side)?;
            ensure!(status.role != "leader", "{status:?}");
            wait_for("the database to be withdrawn", || {
                let mut client = Client::unix(&cluster.node(victim).socket(side))?;
                // The withdrawal closes the sessions that are open.
                let names = client.call("list_dbs", json!([])).ok();
                Ok(names.filter(|it| *it == json!(["_Server"])))
            })?;
        }
        ensure!(ids(cluster, victim)? == kicked, "the server ID has changed");
        ensure!(terms(cluster)? == before, "unexpected election");
        // With the variables it joins as a new server.
        cluster.node_mut(victim).stop()?;
        without_variables.store(false, Ordering::Relaxed);
        cluster.start(victim)?;
        cluster.wait_for_servers(3)?;
        cluster.wait_until_whole()?;
        let [nb, sb] = ids(cluster, victim)?;
        ensure!(
            nb != kicked[0] && sb != kicked[1],
            "the kicked server ID is used again"
        );
        Ok(())
    })
}
