//! `ovn-ic-db backup` and `restore` with a cluster of three nodes: by the addresses of any members, and while
//! connections and leaders are lost.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::cluster::contents::converged;
use test_harness::cluster::history::Rows;
use test_harness::cluster::{Cluster, Options, run};
use test_harness::ports::free_port;
use test_harness::programs::{Program, executable};
use test_harness::relay::{Afterwards, Moment, Relay};
use test_harness::wait::DEADLINE;
use test_harness::world::interconnect::Side;

const SIDE: Side = Side::Northbound;
/// Text near the end of every transaction of `restore`.
const MARK: &str = "ovn-ic-db restore";
const LOST: &str = "outcome unknown: run --dry-run to see whether it was applied";
/// The timeout of a command that loses its server for good. The test waits until it expires.
const GIVE_UP: &str = "--timeout=10";

fn command(words: &[&str], folder: &Path) -> Result<Command> {
    let mut command = Command::new(executable(Program::OvnIcDb)?);
    command.args(words).arg(folder);
    if !words.contains(&GIVE_UP) {
        command.arg(format!("--timeout={}", DEADLINE.as_secs()));
    }
    Ok(command)
}

/// Runs a command that must succeed. Returns its output.
fn run_ok(words: &[&str], folder: &Path) -> Result<String> {
    let output = command(words, folder)?.output()?;
    ensure!(output.status.success(), "{words:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Runs a command that must fail with exit status 1. Returns its error output.
fn run_failing(words: &[&str], folder: &Path) -> Result<String> {
    let output = command(words, folder)?.output()?;
    ensure!(output.status.code() == Some(1), "{words:?}: {output:?}");
    Ok(String::from_utf8(output.stderr)?)
}

/// Returns a member's TCP address for clients.
fn address(cluster: &Cluster, node: usize, side: Side) -> Result<SocketAddr> {
    let all = cluster.remotes(side);
    let one = all.split(',').nth(node).context("a remote")?;
    Ok(one.trim_start_matches("tcp:").parse()?)
}

fn leader(cluster: &Cluster) -> Result<usize> {
    cluster.wait_for_leader(SIDE, |_| true)
}

/// Adds transit switches at the leader.
fn add(cluster: &Cluster, names: &[&str]) -> Result<()> {
    let mut client = Client::unix(&cluster.node(leader(cluster)?).socket(SIDE))?;
    for name in names {
        let insert = json!({"op": "insert", "table": "Transit_Switch", "row": {"name": name}});
        let results = client.transact(SIDE.database(), &[insert])?;
        ensure!(results[0].get("uuid").is_some(), "{results:?}");
    }
    Ok(())
}

/// Returns the rows without their `_version`, which differs between servers.
fn rows(cluster: &Cluster) -> Result<Rows> {
    cluster.wait_until_even()?;
    converged(cluster, SIDE)
}

/// Adds a switch `wrong`, which the backup does not have.
fn add_wrong_switch(cluster: &Cluster, before: &Rows) -> Result<()> {
    add(cluster, &["wrong"])?;
    ensure!(rows(cluster)? != *before);
    Ok(())
}

fn with_cluster(test: impl FnOnce(&mut Cluster, &Path, &Rows) -> Result<()>) -> Result<()> {
    let options = Options::steady();
    run(&options, |cluster| {
        add(cluster, &["one", "two"])?;
        // Under the hold's mark, a restore keeps every switch.
        cluster
            .node(leader(cluster)?)
            .cli()
            .wait("zone release", 0, "All zones are served")?;
        let before = rows(cluster)?;
        let temporary = tempfile::tempdir()?;
        let backup = temporary.path().join("copies");
        let (nb, sb) = (cluster.remotes(SIDE), cluster.remotes(Side::Southbound));
        run_ok(&["backup", "--nb", &nb, "--sb", &sb], &backup)?;
        test(cluster, &backup, &before)
    })
}

#[test]
fn backup_and_restore_find_the_leader() -> Result<()> {
    with_cluster(|cluster, backup, before| {
        let leading = leader(cluster)?;
        let sb = cluster.remotes(Side::Southbound);
        let remote = |node| Ok(format!("tcp:{}", address(cluster, node, SIDE)?));
        let all: Vec<String> = (0..3).map(remote).collect::<Result<_>>()?;
        let unused = format!("tcp:127.0.0.1:{}", free_port()?);
        for first in 0..3 {
            // The order of the list does not matter, nor does an address without a server.
            let rotated = (0..3).map(|step| all[(first + step) % 3].as_str());
            let list: Vec<&str> = [unused.as_str()].into_iter().chain(rotated).collect();
            let nb = list.join(",");
            let servers = ["--only=nb", "--nb", &nb, "--sb", &sb];
            let folder = backup.with_file_name(format!("list-{first}"));
            let text = run_ok(&[&["backup"], &servers[..]].concat(), &folder)?;
            ensure!(text.contains(&format!("from {}", all[leading])), "{text}");
            add_wrong_switch(cluster, before)?;
            let text = run_ok(&[&["restore"], &servers[..]].concat(), &folder)?;
            ensure!(
                text.contains("0 rows inserted, 1 deleted, 0 changed"),
                "{text}"
            );
            ensure!(rows(cluster)? == *before);

            // The address of any member is enough.
            let servers = ["--only=nb", "--nb", &all[first], "--sb", &sb];
            let folder = backup.with_file_name(format!("alone-{first}"));
            add_wrong_switch(cluster, before)?;
            run_ok(&[&["restore"], &servers[..]].concat(), backup)?;
            ensure!(rows(cluster)? == *before);
            run_ok(&[&["backup"], &servers[..]].concat(), &folder)?;
            let nb = cluster.remotes(SIDE);
            let dry = [
                "restore",
                "--dry-run",
                "--only=nb",
                "--nb",
                &nb,
                "--sb",
                &sb,
            ];
            let text = run_ok(&dry, &folder)?;
            ensure!(text.contains("already identical to the backup"), "{text}");
        }
        Ok(())
    })
}

#[test]
fn restore_is_atomic_when_connection_is_lost() -> Result<()> {
    with_cluster(|cluster, backup, before| {
        let sb = cluster.remotes(Side::Southbound);
        for (moment, afterwards) in [
            (Moment::InRequest, Afterwards::Relayed),
            (Moment::BeforeAnswer, Afterwards::Relayed),
            (Moment::InRequest, Afterwards::Closed),
            (Moment::BeforeAnswer, Afterwards::Closed),
        ] {
            add_wrong_switch(cluster, before)?;
            let with_wrong_switch = rows(cluster)?;
            let server = address(cluster, leader(cluster)?, SIDE)?;
            let relay = Relay::start(server, MARK, moment, afterwards)?;
            let nb = relay.remote();
            let line = ["restore", "--only=nb", "--nb", &nb, "--sb", &sb];
            match afterwards {
                Afterwards::Relayed => {
                    let text = run_ok(&line, backup)?;
                    ensure!(text.contains("1 deleted"), "{moment:?}: {text}");
                }
                Afterwards::Closed | Afterwards::CutAgain => {
                    let text = run_failing(&[&line[..], &[GIVE_UP]].concat(), backup)?;
                    ensure!(text.contains(LOST), "{moment:?}: {text}");
                }
            }
            relay.wait_until_cut()?;
            let nothing = (moment, afterwards) == (Moment::InRequest, Afterwards::Closed);
            let expected = if nothing { &with_wrong_switch } else { before };
            ensure!(rows(cluster)? == *expected, "{moment:?} {afterwards:?}");
            let nb = cluster.remotes(SIDE);
            run_ok(&["restore", "--only=nb", "--nb", &nb, "--sb", &sb], backup)?;
            ensure!(rows(cluster)? == *before);
        }
        Ok(())
    })
}

#[test]
fn restore_continues_with_next_leader() -> Result<()> {
    with_cluster(|cluster, backup, before| {
        let sb = cluster.remotes(Side::Southbound);
        for moment in [Moment::InRequest, Moment::BeforeAnswer] {
            add_wrong_switch(cluster, before)?;
            let leading = leader(cluster)?;
            let server = address(cluster, leading, SIDE)?;
            let relay = Relay::start(server, MARK, moment, Afterwards::Closed)?;
            let mut list = vec![relay.remote()];
            for node in (0..3).filter(|node| *node != leading) {
                list.push(format!("tcp:{}", address(cluster, node, SIDE)?));
            }
            let nb = list.join(",");
            let line = ["restore", "--only=nb", "--nb", &nb, "--sb", &sb];
            let text = std::thread::scope(|scope| {
                let restoring = scope.spawn(|| run_ok(&line, backup));
                relay.wait_until_cut()?;
                cluster.node_mut(leading).kill9();
                restoring.join().expect("no panic")
            })?;
            ensure!(text.contains("1 deleted"), "{moment:?}: {text}");
            cluster.start(leading)?;
            cluster.wait_until_whole()?;
            ensure!(rows(cluster)? == *before, "{moment:?}");
        }
        Ok(())
    })
}
