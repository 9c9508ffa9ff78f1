//! Tests of `trace`.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::fixtures::zones::SOUTHBOUND;

use crate::two_zones::with_two_zones;

#[test]
fn exit_status_tells_whether_there_is_a_path() -> Result<()> {
    let mut program = with_two_zones()?;
    let mut southbound = program.client("sb")?;
    let datapath = json!({"transit_switch": "ts", "tunnel_key": 7});
    southbound.transact(
        SOUTHBOUND,
        &[json!({"op": "insert", "table": "Datapath_Binding", "row": datapath})],
    )?;
    let shown = program.wait("the path", |program| {
        let (status, shown) = program.cli().run("trace [10.1.0.2]/16 az2")?;
        Ok((status == 0).then_some(shown))
    })?;
    ensure!(
        shown.starts_with("There is a path from az1 to az2, and back.\n"),
        "{shown}"
    );
    for (line, expected, words) in [
        ("trace az1 10.9.0.1", 1, "no zone advertises"),
        (
            "trace az1 10.2.0.256",
            2,
            "\"10.2.0.256\" is not an address",
        ),
        ("trace az1", 2, "<TO>"),
    ] {
        let (status, shown) = program.cli().run(line)?;
        ensure!(
            status == expected && shown.contains(words),
            "{line}: {status}: {shown}"
        );
    }

    let port = json!([["logical_port", "==", "ts-az2"]]);
    let unbind =
        json!({"op": "update", "table": "Port_Binding", "where": port, "row": {"gateway": ""}});
    southbound.transact(SOUTHBOUND, &[unbind])?;
    let shown = program.wait("the missing link", |program| {
        let (status, shown) = program.cli().run("trace az1 10.2.0.2 --format json")?;
        Ok((status == 1).then_some(shown))
    })?;
    let trace: Value = serde_json::from_str(&shown)?;
    let link = &trace["ways"][0]["legs"][0]["links"][2];
    ensure!(
        trace["finding"] == "unbound-az2" && link["kind"] == "tunnel" && link["is_missing"] == true,
        "{shown}"
    );
    ensure!(trace["answer"] == "no_path", "{shown}");
    Ok(())
}

#[test]
fn routes_by_hand_are_unknown_until_a_link_is_missing() -> Result<()> {
    let mut program = with_two_zones()?;
    let mut southbound = program.client("sb")?;
    let datapath = json!({"transit_switch": "ts", "tunnel_key": 7});
    southbound.transact(
        SOUTHBOUND,
        &[
            json!({"op": "insert", "table": "Datapath_Binding", "row": datapath}),
            json!({"op": "delete", "table": "Route", "where": []}),
        ],
    )?;
    let mut wait = |expected: i32, answer: &str| {
        program.wait(answer, |program| {
            let (status, shown) = program.cli().run("trace 10.1.0.2 10.2.0.2 --format json")?;
            let trace: Value = serde_json::from_str(&shown)?;
            let is_expected = trace["answer"] == answer && trace["has_path"] == false;
            Ok((status == expected && is_expected).then_some(()))
        })
    };
    wait(3, "unknown")?;
    let port = json!([["logical_port", "==", "ts-az2"]]);
    let unbind =
        json!({"op": "update", "table": "Port_Binding", "where": port, "row": {"gateway": ""}});
    southbound.transact(SOUTHBOUND, &[unbind])?;
    wait(1, "no_path")
}
