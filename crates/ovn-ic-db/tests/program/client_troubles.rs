//! Tests of what the server reports about its clients: their changes, wrong ports, and the owner of the lock.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::fixtures::zones::{
    client_from, events_of, ovn_ic_from, register, view, wait_for_finding,
};
use test_harness::node::Node;
use test_harness::ovn_ic::monitor;
use test_harness::text::ensure_words;
use test_harness::world::Side;

#[test]
fn each_change_of_a_session_has_its_own_comment() -> Result<()> {
    let mut program = Node::started()?;
    let mut client = client_from("127.0.0.7", program.port("nb")?)?;
    for (name, comment) in [
        ("a", "one\n\u{1b}"),
        ("a", "fails"),
        ("b", ""),
        ("c", "token=x"),
    ] {
        let insert = json!({"op": "insert", "table": "Transit_Switch", "row": {"name": name}});
        let comment = (!comment.is_empty()).then(|| json!({"op": "comment", "comment": comment}));
        let operations: Vec<_> = comment.into_iter().chain([insert]).collect();
        client.transact("OVN_IC_Northbound", &operations)?;
    }
    let events = events_of(&mut program, "127.0.0.7", 3)?;
    let expected = [r"a: one\n\u{1b}", "b", "c: token=(hidden)"];
    ensure!(
        events == expected.map(|it| format!("inserted Transit_Switch {it}")),
        "{events:?}"
    );
    program.stop()
}

#[test]
fn owner_of_the_lock_is_named_when_it_stalls_and_when_it_is_too_new() -> Result<()> {
    let mut program = Node::new()?
        .set("OVN_IC_DB_SCHEMA", "25.03")
        .set("TS_NUM", "1");
    program.start()?;
    let mut zones = Vec::new();
    for number in [2, 3] {
        let host = format!("127.0.0.{number}");
        let mut ovn_ic = ovn_ic_from(&host, &program)?;
        register(&mut ovn_ic, number)?;
        let mut second = client_from(&host, program.port("sb")?)?;
        monitor(&mut second, Side::Southbound)?;
        second.call("lock", json!(["ovn_ic_sb"]))?;
        zones.push((ovn_ic, second));
    }
    let found = wait_for_finding(&mut program, "lock-owner", || Ok(()))?;
    ensure_words(&found["what"], &["of az2 owns the lock", "for ts"])?;

    let row = json!({"transit_switch": "ts", "tunnel_key": 1, "type": "transit-switch"});
    let insert = [
        json!({"op": "insert", "table": "Datapath_Binding", "row": row}),
        // Open vSwitch's library puts this last, so no operation precedes the one that fails.
        json!({"op": "assert", "lock": "ovn_ic_sb"}),
    ];
    let owner: &mut Client = &mut zones[0].1;
    let repeat = || owner.transact("OVN_IC_Southbound", &insert).map(drop);
    let found = wait_for_finding(&mut program, "rejected-az2", repeat)?;
    ensure_words(
        &found["remedy"],
        &["newer than the schema", "No column type"],
    )?;
    let findings = view(&program)?["findings"].take();
    ensure!(findings == json!([findings[0]]), "{findings}");

    let update =
        [json!({"op": "update", "table": "Port_Binding", "where": [], "row": {"type": "x"}})];
    let repeat = || zones[1].0.transact("az3", &update).map(drop);
    let found = wait_for_finding(&mut program, "rejected-az3", repeat)?;
    ensure_words(&found["remedy"], &["newer than the schema"])?;
    program.stop()
}

#[test]
fn client_at_a_raft_port_is_told_the_client_ports() -> Result<()> {
    let mut program = Node::new()?.single_member()?;
    program.start()?;
    let status = program.control("sb", &["cluster/status", "OVN_IC_Southbound"])?;
    let address = status.lines().find(|it| it.starts_with("Address:"));
    let port = address.and_then(|it| it.rsplit(':').next()?.parse().ok());
    let port = port.context("the Raft port")?;
    let attempt = || {
        let reply = client_from("127.0.0.7", port)?.call("get_schema", json!(["_Server"]));
        ensure!(reply.is_err(), "{reply:?}");
        Ok(())
    };
    let found = wait_for_finding(&mut program, "failing-127.0.0.7", attempt)?;
    ensure_words(
        &found["remedy"],
        &[&format!("port {port}"), "Use the client ports instead"],
    )?;
    program.stop()
}
