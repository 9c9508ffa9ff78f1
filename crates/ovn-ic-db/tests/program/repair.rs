//! Tests of files with zeros before intact records: what a server drops by itself, and `ovn-ic-db repair`.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use test_harness::wait::wait_for;

use crate::check::record;
use crate::cluster_commands::Cluster;
use test_harness::node::Node;

const OURS: &str = env!("CARGO_BIN_EXE_ovn-ic-db");
const SECTOR: usize = 512;

/// Adds a switch whose record has whole sectors.
fn add(program: &Node, name: &str) -> Result<()> {
    let padding = format!("external_ids:padding={}", "x".repeat(4 * SECTOR));
    let words = [
        "--no-leader-only",
        "ts-add",
        name,
        "--",
        "set",
        "Transit_Switch",
        name,
        &padding,
    ];
    program.ctl("nb", &words).map(drop)
}

fn switches(program: &Node) -> Result<String> {
    let words = [
        "--no-leader-only",
        "--bare",
        "--columns=name",
        "list",
        "Transit_Switch",
    ];
    let text = program.ctl("nb", &words)?;
    let mut names: Vec<&str> = text.split_whitespace().collect();
    names.sort_unstable();
    Ok(names.join(" "))
}

fn kill(program: &mut Node) -> Result<()> {
    program.signal(Signal::KILL)?;
    program.end().map(drop)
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
    let command = command
        .with_context(|| message.to_owned())?
        .replacen("ovn-ic-db", OURS, 1);
    let output = Command::new("sh").args(["-c", &command]).output()?;
    ensure!(output.status.success(), "{command}: {output:?}");
    Ok(())
}

fn has_copy(program: &Node, contents: &[u8]) -> Result<bool> {
    let files = fs::read_dir(program.path("db"))?.flatten();
    let mut copies = files.filter(|file| file.file_name().to_string_lossy().contains(".damaged-"));
    Ok(copies.any(|file| fs::read(file.path()).is_ok_and(|bytes| bytes == contents)))
}

#[test]
fn unsynced_records_after_a_hole_are_dropped() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    let file = program.database("nb")?;
    add(&program, "first")?;
    // A hole that begins with a sector proves nothing.
    while file.metadata()?.len().is_multiple_of(512) {
        program.ctl(
            "nb",
            &["add", "Transit_Switch", "first", "external_ids", "a=b"],
        )?;
    }
    kill(&mut program)?;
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
    assert_eq!(switches(&program)?, "first");
    program
        .wait_for_output("were never synced; saved as")
        .map(drop)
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
        let shown = Command::new(OURS)
            .arg("status")
            .env("OVN_RUNDIR", program.path("run"))
            .output()?;
        run_advice(&String::from_utf8(shown.stderr)?)?;
        run_advice(&said)?;
        program.start()?;
        assert_eq!(switches(&program)?, "first");
        ensure!(has_copy(&program, &damaged)?);
    }
    Ok(())
}

/// The two damaged members would be a quorum, but the third one has entries that they have lost.
#[test]
fn repaired_members_lose_nothing_that_another_one_has() -> Result<()> {
    let mut cluster = Cluster::start_for_plain_shell()?;
    for name in ["first", "second", "third"] {
        add(&cluster.nodes[0], name)?;
    }
    for node in &mut cluster.nodes {
        node.wait("all entries", |node| {
            Ok(switches(node)?.contains("third").then_some(()))
        })?;
    }
    cluster.nodes.iter_mut().try_for_each(kill)?;
    let mut damaged = Vec::new();
    for node in &mut cluster.nodes[..2] {
        damaged.push(make_hole(&node.database("nb")?, "second", false)?);
        node.launch()?;
    }
    wait_for("the finding", || {
        let (_, shown) = cluster.run(0, "status")?;
        Ok((shown.contains("damaged") && shown.contains("ovn-ic-db repair")).then_some(()))
    })?;
    for node in &mut cluster.nodes[..2] {
        run_advice(&node.wait_for_output("ovn-ic-db repair")?)?;
        node.wait_for_output("waiting for 127.21.14.3, which may have newer data")?;
    }
    cluster.nodes[2].launch()?;
    for (node, damaged) in cluster.nodes.iter_mut().zip(&damaged) {
        node.wait("all switches", |node| {
            Ok(switches(node)
                .is_ok_and(|names| names == "first second third")
                .then_some(()))
        })?;
        ensure!(has_copy(node, damaged)?);
    }
    Ok(())
}
