//! Tests of protected transit switches and routers.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::node::Node;
use test_harness::wait::eventually;

use crate::cluster_commands::{LONG_TIMER, start_three};

pub const KEY: &str = "ovn-ic-db-protected";
const SWITCH: &str = "Transit_Switch";

fn insert(table: &str, name: &str) -> Value {
    json!({"op": "insert", "table": table, "row": {"name": name}})
}

fn delete(table: &str, name: &str) -> Value {
    json!({"op": "delete", "table": table, "where": [["name", "==", name]]})
}

fn rename(table: &str, name: &str, to: &str) -> Value {
    json!({"op": "update", "table": table, "where": [["name", "==", name]], "row": {"name": to}})
}

/// Returns the operation that sets the key, or removes it.
pub fn set(table: &str, name: &str, value: Option<&str>) -> Value {
    let pair = value.map(|value| [KEY, value]);
    json!({"op": "mutate", "table": table, "where": [["name", "==", name]], "mutations": [
        ["external_ids", "delete", KEY], ["external_ids", "insert", ["map", pair.as_slice()]]]})
}

fn value_of(node: &Node, name: &str) -> Result<Value> {
    let rows = node.rows("nb", SWITCH)?;
    let row = rows
        .iter()
        .find(|row| row["name"] == name)
        .context("no such switch")?;
    let mut pairs = row["external_ids"][1].as_array().into_iter().flatten();
    Ok(pairs
        .find(|it| it[0] == KEY)
        .map_or(Value::Null, |it| it[1].clone()))
}

fn expect_refusal(node: &Node, operations: &[Value]) -> Result<()> {
    let error = node.transact("nb", operations).err();
    let error = error
        .with_context(|| format!("committed: {operations:?}"))?
        .to_string();
    let words = ["constraint violation", "loses its ports", KEY];
    ensure!(words.iter().all(|it| error.contains(it)), "{error}");
    Ok(())
}

#[test]
fn doctor_says_which_switches_are_protected() -> Result<()> {
    let node = Node::started()?;
    node.transact("nb", &[insert(SWITCH, "a"), insert(SWITCH, "b")])?;
    for (value, check) in [
        (Some("no"), "switch a is protected"),
        (Some("False"), "switches a and b are not protected"),
        (Some("true"), "switch b is not protected"),
        (None, "switches a and b are not protected"),
    ] {
        node.transact("nb", &[set(SWITCH, "a", value)])?;
        let line = format!("ok  Transit {check} from deletion.");
        node.cli().wait_shown("doctor", &line)?;
    }
    Ok(())
}

#[test]
fn transaction_fails_only_if_it_removes_a_protected_name() -> Result<()> {
    let node = Node::started()?;
    for (table, other) in [(SWITCH, "Transit_Router"), ("Transit_Router", SWITCH)] {
        let protect = |value| set(table, "a", Some(value));
        let deletion = || delete(table, "a");
        node.transact("nb", &[insert(table, "a"), insert(table, "b")])?;
        for value in ["true", "TRUE", "", "no", "0"] {
            node.transact("nb", &[protect(value)])?;
            expect_refusal(&node, &[deletion()])?;
        }
        for operations in [
            vec![rename(table, "a", "A")],
            vec![set(table, "a", None), deletion()],
            vec![protect("false"), rename(table, "a", "c")],
            vec![deletion(), insert(other, "a")],
            vec![json!({"op": "delete", "table": table, "where": []})],
        ] {
            expect_refusal(&node, &operations)?;
        }
        assert_eq!(node.rows("nb", table)?.len(), 2);
        for operations in [
            vec![deletion(), insert(table, "a"), protect("true")],
            vec![deletion(), rename(table, "b", "a")],
            vec![protect("true"), deletion()],
        ] {
            node.transact("nb", &operations)?;
        }
        for lifted in [None, Some("false"), Some("False")] {
            node.transact("nb", &[insert(table, "a"), protect("true")])?;
            node.transact("nb", &[set(table, "a", lifted)])?;
            node.transact("nb", &[deletion()])?;
        }
        assert_eq!(node.rows("nb", table)?.len(), 0);
    }
    Ok(())
}

#[test]
fn protection_applies_at_every_member() -> Result<()> {
    let cluster = start_three(LONG_TIMER)?;
    let follower = cluster.node(1);
    eventually(|| follower.switches())?;
    follower.add_switch_with("blue", &[(KEY, "true")])?;
    for node in 0..3 {
        eventually(|| value_of(cluster.node(node), "blue"))?;
        expect_refusal(cluster.node(node), &[delete(SWITCH, "blue")])?;
    }
    follower.transact("nb", &[set(SWITCH, "blue", None)])?;
    follower.delete_switch("blue")
}

#[test]
fn restore_keeps_the_servers_value_and_deletes_no_protected_switch() -> Result<()> {
    let node = Node::started()?;
    node.cli().wait("zone release", 0, "All zones are served")?;
    let cases = [
        ("added", None, Some("true"), "true"),
        ("lifted", Some("true"), Some("false"), "false"),
        ("removed", Some("yes"), None, "yes"),
    ];
    for (name, saved, ..) in cases {
        node.transact("nb", &[insert(SWITCH, name), set(SWITCH, name, saved)])?;
    }
    node.cli().expect("backup copy", 0, "")?;
    // The rows get other UUIDs, so that only their names match.
    for (name, _, live, _) in cases {
        node.transact(
            "nb",
            &[
                delete(SWITCH, name),
                insert(SWITCH, name),
                set(SWITCH, name, live),
            ],
        )?;
    }
    node.add_switch_with("newer", &[(KEY, "true")])?;
    node.insert("sb", "Availability_Zone", &json!({"name": "az1"}))?;
    for line in ["restore --dry-run copy", "restore --yes copy"] {
        node.cli()
            .expect(line, 1, "transit switch newer is protected")?;
        assert_eq!(node.zones()?, "az1");
        assert_eq!(value_of(&node, "removed")?, Value::Null);
    }
    node.transact("nb", &[set(SWITCH, "newer", None)])?;
    node.cli().expect("restore copy", 0, "name=newer")?;
    for (name, .., expected) in cases {
        assert_eq!(value_of(&node, name)?, expected);
    }
    Ok(())
}

#[test]
fn settings_keep_a_protected_switch_and_its_key() -> Result<()> {
    let mut node = Node::new()?
        .set("TS_NUM", "4")
        .set("OVN_LEADER_PROBE_INTERVAL", "1");
    node.start()?;
    eventually(|| value_of(&node, "ts2"))?;
    node.transact("nb", &[set(SWITCH, "ts2", Some("true"))])?;
    node.stop()?;
    node.set_variable("TS_NUM", "1");
    node.start()?;
    node.wait_for_output("deleted transit switch \"ts1\"")?;
    // Each deletion shows that another round has run.
    for name in ["ts8", "ts9"] {
        node.add_switch_with(name, &[("vendor", "kube-ovn")])?;
        node.wait_for_output(&format!("deleted transit switch \"{name}\""))?;
    }
    assert_eq!(node.switches()?, "ts ts2");
    let said = node.said();
    ensure!(said.matches("it is protected").count() == 1, "{said}");

    node.stop()?;
    let mut node = node
        .unset("TS_NUM")
        .set("TS_NAME", "ts2")
        .set("TS_CIDR", "10.1.0.0/24");
    node.start()?;
    node.wait_for_output("set the subnet")?;
    assert_eq!(value_of(&node, "ts2")?, "true");
    Ok(())
}
