//! `ovn-ic-db status` on a cluster of ovn-ic-db and `ovsdb-server` members, some of which fail.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use test_harness::cluster::{Cluster, DEFAULT_TIMER, Kind, Options, run};
use test_harness::programs::{Program, executable};
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;

/// Returns the command's report about the northbound database, and its exit status.
fn status(cluster: &Cluster) -> Result<(Value, Option<i32>)> {
    let [nb, sb] = Side::BOTH.map(|side| cluster.remotes(side));
    let output = Command::new(executable(Program::OvnIcDb)?)
        .args(["status", "--format=json", "--timeout=1"])
        .args(["--nb", &nb, "--sb", &sb])
        .output()?;
    let report: Value = serde_json::from_slice(&output.stdout)
        .with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())?;
    Ok((report[0].clone(), output.status.code()))
}

/// Waits for a report with an exit status, in which these nodes have answered. A busy machine may delay an answer beyond
/// the command's timeout.
fn wait_for_report(
    cluster: &Cluster,
    code: i32,
    nodes: &[usize],
    fits: impl Fn(&Value) -> bool,
) -> Result<Value> {
    let mut last = (Value::Null, None);
    wait_for("the expected report", || {
        last = status(cluster)?;
        let has_answered = |node: &usize| last.0["answers"][node]["error"].is_null();
        let is_expected = last.1 == Some(code) && nodes.iter().all(has_answered) && fits(&last.0);
        Ok(is_expected.then(|| last.0.clone()))
    })
    .with_context(|| format!("exit status {:?}: {}", last.1, last.0))
}

#[test]
fn status_reports_failed_servers_of_mixed_cluster() -> Result<()> {
    let options = Options {
        kinds: vec![Kind::OvnIcDb, Kind::OvsdbServer, Kind::OvnIcDb],
        ..Options::steady()
    };
    run(&options, |cluster| {
        let report = wait_for_report(cluster, 0, &[0, 1, 2], |_| true)?;
        let answers = &report["answers"];
        let member = &answers[0]["report"]["member"];
        let server = &answers[1]["server"];
        ensure!(member["cluster_id"] == server["cluster_id"], "{report}");
        ensure!(
            member["standing"] == "member" && server["connected"] == true,
            "{report}"
        );
        let ids = member["servers"].as_array().context("servers")?;
        for id in [&member["server_id"], &server["server_id"]] {
            ensure!(ids.iter().any(|known| known["id"] == *id), "{report}");
        }
        let leaders = answers.as_array().context("answers")?.iter();
        let leaders = leaders.filter(|answer| {
            let role = &answer["report"]["member"]["role"];
            role == "leader" || answer["server"]["leader"] == true
        });
        ensure!(leaders.count() == 1, "{report}");

        // After one node has failed, the other two still serve clients.
        cluster.node_mut(2).kill9();
        cluster.wait_for_leader(Side::Northbound, |leader| leader != 2)?;
        cluster.wait_for_leader(Side::Southbound, |leader| leader != 2)?;
        wait_for_report(cluster, 0, &[0, 1], |report| {
            report["answers"][2]["error"] == "Connection refused"
        })?;

        // A frozen node accepts connections and sends no reply. The last node has no quorum and reports that.
        cluster.set_election_timer(Side::Northbound, DEFAULT_TIMER)?;
        cluster.node_mut(1).freeze()?;
        let isolated = wait_for_report(cluster, 1, &[0], |report| {
            let member = &report["answers"][0]["report"]["member"];
            report["served"] == false && member["standing"] == "disconnected"
        })?;
        ensure!(
            isolated["answers"][1]["error"] == "no answer within 1 s",
            "{isolated}"
        );
        let member = &isolated["answers"][0]["report"]["member"];
        ensure!(member["leader"].is_null(), "{isolated}");
        cluster.node_mut(1).thaw()?;
        cluster.start(2)?;
        cluster.wait_until_whole()
    })
}
