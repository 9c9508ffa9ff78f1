//! Tests of files with zeros before intact records: what a server drops by itself, and `ovn-ic-db repair`.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use test_harness::cli::Cli;
use test_harness::node::{Node, record};
use test_harness::wait::{eventually, wait_for};

use crate::cluster_commands::start_three;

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
    }
    ensure!(has_copy(&program, torn.as_bytes())?);
    program.start()?;
    assert_eq!(program.switches()?, "first");
    Ok(())
}

#[test]
fn acknowledged_records_after_a_hole_need_a_repair() -> Result<()> {
    for (durable, at_beginning) in [("always", true), ("always", false), ("asked", true)] {
        let mut program = Node::new()?.set("OVN_IC_DB_DURABLE", durable);
        program.start()?;
        for name in ["first", "second", "third"] {
            add(&program, name)?;
        }
        program.stop()?;
        let damaged = make_hole(&program.database("nb")?, "second", at_beginning)?;
        let (status, said) = program.run_to_end()?;
        ensure!(status == 1 && said.contains("damaged at offset"), "{said}");
        run_advice(&program.cli().output("status", &[])?.stderr)?;
        run_advice(&said)?;
        program.start()?;
        assert_eq!(program.switches()?, "first");
        ensure!(has_copy(&program, &damaged)?);
    }
    Ok(())
}

/// The two damaged members would be a quorum, but the third one has entries that they have lost.
#[test]
fn repaired_members_lose_nothing_that_another_one_has() -> Result<()> {
    let mut cluster = start_three(None)?;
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
    }
    Ok(())
}
