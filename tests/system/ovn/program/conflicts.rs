//! `status`, `status --all` and the JSON member `troubles` name the same conflicts of subnets.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::cli::Cli;
use test_harness::client::Client;
use test_harness::node::Node;
use test_harness::wait::wait_for;

use super::status::start_ovsdb_server;

const EQUAL: &str = "az1 and az2 both advertise";
const NESTED: &str = "Subnets of az1 and az2 overlap";

/// Gives each zone one route, and removes all others.
fn advertise(southbound: &mut Client, zones: &[Value], prefixes: [&str; 2]) -> Result<()> {
    let mut operations = vec![json!({"op": "delete", "table": "Route", "where": []})];
    operations.extend(zones.iter().zip(prefixes).map(|(zone, prefix)| {
        json!({"op": "insert", "table": "Route", "row": {
            "transit_switch": "ts", "availability_zone": zone["uuid"], "origin": "connected",
            "ip_prefix": prefix, "nexthop": "169.254.100.1"
        }})
    }));
    let results = southbound.transact("OVN_IC_Southbound", &operations)?;
    let has_failed = results.iter().any(|result| !result["error"].is_null());
    ensure!(!has_failed, "{results:?}");
    Ok(())
}

fn conflict_in(text: &str) -> Option<&'static str> {
    [EQUAL, NESTED]
        .into_iter()
        .find(|words| text.contains(words))
}

fn check(mut southbound: Client, [nb, sb]: [String; 2]) -> Result<()> {
    let zones = ["az1", "az2"]
        .map(|name| json!({"op": "insert", "table": "Availability_Zone", "row": {"name": name}}));
    let zones = southbound.transact("OVN_IC_Southbound", &zones)?;
    let run = |flags: &[&str]| {
        Cli::new().output("status", &[&["--nb", &nb, "--sb", &sb], flags].concat())
    };
    let finding = |flags: &[&str]| -> Result<Option<&str>> {
        let shown = run(flags)?.stdout;
        let mut findings = shown
            .lines()
            .filter(|line| line.trim_start().starts_with('!'));
        Ok(findings.find_map(conflict_in))
    };
    for (prefixes, expected) in [
        (["10.16.0.0/16", "10.16.0.0/16"], Some(EQUAL)),
        (["10.16.0.0/16", "10.16.128.0/17"], Some(NESTED)),
        (["0.0.0.0/0", "0.0.0.0/0"], None),
    ] {
        advertise(&mut southbound, &zones, prefixes)?;
        let (_, json) = run(&["--format=json"])?.json()?;
        let troubles = json[2]["interconnection"]["troubles"].to_string();
        assert_eq!(conflict_in(&troubles), expected, "{troubles}");
        // A server reports a conflict only after it has lasted.
        wait_for("the conflict in status", || {
            Ok((finding(&[])? == expected).then_some(()))
        })?;
        assert_eq!(finding(&["--all"])?, expected, "{prefixes:?}");
        let all = run(&["--all"])?.stdout;
        for prefix in prefixes {
            let mark = format!("    ! {prefix} overlaps a subnet of another zone");
            assert_eq!(all.contains(&mark), expected.is_some(), "{all}");
        }
    }
    Ok(())
}

#[test]
fn all_outputs_agree_for_ovn_ic_db() -> Result<()> {
    let program = Node::started()?;
    let remotes = ["nb", "sb"].map(|db| format!("unix:{}", program.socket(db).display()));
    check(program.client("sb")?, remotes)
}

#[test]
fn all_outputs_agree_for_ovsdb_servers() -> Result<()> {
    let servers = [start_ovsdb_server("nb")?, start_ovsdb_server("sb")?];
    let remotes = servers
        .each_ref()
        .map(|server| format!("unix:{}", server.socket().display()));
    check(servers[1].client()?, remotes)
}
