//! A cluster on IPv6 addresses. The variables of its nodes write them in different notations.

use std::ffi::OsString;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::contents::converged;
use test_harness::cluster::status::error_in;
use test_harness::cluster::{
    Cluster, Kind, Node, Options, Plan, STEADY_TIMER, Site, Variables, Wiring, Workload, run,
};
use test_harness::programs::{Program, executable};
use test_harness::wait::{eventually, wait_for};
use test_harness::world::interconnect::Side;

/// Returns the variables of a node. The addresses are plain, in brackets, or in full notation with white space.
fn variables_in_notations(node: &Node, site: &Site) -> Vec<(String, String)> {
    let all = site.addresses.iter().map(|address| match node.number() {
        0 => address.to_string(),
        1 => format!("[{address}]"),
        _ => address
            .to_string()
            .replace("::", ":0:0:0:0000:0::")
            .to_uppercase(),
    });
    let all: Vec<String> = all.collect();
    let mut variables = vec![
        ("NODE_IPS", all.join([",", ",", ", "][node.number()])),
        ("LOCAL_IP", all[node.number()].clone()),
    ];
    if node.number() > 0 {
        variables.push(("LEADER_IP", all[0].clone()));
    }
    let variables = variables.into_iter();
    variables
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

/// Returns the output of `ovn-ic-db status --host`.
fn status_of(cluster: &Cluster, hosts: &str) -> Result<Value> {
    let mut line: Vec<OsString> = cluster.network().at_client();
    line.push(executable(Program::OvnIcDb)?.into());
    line.extend(["status", "--format=json", "--host", hosts].map(OsString::from));
    let output = Command::new(&line[0]).args(&line[1..]).output()?;
    ensure!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).context("no JSON")
}

fn insert(cluster: &Cluster, node: usize, name: &str) -> Result<()> {
    let side = Side::Southbound;
    let mut client = Client::unix(&cluster.node(node).socket(side))?;
    let insert = json!({"op": "insert", "table": "Availability_Zone", "row": {"name": name}});
    let results = client.transact(side.database(), &[insert])?;
    ensure!(error_in(&results).is_none(), "{results:?}");
    Ok(())
}

#[test]
fn ipv6_cluster_works_and_migrates_both_ways() -> Result<()> {
    let options = Options {
        variables: Variables::new(variables_in_notations),
        ..Options::three(Kind::OvnIcDb, Wiring::Ipv6)
    };
    run(&options, |cluster| {
        let workload = Workload::start(cluster, &Plan::default())?;
        workload.wait_until_all_write(cluster, &[])?;
        let leader = cluster.wait_for_leader(Side::Southbound, |_| true)?;
        cluster.node_mut(leader).kill9();
        workload.wait_until_all_write(cluster, &[])?;
        cluster.start(leader)?;
        cluster.wait_until_whole()?;
        workload.wait_until_all_write(cluster, &[])?;
        println!("{}", workload.finish(cluster)?);

        for node in 0..cluster.size() {
            let servers = cluster.status(node, Side::Southbound)?.servers;
            let mut addresses: Vec<&str> = servers.iter().map(|(_, at)| &**at).collect();
            addresses.sort_unstable();
            let expected = (1..4).map(|n| format!("tcp:[fd00::{n}]:6648"));
            ensure!(addresses.iter().copied().eq(expected), "{servers:?}");
        }
        // A member that is busy can miss the timeout of the command.
        eventually(|| {
            let status = status_of(cluster, "fd00::1,[fd00::2],fd00:0::3")?;
            for database in status.as_array().context("databases")?.iter().take(2) {
                let answers = database["answers"].as_array().context("answers")?;
                let members = answers
                    .iter()
                    .filter(|answer| answer["report"]["member"]["standing"] == "member");
                ensure!(members.count() == 3, "{status}");
            }
            Ok(())
        })?;

        let before = Side::BOTH.map(|side| converged(cluster, side));
        for node in 0..cluster.size() {
            cluster.node_mut(node).stop()?;
        }
        for node in 0..cluster.size() {
            cluster.start_as(node, Kind::OvsdbServer)?;
        }
        cluster.wait_until_whole()?;
        for (side, before) in Side::BOTH.into_iter().zip(before) {
            // A new leader applies the last entries of the old one only after its own first entry.
            let before = before?;
            wait_for(&format!("the same rows of {side:?}"), || {
                Ok((converged(cluster, side)? == before).then_some(()))
            })?;
        }
        // In an election, `ovsdb-server` may execute an insert twice.
        cluster.set_election_timer(Side::Southbound, STEADY_TIMER)?;
        for node in 0..cluster.size() {
            insert(cluster, node, &format!("ovsdb-server {node}"))?;
        }
        // Two of the nodes return to ovn-ic-db, and one stays on `ovsdb-server`.
        for node in 0..2 {
            cluster.node_mut(node).stop()?;
            cluster.start_as(node, Kind::OvnIcDb)?;
            cluster.wait_until_whole()?;
            insert(cluster, node, &format!("ovn-ic-db {node}"))?;
        }
        converged(cluster, Side::Southbound)?;
        Ok(())
    })
}
