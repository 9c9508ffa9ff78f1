//! The controller of Kube-OVN v1.17 gets no list of switches that would make it rebuild a held zone.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};
use test_harness::client::{Client, Received};
use test_harness::fixtures::zones::view;
use test_harness::node::Node;

use crate::empty_server::{FOREIGN, NB, Program, resume_with};
use crate::known_losses::skip_minutes;

fn libovsdb_id() -> Value {
    json!({"databaseName": NB, "id": "switches"})
}

/// Sends the controller's request, and returns once the server has handled it.
fn controller(node: &Node) -> Result<Client> {
    let mut client = node.client("nb")?;
    let tables = json!({"Transit_Switch": [{"columns": ["name"]}]});
    client.request("monitor_cond", json!([NB, libovsdb_id(), tables]))?;
    let echo = client.request("echo", json!([]))?;
    let first = client.receive_or_end()?;
    ensure!(first.iter().any(|it| it["id"] == echo), "{first:?}");
    Ok(client)
}

fn has_list(client: &mut Client) -> Result<bool> {
    match client.receive_within(Duration::from_millis(10))? {
        Received::Nothing => Ok(false),
        Received::Closed => bail!("the session was closed"),
        Received::Message(reply) => {
            ensure!(reply["result"]["Transit_Switch"].is_object(), "{reply}");
            Ok(true)
        }
    }
}

#[test]
fn controller_waits_after_a_start_while_other_tools_work() -> Result<()> {
    let mut node = Node::started()?;
    node.add_switch("blue")?;
    let mut waiting = controller(&node)?;
    let switches = json!({"Transit_Switch": [{}]});
    let more = json!({"Transit_Switch": [{}], "IC_NB_Global": [{}]});
    for (method, id, tables) in [
        ("monitor_cond", libovsdb_id(), &more),
        ("monitor_cond", Value::Null, &switches),
        ("monitor", libovsdb_id(), &switches),
    ] {
        let rows = node.client("nb")?.call(method, json!([NB, id, tables]))?;
        ensure!(rows["Transit_Switch"].is_object(), "{rows}");
    }
    node.cli().wait("doctor", 0, "")?;
    skip_minutes(&node)?;
    node.wait("the list", |_| Ok(has_list(&mut waiting)?.then_some(())))
}

#[test]
fn controller_waits_until_its_silent_zone_is_released() -> Result<()> {
    let mut node = Node::new()?.set("OVN_IC_DB_SCHEMA", "latest");
    node.start()?;
    node.add_switch("blue")?;
    let mut waiting = controller(&node)?;
    ensure!(resume_with(node.client("nb")?, Program::SilentOvnIc, FOREIGN)?.is_none());
    skip_minutes(&node)?;
    node.wait("the controller in the finding", |node| {
        let findings = view(node)?["findings"].to_string();
        Ok(findings.contains("is waiting for the list").then_some(()))
    })?;
    ensure!(!has_list(&mut waiting)?);
    node.cli().wait("zone release", 0, "All zones are served")?;
    node.wait("the list", |_| Ok(has_list(&mut waiting)?.then_some(())))
}
