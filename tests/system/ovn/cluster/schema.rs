//! The schema of a cluster that replaces `ovsdb-server` members one by one. It stays old until the last `ovsdb-server`
//! is gone, then becomes the newest one, unless the data does not fit it.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::cluster::{Cluster, Kind, Options, run};
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;

fn version(cluster: &Cluster, node: usize, side: Side) -> Result<String> {
    let mut client = cluster.client(node, side)?;
    let schema = client.call("get_schema", json!([side.database()]))?;
    let version = schema["version"].as_str().context("no version")?;
    Ok(version.to_owned())
}

fn versions(cluster: &Cluster, side: Side) -> Result<Vec<String>> {
    let nodes = 0..cluster.size();
    nodes.map(|node| version(cluster, node, side)).collect()
}

/// Inserts a gateway with an encapsulation that newer schemas do not allow.
fn insert_stt_gateway(cluster: &Cluster) -> Result<()> {
    let side = Side::Southbound;
    let leader = cluster.wait_for_leader(side, |_| true)?;
    let mut client = Client::unix(&cluster.node(leader).socket(side))?;
    let operations = [
        json!({"op": "insert", "table": "Availability_Zone", "row": {"name": "z"}, "uuid-name": "z"}),
        json!({"op": "insert", "table": "Encap", "uuid-name": "e",
            "row": {"type": "stt", "ip": "192.0.2.1", "gateway_name": "g"}}),
        json!({"op": "insert", "table": "Gateway", "row": {"name": "g", "hostname": "h",
            "availability_zone": ["named-uuid", "z"], "encaps": ["named-uuid", "e"]}}),
    ];
    let results = client.transact(side.database(), &operations)?;
    ensure!(results.len() == operations.len(), "{results:?}");
    Ok(())
}

fn leader_issues(cluster: &Cluster, side: Side) -> Result<Vec<String>> {
    let leader = cluster.wait_for_leader(side, |_| true)?;
    cluster.troubles(leader, side)
}

#[test]
fn schema_upgrade_waits_for_legacy_members_and_fitting_data() -> Result<()> {
    let options = Options {
        kinds: vec![Kind::OvsdbServer; 3],
        ..Options::steady()
    };
    run(&options, |cluster| {
        insert_stt_gateway(cluster)?;
        let before = Side::BOTH.map(|side| versions(cluster, side));
        let [nb_before, sb_before] = before;
        let (nb_before, sb_before) = (nb_before?, sb_before?);
        for node in 0..2 {
            cluster.node_mut(node).stop()?;
            cluster.start_as(node, Kind::OvnIcDb)?;
            cluster.wait_until_whole()?;
        }
        // A leader that runs ovn-ic-db checks repeatedly whether a member runs `ovsdb-server`.
        if cluster.wait_for_leader(Side::Northbound, |_| true)? == 2 {
            let transfer = ["cluster/failure-test", "transfer-leadership"];
            let _ = cluster.node(2).control(Side::Northbound, &transfer);
        }
        std::thread::sleep(Duration::from_secs(5));
        ensure!(versions(cluster, Side::Northbound)? == nb_before);

        cluster.node_mut(2).stop()?;
        cluster.start_as(2, Kind::OvnIcDb)?;
        cluster.wait_until_whole()?;
        let after = wait_for("the newer northbound schema", || {
            let after = versions(cluster, Side::Northbound)?;
            Ok(after.iter().all(|v| *v != nb_before[0]).then_some(after))
        })?;
        ensure!(
            after.iter().all(|version| *version == after[0]),
            "{after:?}"
        );
        let backup = format!("ovn_ic_nb_db.db.backup{}-", nb_before[0]);
        let mut backups = 0;
        for node in 0..3 {
            let file = cluster.node(node).file(Side::Northbound);
            let folder = std::fs::read_dir(file.parent().context("a folder")?)?;
            let names = folder.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
            backups += names.filter(|name| name.starts_with(&backup)).count();
        }
        ensure!(backups > 0, "no {backup}* at any node");

        let issues = wait_for("the reason for the old southbound schema", || {
            let issues = leader_issues(cluster, Side::Southbound)?.join("; ");
            Ok(issues.contains("cannot be converted").then_some(issues))
        })?;
        ensure!(issues.contains("stt"), "{issues}");
        ensure!(versions(cluster, Side::Southbound)? == sb_before);
        Ok(())
    })
}
