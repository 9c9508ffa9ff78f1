//! `ovsdb-client convert` at leaders and followers, in clusters of ovn-ic-db and in mixed clusters.

use std::fs;
use std::process::{Command, Output};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::status::error_in;
use test_harness::cluster::{
    Cluster, DEFAULT_TIMER, Kind, Options, Plan, STEADY_TIMER, Wiring, Workload, run,
};
use test_harness::programs::require;
use test_harness::wait::{DEADLINE, wait_for};
use test_harness::world::interconnect::Side;

const SIDE: Side = Side::Southbound;

fn schema(cluster: &Cluster, node: usize) -> Result<Value> {
    let mut client = cluster.client(node, SIDE)?;
    client.call("get_schema", json!([SIDE.database()]))
}

/// Returns the schema with one more column and a version above all others, so that no member converts it again.
fn with_new_column(mut schema: Value, number: usize) -> Value {
    schema["version"] = json!(format!("99.{number}.0"));
    let columns = &mut schema["tables"]["Availability_Zone"]["columns"];
    columns[format!("note_{number}")] = json!({"type": "string"});
    schema
}

fn convert(cluster: &Cluster, node: usize, schema: &Value) -> Result<Output> {
    let file = cluster.node(node).path("new.ovsschema");
    fs::write(&file, schema.to_string())?;
    let socket = format!("unix:{}", cluster.node(node).socket(SIDE).display());
    let output = Command::new(require("ovsdb-client", "openvswitch-common")?)
        .arg(format!("--timeout={}", DEADLINE.as_secs()))
        .args(["convert", &socket])
        .arg(&file)
        .output()?;
    Ok(output)
}

fn wait_for_schema(cluster: &Cluster, wanted: &Value) -> Result<()> {
    for node in 0..cluster.size() {
        wait_for("the new schema", || {
            let current = schema(cluster, node)?;
            Ok((current["version"] == wanted["version"]).then_some(()))
        })
        .with_context(|| format!("node {node}"))?;
    }
    Ok(())
}

fn insert(cluster: &Cluster, node: usize, row: &Value) -> Result<()> {
    let mut client = cluster.client(node, SIDE)?;
    let insert = json!({"op": "insert", "table": "Availability_Zone", "row": row});
    let results = client.transact(SIDE.database(), &[insert])?;
    ensure!(error_in(&results).is_none(), "{results:?}");
    Ok(())
}

/// Converts the schema at one node, and writes to the new column at every node.
fn convert_at(cluster: &Cluster, node: usize, number: usize) -> Result<()> {
    let wanted = with_new_column(schema(cluster, node)?, number);
    let output = convert(cluster, node, &wanted)?;
    ensure!(output.status.success(), "{output:?}");
    // The node that has replied to the client already has the new schema.
    ensure!(schema(cluster, node)?["version"] == wanted["version"]);
    wait_for_schema(cluster, &wanted)?;
    for node in 0..cluster.size() {
        let column = format!("note_{number}");
        let name = format!("zone-{number}-{node}");
        insert(cluster, node, &json!({"name": name, column: "new"}))?;
    }
    Ok(())
}

#[test]
fn conversion_at_follower_keeps_writers_served() -> Result<()> {
    let options = Options::steady();
    let plan = Plan {
        // The rows that a watcher has seen under the old schema cannot be compared with rows under the new one.
        watchers: Vec::new(),
        ..Plan::default()
    };
    run(&options, |cluster| {
        let workload = Workload::start(cluster, &plan)?;
        workload.wait_until_all_write(cluster, &[])?;
        let leader = cluster.wait_for_leader(SIDE, |_| true)?;
        let follower = (leader + 1) % 3;
        let term = cluster.status(leader, SIDE)?.term;
        let mut watcher = Client::unix(&cluster.node(follower).socket(SIDE))?;
        watcher.call("set_db_change_aware", json!([true]))?;
        let requests = json!({"Availability_Zone": [{"columns": ["name"], "where": []}]});
        let nothing = "00000000-0000-0000-0000-000000000000";
        let request = json!([SIDE.database(), "w", requests, nothing]);
        watcher.call("monitor_cond_since", request)?;
        let wanted = with_new_column(schema(cluster, follower)?, 1);
        let output = convert(cluster, follower, &wanted)?;
        ensure!(output.status.success(), "{output:?}");
        ensure!(schema(cluster, follower)?["version"] == wanted["version"]);
        wait_for_schema(cluster, &wanted)?;
        while watcher.receive()?["method"] != "monitor_canceled" {}
        workload.wait_until_all_write(cluster, &[])?;
        println!("{}", workload.finish(cluster)?);
        let now = cluster.status(leader, SIDE)?.term;
        ensure!(
            now == term,
            "unexpected election: term {term} before, {now} now"
        );
        Ok(())
    })
}

/// ovn-ic-db and `ovsdb-server` each convert once as the leader and once as a follower of the other.
#[test]
fn conversion_works_in_mixed_cluster() -> Result<()> {
    let options = Options {
        kinds: vec![Kind::OvsdbServer, Kind::OvnIcDb, Kind::OvsdbServer],
        ..Options::three(Kind::OvnIcDb, Wiring::Loopback)
    };
    run(&options, |cluster| {
        for (number, leading) in [(1, 0), (2, 1)] {
            cluster.set_election_timer(SIDE, DEFAULT_TIMER)?;
            cluster.make_leader(leading)?;
            cluster.set_election_timer(SIDE, STEADY_TIMER)?;
            let other = 1 - leading;
            convert_at(cluster, other, number).with_context(|| format!("{leading} leads"))?;
            convert_at(cluster, leading, number + 10)?;
        }
        Ok(())
    })
}

/// Every member replies with the same error.
#[test]
fn impossible_conversion_fails_at_every_member() -> Result<()> {
    run(&Options::steady(), |cluster| {
        insert(cluster, 0, &json!({"name": "longer than that"}))?;
        let before = schema(cluster, 0)?;
        let mut short = with_new_column(before.clone(), 1);
        short["tables"]["Availability_Zone"]["columns"]["name"] =
            json!({"type": {"key": {"type": "string", "maxLength": 3}}});
        let mut ephemeral = with_new_column(before.clone(), 1);
        ephemeral["tables"]["Availability_Zone"]["columns"]["note_1"]["ephemeral"] = json!(true);
        cluster.wait_until_even()?;
        for (schema, expected) in [
            (&short, "constraint violation"),
            (&ephemeral, "note_1 is ephemeral"),
        ] {
            for node in 0..3 {
                let mut client = Client::unix(&cluster.node(node).socket(SIDE))?;
                let id = client.request("convert", json!([SIDE.database(), schema]))?;
                let reply = client.reply(&id)?;
                ensure!(
                    reply["error"].to_string().contains(expected),
                    "node {node}: {reply}"
                );
            }
        }
        for node in 0..3 {
            ensure!(
                schema(cluster, node)? == before,
                "node {node}'s schema has changed"
            );
        }
        Ok(())
    })
}
