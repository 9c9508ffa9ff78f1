//! `cluster recover` creates a new cluster from the file of the last node of an old one.

use std::process::Output;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::cluster::contents::converged;
use test_harness::cluster::status::announced;
use test_harness::cluster::{Cluster, Kind, Options, Wiring, run};
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;

const SURVIVOR: usize = 0;
const WIPED: [usize; 2] = [1, 2];

fn found_from(cluster: &Cluster, arguments: &[&str]) -> Result<Output> {
    // The node's variables have the ports at which the command asks the other members.
    let script = format!("ovn-ic-db cluster recover {}", arguments.join(" "));
    Ok(cluster
        .node(SURVIVOR)
        .container_cli()
        .command(&script)?
        .output()?)
}

fn index(cluster: &Cluster, node: usize, side: Side) -> Result<i64> {
    let announcement = announced(&cluster.node(node).socket(side), side)?;
    announcement.index.context("an index")
}

#[test]
fn cluster_is_recreated_from_one_surviving_node() -> Result<()> {
    run(
        &Options::three(Kind::OvnIcDb, Wiring::Loopback),
        |cluster| {
            for side in Side::BOTH {
                let table = match side {
                    Side::Northbound => "Transit_Switch",
                    Side::Southbound => "Availability_Zone",
                };
                for number in 0..20 {
                    let row = json!({"name": format!("n{number}")});
                    cluster.insert_unique(side, table, &[row])?;
                }
            }
            cluster.wait(SURVIVOR, "zone release", 0, "")?;
            cluster.wait_until_even()?;
            let before = [
                converged(cluster, Side::Northbound)?,
                converged(cluster, Side::Southbound)?,
            ];
            let indexes = Side::BOTH.map(|side| index(cluster, SURVIVOR, side));

            for node in WIPED {
                cluster.node_mut(node).kill9();
                cluster.node_mut(node).lose_disk()?;
            }
            // The command fails while the server runs.
            let refused = found_from(cluster, &["--yes"])?;
            let message = String::from_utf8_lossy(&refused.stderr).into_owned();
            ensure!(refused.status.code() == Some(1), "{message}");
            ensure!(message.contains("is locked by process"), "{message}");
            // The survivor stops before the others start. Otherwise it would add them to the old cluster.
            cluster.node_mut(SURVIVOR).kill9();
            for node in WIPED {
                cluster.start(node)?;
            }
            let unconfirmed = found_from(cluster, &[])?;
            ensure!(unconfirmed.status.code() == Some(2), "{unconfirmed:?}");
            // The wiped nodes have not created a cluster meanwhile.
            for node in WIPED {
                for side in Side::BOTH {
                    // The control socket exists shortly before it knows the command.
                    let status = wait_for("a status", || Ok(cluster.status(node, side).ok()))?;
                    ensure!(status.role != "leader", "node {node}: {status:?}");
                }
            }

            let done = found_from(cluster, &["--yes"])?;
            let message = String::from_utf8_lossy(&done.stdout).into_owned();
            ensure!(done.status.success(), "{message}{done:?}");
            ensure!(
                message.matches("the old file was saved as").count() == 2,
                "{message}"
            );
            ensure!(message.matches("tcp:").count() >= 6, "{message}");
            cluster.start(SURVIVOR)?;
            cluster.wait_until_whole()?;
            cluster.wait_for_servers(3)?;
            // The hold's mark is the only change that the recovery makes.
            cluster.wait(SURVIVOR, "zone release", 0, "")?;
            for (side, before) in Side::BOTH.into_iter().zip(&before) {
                let after = converged(cluster, side)?;
                ensure!(after == *before, "{}: {after:?}", side.database());
            }
            // The index must not decrease: clients disconnect from a server whose log ends before the index that they have
            // seen.
            for (side, old) in Side::BOTH.into_iter().zip(indexes) {
                let new = index(cluster, SURVIVOR, side)?;
                ensure!(
                    new > old.as_ref().copied().unwrap_or(i64::MAX),
                    "{old:?} {new}"
                );
            }
            Ok(())
        },
    )
}
