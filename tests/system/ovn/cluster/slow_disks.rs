//! Clusters whose syncs are slow. `fault-figures` counts the elections and the failed writes, which depend on the machine.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::cluster::status::announced;
use test_harness::cluster::{Options, run};
use test_harness::wait::{eventually, wait_for};
use test_harness::world::interconnect::Side;

const SIDE: Side = Side::Southbound;
const TABLE: &str = "Availability_Zone";

fn zone(number: usize) -> Value {
    json!({"name": format!("az{number}")})
}

#[test]
fn cluster_with_slow_disks_forms_and_serves_writes() -> Result<()> {
    // Two syncs in a row outlast the election timer.
    let options = Options {
        election_timer: Some(1000),
        sync_delay: Some(Duration::from_millis(800)),
        ..Options::steady()
    };
    run(&options, |cluster| {
        (1..=3).try_for_each(|number| cluster.insert_unique(SIDE, TABLE, &[zone(number)]))?;
        (0..cluster.size()).try_for_each(|node| {
            eventually(|| {
                let zones = cluster.node(node).zones()?;
                ensure!(zones == "az1 az2 az3", "node {node} has {zones:?}");
                Ok(())
            })
        })
    })
}

#[test]
fn transaction_costs_each_member_one_sync() -> Result<()> {
    const TRANSACTIONS: usize = 10;
    /// Time in which a sync in the background would begin. Otherwise the next transaction's sync would replace it.
    const PAUSE: Duration = Duration::from_millis(50);

    let options = Options {
        sync_delay: Some(Duration::ZERO),
        ..Options::steady()
    };
    run(&options, |cluster| {
        let leader = cluster.node(cluster.wait_for_leader(SIDE, |_| true)?);
        let index = || {
            announced(&leader.socket(SIDE), SIDE)?
                .index
                .context("no index")
        };
        let nodes = [0, 1, 2].map(|number| cluster.node(number));
        let first = index()?;
        cluster.wait_until_even()?;
        nodes.iter().try_for_each(|node| node.record_syncs())?;
        for number in 1..=TRANSACTIONS {
            leader.insert("sb", TABLE, &zone(number))?;
            for node in nodes {
                wait_for("a sync for each transaction", || {
                    Ok((node.sync_count(SIDE)? >= number).then_some(()))
                })?;
            }
            std::thread::sleep(PAUSE);
        }
        let counts = nodes.map(|node| node.sync_count(SIDE));
        // The nodes may have written entries of their own, and one sync may have been due before the count began.
        let entries = usize::try_from(index()? - first)?;
        for (node, count) in counts.into_iter().enumerate() {
            let count = count?;
            ensure!(
                count <= entries + 1,
                "node {node}: {count} syncs for {entries} entries"
            );
        }
        Ok(())
    })
}
