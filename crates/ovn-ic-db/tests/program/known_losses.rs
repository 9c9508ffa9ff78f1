//! The hold depends on what the server knows of a loss, and not on what a client remembers.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use test_harness::client::{Client, Received};
use test_harness::fixtures::resume::kill_and_start;
use test_harness::fixtures::zones::{view, wait_for_finding};
use test_harness::node::Node;
use test_harness::ovn_ic::monitor;
use test_harness::world::Side;

use crate::empty_server::{
    FOREIGN, NB, Program, ZERO, last_transaction, mark, resume, resume_with, wait_until_saved,
};

/// Writes the rows of a zone with a port on a switch.
pub fn add_used_switch(node: &Node, switch: &str) -> Result<()> {
    let rows = [
        json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "z", "row": {"name": switch}}),
        json!({"op": "insert", "table": "Datapath_Binding", "row": {"transit_switch": switch, "tunnel_key": 1}}),
        json!({"op": "insert", "table": "Port_Binding", "row": {"availability_zone": ["named-uuid", "z"],
            "transit_switch": switch, "logical_port": switch, "tunnel_key": 1}}),
    ];
    node.transact("sb", &rows).map(drop)
}

fn wait_until_fresh_zone_is_served(node: &mut Node) -> Result<()> {
    skip_minutes(node)?;
    node.wait("a zone without an ID to be served", |node| {
        resume(node, ZERO)
    })
    .map(drop)
}

/// Asks for the rows as an `ovn-ic` does that has just started. An `ovn-ic-nbctl` from before OVN 23.03 does the same.
fn ask_without_id(node: &Node) -> Result<Client> {
    let mut client = node.client("nb")?;
    let tables = json!({"Transit_Switch": [{"columns": ["name"]}]});
    client.request(
        "monitor_cond_since",
        json!([NB, ["monid", NB], tables, ZERO]),
    )?;
    client.request("set_db_change_aware", json!([true]))?;
    Ok(client)
}

/// Returns the transaction ID in the reply to that request, or `None` if the reply has not come yet.
fn first_id(client: &mut Client) -> Result<Option<String>> {
    loop {
        match client.receive_within(Duration::from_millis(10))? {
            Received::Nothing => return Ok(None),
            Received::Closed => bail!("the session was closed"),
            Received::Message(reply) => {
                ensure!(reply["error"].is_null(), "{reply}");
                if let Some(id) = reply["result"][1].as_str() {
                    return Ok(Some(id.to_owned()));
                }
            }
        }
    }
}

fn wait_for_view(node: &mut Node, field: &str, expected: &Value) -> Result<()> {
    node.wait(field, |node| {
        Ok((view(node)?[field] == *expected).then_some(()))
    })
}

/// Lets every timer of the hold pass.
pub fn skip_minutes(node: &Node) -> Result<()> {
    for _ in 0..4 {
        node.control("sb", &["ovn-ic-db/skip-time", "200000"])?;
        node.cli().run("status")?;
    }
    Ok(())
}

#[test]
fn first_zone_waits_only_for_its_own_southbound_session() -> Result<()> {
    let mut node = Node::started()?;
    let mut zone = ask_without_id(&node)?;
    node.wait_for_log("nb", "ovn-ic waits a few seconds")?;
    zone.call("echo", json!([]))?;
    ensure!(resume_with(node.client("nb")?, Program::Command, ZERO)?.is_some());
    let mut southbound = node.client("sb")?;
    monitor(&mut southbound, Side::Southbound)?;
    let id = node.wait("the zone to be served", |_| first_id(&mut zone))?;
    assert_eq!(id, last_transaction(&node)?);
    ensure!(mark(&node)?.is_some());
    node.cli().wait("doctor", 0, "").map(drop)
}

#[test]
fn old_tool_gets_its_answer_without_a_southbound_session() -> Result<()> {
    let mut node = Node::started()?;
    let mut tool = ask_without_id(&node)?;
    node.wait("the rows", |node| {
        node.control("sb", &["ovn-ic-db/skip-time", "5000"])?;
        first_id(&mut tool)
    })
    .map(drop)
}

#[test]
fn absent_zone_is_served_after_any_number_of_commits() -> Result<()> {
    let mut node = Node::started()?;
    node.cli().wait("zone release", 0, "All zones are served")?;
    // A restart ends the time in which the release admits any ID.
    node.stop()?;
    node.start()?;
    let rename = |node: &Node, count: usize| -> Result<()> {
        let mut client = node.client("nb")?;
        for number in 0..count {
            let update = json!({"op": "update", "table": "Transit_Switch", "where": [], "row": {"name": format!("{count}-{number}")}});
            client.transact(NB, &[update])?;
        }
        Ok(())
    };
    node.add_switch("blue")?;
    let only_blue =
        json!({"op": "delete", "table": "Transit_Switch", "where": [["name", "!=", "blue"]]});
    node.transact("nb", &[only_blue])?;
    let departed = resume(&node, ZERO)?.context("held")?;
    rename(&node, 1)?;
    let never_sent = last_transaction(&node)?;
    rename(&node, 2)?;
    // This zone is cut off after its first reply, and the server keeps sending.
    let mut zone = ask_without_id(&node)?;
    let cut_off = node.wait("the rows", |_| first_id(&mut zone))?;
    rename(&node, ovsdb_server::database::MAX_TRANSACTION_IDS + 1)?;
    for _ in 0..2 {
        ensure!(resume(&node, &departed)?.is_some() && resume(&node, &cut_off)?.is_some());
        ensure!(mark(&node)?.is_none());
        node.stop()?;
        node.start()?;
    }
    ensure!(resume(&node, &never_sent)?.is_none());
    Ok(())
}

#[test]
fn stray_zone_spares_the_host_that_was_being_served() -> Result<()> {
    let mut node = Node::new()?.set("OVN_IC_DB_SCHEMA", "latest");
    node.start()?;
    skip_minutes(&node)?;
    let mut zone = ask_without_id(&node)?;
    node.wait("the rows", |_| first_id(&mut zone))?;
    let server = ([127, 0, 0, 1], node.port("nb")?).into();
    let from_network = |since| resume_with(Client::tcp(server)?, Program::SilentOvnIc, since);
    ensure!(from_network(FOREIGN)?.is_none());
    drop(zone);
    // The finding outlasts the stray zone's attempts.
    skip_minutes(&node)?;
    let finding = wait_for_finding(&mut node, "empty-database", || Ok(()))?;
    ensure!(
        finding["remedy"]
            .to_string()
            .contains("another interconnection"),
        "{finding}"
    );
    ensure!(
        !finding["commands"][0].to_string().contains("restore"),
        "{finding}"
    );
    ensure!(resume(&node, ZERO)?.is_some() && from_network(ZERO)?.is_none());
    Ok(())
}

#[test]
fn first_node_holds_all_zones_until_a_release() -> Result<()> {
    let node = Node::new()?.single_member()?.set("LEADER_IP", "127.0.0.1");
    let mut node = node.set("NODE_IPS", "127.0.0.1,127.0.0.2,127.0.0.3");
    node.start()?;
    node.cli().wait("health", 0, "healthy")?;
    node.add_switch("blue")?;
    wait_until_saved(&mut node, "is_founding")?;
    // A zone that is held registers too.
    node.insert("sb", "Availability_Zone", &json!({"name": "az1"}))?;
    for _ in 0..2 {
        skip_minutes(&node)?;
        ensure!(
            resume(&node, ZERO)?.is_none() && resume(&node, &last_transaction(&node)?)?.is_none()
        );
        node.cli().wait("doctor", 1, "zone release")?;
        kill_and_start(&mut node)?;
        node.cli().wait("health", 0, "healthy")?;
    }
    node.cli().wait("zone release", 0, "All zones are served")?;
    node.wait("the zone to be served", |node| resume(node, ZERO))
        .map(drop)
}

#[test]
fn release_needs_no_view() -> Result<()> {
    let node = Node::started()?;
    let (nb, sb) = (node.socket("nb"), node.path("none"));
    let line = format!(
        "zone release --nb unix:{} --sb unix:{}",
        nb.display(),
        sb.display()
    );
    node.cli().expect(&line, 0, "All zones are served")?;
    ensure!(mark(&node)?.is_none());
    Ok(())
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
    // The finding does not wait for a zone to be held.
    let finding = wait_for_finding(&mut node, "empty-database", || Ok(()))?;
    node.wait("the held host in the finding", |node| {
        ensure!(resume(node, ZERO)?.is_none());
        let findings = view(node)?["findings"].to_string();
        Ok(findings.contains("has restarted").then_some(()))
    })?;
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
    for step in ["burst", "kill", "compaction", "conversion"] {
        node.add_switch(step)?;
        seen.push(last_transaction(&node)?);
        match step {
            "burst" => (0..=ovsdb_engine::history::MAX_COMMITS)
                .try_for_each(|it| node.add_switch(&format!("s{it}")))?,
            "kill" => kill_and_start(&mut node)?,
            "compaction" => drop(node.control("nb", &["ovsdb-server/compact"])?),
            _ => {
                node.set_variable("OVN_IC_DB_SCHEMA", "latest");
                kill_and_start(&mut node)?;
            }
        }
        for since in &seen {
            ensure!(resume(&node, since)?.is_some(), "{step}");
        }
    }
    ensure!(mark(&node)?.is_none());
    Ok(())
}
