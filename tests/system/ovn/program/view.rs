//! Tests of the view with `ovn-ic-nbctl` as a client, and with a clock that jumps.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::fixtures::zones::{
    events_of, ovn_ic_from, register, view, view_with_connected, wait_for_finding,
};
use test_harness::keys::{create_pki, with_tls};
use test_harness::node::Node;
use test_harness::packets::libfaketime;
use test_harness::programs::tool;
use test_harness::text::ensure_words;
use test_harness::wait::eventually;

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
    // The tool gives up if its handshake takes more than a second.
    eventually(|| nbctl(&program, "pki", "pki", "ts-del ts"))?;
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
    let found = wait_for_finding(&mut program, "deleted-ts", || Ok(()))?;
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
    let port = format!("port {}", program.port("nb")?);
    // The tool gives up if its handshake takes more than a second.
    eventually(|| {
        ensure!(nbctl(&program, "other", "pki", "show").is_err());
        let found = wait_for_finding(&mut program, "gone-az2", || Ok(()))?;
        ensure_words(
            &found["remedy"],
            &["TLS handshake failed (the certificate", &port],
        )
    })?;
    program.stop()
}

#[test]
fn step_of_the_clock_changes_times_of_day_and_no_age() -> Result<()> {
    const HOUR: u64 = 3_600_000;
    let program = Node::new()?;
    let (clock, new) = (program.path("clock"), program.path("clock.new"));
    fs::write(&clock, "+0\n")?;
    let mut program = program
        .set("LD_PRELOAD", &libfaketime()?.to_string_lossy())
        .set("FAKETIME_TIMESTAMP_FILE", &clock.to_string_lossy())
        .set("FAKETIME_NO_CACHE", "1")
        .set("FAKETIME_DONT_FAKE_MONOTONIC", "1")
        .set("NO_FAKE_STAT", "1");
    program.start()?;
    let mut ovn_ic = ovn_ic_from("127.0.0.2", &program)?;
    register(&mut ovn_ic, 2)?;
    let time = |time: &Value| time.as_u64().context("a time");
    let before = time(&view_with_connected(&mut program, "az2")?["time"])?;

    fs::write(&new, "+1d\n")?;
    fs::rename(new, clock)?;
    let after = program.wait("the step", |program| {
        let view = view(program)?;
        Ok((time(&view["time"])? > before + 23 * HOUR).then_some(view))
    })?;
    let since = time(&after["zones"][0]["connection"]["since"])?;
    ensure!(time(&after["time"])?.abs_diff(since) < HOUR, "{after}");
    program.stop()
}
