//! The labels of three pods follow the leaders of both databases.

use anyhow::{Result, ensure};
use test_harness::cluster::{Cluster, Kind, Options, Variables, Wiring, run};
use test_harness::kubernetes::ApiServer;
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;

fn pod(node: usize) -> String {
    format!("ovn-ic-server-{node}")
}

/// Waits until, among the pods of running nodes, only those of the leaders have the leader labels.
fn wait_for_labels(cluster: &Cluster, api: &ApiServer) -> Result<()> {
    let mut last = String::new();
    let waited = wait_for("the labels of the leaders", || {
        let leaders = Side::BOTH.map(|side| cluster.leader(side));
        let right = cluster.working().into_iter().all(|node| {
            let wanted = leaders.map(|leader| leader.map(|leader| leader == node));
            api.leads(&pod(node)) == wanted
        });
        let labels: Vec<_> = (0..3).map(|node| api.leads(&pod(node))).collect();
        last = format!("leaders {leaders:?}, labels {labels:?}");
        Ok(right.then_some(()))
    });
    waited.map_err(|error| error.context(last))
}

#[test]
fn pod_labels_follow_leadership() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let api = ApiServer::start(&folder.path().join("account"))?;
    let variables = (0..3).map(|node| {
        api.add_pod(&pod(node));
        api.variables(&pod(node))
    });
    let variables: Vec<_> = variables.collect();
    let options = Options {
        variables: Variables::new(move |node, _| variables[node.number()].clone()),
        ..Options::three(Kind::OvnIcDb, Wiring::Loopback)
    };
    run(&options, |cluster| {
        wait_for_labels(cluster, &api)?;
        for side in Side::BOTH {
            let leader = cluster.wait_for_leader(side, |_| true)?;
            cluster.node_mut(leader).kill9();
            cluster.wait_for_leader(side, |node| node != leader)?;
            wait_for_labels(cluster, &api)?;
            // A pod whose container was killed keeps its labels until the container starts again.
            cluster.start(leader)?;
            cluster.wait_until_whole()?;
            wait_for_labels(cluster, &api)?;
        }
        // A server gives up the reset after two seconds and says so, which can happen on a busy machine.
        let leader = wait_for("an exit without a timeout", || {
            let leader = cluster.wait_for_leader(Side::Southbound, |_| true)?;
            cluster.node_mut(leader).stop()?;
            if !cluster.node(leader).said().contains("pod labels not reset") {
                return Ok(Some(leader));
            }
            cluster.start(leader)?;
            cluster.wait_until_whole()?;
            wait_for_labels(cluster, &api).map(|()| None)
        })?;
        let after = api.leads(&pod(leader));
        ensure!(
            after == [Some(false); 2],
            "after a graceful stop: {after:?}"
        );
        cluster.wait_for_leader(Side::Southbound, |node| node != leader)?;
        wait_for_labels(cluster, &api)?;
        cluster.start(leader)?;
        cluster.wait_until_whole()?;
        wait_for_labels(cluster, &api)?;
        ensure!(api.complaints().is_empty(), "{:?}", api.complaints());
        Ok(())
    })
}
