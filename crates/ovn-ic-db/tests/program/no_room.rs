//! Tests of a node that cannot create, use or extend its file, and works after the cause is removed.

use std::fs;

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use test_harness::cli::Cli;
use test_harness::fixtures::full_disk::fails_and_recovers;
use test_harness::node::Node;

#[test]
fn blocked_file_fails_start_of_cluster_node() -> Result<()> {
    let mut program = Node::new()?.single_member()?;
    let file = program.database("nb")?;
    let in_the_way = file.with_extension("db.tmp");
    fs::create_dir(&in_the_way)?;
    let (status, said) = program.run_to_end()?;
    ensure!(status == 1, "{status}: {said}");
    for words in [
        "OVN_IC_Northbound: ",
        &in_the_way.display().to_string(),
        "; rename that directory, ",
    ] {
        ensure!(said.contains(words), "{words}: {said}");
    }
    ensure!(!file.exists() && program.run_files()?.is_empty());
    fs::remove_dir(in_the_way)?;
    program.start()?;
    program.wait("a leader", |program| Ok(program.add_switch("one").ok()))?;
    Ok(())
}

/// The host has a new address, or its volume was moved to another host. No other member can tell which.
#[test]
fn found_from_changes_the_address_of_a_single_member() -> Result<()> {
    let mut program = Node::new()?.single_member()?;
    program.start()?;
    program.wait("a leader", |program| Ok(program.add_switch("one").ok()))?;
    program.stop()?;
    let mut program = program
        .set("LOCAL_IP", "127.0.0.2")
        .set("NODE_IPS", "127.0.0.2");
    let (status, said) = program.run_to_end()?;
    ensure!(status == 1, "{status}: {said}");
    let commands: Vec<&str> = said
        .split('`')
        .filter(|part| part.starts_with("ovn-ic-db "))
        .collect();
    ensure!(commands.len() == 2, "{said}");
    for command in commands {
        ensure!(
            command.contains("cluster recover --local-address=tcp:127.0.0.2:"),
            "{said}"
        );
        let (status, said) = Cli::new().shell(&format!("{command} --yes"))?;
        ensure!(status == 0, "{command}: {said}");
    }
    program.start()?;
    program.wait("the switch", |program| {
        let shown = program.switches();
        Ok(shown.ok().filter(|shown| shown.contains("one")))
    })?;
    Ok(())
}

#[test]
fn file_size_limit_does_not_stop_the_server() -> Result<()> {
    let limit = |program: &Node, current| {
        let pid = Pid::from_raw(program.pid().context("not running")?.try_into()?);
        prlimit(
            pid,
            Resource::Fsize,
            Rlimit {
                current,
                maximum: None,
            },
        )?;
        Ok(())
    };
    for durable in ["always", "asked"] {
        let mut program = Node::new()?.set("OVN_IC_DB_DURABLE", durable);
        program.start()?;
        limit(&program, Some(32 << 10))?;
        fails_and_recovers(&mut program, "File too large", |program| {
            limit(program, None)
        })?;
    }
    Ok(())
}
