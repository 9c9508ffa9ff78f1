//! A server without the hold's mark checks IDs and losses too.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::fixtures::zones::{view, wait_for_finding};
use test_harness::node::Node;
use test_harness::wait::eventually;

use crate::cluster_commands::{LONG_TIMER, start_three};
use crate::empty_server::{FOREIGN, ZERO, last_transaction, mark, resume, wait_until_saved};
use crate::known_losses::{add_used_switch, skip_minutes};

/// Returns a stopped server whose zones have been released.
fn released() -> Result<Node> {
    let mut node = Node::started()?;
    node.cli().wait("zone release", 0, "All zones are served")?;
    node.stop()?;
    Ok(node)
}

#[test]
fn file_of_another_program_admits_no_unknown_id() -> Result<()> {
    for is_clustered in [false, true] {
        let mut node = released()?;
        let rows = fs::read_to_string(node.file("nb"))?;
        let schema: String = rows.split_inclusive('\n').take(2).collect();
        fs::write(node.file("nb"), schema)?;
        fs::remove_file(node.path("db/ovn_ic_zones.json"))?;
        if is_clustered {
            node = node.single_member()?;
        }
        node.start()?;
        node.cli().wait("health", 0, "healthy")?;
        ensure!(resume(&node, ZERO)?.is_some() && mark(&node)?.is_none());
        ensure!(resume(&node, FOREIGN)?.is_none());
        node.cli().wait("zone release", 0, "All zones are served")?;
        eventually(|| resume(&node, FOREIGN)?.context("still held"))?;
    }
    Ok(())
}

#[test]
fn older_northbound_file_holds_a_restarted_zone_until_a_release() -> Result<()> {
    let mut node = released()?;
    let copy = fs::read(node.file("nb"))?;
    node.start()?;
    node.add_switch("green")?;
    add_used_switch(&node, "green")?;
    node.stop()?;
    fs::write(node.file("nb"), copy)?;
    node.start()?;
    ensure!(resume(&node, ZERO)?.is_none());
    let finding = wait_for_finding(&mut node, "empty-database", || Ok(()))?;
    ensure!(finding.to_string().contains("ts-add green"), "{finding}");
    node.cli().wait("zone release", 0, "All zones are served")?;
    wait_until_saved(&mut node, r#""deleted_switches":["green"]"#)?;
    // The rows of the switch are still there.
    node.stop()?;
    node.start()?;
    skip_minutes(&node)?;
    ensure!(resume(&node, ZERO)?.is_some() && mark(&node)?.is_none());
    Ok(())
}

#[test]
fn switches_without_ports_are_lost_while_a_zone_is_held_for_its_id() -> Result<()> {
    let mut node = released()?;
    node.start()?;
    for (key, name) in [(1, "blue"), (2, "green")] {
        let row = json!({"transit_switch": name, "tunnel_key": key});
        node.insert("sb", "Datapath_Binding", &row)?;
    }
    ensure!(resume(&node, ZERO)?.is_some());
    node.wait("both switches in one command", |node| {
        ensure!(resume(node, FOREIGN)?.is_none());
        let findings = view(node)?["findings"].to_string();
        let has_both = findings.contains("ts-add blue -- --may-exist ts-add green");
        Ok(has_both.then_some(()))
    })?;
    node.add_switch("blue")?;
    node.wait("the other switch to stay lost", |node| {
        ensure!(resume(node, FOREIGN)?.is_none());
        Ok((view(node)?["lost_switches"] == json!(["green"])).then_some(()))
    })?;
    ensure!(resume(&node, ZERO)?.is_none());
    Ok(())
}

#[test]
fn cluster_checks_ids_after_the_time_of_a_release() -> Result<()> {
    let cluster = start_three(LONG_TIMER)?;
    cluster.wait(0, "zone release", 0, "All zones are served")?;
    let nodes = [0, 1, 2].map(|it| cluster.node(it));
    let known = last_transaction(nodes[0])?;
    // Each attempt has another ID, as one that has been served proves nothing.
    let mut number = 0_u64;
    eventually(|| {
        for node in nodes {
            node.control("sb", &["ovn-ic-db/skip-time", "300000"])?;
        }
        number += 1;
        let unknown = format!("11111111-1111-4111-8111-{number:012}");
        ensure!(resume(nodes[0], &unknown)?.is_none(), "served");
        Ok(())
    })?;
    for node in nodes {
        eventually(|| mark(node)?.context("no mark"))?;
        ensure!(resume(node, &known)?.is_some());
    }
    Ok(())
}
