//! Tests of what the server learns from `ovn-ic` sessions: the roll call, and rejected writes.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::fixtures::zones::{ovn_ic_from, register, view};
use test_harness::node::Node;

/// Returns how it is known of each zone that it is connected.
fn evidence(program: &Node) -> Result<Value> {
    let view = view(program)?;
    let zones = view["zones"].as_array().context("zones")?.iter();
    Ok(zones.map(|zone| zone["evidence"].clone()).collect())
}

#[test]
fn roll_call_names_sessions_that_were_only_counted() -> Result<()> {
    let mut program = Node::started()?;
    // The sessions come first, so that the zones are never without them.
    let mut daemons = [
        ovn_ic_from("127.0.0.9", &program)?,
        ovn_ic_from("127.0.0.9", &program)?,
    ];
    let names = ["az1", "az2"];
    let insert =
        |name| json!({"op": "insert", "table": "Availability_Zone", "row": {"name": name}});
    program
        .client("sb")?
        .transact("OVN_IC_Southbound", &names.map(insert))?;
    program.wait("zones that are connected by count", |program| {
        Ok((evidence(program)? == json!(["count", "count"])).then_some(()))
    })?;

    let cli = program.cli();
    let doctor = std::thread::spawn(move || cli.output("doctor --roll-call --format json", &[]));
    let select = [json!({"op": "select", "table": "IC_NB_Global", "where": []})];
    let global = program.wait("the roll call", |program| {
        let results = program
            .client("nb")?
            .transact("OVN_IC_Northbound", &select)?;
        let row = &results[0]["rows"][0];
        Ok((row["nb_ic_cfg"] == 1).then(|| row.clone()))
    })?;
    let mark = json!(["ovn-ic-db-roll-call", "1"]);
    let pairs = global["external_ids"][1].as_array();
    ensure!(pairs.is_some_and(|it| it.contains(&mark)), "{global}");
    for (daemon, name) in daemons.iter_mut().zip(names) {
        let answer = json!({"op": "update", "table": "Availability_Zone",
            "where": [["name", "==", name]], "row": {"nb_ic_cfg": 1}});
        daemon.transact(name, &[answer])?;
    }
    let (_, said) = doctor.join().expect("no panic")?.json()?;
    let expected = json!({"answered": names, "silent": []});
    ensure!(said["roll_call"] == expected, "{said}");
    program.wait("zones that are known by their writes", |program| {
        Ok((evidence(program)? == json!(["write", "write"])).then_some(()))
    })?;
    program.stop()
}

#[test]
fn rejected_write_is_reported_with_zone_value_and_holder() -> Result<()> {
    let mut program = Node::started()?;
    let mut first = ovn_ic_from("127.0.0.2", &program)?;
    let mut second = ovn_ic_from("127.0.0.3", &program)?;
    register(&mut first, 2)?;
    register(&mut second, 3)?;
    let tunnel = [
        json!({"op": "insert", "table": "Encap", "uuid-name": "encap",
            "row": {"type": "geneve", "ip": "127.0.0.2", "gateway_name": "gw3"}}),
        json!({"op": "update", "table": "Gateway", "where": [["name", "==", "gw3"]],
            "row": {"encaps": ["named-uuid", "encap"]}}),
    ];
    let finding = program.wait("the finding", |program| {
        second.transact("az3", &tunnel)?;
        let view = view(program)?;
        let mut findings = view["findings"].as_array().context("findings")?.iter();
        Ok(findings.find(|it| it["key"] == "rejected-az3").cloned())
    })?;
    let text = format!("{} {}", finding["what"], finding["remedy"]);
    for words in ["from az3", "address 127.0.0.2", "Encap", "node2 of az2"] {
        ensure!(text.contains(words), "no {words:?} in {text}");
    }
    program.stop()
}
