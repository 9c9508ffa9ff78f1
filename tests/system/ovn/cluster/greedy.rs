//! A request that would exhaust a member's memory fails at the leader, whichever member its client is connected to.

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::cluster::stranger::memory;
use test_harness::cluster::{Options, run};
use test_harness::world::interconnect::Side;

const SIDE: Side = Side::Southbound;

#[test]
fn greedy_transaction_at_a_follower_fails_and_ends_no_member() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let leader = cluster.wait_for_leader(SIDE, |_| true)?;
        let mut client = Client::unix(&cluster.node((leader + 1) % 3).socket(SIDE))?;
        let zone = |name: String| json!({"op": "insert", "table": "Availability_Zone", "row": {"name": name}});
        let zones: Vec<_> = (0..1000).map(|n| zone(format!("{n:0900}"))).collect();
        client.transact(SIDE.database(), &zones)?;
        let select = json!({"op": "select", "table": "Availability_Zone", "where": []});
        let rename = json!({"op": "update", "table": "Availability_Zone", "where": [], "row": {"name": "x".repeat(300_000)}});
        for greedy in [vec![select.clone(); 600], vec![rename]] {
            let operations = [vec![zone("one".into())], greedy].concat();
            let results = client.transact(SIDE.database(), &operations)?;
            ensure!(
                results[0]["error"] == "resources exhausted",
                "{}",
                results[0]
            );
        }
        // These results fit, but not into the leader's send queue at once.
        let mut ids = Vec::new();
        for number in 0..3 {
            let params = [
                vec![json!(SIDE.database()), zone(number.to_string())],
                vec![select.clone(); 35],
            ];
            ids.push(client.request("transact", params.concat().into())?);
        }
        for id in ids {
            ensure!(client.reply(&id)?["result"][35]["rows"].is_array());
        }
        // The name is still free.
        let results = client.transact(SIDE.database(), &[zone("one".into())])?;
        ensure!(
            results.len() == 1 && results[0]["uuid"].is_array(),
            "{results:?}"
        );
        for pid in (0..3).flat_map(|number| cluster.node(number).pids()) {
            let (peak, _) = memory(pid)?;
            ensure!(peak < 600 << 20, "{} MiB were resident", peak >> 20);
        }
        Ok(())
    })
}
