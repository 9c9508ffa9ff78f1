//! Tests of what the server tells of its clients: the changes of tools, failed connections, and the owner of the lock.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::ovn_ic::monitor;
use test_harness::world::Side;

use crate::interconnection::{client_from, ovn_ic_from, register, view};
use crate::tls::{create_pki, with_tls};
use test_harness::node::Node;
use test_harness::programs::tool;

/// Waits for a finding, and lets its delay pass faster. `step` runs before each look.
fn finding(program: &mut Node, key: &str, mut step: impl FnMut() -> Result<()>) -> Result<Value> {
    program.wait(key, |program| {
        step()?;
        program.control("sb", &["ovn-ic-db/skip-time", "1000"])?;
        let view = view(program)?;
        let mut findings = view["findings"].as_array().context("findings")?.iter();
        Ok(findings.find(|it| it["key"] == key).cloned())
    })
}

fn ensure_words(value: &Value, all: &[&str]) -> Result<()> {
    for words in all {
        ensure!(value.to_string().contains(words), "no {words:?} in {value}");
    }
    Ok(())
}

/// Waits until a host has a number of events, and returns their texts.
fn events_of(program: &mut Node, host: &str, count: usize) -> Result<Vec<Value>> {
    program.wait("the events", |program| {
        let view = view(program)?;
        let events = view["events"].as_array().context("events")?.iter();
        let events = events.filter(|event| event["subject"] == host);
        let texts: Vec<Value> = events.map(|event| event["what"].clone()).collect();
        Ok((texts.len() >= count).then_some(texts))
    })
}

/// Runs `ovn-ic-nbctl` over TLS, with the key in one directory and the CA in another one.
fn nbctl(program: &Node, keys: &str, authority: &str, command: &str) -> Result<String> {
    let (keys, authority) = (program.path(keys), program.path(authority));
    let (keys, authority, port) = (keys.display(), authority.display(), program.port("nb")?);
    let flags =
        format!("--db=ssl:127.0.0.1:{port} -p {keys}/key -c {keys}/cert -C {authority}/cacert");
    tool("ovn-ic-nbctl", format!("{flags} {command}").split(' '))
}

fn start_with_tls() -> Result<Node> {
    let program = Node::new()?.set("TS_NUM", "1");
    let keys = program.path("pki");
    create_pki(&keys)?;
    let mut program = with_tls(program, &keys);
    program.start()?;
    Ok(program)
}

#[test]
fn deleted_switch_is_an_event_and_a_finding_with_its_client() -> Result<()> {
    let mut program = start_with_tls()?;
    let mut ovn_ic = ovn_ic_from("127.0.0.2", &program)?;
    register(&mut ovn_ic, 2)?;
    program.wait("the switch and the zone", |program| {
        let view = view(program)?;
        Ok((view["switches"][0].is_object() && view["zones"][0].is_object()).then_some(()))
    })?;
    nbctl(&program, "pki", "pki", "ts-del ts")?;
    let delete = json!({"op": "delete", "table": "Port_Binding", "where": []});
    ovn_ic.transact("az2", &[delete])?;
    let events = events_of(&mut program, "127.0.0.1", 1)?;
    ensure_words(
        &events[0],
        &[
            "deleted Transit_Switch ts",
            "(certificate ",
            "ovn-ic-nbctl --db=",
            "ts-del ts",
        ],
    )?;
    let found = finding(&mut program, "deleted-ts", || Ok(()))?;
    ensure_words(
        &found,
        &[
            "port of az2",
            "at 127.0.0.1 deleted it",
            "lsp-add ts ts-az2",
        ],
    )?;
    ensure!(events_of(&mut program, "127.0.0.2", 0)?.is_empty());
    program.stop()
}

#[test]
fn each_change_of_a_session_has_its_own_comment() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    let mut client = client_from("127.0.0.7", program.port("nb")?)?;
    for (name, comment) in [
        ("a", "one\n\u{1b}"),
        ("a", "fails"),
        ("b", ""),
        ("c", "token=x"),
    ] {
        let insert = json!({"op": "insert", "table": "Transit_Switch", "row": {"name": name}});
        let comment = (!comment.is_empty()).then(|| json!({"op": "comment", "comment": comment}));
        let operations = Vec::from_iter(comment.into_iter().chain([insert]));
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
fn zone_that_is_gone_has_the_failed_handshake_of_its_host() -> Result<()> {
    let mut program = start_with_tls()?;
    create_pki(&program.path("other"))?;
    let mut ovn_ic = ovn_ic_from("127.0.0.1", &program)?;
    register(&mut ovn_ic, 2)?;
    program.wait("the zone's host", |program| {
        Ok(view(program)?["zones"][0]["writers"][0]
            .as_object()
            .map(drop))
    })?;
    drop(ovn_ic);
    ensure!(nbctl(&program, "other", "pki", "show").is_err());
    let found = finding(&mut program, "gone-az2", || Ok(()))?;
    let port = format!("port {}", program.port("nb")?);
    ensure_words(
        &found["remedy"],
        &["TLS handshake failed (the certificate", &port],
    )?;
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
    let found = finding(&mut program, "lock-owner", || Ok(()))?;
    ensure_words(&found["what"], &["of az2 owns the lock", "for ts"])?;

    let row = json!({"transit_switch": "ts", "tunnel_key": 1, "type": "transit-switch"});
    let insert = [
        json!({"op": "assert", "lock": "ovn_ic_sb"}),
        json!({"op": "insert", "table": "Datapath_Binding", "row": row}),
    ];
    let owner: &mut Client = &mut zones[0].1;
    let repeat = || owner.transact("OVN_IC_Southbound", &insert).map(drop);
    let found = finding(&mut program, "rejected-az2", repeat)?;
    ensure_words(
        &found["remedy"],
        &["newer than the schema", "No column type"],
    )?;
    let findings = view(&program)?["findings"].take();
    ensure!(findings == json!([findings[0]]), "{findings}");
    program.stop()
}
