//! Links between the nodes of a cluster are cut while clients, which can still connect to every node, write and
//! monitor.

use std::time::Duration;

use anyhow::{Context, Result};
use test_harness::cluster::status::announced;
use test_harness::cluster::{Cluster, Kind, Options, Plan, Wiring, Workload, under_workload};
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;

pub fn with_workload(
    plan: &Plan,
    test: impl FnOnce(&mut Cluster, &Workload) -> Result<()>,
) -> Result<()> {
    let options = Options::three(Kind::under_test()?, Wiring::Namespaces);
    under_workload(&options, plan, |cluster, workload| {
        test(cluster, workload)?;
        cluster.network().links()?.mend_all()
    })
}

/// Waits until other nodes lead both databases, and until all clients write that are not bound to this node.
fn wait_for_service_without(cluster: &Cluster, workload: &Workload, node: usize) -> Result<()> {
    for side in Side::BOTH {
        cluster.wait_for_leader(side, |leader| leader != node)?;
    }
    workload.wait_until_all_write(cluster, &[node])
}

pub fn leader(cluster: &Cluster) -> Result<usize> {
    cluster.wait_for_leader(Side::Southbound, |_| true)
}

#[test]
fn isolated_node_reports_lost_quorum() -> Result<()> {
    with_workload(&Plan::default(), |cluster, workload| {
        let first = leader(cluster)?;
        for isolated in [first, (first + 1) % 3] {
            cluster.network().links()?.isolate(isolated)?;
            for side in Side::BOTH {
                let socket = cluster.node(isolated).socket(side);
                let mut last = None;
                wait_for("the notice that it has no quorum", || {
                    let announcement = announced(&socket, side)?;
                    let disconnected = !announcement.connected && !announcement.leader;
                    last = Some(announcement);
                    Ok(disconnected.then_some(()))
                })
                .with_context(|| format!("{} at node {isolated}: {last:?}", side.database()))?;
            }
            wait_for_service_without(cluster, workload, isolated)?;
            cluster.network().links()?.mend_all()?;
            cluster.wait_until_whole()?;
        }
        Ok(())
    })
}

#[test]
fn leader_that_cannot_send_is_replaced() -> Result<()> {
    with_workload(&Plan::default(), |cluster, workload| {
        let victim = leader(cluster)?;
        for other in (0..3).filter(|other| *other != victim) {
            cluster.network().links()?.cut(victim, other)?;
        }
        wait_for_service_without(cluster, workload, victim)
    })
}

/// The followers receive its heartbeats and start no election, so the leader must step down by itself.
#[test]
fn leader_that_cannot_receive_steps_down() -> Result<()> {
    with_workload(&Plan::default(), |cluster, workload| {
        let victim = leader(cluster)?;
        for other in (0..3).filter(|other| *other != victim) {
            cluster.network().links()?.cut(other, victim)?;
        }
        wait_for_service_without(cluster, workload, victim)
    })
}

/// The leader keeps its quorum whatever the follower does.
#[test]
fn follower_with_one_way_link_does_not_stop_writes() -> Result<()> {
    with_workload(&Plan::default(), |cluster, workload| {
        let first = leader(cluster)?;
        let other = (first + 1) % 3;
        for (from, to) in [(first, other), (other, first)] {
            cluster.network().links()?.cut(from, to)?;
            // After an election, either end of the link can be the one without a leader. One writer finds the leader.
            workload.wait_until_all_write(cluster, &[first, other])?;
            workload.wait_for_progress(300)?;
            cluster.network().links()?.mend_all()?;
            cluster.wait_until_whole()?;
        }
        Ok(())
    })
}

#[test]
fn flapping_link_does_not_stop_writes() -> Result<()> {
    with_workload(&Plan::default(), |cluster, workload| {
        let first = leader(cluster)?;
        let links = cluster.network().links()?;
        for round in 0..20 {
            let pair = (first, (first + 1 + round % 2) % 3);
            links.cut(pair.0, pair.1)?;
            links.cut(pair.1, pair.0)?;
            // The test needs these intervals.
            std::thread::sleep(Duration::from_millis(120));
            links.mend_all()?;
            std::thread::sleep(Duration::from_millis(80));
        }
        workload.wait_until_all_write(cluster, &[])
    })
}
