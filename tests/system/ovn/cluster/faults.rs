//! Nodes of a cluster are killed, stopped and frozen while clients write and monitor. No acknowledged write is lost or
//! executed twice, and writes succeed whenever a majority works.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::cluster::status::announced;
use test_harness::cluster::{Cluster, Kind, Options, Plan, Wiring, Workload, run, under_workload};
use test_harness::wait::{wait_for, wait_until};
use test_harness::world::interconnect::Side;

/// Longer than the election timer of 1 s and its random delay of up to 1 s.
const LONGER_THAN_AN_ELECTION: Duration = Duration::from_millis(3500);

fn with_workload(test: impl FnOnce(&mut Cluster, &Workload) -> Result<()>) -> Result<()> {
    let options = Options::three(Kind::under_test()?, Wiring::Loopback);
    under_workload(&options, &Plan::default(), test)
}

fn leader(cluster: &Cluster) -> Result<usize> {
    cluster.wait_for_leader(Side::Southbound, |_| true)
}

#[test]
fn killed_nodes_lose_no_data() -> Result<()> {
    with_workload(|cluster, workload| {
        // This kills one leader and two followers.
        for victim in 0..3 {
            cluster.node_mut(victim).kill9();
            workload.wait_until_all_write(cluster, &[])?;
            cluster.start(victim)?;
            cluster.wait_until_whole()?;
        }
        let first = leader(cluster)?;
        for victims in [vec![first, (first + 1) % 3], vec![0, 1, 2]] {
            for victim in &victims {
                cluster.node_mut(*victim).kill9();
            }
            for victim in &victims {
                cluster.start(*victim)?;
            }
            cluster.wait_until_whole()?;
            workload.wait_until_all_write(cluster, &[])?;
        }
        Ok(())
    })
}

#[test]
fn restarted_nodes_lose_no_data() -> Result<()> {
    with_workload(|cluster, workload| {
        for _ in 0..2 {
            let victim = leader(cluster)?;
            cluster.node_mut(victim).stop()?;
            workload.wait_until_all_write(cluster, &[])?;
            cluster.start(victim)?;
            cluster.wait_until_whole()?;
        }
        for victim in 0..3 {
            cluster.node_mut(victim).stop()?;
        }
        for victim in 0..3 {
            cluster.start(victim)?;
        }
        Ok(())
    })
}

#[test]
fn frozen_node_does_not_stop_writes() -> Result<()> {
    with_workload(|cluster, workload| {
        let first = leader(cluster)?;
        for victim in [first, (first + 1) % 3] {
            cluster.node_mut(victim).freeze()?;
            let since = workload.now();
            workload.wait_until_all_write(cluster, &[])?;
            // The test needs the node to stay frozen for this time.
            let rest = LONGER_THAN_AN_ELECTION.saturating_sub(workload.now() - since);
            std::thread::sleep(rest);
            cluster.node_mut(victim).thaw()?;
            cluster.wait_until_whole()?;
            workload.wait_until_all_write(cluster, &[])?;
        }
        Ok(())
    })
}

#[test]
fn two_of_three_frozen_nodes_resume_service() -> Result<()> {
    with_workload(|cluster, workload| {
        for victim in 0..3 {
            cluster.node_mut(victim).freeze()?;
        }
        std::thread::sleep(LONGER_THAN_AN_ELECTION);
        for victim in 0..2 {
            cluster.node_mut(victim).thaw()?;
        }
        workload.wait_until_all_write(cluster, &[])?;
        cluster.node_mut(2).thaw()
    })
}

/// The kernel accepts connections for the frozen peers, but they send no reply.
#[test]
fn joining_server_reports_frozen_peers() -> Result<()> {
    let options = Options {
        spare: 1,
        ..Options::three(Kind::OvnIcDb, Wiring::Loopback)
    };
    run(&options, |cluster| {
        let spare = cluster.allow_node()?;
        for peer in 0..3 {
            cluster.node_mut(peer).freeze()?;
        }
        cluster.start_as(spare, Kind::OvnIcDb)?;
        for side in Side::BOTH {
            wait_for("a status while it joins", || {
                // The control socket may not exist yet.
                let status = cluster.status(spare, side).ok();
                Ok(status.filter(|status| status.status == "joining cluster"))
            })?;
            let announcement = wait_for("its row in _Server", || {
                Ok(announced(&cluster.node(spare).socket(side), side).ok())
            })?;
            ensure!(
                !announcement.connected && !announcement.leader,
                "{announcement:?}"
            );
            wait_for("the peers that it waits for", || {
                let issues = cluster.troubles(spare, side)?.join("; ");
                Ok(issues.contains("waiting for").then_some(()))
            })?;
        }
        for peer in 0..3 {
            cluster.node_mut(peer).thaw()?;
        }
        cluster.wait_for_servers(4)?;
        cluster.wait_until_whole()
    })
}

/// Debian's `ovsdb-server` may leave a file that it cannot read again. If the cluster runs `ovsdb-server`, the test
/// only checks that the other members work.
#[test]
fn full_disk_of_one_node_does_not_stop_writes() -> Result<()> {
    with_workload(|cluster, workload| {
        let follower = (leader(cluster)? + 1) % 3;
        let size = |cluster: &Cluster| cluster.node(follower).file(Side::Southbound).metadata();
        let limit = cluster.node(follower).fill_disk()?;
        // The file may have grown between the choice of the limit and its effect.
        let limit = limit.max(size(cluster)?.len());
        workload.wait_until_all_write(cluster, &[follower])?;
        workload.wait_for_progress(100)?;
        ensure!(
            size(cluster)?.len() <= limit,
            "the file has grown beyond its limit"
        );
        if Kind::under_test()? == Kind::OvsdbServer {
            cluster.node_mut(follower).kill9();
            return cluster.node_mut(follower).lose_disk();
        }
        cluster.node(follower).free_disk()?;
        cluster.wait_until_whole()?;
        let full = leader(cluster)?;
        cluster.node(full).fill_disk()?;
        workload.wait_until_all_write(cluster, &[full])?;
        cluster.node(full).free_disk()
    })
}

/// Tests the checker itself: it must report a row that was deleted without its knowledge.
#[test]
fn checker_finds_deleted_row() -> Result<()> {
    let options = Options {
        kinds: vec![Kind::under_test()?; 3],
        ..Options::steady()
    };
    run(&options, |cluster| {
        let workload = Workload::start(cluster, &Plan::patient())?;
        workload.wait_until_all_write(cluster, &[])?;
        wait_until("the row at a watcher", || workload.is_watched("row-raw0-1"));
        let socket = cluster.node(leader(cluster)?).socket(Side::Southbound);
        let delete = json!({"op": "delete", "table": "Availability_Zone",
            "where": [["name", "==", "row-raw0-1"]]});
        let results = Client::unix(&socket)?.transact("OVN_IC_Southbound", &[delete])?;
        ensure!(results[0]["count"] == 1, "{results:?}");
        workload.wait_until_all_write(cluster, &[])?;
        let Err(error) = workload.finish(cluster) else {
            bail!("the loss of a row was not found");
        };
        let found = format!("{error:#}");
        for text in ["row-raw0-1 is present 0 times", "never committed"] {
            ensure!(found.contains(text), "{found}");
        }
        Ok(())
    })
}
