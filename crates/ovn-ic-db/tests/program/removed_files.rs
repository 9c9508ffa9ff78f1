//! Tests with database files, pid files and sockets that another program removes while the server runs.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixListener;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::json;
use test_harness::node::Node;

/// Removes all files of the run directory at once, so that the server cannot create one in between.
fn empty_run_directory(program: &Node) -> Result<()> {
    let removed = tempfile::tempdir_in(program.path(""))?;
    fs::rename(program.path("run"), removed.path().join("run"))?;
    Ok(fs::create_dir(program.path("run"))?)
}

/// Waits until both databases answer on both sockets, and checks that the pid files name the program.
fn wait_for_own_files(program: &mut Node) -> Result<()> {
    let pid = format!("{}\n", program.pid().context("not running")?);
    program.wait_for_databases()?;
    for db in ["nb", "sb"] {
        program.wait("the control socket", |program| {
            Ok(program.control(db, &["version"]).ok())
        })?;
        let file = program.path(&format!("run/ovn_ic_{db}_db.pid"));
        program.wait("the pid file", |_| {
            Ok(fs::read_to_string(&file).ok().filter(|text| *text == pid))
        })?;
    }
    Ok(())
}

#[test]
fn removed_files_are_created_again_and_removed_at_exit() -> Result<()> {
    let mut program = Node::started()?;
    program.init_with_connection("nb", "punix:configured.sock")?;
    let configured = program.path("run/configured.sock");
    let wait_for_configured = |program: &mut Node| {
        program.wait("the configured socket", |_| {
            Ok(configured.exists().then_some(()))
        })
    };
    wait_for_configured(&mut program)?;
    let mut connected = program.client("nb")?;
    connected.call("list_dbs", json!([]))?;
    for _ in 0..2 {
        empty_run_directory(&program)?;
        wait_for_own_files(&mut program)?;
        wait_for_configured(&mut program)?;
    }
    connected.call("list_dbs", json!([]))?;
    program.wait_for_output("ovn_ic_nb_db.ctl: removed by another program; created again")?;

    // The new pid file is locked.
    let run = program.path("run").display().to_string();
    let (status, said) = Node::new()?.set("OVN_RUNDIR", &run).run_to_end()?;
    ensure!(
        status == 1 && said.contains("already running as pid"),
        "{said}"
    );
    program.stop()?;
    assert_eq!(program.run_files()?, [""; 0]);
    Ok(())
}

/// Returns a server, and a second one that has started on its run directory after the files there were removed.
fn displaced_and_other_server() -> Result<(Node, Node)> {
    let mut displaced = Node::new()?;
    // The directory is exchanged through a link, so that the first server never finds the names free.
    let link = displaced.path("run");
    fs::create_dir(displaced.path("first"))?;
    std::os::unix::fs::symlink("first", &link)?;
    displaced.start()?;
    let other = Node::started()?;
    std::os::unix::fs::symlink(other.path("run"), displaced.path("next"))?;
    fs::rename(displaced.path("next"), link)?;
    let pid = other.pid().context("not running")?;
    for db in ["nb", "sb"] {
        displaced.wait_for_output(&format!("{db}_db.pid: already running as pid {pid}"))?;
    }
    Ok((displaced, other))
}

#[test]
fn files_of_another_server_are_neither_taken_nor_removed() -> Result<()> {
    let (mut displaced, mut other) = displaced_and_other_server()?;
    displaced.stop()?;
    assert_eq!(other.run_files()?.len(), 6, "{:?}", other.run_files());
    wait_for_own_files(&mut other)?;
    ensure!(!other.said().contains("created again"), "{}", other.said());
    other.stop()
}

#[test]
fn files_of_a_killed_server_are_replaced() -> Result<()> {
    let (mut displaced, mut other) = displaced_and_other_server()?;
    other.signal(Signal::KILL)?;
    other.end()?;
    wait_for_own_files(&mut displaced)?;
    displaced.stop()
}

#[test]
fn start_waits_for_the_previous_server_to_exit() -> Result<()> {
    let mut previous = Node::started()?;
    let mut next = Node::new()?;
    for directory in ["run", "db"] {
        std::os::unix::fs::symlink(previous.path(directory), next.path(directory))?;
    }
    // A server removes this file when it finds the pid file locked.
    let temporary = next.path("run/ovn_ic_nb_db.pid.tmp");
    fs::write(&temporary, "")?;
    next.launch()?;
    next.wait("its attempt", |_| Ok((!temporary.exists()).then_some(())))?;
    previous.kill9();
    wait_for_own_files(&mut next)
}

#[test]
fn socket_of_a_server_without_a_pid_file_is_kept() -> Result<()> {
    let mut program = Node::started()?;
    let (socket, control) = (program.path("run/other"), program.control_socket("nb"));
    let _listener = UnixListener::bind(&socket)?;
    let inode = fs::metadata(&socket)?.ino();
    fs::rename(socket, &control)?;
    program.wait_for_output("cannot be created again: in use by a live server")?;
    program.stop()?;
    assert_eq!(fs::metadata(control)?.ino(), inode);
    Ok(())
}

#[test]
fn deleted_database_is_written_again_and_another_file_is_left_alone() -> Result<()> {
    let mut program = Node::started()?;
    program.add_switch("first")?;
    let file = program.database("nb")?;
    program.cli().wait("status", 0, "standalone")?;
    fs::rename(program.path("db"), program.path("gone"))?;
    program.wait_for_output("nb_db.db: deleted by another program; written again")?;
    program
        .cli()
        .wait_shown("events", "were deleted, and have been rewritten")?;

    // This writes into the file in use, so only the server's memory has the data.
    fs::write(&file, "a backup")?;
    program.cli().wait("health", 1, "displaced-1")?;
    program
        .cli()
        .wait_shown("doctor", "was replaced while in use")?;
    program.add_switch("second")?;
    program.control("nb", &["ovsdb-server/compact"])?;
    assert_eq!(fs::read_to_string(&file)?, "a backup");

    fs::remove_file(&file)?;
    program.stop()?;
    program.start()?;
    let switches = program.switches()?;
    ensure!(
        switches.contains("first") && switches.contains("second"),
        "{switches}"
    );
    Ok(())
}
