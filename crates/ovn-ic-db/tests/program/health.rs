//! Tests of `ovn-ic-db health`.

use std::fs;
use std::path::Path;

use anyhow::Result;
use test_harness::cli::Cli;
use test_harness::node::Node;

/// Runs the command. Returns its exit status and output.
fn health(directory: &Path, flags: &[&str]) -> Result<(i32, String)> {
    let outcome = Cli::new()
        .set("OVN_RUNDIR", directory)
        .output("health", flags)?;
    Ok((outcome.status, outcome.stdout))
}

#[test]
fn health_prints_one_line_and_returns_a_status() -> Result<()> {
    let mut program = Node::new()?;
    let directory = program.path("run");
    let (status, line) = health(&directory, &[])?;
    assert_eq!(status, 1, "{line}");
    assert!(
        line.starts_with("unhealthy: OVN_IC_Northbound: no reply: "),
        "{line}"
    );
    assert_eq!(line.matches('\n').count(), 1, "{line}");
    program.start()?;
    let well = "healthy: OVN_IC_Northbound: serving; OVN_IC_Southbound: serving\n";
    assert_eq!(health(&directory, &[])?, (0, well.to_owned()));
    assert_eq!(health(&directory, &["--alive"])?.0, 0);
    assert_eq!(health(&directory, &["--timeout=0"])?.0, 2);
    Ok(())
}

#[test]
fn server_waiting_for_its_cluster_is_alive_but_unhealthy() -> Result<()> {
    let mut program = Node::new()?
        .single_member()?
        .set("NODE_IPS", "127.21.9.1,127.21.9.2")
        .set("LOCAL_IP", "127.21.9.2")
        .set("LEADER_IP", "127.21.9.1");
    program.start()?;
    let directory = program.path("run");
    let (status, line) = health(&directory, &[])?;
    assert_eq!(status, 1, "{line}");
    assert!(line.contains("OVN_IC_Southbound"), "{line}");
    for flag in ["--alive", "--may-wait"] {
        let (status, line) = health(&directory, &[flag])?;
        assert_eq!(status, 0, "{line}");
    }
    Ok(())
}

#[test]
fn failed_compaction_is_named_until_one_succeeds() -> Result<()> {
    let member = Node::new()?.single_member()?;
    for mut program in [Node::new()?, member] {
        program.start()?;
        let directory = program.path("run");
        program.wait("health", |_| {
            Ok((health(&directory, &[])?.0 == 0).then_some(()))
        })?;
        program.add_switch("a")?;
        let obstacle = program.path("db/ovn_ic_nb_db.db.tmp");
        fs::create_dir(&obstacle)?;
        let compact = || program.control("nb", &["ovsdb-server/compact"]);
        assert!(compact().is_err());
        let (status, line) = health(&directory, &[])?;
        assert_eq!(status, 0, "{line}");
        assert_eq!(line.matches("compaction failed").count(), 1, "{line}");
        assert!(line.contains("ovn_ic_nb_db.db.tmp"), "{line}");
        fs::remove_dir(obstacle)?;
        compact()?;
        let (_, line) = health(&directory, &[])?;
        assert!(!line.contains("compaction"), "{line}");
    }
    Ok(())
}
