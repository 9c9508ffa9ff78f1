//! A healthy cluster stays as it is when members of another cluster connect, and when a node returns with the files of
//! an older cluster.

use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::cluster::contents::converged;
use test_harness::cluster::status::{announced, error_in};
use test_harness::cluster::stranger::Target;
use test_harness::cluster::{Cluster, Manner, Options, run};
use test_harness::programs::{Program, executable};
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;

/// The node that returns with old files.
const OLD: usize = 0;
/// The nodes that were installed again meanwhile.
const NEW: [usize; 2] = [1, 2];

fn insert(cluster: &Cluster, node: usize, side: Side, name: &str) -> Result<()> {
    let table = match side {
        Side::Northbound => "Transit_Switch",
        Side::Southbound => "Availability_Zone",
    };
    let mut client = Client::unix(&cluster.node(node).socket(side))?;
    let insert = json!({"op": "insert", "table": table, "row": {"name": name}});
    let results = client.transact(side.database(), &[insert])?;
    ensure!(error_in(&results).is_none(), "{results:?}");
    Ok(())
}

fn cluster_id(cluster: &Cluster, node: usize, side: Side) -> Result<String> {
    let command = "cluster/cid";
    cluster
        .node(node)
        .control(side, &[command, side.database()])
}

/// Connects repeatedly as a member of a larger cluster, with its own address and with one of the nodes'.
fn connect_from_foreign_cluster(cluster: &Cluster) -> Result<()> {
    let side = Side::Northbound;
    let before = cluster_id(cluster, 0, side)?;
    for round in 0..40 {
        let target = Target::of(cluster, round % 3, side)?;
        let nodes: Vec<String> = (0..3)
            .map(|node| cluster.network().address(node).to_string())
            .collect();
        let own = cluster.network().address([9, (round + 1) % 3][round % 2]);
        let foreign = Target {
            // The lowest cluster ID, which would win a comparison of IDs.
            cluster: "00000000-0000-4000-8000-000000000001".to_owned(),
            ..target
        };
        let claim = format!(
            "ovn-ic-db/1 standing=member contents=data connected={}",
            nodes.join(",")
        );
        let address = format!("tcp:{own}:{}", cluster.raft_port(side));
        let hello = foreign.message(
            "hello_request",
            "00000000-0000-4000-8000-000000000002",
            &json!({"address": address, "comment": claim}),
        );
        let mut stranger = foreign.call()?;
        stranger.send(&hello)?;
        stranger.wait_for_end()?;
        thread::sleep(Duration::from_millis(200));
    }
    for node in 0..3 {
        ensure!(
            cluster_id(cluster, node, side)? == before,
            "node {node} has left its cluster"
        );
        ensure!(
            announced(&cluster.node(node).socket(side), side)?.connected,
            "node {node}"
        );
    }
    Ok(())
}

/// Waits until a node reports an issue that contains `reason`. Returns the command with `word` that it names, and the
/// issue.
fn command(cluster: &Cluster, side: Side, reason: &str, word: &str) -> Result<(String, String)> {
    wait_for("a node that waits for a decision", || {
        let issues = cluster.troubles(OLD, side).unwrap_or_default().join("\n");
        let mut commands = issues.split('`').skip(1).step_by(2);
        let command = commands.find(|command| command.contains(word));
        let needed = issues.contains(reason);
        Ok(command
            .filter(|_| needed)
            .map(|command| (command.to_owned(), issues.clone())))
    })
}

/// Runs a command exactly as it was printed.
fn run_command(command: &str) -> Result<()> {
    let program = executable(Program::OvnIcDb)?;
    let mut path = OsString::from(program.parent().context("a folder")?);
    path.push(":/usr/bin:/bin");
    let output = Command::new("/bin/sh")
        .args(["-c", command])
        .env("PATH", path)
        .output()?;
    let error = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success(), "{command}: {error}");
    Ok(())
}

#[test]
fn healthy_cluster_survives_foreign_and_old_members() -> Result<()> {
    run(&Options::steady(), |cluster| {
        connect_from_foreign_cluster(cluster)?;

        for side in Side::BOTH {
            insert(cluster, OLD, side, "old")?;
        }
        for node in 0..3 {
            cluster.node_mut(node).kill9();
        }
        for node in NEW {
            cluster.node_mut(node).lose_disk()?;
        }
        cluster.start_in(NEW[0], Manner::Found)?;
        cluster.start_in(NEW[1], Manner::Join(NEW[0]))?;
        cluster.wait_until_whole()?;
        for side in Side::BOTH {
            insert(cluster, NEW[0], side, "new")?;
        }
        end_hold(cluster, NEW[0])?;
        let healthy = Side::BOTH.map(|side| cluster_id(cluster, NEW[0], side).ok());
        cluster.start(OLD)?;

        // Both clusters have acknowledged data. The old one disconnects its clients and asks the operator for a
        // decision.
        let (keep, issue) = command(cluster, Side::Northbound, "DECISION NEEDED", "keep-this")?;
        ensure!(issue.contains("Transit_Switch 1 (old)"), "{issue}");
        let (join, issue) = command(cluster, Side::Southbound, "DECISION NEEDED", "join-other")?;
        ensure!(issue.contains("Availability_Zone 1"), "{issue}");
        for (side, id) in Side::BOTH.into_iter().zip(&healthy) {
            let connected = |node| {
                Ok::<_, anyhow::Error>(announced(&cluster.node(node).socket(side), side)?.connected)
            };
            // The member reports the conflict before its row in `_Server` changes.
            wait_for("the old node to turn clients away", || {
                Ok((!connected(OLD)?).then_some(()))
            })?;
            ensure!(connected(NEW[0])? && connected(NEW[1])?);
            ensure!(cluster_id(cluster, NEW[1], side).ok() == *id);
        }
        run_command(&keep)?;
        run_command(&join)?;
        cluster.wait_until_whole()?;
        for (side, kept) in [(Side::Northbound, "old"), (Side::Southbound, "new")] {
            let rows = format!("{:?}", converged(cluster, side)?);
            let replaced = if kept == "old" { "new" } else { "old" };
            ensure!(rows.contains(&format!("\"{kept}\"")), "{rows}");
            ensure!(!rows.contains(&format!("\"{replaced}\"")), "{rows}");
        }
        let files = fs::read_dir(cluster.node(OLD).path("db"))?;
        let files = files.map(|file| Ok(file?.file_name().to_string_lossy().into_owned()));
        let files = files.collect::<Result<Vec<_>>>()?;
        ensure!(
            files
                .iter()
                .filter(|name| name.contains(".gave-way-"))
                .count()
                == 2,
            "{files:?}"
        );
        Ok(())
    })
}

/// Removes the hold's mark, under which `keep-this` would keep the switches of both clusters.
fn end_hold(cluster: &Cluster, node: usize) -> Result<()> {
    let cli = cluster.node(node).cli();
    cli.wait("zone release", 0, "").map(drop)
}

/// Inserts rows until one fails or `stop` is set. Returns the names of the acknowledged ones; `count` is their number.
fn insert_until(socket: &Path, side: Side, count: &AtomicUsize, stop: &AtomicBool) -> Vec<String> {
    let mut acknowledged = Vec::new();
    let Ok(mut client) = Client::unix(socket) else {
        return acknowledged;
    };
    while !stop.load(Ordering::Relaxed) {
        let name = format!("written-{}", acknowledged.len());
        let insert = json!({"op": "insert", "table": "Transit_Switch", "row": {"name": name}});
        let results = client.transact(side.database(), &[insert]);
        if !results.is_ok_and(|results| error_in(&results).is_none()) {
            break;
        }
        acknowledged.push(name);
        count.store(acknowledged.len(), Ordering::Relaxed);
        thread::sleep(Duration::from_millis(2));
    }
    acknowledged
}

/// Two clusters of one member each serve clients, because neither has the majority of the nodes.
#[test]
fn keep_this_includes_concurrent_writes() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let side = Side::Northbound;
        for node in 0..3 {
            cluster.node_mut(node).kill9();
            cluster.node_mut(node).lose_disk()?;
        }
        for (node, name) in [(OLD, "kept"), (NEW[0], "replaced")] {
            cluster.start_in(node, Manner::Found)?;
            // Both databases must have their cluster before the node is killed.
            cluster.wait_until_whole()?;
            insert(cluster, node, side, name)?;
            end_hold(cluster, node)?;
            if node == OLD {
                cluster.node_mut(node).kill9();
            }
        }
        cluster.start(OLD)?;
        cluster.wait_shown(OLD, "doctor", "OVN_IC_Southbound is empty")?;
        insert(cluster, OLD, Side::Southbound, "late")?;
        wait_for("advice that calls no database empty", || {
            let said = cluster.wait_shown(OLD, "doctor", "Start the missing nodes first")?;
            Ok((!said.contains("empty")).then_some(()))
        })?;
        let divided = "both lack the majority";
        let (join, _) = command(cluster, Side::Southbound, divided, "join-other")?;
        run_command(&join)?;
        let (keep, _) = command(cluster, side, divided, "keep-this")?;

        let socket = cluster.node(OLD).socket(side);
        let (count, stop) = (AtomicUsize::new(0), AtomicBool::new(false));
        let acknowledged = thread::scope(|scope| {
            let writing = scope.spawn(|| insert_until(&socket, side, &count, &stop));
            let started = wait_for("a client that writes", || {
                Ok((count.load(Ordering::Relaxed) > 10).then_some(()))
            });
            let decided = started.and_then(|()| run_command(&keep));
            stop.store(true, Ordering::Relaxed);
            let acknowledged = writing.join().map_err(|_| anyhow!("the client panicked"));
            decided.and(acknowledged)
        })?;
        let mut client = Client::unix(&cluster.node(NEW[0]).socket(side))?;
        let select =
            json!({"op": "select", "table": "Transit_Switch", "where": [], "columns": ["name"]});
        let found = format!("{:?}", client.transact(side.database(), &[select])?);
        for name in acknowledged.iter().map(String::as_str).chain(["kept"]) {
            ensure!(
                found.contains(&format!("\"{name}\"")),
                "{name} is lost: {found}"
            );
        }
        ensure!(!found.contains("\"replaced\""), "{found}");
        // A file that is checked before its server is a member does not name the server.
        cluster.wait_until_whole()
    })
}
