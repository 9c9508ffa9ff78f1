//! A cluster is upgraded to a version with the guard, downgraded while rules are stored, and upgraded again.

use std::net::Ipv4Addr;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::cluster::{Cluster, Kind, Options, Wiring, run};
use test_harness::programs::{Program, executable};
use test_harness::relay::Relay;
use test_harness::wait::eventually;
use test_harness::world::interconnect::Side;

const AZ1: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);
const SOUTHBOUND: &str = "OVN_IC_Southbound";

/// Waits until a command at the sockets of node 0 has an outcome and prints a text.
fn expect(cluster: &Cluster, line: &str, succeeds: bool, text: &str) -> Result<()> {
    let socket = |side| format!("unix:{}", cluster.node(0).socket(side).display());
    eventually(|| {
        let output = Command::new(executable(Program::OvnIcDb)?)
            .args(line.split(' '))
            .args([
                "--nb",
                &socket(Side::Northbound),
                "--sb",
                &socket(Side::Southbound),
            ])
            .output()?;
        let said = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(
            output.status.success() == succeeds && said.contains(text),
            "{line}: {said}"
        );
        Ok(())
    })
}

/// Registers a zone with one route, as an operator. Repeating it changes nothing.
fn add_zone(cluster: &Cluster, name: &str, prefix: &str) -> Result<()> {
    let operations = [
        json!({"op": "wait", "table": "Availability_Zone", "where": [["name", "==", name]], "columns": ["name"],
            "until": "==", "rows": [], "timeout": 0}),
        json!({"op": "insert", "table": "Availability_Zone", "row": {"name": name}, "uuid-name": "zone"}),
        json!({"op": "insert", "table": "Route", "row": {"availability_zone": ["named-uuid", "zone"],
            "transit_switch": "ts", "ip_prefix": prefix, "nexthop": "169.254.100.2", "origin": "static"}}),
    ];
    eventually(|| {
        let results = cluster
            .client(0, Side::Southbound)?
            .transact(SOUTHBOUND, &operations)?;
        let is_there = results[0]["error"] == "timed out";
        ensure!(
            is_there || results.iter().all(|it| it["error"].is_null()),
            "{results:?}"
        );
        Ok(())
    })
}

/// Waits until az1, which is [`AZ1`], sees a number of routes at each node.
fn wait_visible(cluster: &Cluster, routes: usize) -> Result<()> {
    for remote in cluster.remotes(Side::Southbound).split(',') {
        let address = remote
            .strip_prefix("tcp:")
            .context("no TCP")?
            .replace(['[', ']'], "");
        let relay = Relay::from_host(address.parse()?, AZ1)?.remote();
        let address = relay.trim_start_matches("tcp:");
        eventually(|| {
            let select = json!({"op": "select", "table": "Route", "where": []});
            let results = Client::tcp(address.parse()?)?.transact(SOUTHBOUND, &[select])?;
            ensure!(
                results[0]["rows"].as_array().map(Vec::len) == Some(routes),
                "{remote}: {results:?}"
            );
            Ok(())
        })?;
    }
    Ok(())
}

fn replace(cluster: &mut Cluster, nodes: &[usize], by: Kind) -> Result<()> {
    for &node in nodes {
        cluster.node_mut(node).stop()?;
        cluster.start_as(node, by)?;
        cluster.wait_until_whole()?;
    }
    Ok(())
}

#[test]
fn rules_outlast_a_return_to_ovsdb_server() -> Result<()> {
    let old = Kind::OvsdbServer35;
    run(&Options::three(old, Wiring::Loopback), |cluster| {
        cluster.wait_until_whole()?;
        add_zone(cluster, "az2", "10.1.0.0/24")?;
        replace(cluster, &[0], Kind::OvnIcDb)?;
        // The old programs do not choose their source address, so on loopback they all come from this one.
        expect(cluster, "guard operator --from 127.0.0.1", true, "")?;
        expect(
            cluster,
            &format!("guard zone az1 --from {AZ1} --prefixes 10.1.0.0/16"),
            true,
            "",
        )?;
        expect(cluster, "guard zone az2 --from 192.0.2.2", true, "")?;
        expect(
            cluster,
            "guard enforce --force",
            false,
            "all members need the guard",
        )?;

        replace(cluster, &[1, 2], Kind::OvnIcDb)?;
        expect(cluster, "guard enforce", true, "")?;
        wait_visible(cluster, 0)?;

        replace(cluster, &[2], old)?;
        expect(cluster, "doctor --format json", false, "member_unguarded")?;
        replace(cluster, &[1, 0], old)?;
        wait_visible(cluster, 1)?;
        add_zone(cluster, "az3", "10.3.0.0/24")?;
        wait_visible(cluster, 2)?;

        // The rules are still there, and also apply to what was written without the guard.
        replace(cluster, &[0, 1, 2], Kind::OvnIcDb)?;
        wait_visible(cluster, 0)?;
        expect(
            cluster,
            "guard",
            true,
            "The guard is enforcing. It holds back 2 routes",
        )
    })
}
