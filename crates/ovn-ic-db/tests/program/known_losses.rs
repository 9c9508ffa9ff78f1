//! The hold depends on what the server knows of a loss, and not on what a client remembers.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::fixtures::resume::kill_and_start;
use test_harness::fixtures::zones::{view, wait_for_finding};
use test_harness::node::Node;
use test_harness::ovn_ic::monitor;
use test_harness::world::Side;

use crate::empty_server::{
    FOREIGN, Program, ZERO, last_transaction, mark, resume, resume_with, wait_until_saved,
};

/// Writes the rows of a zone with a port on a switch.
fn add_used_switch(node: &Node, switch: &str) -> Result<()> {
    let rows = [
        json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "z", "row": {"name": switch}}),
        json!({"op": "insert", "table": "Datapath_Binding", "row": {"transit_switch": switch, "tunnel_key": 1}}),
        json!({"op": "insert", "table": "Port_Binding", "row": {"availability_zone": ["named-uuid", "z"],
            "transit_switch": switch, "logical_port": switch, "tunnel_key": 1}}),
    ];
    node.transact("sb", &rows).map(drop)
}

fn wait_until_fresh_zone_is_served(node: &mut Node) -> Result<()> {
    node.wait("a zone without an ID to be served", |node| {
        node.control("sb", &["ovn-ic-db/skip-time", "5000"])?;
        resume(node, ZERO)
    })
    .map(drop)
}

fn wait_for_view(node: &mut Node, field: &str, expected: &Value) -> Result<()> {
    node.wait(field, |node| {
        Ok((view(node)?[field] == *expected).then_some(()))
    })
}

/// Lets every timer of the hold pass.
fn skip_minutes(node: &Node) -> Result<()> {
    for _ in 0..4 {
        node.control("sb", &["ovn-ic-db/skip-time", "200000"])?;
        node.cli().run("status")?;
    }
    Ok(())
}

#[test]
fn first_zone_waits_only_for_its_own_southbound_session() -> Result<()> {
    let mut node = Node::started()?;
    ensure!(resume(&node, ZERO)?.is_none());
    ensure!(resume_with(node.client("nb")?, Program::Command, ZERO)?.is_some());
    let mut southbound = node.client("sb")?;
    monitor(&mut southbound, Side::Southbound)?;
    node.wait("the zone to be served", |node| resume(node, ZERO))?;
    ensure!(mark(&node)?.is_some());
    node.cli().wait("doctor", 0, "").map(drop)
}

#[test]
fn restarted_zone_is_held_until_its_switch_is_back() -> Result<()> {
    let mut node = Node::started()?;
    add_used_switch(&node, "blue")?;
    wait_for_view(&mut node, "lost_switches", &json!(["blue"]))?;
    // A zone that is served deletes the datapath.
    node.transact(
        "sb",
        &[json!({"op": "delete", "table": "Datapath_Binding", "where": []})],
    )?;
    node.stop()?;
    node.start()?;
    skip_minutes(&node)?;
    let socket = node.socket("nb");
    let finding = wait_for_finding(&mut node, "empty-database", || {
        ensure!(resume_with(Client::unix(&socket)?, Program::OvnIc, ZERO)?.is_none());
        Ok(())
    })?;
    ensure!(
        finding["evidence"].to_string().contains("has restarted"),
        "{finding}"
    );
    for since in [ZERO, FOREIGN] {
        ensure!(resume_with(node.client("nb")?, Program::Command, since)?.is_some());
    }
    ensure!(resume(&node, &last_transaction(&node)?)?.is_some());

    // The command for old tools is a plain transaction.
    let mut lines = finding["commands"].as_array().context("commands")?.iter();
    let line = lines.find_map(|it| {
        it["line"]
            .as_str()
            .filter(|it| it.starts_with("ovsdb-client"))
    });
    let transaction = line
        .and_then(|it| it.split('\'').nth(1))
        .context("no transaction")?;
    node.client("nb")?
        .call("transact", serde_json::from_str(transaction)?)?;
    wait_until_fresh_zone_is_served(&mut node)
}

#[test]
fn deleted_switch_is_never_missing() -> Result<()> {
    let mut node = Node::new()?.set("TS_NUM", "2");
    node.start()?;
    add_used_switch(&node, "ts1")?;
    node.stop()?;
    node.set_variable("TS_NUM", "1");
    node.start()?;
    wait_until_saved(&mut node, r#""deleted_switches":["ts1"],"switches""#)?;
    for _ in 0..2 {
        wait_until_fresh_zone_is_served(&mut node)?;
        ensure!(mark(&node)?.is_some() && view(&node)?["missing_switches"].is_null());
        kill_and_start(&mut node)?;
    }
    Ok(())
}

#[test]
fn only_a_release_ends_the_hold_of_a_silent_zone() -> Result<()> {
    let mut node = Node::new()?.set("OVN_IC_DB_SCHEMA", "latest");
    node.start()?;
    let silent = |node: &Node, since| resume_with(node.client("nb")?, Program::SilentOvnIc, since);
    ensure!(silent(&node, FOREIGN)?.is_none());
    node.add_switch("blue")?;
    wait_until_saved(&mut node, "is_silent")?;
    kill_and_start(&mut node)?;
    skip_minutes(&node)?;
    ensure!(silent(&node, ZERO)?.is_none() && resume(&node, ZERO)?.is_none());
    node.cli().wait("doctor", 1, "26.03")?;
    node.cli().wait("zone release", 0, "All zones are served")?;
    skip_minutes(&node)?;
    ensure!(silent(&node, FOREIGN)?.is_some() && silent(&node, ZERO)?.is_some());
    Ok(())
}

#[test]
fn older_copy_holds_the_zones_that_have_seen_more() -> Result<()> {
    for zones_file in ["older", "newer", "none"] {
        let mut node = Node::started()?;
        node.cli().wait("zone release", 0, "")?;
        let earlier = last_transaction(&node)?;
        node.stop()?;
        let paths = [node.file("nb"), node.path("db/ovn_ic_zones.json")];
        let copies = [fs::read(&paths[0])?, fs::read(&paths[1])?];
        node.start()?;
        node.add_switch("green")?;
        let lost = last_transaction(&node)?;
        node.stop()?;
        fs::write(&paths[0], &copies[0])?;
        match zones_file {
            "older" => fs::write(&paths[1], &copies[1])?,
            "none" => fs::remove_file(&paths[1])?,
            _ => {}
        }
        node.start()?;
        ensure!(resume_with(node.client("nb")?, Program::Command, &lost)?.is_some());
        ensure!(resume(&node, &earlier)?.is_some() && mark(&node)?.is_none());
        ensure!(resume(&node, &lost)?.is_none(), "{zones_file}");
        node.wait("the mark", mark)?;
        ensure!(resume(&node, &earlier)?.is_some() && resume(&node, &lost)?.is_none());
        node.cli().wait("zone release", 0, "All zones are served")?;
        node.stop()?;
        node.start()?;
        ensure!(resume(&node, &lost)?.is_some() && mark(&node)?.is_none());
    }
    Ok(())
}

#[test]
fn sound_zone_is_served_whatever_happens_to_the_file() -> Result<()> {
    let mut node = Node::new()?.set("OVN_IC_DB_SCHEMA", "22.09");
    node.start()?;
    node.cli().wait("zone release", 0, "")?;
    // A restart ends the time in which the release admits any ID.
    node.stop()?;
    node.start()?;
    let mut seen = Vec::new();
    for step in ["burst", "kill", "compaction", "conversion", "other program"] {
        node.add_switch(step)?;
        seen.push(last_transaction(&node)?);
        match step {
            "burst" => (0..=ovsdb_engine::history::MAX_COMMITS)
                .try_for_each(|it| node.add_switch(&format!("s{it}")))?,
            "kill" => kill_and_start(&mut node)?,
            "compaction" => drop(node.control("nb", &["ovsdb-server/compact"])?),
            "conversion" => {
                node.set_variable("OVN_IC_DB_SCHEMA", "latest");
                kill_and_start(&mut node)?;
            }
            _ => {
                // Like the result of `ovsdb-tool cluster-to-standalone`, this file has none of the zones' IDs.
                node.stop()?;
                let rows = fs::read_to_string(node.file("nb"))?;
                let schema: String = rows.split_inclusive('\n').take(2).collect();
                fs::write(node.file("nb"), schema)?;
                fs::remove_file(node.path("db/ovn_ic_zones.json"))?;
                node.start()?;
            }
        }
        for since in &seen {
            ensure!(resume(&node, since)?.is_some(), "{step}");
        }
    }
    ensure!(mark(&node)?.is_none());
    Ok(())
}
