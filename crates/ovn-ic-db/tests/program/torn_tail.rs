//! A start that drops the tail of a standalone northbound file holds exactly the zones that have seen it.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::fixtures::zones::view;
use test_harness::node::{Node, record};
use test_harness::wait::eventually;

use crate::empty_server::{last_transaction, mark, resume, wait_until_saved};

/// Kills the server as if it were in the middle of a write.
fn cut_power(node: &mut Node) -> Result<()> {
    node.kill9();
    let torn = fs::read_to_string(node.file("nb"))? + &record("JSON", "{}")[..20];
    Ok(fs::write(node.file("nb"), torn)?)
}

#[test]
fn wrong_byte_holds_only_zones_that_saw_the_record() -> Result<()> {
    for case in ["plain", "marked", "conversion", "failed start", "cluster"] {
        let mut node = Node::new()?.set("OVN_IC_DB_SCHEMA", "22.09");
        node.start()?;
        if case != "marked" {
            node.cli().wait("zone release", 0, "")?;
        }
        let earlier = last_transaction(&node)?;
        node.add_switch("blue")?;
        node.control("nb", &["ovsdb-server/compact"])?;
        let kept = last_transaction(&node)?;
        node.add_switch("green")?;
        let lost = last_transaction(&node)?;
        node.stop()?;
        let text = fs::read_to_string(node.file("nb"))?;
        fs::write(node.file("nb"), text.replace("green", "greeN"))?;
        match case {
            "conversion" | "failed start" => node.set_variable("OVN_IC_DB_SCHEMA", "latest"),
            "cluster" => node = node.single_member()?,
            _ => {}
        }
        if case == "failed start" {
            fs::write(node.file("sb"), "damaged")?;
            let (status, said) = node.run_to_end()?;
            ensure!(status == 1, "{said}");
            node.wait_for_log("nb", "converted from schema")?;
            fs::remove_file(node.file("sb"))?;
        }
        for _ in 0..2 {
            node.start()?;
            node.cli().wait("health", 0, "healthy")?;
            assert_eq!(node.switches()?, "blue");
            for (since, is_served) in [(&earlier, true), (&kept, true), (&lost, false)] {
                assert_eq!(resume(&node, since)?.is_some(), is_served, "{case}");
            }
            node.kill9();
        }
    }
    Ok(())
}

#[test]
fn power_cut_holds_no_zone_and_fails_no_command() -> Result<()> {
    for has_stale_rows in [false, true] {
        let mut node = Node::started()?;
        let cli = node.cli();
        cli.wait("zone release", 0, "")?;
        node.add_switch("blue")?;
        node.add_switch("old")?;
        cli.expect("backup saved", 0, "")?;
        if has_stale_rows {
            let rows = [
                json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "z", "row": {"name": "absent"}}),
                json!({"op": "insert", "table": "Port_Binding", "row": {"availability_zone": ["named-uuid", "z"],
                    "transit_switch": "old", "logical_port": "old-absent", "tunnel_key": 1}}),
            ];
            node.transact("sb", &rows)?;
        }
        node.delete_switch("old")?;
        if has_stale_rows {
            wait_until_saved(&mut node, r#""deleted_switches":["old"],"switches""#)?;
        }
        // A zone gets no ID for changes that it does not monitor, so its own can be older than the history.
        let since = last_transaction(&node)?;
        for number in 0..=ovsdb_engine::history::MAX_COMMITS {
            let row = json!({"options": ["map", [["number", number.to_string()]]]});
            let update = json!({"op": "update", "table": "IC_NB_Global", "where": [], "row": row});
            node.transact("nb", &[update])?;
        }
        for _ in 0..2 {
            let former = mark(&node)?;
            cut_power(&mut node)?;
            node.start()?;
            ensure!(Some(mark(&node)?.context("no mark")?) != former);
            ensure!(resume(&node, &since)?.is_some());
        }
        cli.wait("health", 0, "healthy")?;
        cli.expect("backup --overwrite saved", 0, "")?;
        if has_stale_rows {
            let said = cli.wait("zone release --dry-run", 0, "would be served")?;
            ensure!(!said.contains("switch old"), "{said}");
            // The absent zone and its rows have findings of their own, also without a power cut.
            let findings = eventually(|| {
                node.control("sb", &["ovn-ic-db/skip-time", "70000"])?;
                let findings = view(&node)?["findings"].as_array().cloned();
                findings.filter(|it| !it.is_empty()).context("no finding")
            })?;
            ensure!(
                findings.iter().all(|it| it["kind"] != "empty_database"),
                "{findings:?}"
            );
        } else {
            cli.wait("doctor", 0, "")?;
        }
    }
    Ok(())
}

#[test]
fn unprotected_server_writes_no_mark() -> Result<()> {
    let mut node = Node::new()?.set("OVN_IC_DB_PROTECT_ZONES", "false");
    node.start()?;
    node.add_switch("blue")?;
    cut_power(&mut node)?;
    node.start()?;
    ensure!(node.rows("nb", "IC_NB_Global")?.is_empty());
    Ok(())
}
