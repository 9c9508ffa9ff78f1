//! Tests of the backups that a node makes of itself, and of `restore --at`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::http::get;
use test_harness::node::Node;
use test_harness::wait::eventually;

use crate::empty_server::last_transaction;

const MINUTE: &str = "61000";
const DAY: &str = "86400000";

fn folder(node: &Node) -> PathBuf {
    node.path("db/ovn_ic_backups")
}

/// Returns the entries of the node's folder, the oldest backup first.
fn entries(node: &Node) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder(node)).into_iter().flatten().flatten();
    let mut paths = Vec::from_iter(entries.map(|entry| entry.path()));
    paths.sort();
    paths
}

fn skip(node: &Node, milliseconds: &str) -> Result<()> {
    node.control("sb", &["ovn-ic-db/skip-time", milliseconds])
        .map(drop)
}

/// Lets time pass in steps until the newest backup has a word, and returns that backup.
fn backup_with(node: &Node, word: &str, step: &str) -> Result<PathBuf> {
    eventually(|| {
        skip(node, step)?;
        let mut all = entries(node);
        ensure!(!folder(node).join(".unfinished").exists());
        let newest = all.pop().context("no backup")?;
        let [northbound, southbound] =
            ["nb", "sb"].map(|db| fs::read_to_string(newest.join(format!("ovn_ic_{db}_db.db"))));
        ensure!((northbound? + &southbound?).contains(word), "{word}");
        Ok(newest)
    })
}

fn with_backup_of_blue(mut node: Node) -> Result<(Node, PathBuf)> {
    node.start()?;
    node.cli().wait("zone release", 0, "")?;
    node.add_switch("blue")?;
    let backup = backup_with(&node, "blue", MINUTE)?;
    Ok((node, backup))
}

fn restart_without_databases(node: &mut Node) -> Result<()> {
    node.stop()?;
    for db in ["nb", "sb"] {
        fs::remove_file(node.file(db))?;
    }
    node.start()
}

#[test]
fn changes_are_saved_and_restored_by_their_time() -> Result<()> {
    for node in [Node::new()?, Node::new()?.single_member()?] {
        let (mut node, _) = with_backup_of_blue(node.set("OVN_IC_DB_HTTP", "127.0.0.1:0"))?;
        node.add_switch("green")?;
        let transaction = last_transaction(&node)?;
        let backup = backup_with(&node, "green", MINUTE)?;
        let text = fs::read_to_string(backup.join("ovn_ic_nb_db.db"))?;
        ensure!(text.contains(&transaction), "{text}");
        let http = node.http_address()?;
        eventually(|| {
            let page = get(http, "/metrics")?.body;
            ensure!(
                page.contains("\novn_ic_db_last_backup_timestamp_seconds 1"),
                "{page}"
            );
            Ok(())
        })?;

        // A zone's row waits for the daily backup.
        node.insert("sb", "Availability_Zone", &json!({"name": "far-zone"}))?;
        let backup = backup_with(&node, "far-zone", DAY)?;
        let cli = node.container_cli();
        cli.expect("check db/ovn_ic_backups", 0, "; backup of 2")?;
        cli.expect("restore db/ovn_ic_backups", 1, "--at TIME")?;
        let said = cli.expect("restore --at 2001-01-01", 1, "no backup is from before")?;
        let date = said.lines().last().context("no date")?.trim();
        let chosen = format!("Using the backup of {date}: {}", backup.display());
        cli.expect(&format!("restore --at '{date}' --to copy"), 0, &chosen)?;
        node.cli().expect(
            "restore --dry-run --at 0s db/ovn_ic_backups",
            0,
            "identical",
        )?;
        node.delete_switch("blue")?;
        node.cli()
            .expect(&format!("restore --yes --at '{date}' db"), 0, "")?;
        ensure!(node.switches()?.contains("blue"));
    }
    Ok(())
}

#[test]
fn restart_repeats_no_backup_and_clears_what_a_crash_has_left() -> Result<()> {
    let (mut node, _) = with_backup_of_blue(Node::new()?)?;
    node.kill9();
    let before = entries(&node);
    let unfinished = folder(&node).join(".unfinished");
    fs::create_dir_all(&unfinished)?;
    fs::write(unfinished.join("ovn_ic_nb_db.db"), "OVSDB JSON 9")?;
    fs::set_permissions(folder(&node), fs::Permissions::from_mode(0o600))?;
    node.start()?;
    backup_with(&node, "blue", DAY)?;
    ensure!(entries(&node) == before);
    ensure!(folder(&node).metadata()?.permissions().mode() & 0o777 == 0o700);

    // A damaged backup is made again.
    let file = before.last().context("a backup")?.join("ovn_ic_sb_db.db");
    fs::write(&file, &fs::read(&file)?[..100])?;
    eventually(|| {
        ensure!(!before.contains(&backup_with(&node, "blue", MINUTE)?));
        Ok(())
    })
}

#[test]
fn empty_databases_are_neither_backed_up_nor_filled_from_a_backup() -> Result<()> {
    let (mut node, backup) = with_backup_of_blue(Node::new()?)?;
    let before = entries(&node);
    restart_without_databases(&mut node)?;
    eventually(|| {
        skip(&node, DAY)?;
        ensure!(node.said().contains("no backup is made"));
        Ok(())
    })?;
    ensure!(entries(&node) == before && !node.switches()?.contains("blue"));

    // The surviving southbound rows show the loss, and `doctor` names the backup.
    node.insert(
        "sb",
        "Datapath_Binding",
        &json!({"transit_switch": "blue", "tunnel_key": 7}),
    )?;
    let zone = json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "z", "row": {"name": "az1"}});
    let row = json!({"logical_port": "blue-az1", "transit_switch": "blue", "tunnel_key": 1, "availability_zone": ["named-uuid", "z"]});
    node.transact(
        "sb",
        &[
            zone,
            json!({"op": "insert", "table": "Port_Binding", "row": row}),
        ],
    )?;
    node.stop()?;
    node.start()?;
    let command = format!("ovn-ic-db restore {}", backup.display());
    node.cli().wait("doctor --json", 1, &command)?;
    ensure!(entries(&node) == before);
    Ok(())
}

#[test]
fn failure_is_a_warning_until_a_backup_succeeds() -> Result<()> {
    let node = Node::started()?;
    fs::write(folder(&node), "in the way")?;
    node.add_switch("blue")?;
    eventually(|| {
        skip(&node, MINUTE)?;
        node.cli().expect("doctor --json", 3, "backup_failed")
    })?;
    node.add_switch("green")?;
    fs::remove_file(folder(&node))?;
    backup_with(&node, "green", MINUTE)?;
    node.cli().wait("doctor", 0, "")?;
    Ok(())
}

#[test]
fn setting_turns_the_backups_off() -> Result<()> {
    let mut off = Node::new()?.set("OVN_IC_DB_BACKUPS", "false");
    off.start()?;
    let on = Node::started()?;
    // Two backups of the other node take longer than one of this node would.
    for name in ["blue", "green"] {
        off.add_switch(name)?;
        skip(&off, DAY)?;
        on.add_switch(name)?;
        backup_with(&on, name, MINUTE)?;
    }
    ensure!(!folder(&off).exists());
    off.container_cli()
        .expect("restore --at 1h", 1, "has no automatic backups")?;
    Ok(())
}

#[test]
fn restored_port_that_its_zone_deletes_gets_its_command() -> Result<()> {
    for restore in ["restore --yes saved", "restore --to db saved"] {
        let mut node = Node::started()?;
        node.add_switch("blue")?;
        let zone = json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "z", "row": {"name": "az1"}});
        let row = json!({"logical_port": "to-blue", "transit_switch": "blue", "tunnel_key": 1,
            "availability_zone": ["named-uuid", "z"], "address": "02:00:00:00:00:01 169.254.1.1/24"});
        node.transact(
            "sb",
            &[
                zone,
                json!({"op": "insert", "table": "Port_Binding", "row": row}),
            ],
        )?;
        node.cli().expect("backup saved", 0, "")?;
        node.stop()?;
        node.lose_disk()?;
        if !restore.contains("--to") {
            node.start()?;
        }
        node.cli().wait(restore, 0, "")?;
        if !node.runs() {
            node.start()?;
        }
        node.transact(
            "sb",
            &[json!({"op": "delete", "table": "Port_Binding", "where": []})],
        )?;
        eventually(|| {
            skip(&node, "2000")?;
            node.cli()
                .expect("doctor --json", 1, "--may-exist lsp-add blue to-blue")
        })?;
    }
    Ok(())
}
