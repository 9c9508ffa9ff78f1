//! A running server survives a time in which it cannot start a thread, as when the host has no free process ID.
//! A start that fails for that reason says so.

use std::ffi::OsString;
use std::fs;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use test_harness::cluster::contents::converged;
use test_harness::cluster::large_rows::fill;
use test_harness::cluster::{Cluster, Options, run};
use test_harness::node::{Node, must_be_root};
use test_harness::process::{command, output_of};
use test_harness::programs::WORKER_THREADS;
use test_harness::wait::eventually;
use test_harness::world::Side;

/// Returns the start of a command line that runs a program with root's access to files, but as another user. The limit
/// of processes does not apply to root.
fn as_user() -> Result<Vec<OsString>> {
    must_be_root()?;
    let line = "setpriv --reuid=61234 --securebits=+no_setuid_fixup --inh-caps=+dac_override \
                --ambient-caps=+dac_override --pdeathsig=keep";
    Ok(line.split(' ').map(OsString::from).collect())
}

/// Sets a soft limit of a running node.
fn limit(node: &Node, resource: &str, value: &str) -> Result<()> {
    let pid = node.pid().context("the node does not run")?;
    let flags = [format!("--pid={pid}"), format!("--{resource}={value}:")];
    output_of(command(&as_user()?, "prlimit").args(flags)).map(drop)
}

#[test]
fn server_writes_compacts_and_rolls_back_without_new_threads() -> Result<()> {
    let mut node = Node::new()?.within(&as_user()?);
    node.start()?;
    node.startup_output()?;
    limit(&node, "nproc", "1")?;
    node.add_switch("first")?;
    fill(&mut node.client("sb")?, 2)?;
    node.control("sb", &["ovsdb-server/compact"])?;

    limit(&node, "fsize", "1")?;
    ensure!(node.add_switch("refused").is_err());
    limit(&node, "fsize", "unlimited")?;
    eventually(|| node.add_switch("second"))?;
    assert_eq!(node.switches()?, "first second");

    fs::remove_file(node.path("log/ovsdb-server-ic-nb.log"))?;
    node.signal(Signal::HUP)?;
    eventually(|| node.wait_for_log("nb", "opened log file"))?;
    node.cli()
        .wait_shown("status --format json", "\"second\"")?;
    ensure!(!node.said().contains("jemalloc"), "{}", node.said());
    node.stop()
}

#[test]
fn members_elect_and_compact_without_new_threads() -> Result<()> {
    let options = Options {
        within: as_user()?,
        ..Options::steady()
    };
    run(&options, |cluster| {
        let side = Side::Southbound;
        (0..3).try_for_each(|number| limit(cluster.node(number), "nproc", "1"))?;
        let old = cluster.wait_for_leader(side, |_| true)?;
        cluster.node_mut(old).kill9();
        let new = cluster.wait_for_leader(side, |it| it != old)?;
        // The last of so many clients runs on the second runtime, and its large transactions are blocking work.
        let clients = (0..12).map(|_| cluster.client(new, side));
        let mut clients = clients.collect::<Result<Vec<_>>>()?;
        fill(&mut clients[11], 2)?;
        for number in cluster.working() {
            eventually(|| {
                cluster
                    .node(number)
                    .control(side, &["ovsdb-server/compact"])
            })?;
        }
        converged(cluster, side).map(drop)
    })
}

#[test]
fn joining_node_waits_for_a_thread() -> Result<()> {
    let mut cluster = Cluster::new(&Options {
        within: as_user()?,
        ..Options::steady()
    })?;
    cluster.launch_with(1, "NODE_IPS=@0,@1 LEADER_IP=@0 LOCAL_IP=@1")?;
    cluster
        .node_mut(1)
        .wait_for_output("to create the cluster")?;
    limit(cluster.node(1), "nproc", "1")?;
    cluster.launch_with(0, "NODE_IPS=@0,@1 LEADER_IP=@0 LOCAL_IP=@0")?;
    cluster
        .node_mut(1)
        .wait_for_output("cannot start a thread")?;
    limit(cluster.node(1), "nproc", "1000")?;
    cluster.wait_for_members(&[0, 1])
}

#[test]
fn start_without_enough_threads_names_them() -> Result<()> {
    // The log takes the first threads, and the last limit leaves some for the workers.
    for processes in [1, 3, 30] {
        let limit = ["prlimit".into(), format!("--nproc={processes}").into()];
        let node = Node::new()?.within(&[as_user()?, limit.into()].concat());
        let (status, said) = node.set(WORKER_THREADS, "40").run_to_end()?;
        ensure!(
            status == 1 && said.contains("cannot start the server's threads"),
            "{status}: {said}"
        );
    }
    Ok(())
}
