//! Tests of damaged files: what a server drops by itself, and `ovn-ic-db repair`.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use test_harness::cli::Cli;
use test_harness::node::{Node, record};
use test_harness::wait::{eventually, wait_for};

use crate::cluster_commands::start_three;
use crate::empty_server::{FOREIGN, last_transaction, mark, resume};

const SECTOR: usize = 512;

/// Adds a switch whose record has whole sectors.
fn add(program: &Node, name: &str) -> Result<()> {
    // In a cluster, an election can interrupt the transaction before or after its commit.
    eventually(|| {
        if program.switches()?.contains(name) {
            return Ok(());
        }
        program.add_switch_with(name, &[("padding", &"x".repeat(4 * SECTOR))])
    })
}

/// Replaces a part of the record with a switch by zeros: its beginning, or else a whole sector. Returns the new contents.
fn make_hole(file: &Path, name: &str, at_beginning: bool) -> Result<Vec<u8>> {
    let text = fs::read_to_string(file)?;
    let inside = text.find(&format!("\"{name}\"")).context("the switch")?;
    let start = text[..inside].rfind("OVSDB ").context("its record")?;
    let boundary = (start + 1).next_multiple_of(SECTOR);
    let hole = if at_beginning {
        start..boundary
    } else {
        boundary..boundary + SECTOR
    };
    let mut bytes = text.into_bytes();
    bytes[hole].fill(0);
    fs::write(file, &bytes)?;
    Ok(bytes)
}

/// Runs the `repair` command in a message as it is printed.
fn run_advice(message: &str) -> Result<()> {
    let command = message
        .split('`')
        .find(|part| part.starts_with("ovn-ic-db repair "));
    let command = command.with_context(|| message.to_owned())?;
    let (status, said) = Cli::new().shell(command)?;
    ensure!(status == 0, "{command}: {said}");
    Ok(())
}

fn has_copy(program: &Node, contents: &[u8]) -> Result<bool> {
    let files = fs::read_dir(program.path("db"))?.flatten();
    let mut copies = files.filter(|file| file.file_name().to_string_lossy().contains(".damaged-"));
    Ok(copies.any(|file| fs::read(file.path()).is_ok_and(|bytes| bytes == contents)))
}

#[test]
fn unsynced_records_after_a_hole_are_dropped() -> Result<()> {
    let mut program = Node::started()?;
    let file = program.database("nb")?;
    add(&program, "first")?;
    // A hole that begins with a sector proves nothing.
    while file.metadata()?.len().is_multiple_of(512) {
        program.add_switch("filler")?;
        program.delete_switch("filler")?;
    }
    program.kill9();
    let mut text = fs::read_to_string(&file)?;
    for (number, name) in ["second", "third"].into_iter().enumerate() {
        let row = format!(
            r#"{{"name":"{name}","external_ids":["map",[["a","{}"]]]}}"#,
            "x".repeat(SECTOR)
        );
        text += &record(
            "JSON",
            &format!(r#"{{"Transit_Switch":{{"00000000-0000-4000-8000-{number:012}":{row}}}}}"#),
        );
    }
    fs::write(&file, text)?;
    make_hole(&file, "second", true)?;
    program.start()?;
    assert_eq!(program.switches()?, "first");
    program
        .wait_for_output("were never synced; saved as")
        .map(drop)
}

#[test]
fn repair_removes_an_incomplete_write_and_nothing_else() -> Result<()> {
    let mut program = Node::started()?;
    add(&program, "first")?;
    program.cli().wait("zone release", 0, "")?;
    program.stop()?;
    let file = program.database("nb")?;
    let torn = fs::read_to_string(&file)? + &record("JSON", "{}")[..20];
    fs::write(&file, &torn)?;
    let line = format!(
        "ovn-ic-db repair {0} && ovn-ic-db check {0}",
        file.display()
    );
    for expected in ["repaired", "needs no repair"] {
        let (status, said) = Cli::new().shell(&line)?;
        ensure!(status == 0 && said.contains(expected), "{said}");
        ensure!(said.contains("kept: 2 rows"), "{said}");
    }
    ensure!(has_copy(&program, torn.as_bytes())?);
    program.start()?;
    assert_eq!(program.switches()?, "first");
    assert_eq!(mark(&program)?, None);
    Ok(())
}

/// Returns a stopped server without a hold, whose northbound file has the switch `blue` in a compacted record.
fn compacted() -> Result<Node> {
    let mut node = Node::started()?;
    node.add_switch("blue")?;
    node.cli().wait("zone release", 0, "")?;
    node.cli().expect("backup saved", 0, "")?;
    node.control("nb", &["ovsdb-server/compact"])?;
    node.stop()?;
    Ok(node)
}

fn change_a_byte(file: &Path) -> Result<()> {
    Ok(fs::write(
        file,
        fs::read_to_string(file)?.replacen("\"blue\"", "\"bluE\"", 1),
    )?)
}

#[test]
fn wrong_byte_in_a_compacted_file_needs_a_repair() -> Result<()> {
    let mut node = compacted()?;
    change_a_byte(&node.file("nb"))?;
    let (status, said) = node.run_to_end()?;
    ensure!(
        status == 1 && said.contains("not an incomplete write"),
        "{said}"
    );
    let cli = node.cli();
    let said = cli.expect("check db", 1, "recoverable: 0 rows")?;
    ensure!(said.contains("bytes that cannot be read"), "{said}");
    cli.expect("repair db/ovn_ic_nb_db.db", 0, "kept: 0 rows")?;
    node.start()?;
    ensure!(mark(&node)?.is_some_and(|it| !it.starts_with("backup-")));
    ensure!(resume(&node, FOREIGN)?.is_none());
    cli.wait("restore saved", 0, "")?;
    assert_eq!(node.switches()?, "blue");
    ensure!(mark(&node)?.is_some(), "a zone with newer data may come");

    // A backup that has lost all rows does not become usable by a repair.
    change_a_byte(&node.path("saved/ovn_ic_nb_db.db"))?;
    cli.expect("repair saved/ovn_ic_nb_db.db", 0, "kept: 0 rows")?;
    cli.expect("restore saved", 1, "nothing was changed")?;
    Ok(())
}

#[test]
fn file_without_rows_before_an_incomplete_write_counts_as_created_empty() -> Result<()> {
    for next in ["server", "repair", "cluster"] {
        let mut node = compacted()?;
        let bytes = fs::read(node.file("nb"))?;
        fs::write(node.file("nb"), &bytes[..bytes.len() - 9])?;
        match next {
            "repair" => drop(
                node.cli()
                    .expect("repair db/ovn_ic_nb_db.db", 0, "kept: 0 rows")?,
            ),
            "cluster" => node = node.single_member()?,
            _ => {}
        }
        for _ in 0..2 {
            node.start()?;
            let mark = eventually(|| mark(&node))?.context(next)?;
            ensure!(!mark.starts_with("backup-"), "{next}: {mark}");
            node.kill9();
        }
    }
    Ok(())
}

#[test]
fn acknowledged_records_after_a_hole_need_a_repair() -> Result<()> {
    for (durable, at_beginning) in [("always", true), ("always", false), ("asked", true)] {
        let mut program = Node::new()?.set("OVN_IC_DB_DURABLE", durable);
        program.start()?;
        program.cli().wait("zone release", 0, "")?;
        add(&program, "first")?;
        let kept = last_transaction(&program)?;
        for name in ["second", "third"] {
            add(&program, name)?;
        }
        let lost = last_transaction(&program)?;
        program.stop()?;
        let damaged = make_hole(&program.database("nb")?, "second", at_beginning)?;
        let (status, said) = program.run_to_end()?;
        ensure!(status == 1 && said.contains("damaged at offset"), "{said}");
        run_advice(&program.cli().output("status", &[])?.stderr)?;
        run_advice(&said)?;
        program.start()?;
        assert_eq!(program.switches()?, "first");
        ensure!(has_copy(&program, &damaged)?);
        ensure!(mark(&program)?.is_some_and(|it| it.starts_with("backup-")));
        ensure!(resume(&program, &kept)?.is_some() && resume(&program, &lost)?.is_none());
    }
    Ok(())
}

/// The two damaged members would be a quorum, but the third one has entries that they have lost.
#[test]
fn repaired_members_lose_nothing_that_another_one_has() -> Result<()> {
    let mut cluster = start_three(None)?;
    cluster.wait(0, "zone release", 0, "")?;
    for name in ["first", "second", "third"] {
        add(cluster.node(0), name)?;
    }
    for node in 0..3 {
        let node = cluster.node_mut(node);
        node.wait("all entries", |node| {
            Ok(fs::read_to_string(node.file("nb"))?
                .contains("third")
                .then_some(()))
        })?;
    }
    (0..3).for_each(|node| cluster.node_mut(node).kill9());
    // An incomplete last write is no damage, and is removed at once.
    let file = cluster.node(2).database("nb")?;
    let torn = fs::read_to_string(&file)? + &record("CLUSTER", "{}")[..20];
    fs::write(&file, torn)?;
    for expected in ["removed an incomplete record", "needs no repair"] {
        let (status, said) = Cli::new().shell(&format!("ovn-ic-db repair {}", file.display()))?;
        ensure!(status == 0 && said.contains(expected), "{said}");
    }
    ensure!(fs::read_to_string(&file)?.ends_with('\n'));

    let waiting = cluster.addressed("waiting for @2, which may have newer data");
    let mut damaged = Vec::new();
    for node in 0..2 {
        let node = cluster.node_mut(node);
        damaged.push(make_hole(&node.database("nb")?, "second", false)?);
        node.launch()?;
    }
    wait_for("the finding", || {
        let (_, shown) = cluster.node(0).cli().run("status")?;
        Ok((shown.contains("damaged") && shown.contains("ovn-ic-db repair")).then_some(()))
    })?;
    for node in 0..2 {
        let node = cluster.node_mut(node);
        run_advice(&node.wait_for_output("ovn-ic-db repair")?)?;
        node.wait_for_output(&waiting)?;
    }
    cluster.node_mut(2).launch()?;
    for (node, damaged) in damaged.iter().enumerate() {
        let node = cluster.node_mut(node);
        node.wait("all switches", |node| {
            Ok(node
                .switches()
                .is_ok_and(|names| names == "first second third")
                .then_some(()))
        })?;
        ensure!(has_copy(node, damaged)?);
        node.wait("the hold of a backup", |node| {
            let is_held = mark(node).is_ok_and(|it| it.is_some_and(|it| it.starts_with("backup-")));
            Ok((is_held && !node.path("db/ovn_ic_nb_db.db.repaired").exists()).then_some(()))
        })?;
    }
    Ok(())
}

#[test]
fn repaired_member_lets_no_zone_resume_before_its_mark_is_committed() -> Result<()> {
    let mut cluster = start_three(None)?;
    cluster.wait(0, "zone release", 0, "")?;
    let since = eventually(|| resume(cluster.node(0), FOREIGN)?.context("still held"))?;
    (0..3).for_each(|node| cluster.node_mut(node).kill9());
    let node = cluster.node_mut(0);
    // The server cannot delete this marker.
    fs::create_dir(node.path("db/ovn_ic_nb_db.db.repaired"))?;
    // A member without a quorum cannot commit the mark.
    for protects_zones in [false, true] {
        node.kill9();
        node.set_variable("OVN_IC_DB_PROTECT_ZONES", &protects_zones.to_string());
        node.launch()?;
        let own = eventually(|| last_transaction(node))?;
        assert_eq!(resume(node, &own)?.is_none(), protects_zones);
    }
    node.wait_for_output("needs a quorum to tell")?;
    cluster.node_mut(1).launch()?;
    let node = cluster.node_mut(0);
    node.wait_for_output("cannot remove the marker")?;
    eventually(|| resume(node, &since)?.context("still held"))?;
    ensure!(resume(node, FOREIGN)?.is_none());
    Ok(())
}
